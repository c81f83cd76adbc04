/** A node without credentials serves only its own account and root. */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { connect as connectTcp, Socket } from "node:net";
import { promisify } from "node:util";
import { deferred, silentLogger } from "@quorate/base";
import { connect } from "@quorate/client";
import type { JoinOptions } from "@quorate/node";
import { websocketNetwork } from "@quorate/transport";
import { afterEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { accountPolicy } from "../../packages/transport/src/websocket/accountPolicy.ts";
import { type Owner, socketOwners } from "../../packages/transport/src/websocket/socketOwners.ts";
import { base64, RawClient } from "../etcd/client.ts";
import { joinInline } from "../harness/internals.ts";
import { missingRequirement, nobody } from "../harness/real/requirements.ts";
import { closeAll, dialOptions, listen, upgradeRequest } from "../transport/tcp.ts";

const otherUid = (process.geteuid?.() ?? 0) + 1;
const refusal = new RegExp(
  `only its own account and root, but the caller has the user id ${otherUid}.*insecure`,
);
const key = base64("app/key");

afterEach(async () => {
  vi.restoreAllMocks();
  await closeAll();
});

function callersAre(owner: Owner) {
  return vi.spyOn(socketOwners, "of").mockResolvedValue(owner);
}

async function start(options: Partial<JoinOptions> = {}) {
  const ports = { listen: "ws://127.0.0.1:0", etcd: { listen: "http://127.0.0.1:0" } };
  const node = await joinInline({ id: "a", memory: true, ui: true, ...ports, ...options });
  const etcd = new RawClient(node.node.etcdUrl as string);
  onTestFinished(() => node.close().then(() => etcd[Symbol.dispose]()));
  await node.kv.put("app/key", "value");
  const { address } = node.node;
  const read = async (credential: { token?: string; secret?: string } = {}): Promise<unknown> => {
    await using client = connect({ endpoints: [address], ...credential });
    return (await client.kv.get("app/key"))?.value;
  };
  return { node, etcd, read, address, url: address.replace("ws", "http") };
}

describe.skipIf(missingRequirement([], false))("on Linux, a node without credentials", () => {
  it("refuses another account on every interface, and names the remedy", async () => {
    const { etcd, read, address, url } = await start();
    callersAre({ kind: "account", uid: otherUid });
    const message = expect.stringMatching(refusal);
    await expect(read()).rejects.toMatchObject({ code: "UNAUTHENTICATED", retryable: false, message });
    const asPeer = websocketNetwork().dial(address, { role: "peer", node: "b" }, dialOptions);
    await expect(asPeer).rejects.toMatchObject({ code: "UNAUTHENTICATED", message });
    const page = await fetch(`${url}/ui/api/keys`);
    expect([page.status, await page.text()]).toEqual([401, message]);
    for (const protocol of ["grpc", "json"] as const) {
      expect(await etcd.call("Range", { key }, protocol)).toMatchObject({ code: 7, message });
    }
  });

  it("lets another account use the probes and the metrics", async () => {
    const { etcd, url } = await start();
    const lookup = callersAre({ kind: "account", uid: otherUid });
    const statusOf = async (target: string): Promise<number> => (await fetch(target)).status;
    for (const path of ["/healthz", "/readyz", "/metrics"]) {
      expect(await statusOf(url + path), path).toBe(200);
    }
    expect(lookup).not.toHaveBeenCalled();
    for (const path of ["/health", "/metrics"]) expect(await statusOf(etcd.url + path), path).toBe(200);
  });

  it("gives another account the rights of its token", async () => {
    const { node, etcd, read, url } = await start();
    await node.roles.add("app", { read: ["app/"] });
    const token = await node.users.add("app", { roles: ["app"] });
    callersAre({ kind: "account", uid: otherUid });
    expect(await read({ token })).toBe("value");
    expect((await fetch(`${url}/ui`)).status).toBe(200);
    const page = await fetch(`${url}/ui/api/keys?prefix=app/`, {
      headers: { authorization: `Bearer ${token}` },
    });
    expect(await page.text()).toContain("app/key");
    expect(await etcd.call("Authenticate", { name: "app", password: token })).toMatchObject({ token });
    etcd.token = token;
    expect((await etcd.call("Range", { key })).kvs).toHaveLength(1);
    expect(await etcd.call("Put", { key })).toMatchObject({ message: "etcdserver: permission denied" });
  });

  it("serves its own account and root, but no caller that it cannot identify", async () => {
    const { read } = await start();
    vi.spyOn(process, "geteuid").mockReturnValue(otherUid);
    for (const uid of [otherUid, 0]) {
      callersAre({ kind: "account", uid });
      expect(await read()).toBe("value");
    }
    callersAre({ kind: "unknown" });
    await expect(read()).rejects.toThrow("cannot identify the account");
  });

  it.each([{ insecure: true }, { secret: "a-secret-that-is-long-enough" }])(
    "is the only one that looks up accounts (%j)",
    async (options) => {
      const lookup = callersAre({ kind: "account", uid: otherUid });
      const { etcd, read } = await start(options);
      expect(await read("secret" in options ? options : {})).toBe("value");
      etcd.token = options.secret;
      expect((await etcd.call("Range", { key })).kvs).toHaveLength(1);
      expect(lookup).not.toHaveBeenCalled();
    },
  );

  it("lets the client try again if the lookup fails", async () => {
    const { read } = await start();
    const lookup = vi.spyOn(socketOwners, "of").mockRejectedValueOnce(new Error("EMFILE"));
    expect(await read()).toBe("value");
    expect(lookup.mock.calls.length).toBeGreaterThan(1);
  });

  it("warns once if the system lists no sockets", async () => {
    const warn = vi.fn();
    const { listener } = await listen({ logger: { ...silentLogger, warn } });
    callersAre({ kind: "unsupported" });
    for (const _ of [1, 2]) await websocketNetwork().dial(listener.address, {}, dialOptions);
    expect(warn.mock.calls).toEqual([[{}, expect.stringContaining("Every local account has full access")]]);
  });

  it("does not apply a row to a connection that was reset, because its port may have a new owner", async () => {
    const { port, helloCount } = await listen();
    const owner = deferred<Owner>();
    const lookup = vi.spyOn(socketOwners, "of").mockReturnValue(owner.promise);
    const socket = connectTcp(port, "127.0.0.1");
    socket.write(upgradeRequest);
    await vi.waitFor(() => expect(lookup).toHaveBeenCalled());
    const closed = once(lookup.mock.calls[0]?.[0] as Socket, "close").catch(() => {});
    // The listener gets the answer before the event loop can report the reset.
    socket.resetAndDestroy();
    owner.resolve({ kind: "account", uid: 0 });
    await closed;
    expect(helloCount()).toBe(0);
  });

  it("serves a socket without a handle, as the simulator makes them", async () => {
    const options = { credentials: websocketNetwork().credentials, logger: silentLogger };
    const policy = accountPolicy({ secure: false, host: "127.0.0.1", port: 0 }, options);
    await expect(policy?.(new Socket())).resolves.toBeUndefined();
  });

  it.skipIf(missingRequirement([], true))("refuses a real process of another account", async () => {
    const { url } = await start();
    const program = `fetch("${url}/ui/api/keys?prefix=app/").then((response) => response.text()).then(console.log)`;
    const run = (account: object) =>
      promisify(execFile)(process.execPath, ["-e", program], { ...account, cwd: "/" });
    expect((await run({})).stdout).toContain("app/key");
    expect((await run(nobody())).stdout).toContain(`the caller has the user id ${nobody().uid}.`);
  });
});
