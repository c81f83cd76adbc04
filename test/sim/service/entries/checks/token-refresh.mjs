export const options = {
  state: () => ({ issued: 1, used: 0 }),
  hosts: (state) => ({
    async "partner.internal"(request) {
      const { refreshToken, token } = await request.json();
      if (request.url.endsWith("/sync")) {
        state.used = Math.max(state.used, token);
        return new Response();
      }
      if (refreshToken === state.issued) return Response.json({ token: ++state.issued });
      return Response.json({ error: "invalid_grant" }, { status: 400 });
    },
  }),
  setup: (_state, { kv }) => kv.put("credential", { token: 1, expiresAt: Date.now() + 4_000 }),
  eventually: {
    "a token that was saved and used is not replaced by an older one": async ({ used }, { kv }) =>
      (await kv.get("credential")).value.token >= used,
  },
  sometimes: { "tokens are refreshed": ({ used }) => used > 3 },
};
