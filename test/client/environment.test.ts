import { connect } from "@quorate/client";
import { join } from "@quorate/node";
import { settings } from "@quorate/node/internal/environment";
import { expect, it } from "vitest";
import { passOn } from "../../packages/cli/src/lease/inherited.ts";
import { knownVariables, listSettings, withClientVariables } from "../../packages/client/src/environment.ts";
import { connectOptions, resolveClientOptions } from "../../packages/client/src/options.ts";

it("knows exactly the variables of clients, nodes and commands", () => {
  const ofOptions = [...settings, ...listSettings(connectOptions)].map(({ variable }) => variable);
  const ofCommands = ["LOG_LEVEL", "TERM", "DEADLINE", "RUN_ID", "ATTEMPT", "SUPERVISED"];
  const all = new Set([...ofOptions, ...ofCommands.map((name) => `QUORATE_${name}`)]);
  expect(knownVariables.toSorted()).toEqual([...all].sort());
});

it("connects with the environment of a node", async () => {
  const env = {
    QUORATE_ID: "a",
    QUORATE_LISTEN: "ws://127.0.0.1:0",
    QUORATE_SECRET: "correct horse battery",
  };
  await using node = await join({ env, memory: true, singleNode: true });
  const QUORATE_ENDPOINTS = node.node.address?.replace("ws://", "");
  await using client = connect({ env: { ...env, QUORATE_ENDPOINTS } });
  await client.kv.put("k", 1);
  await using stranger = connect({ env: { QUORATE_ENDPOINTS } });
  await expect(stranger.kv.get("k")).rejects.toMatchObject({ code: "UNAUTHENTICATED" });
});

it("says where to set a missing option", async () => {
  expect(() => connect({} as never)).toThrow("endpoints is missing. Set it in connect().");
  await expect(join({} as never)).rejects.toThrow("id is missing. Set it in join().");
});

const both = { QUORATE_TOKEN: "t", QUORATE_SECRET: "s" };

it.each([
  [{ QUORATE_ENDPOINTS: "a:1, wss://b:2/," }, {}, { endpoints: ["ws://a:1", "wss://b:2"] }],
  [
    { QUORATE_ENDPOINTS: "a:1", QUORATE_TLS_CA: "ca" },
    {},
    { endpoints: ["wss://a:1"], tls: { caFile: "ca" } },
  ],
  [{ QUORATE_ENDPOINTS: "a:1", QUORATE_TLS_CA: "ca" }, { tls: {} }, { endpoints: ["wss://a:1"], tls: {} }],
  [{ QUORATE_ENDPOINTS: "nonsense" }, { endpoints: ["ws://b:2"] }, { endpoints: ["ws://b:2"] }],
  [both, {}, { token: "t" }],
  [{ ...both, QUORATE_TOKEN_FILE: "f" }, {}, { tokenFile: "f" }],
  [both, { secretFile: "f" }, { secretFile: "f" }],
  [both, { tls: { certFile: "c" } }, { tls: { certFile: "c" } }],
])("merges %j with the options %j", (env, given, expected) => {
  const { endpoints, ...rest } = withClientVariables(env, given);
  expect({ ...rest, endpoints: endpoints && resolveClientOptions({ ...rest, endpoints }).endpoints }).toEqual(
    expected,
  );
});

it.each([
  [{}, "Set either the endpoints option or the QUORATE_ENDPOINTS variable"],
  [{ QUORATE_ENDPOINT: "a:1" }, "the closest match is QUORATE_ENDPOINTS"],
  [{ QUORATE_ENDPOINTS: "ws://a" }, "QUORATE_ENDPOINTS[0] must be an address"],
  [{ QUORATE_ENDPOINTS: "ws://user:hidden@a:1" }, 'but is "ws://…@a:1"'],
  [{ QUORATE_ENDPOINTS: "a:1", QUORATE_TOKEN: "" }, "QUORATE_TOKEN is set, but is empty"],
  [null as never, "env must be an object"],
])("rejects the environment %j", (env, message) => {
  expect(() => connect({ env })).toThrow(
    expect.objectContaining({ code: "INVALID_ARGUMENT", message: expect.stringContaining(message) }),
  );
});

it("accepts the environment of a command under quorate lock", () => {
  const env = passOn({ name: "job", term: 3, clusterId: "c" } as never, ["ws://a:7101"]);
  expect(Object.keys(env)).toEqual([expect.not.stringMatching(/^QUORATE_/)]);
  expect(withClientVariables(env, {})).toEqual({});
});
