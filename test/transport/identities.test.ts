/** Peer and client credentials and their rotation, on real sockets with the files of `quorate cert`. */

import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { get } from "node:https";
import { tmpdir } from "node:os";
import { text } from "node:stream/consumers";
import { connect as connectTls } from "node:tls";
import { type Caller, type Hello, silentLogger } from "@quorate/base";
import { connect } from "@quorate/client";
import { join } from "@quorate/node";
import { type WebSocketNetworkOptions, websocketNetwork } from "@quorate/transport";
import { clientHello, onBehalfOf } from "@quorate/transport/links";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { CertificateDirectory } from "../../packages/cli/src/commands/cert/directory.ts";
import { issueTimeOf } from "../../packages/transport/src/websocket/issueTime.ts";
import { commandGroup } from "../harness/cliCommands.ts";
import { withPorts } from "../harness/internals.ts";
import { authority, certificate, key } from "./certificates.ts";
import { until } from "./harness.ts";
import { closeAll, dialled, dialOptions, failure, listen, open, secret, side } from "./tcp.ts";

const plainAddress = /not a wss:/;

const refusedCertificate = /does not accept the certificate/;

const runCert = commandGroup("cert");

let dir = "";
let certs: CertificateDirectory;
const anyPort = "wss://127.0.0.1:0";

beforeEach(async () => {
  dir = mkdtempSync(`${tmpdir()}/quorate-certs-`);
  open.push(() => rmSync(dir, { recursive: true }));
  certs = new CertificateDirectory(dir);
  await certs.createAuthority();
  const hosts = ["127.0.0.1", "::1", "node.example"];
  await certs.issue([
    { kind: "node", name: "a", hosts },
    { kind: "node", name: "b", hosts },
    { kind: "client", name: "b" },
  ]);
});
afterEach(closeAll);

const read = (file: string) => readFileSync(`${dir}/${file}`, "utf8");
const filesOf = (name: string) => ({
  certFile: `${dir}/${name}.crt`,
  keyFile: `${dir}/${name}.key`,
  caFile: `${dir}/ca.crt`,
});
const pemOf = (name: string) => ({ cert: read(`${name}.crt`), key: read(`${name}.key`), ca: read("ca.crt") });
const asPeer = (node: string, to = "a") => ({ role: "peer", node, to });

/** Starts a listener for node a. `attempt` returns the caller that it saw, or the dialler's error message. */
async function listenAsA(options: WebSocketNetworkOptions = {}) {
  const network = websocketNetwork({
    tls: filesOf("node-a"),
    routes: ({ caller }) => ({ status: 200, contentType: "text/plain", body: caller.kind }),
    ...options,
  });
  const listener = await network.listen(anyPort, (_, caller) =>
    caller.kind === "token" && caller.token === "invalid"
      ? { kind: "refuse", code: "UNAUTHENTICATED", reason: "Invalid token." }
      : {
          kind: "accept",
          hello: { caller: JSON.stringify({ ...caller, address: undefined }) },
          opened: side,
        },
  );
  open.push(() => listener.close());
  const attempt = (dialler: WebSocketNetworkOptions, hello: Hello = {}): Promise<Caller | string> =>
    websocketNetwork({ tls: { ca: read("ca.crt") }, ...dialler })
      .dial(listener.address, hello, dialOptions)
      .then(
        (response) => {
          side(response.channel);
          return JSON.parse(response.hello.caller ?? "");
        },
        (error: Error) => error.message,
      );
  return { network, address: listener.address, attempt };
}

async function httpGet(address: string, path: string, options: object = {}): Promise<string> {
  const [response] = await once(
    get(address.replace("ws", "http") + path, { ca: read("ca.crt"), agent: false, ...options }),
    "response",
  );
  return text(response);
}

it("dates a certificate of another issuer from the start of its validity", () => {
  const foreign = new X509Certificate(certificate);
  expect(issueTimeOf(foreign)).toBe(Date.parse(foreign.validFrom));
});

describe("a listener with mutual TLS", () => {
  it("identifies nodes, users and tokens, and refuses everyone else", async () => {
    const { attempt } = await listenAsA();
    expect(await attempt({ tls: pemOf("node-b") }, asPeer("b"))).toEqual({ kind: "peer", node: "b" });
    expect(await attempt({ tls: pemOf("client-b") })).toEqual({
      kind: "certificate",
      name: "b",
      issuedMs: expect.any(Number),
    });
    expect(await attempt({ token: "t" })).toEqual({ kind: "token", token: "t" });
    expect(await attempt({})).toMatch(/requires authentication/);
    expect(await attempt({ tls: { cert: certificate, key, ca: read("ca.crt") } })).toMatch(
      refusedCertificate,
    );
  });

  it.each([{}, { secret }])(
    "accepts a peer only with a peer credential and under its own id (%j)",
    async (options) => {
      const { attempt } = await listenAsA(options);
      expect(await attempt({ tls: pemOf("client-b") }, asPeer("b"))).toMatch(/A peer must authenticate/);
      expect(await attempt({ token: "t" }, asPeer("b"))).toMatch(/A peer must authenticate/);
      const b = { tls: pemOf("node-b"), ...options };
      expect(await attempt(b, asPeer("c"))).toMatch(/belongs to node b, not to node c/);
      expect(await attempt(b, asPeer("b", "c"))).toMatch(/does not belong to node c/);
      const challenge = { role: "peer", node: "b", challenge: "1" };
      expect(await attempt(b, challenge), "a challenge names no node").toMatchObject({ kind: "peer" });
    },
  );

  it.each(["at the start", "after a reload"])(
    "verifies one certificate for each connection, %s",
    async (when) => {
      const { network, address } = await listenAsA();
      if (when === "after a reload") await certs.renew();
      await dialled(network, address);
      const target = { host: "127.0.0.1", port: Number(new URL(address).port), ...pemOf("client-b") };
      for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const) {
        const [session] = await once(
          connectTls({ ...target, maxVersion }).on("error", () => {}),
          "session",
        );
        const socket = connectTls({ ...target, maxVersion, session });
        await once(socket, "secureConnect");
        expect.soft(socket.isSessionReused()).toBe(false);
        if (maxVersion === "TLSv1.2") {
          const result = await new Promise((resolve) =>
            socket.on("error", resolve).resume().renegotiate({}, resolve),
          );
          expect(String(result)).toMatch(/no renegotiation/);
        }
        socket.destroy();
      }
    },
  );

  it("prints no warning for garbage that arrives in many TLS records", async () => {
    const { address } = await listenAsA();
    using warnings = vi.spyOn(process, "emitWarning");
    const socket = connectTls({
      host: "127.0.0.1",
      port: Number(new URL(address).port),
      ...pemOf("client-b"),
    });
    await once(socket, "secureConnect");
    socket.setMaxSendFragment(512);
    socket.on("error", () => {}).write("?".repeat(30_000));
    await new Promise((resolve) => socket.resume().on("close", resolve));
    expect(warnings).not.toHaveBeenCalled();
  });

  it("keeps no connection slot for an invalid token", async () => {
    const { attempt } = await listenAsA({ maxConnections: 1 });
    for (let count = 0; count < 2; count += 1) {
      expect(await attempt({ token: "invalid" })).toMatch(/Invalid token/);
    }
    expect(await attempt({ token: "t" })).toMatchObject({ kind: "token" });
  });

  it("identifies HTTP callers, and ignores a certificate in a cross-origin request", async () => {
    const { address } = await listenAsA();
    expect(await httpGet(address, "/x", { headers: { authorization: "Bearer t" } })).toBe("token");
    expect(await httpGet(address, "/x", pemOf("client-b"))).toBe("certificate");
    expect(
      await httpGet(address, "/x", { ...pemOf("client-b"), headers: { origin: "https://other.example" } }),
    ).toBe("anonymous");
  });
});

describe("a dialler with TLS", () => {
  it("does not fall back to an unencrypted address", async () => {
    const { listener, helloCount } = await listen();
    for (const options of [
      { tls: pemOf("node-b") },
      { tls: { ca: authority }, token: "t" },
      { tls: pemOf("node-b"), secret },
    ]) {
      expect((await failure(dialled(websocketNetwork(options), listener.address))).message).toMatch(
        plainAddress,
      );
    }
    expect(helloCount()).toBe(0);
  });

  it("does not send a token to a plain member if it reached the cluster through a TLS proxy", async () => {
    const { listener, helloCount } = await listen();
    const network = websocketNetwork({ token: "t", expectsTls: true });
    await expect(dialled(network, listener.address)).rejects.toThrow(plainAddress);
    expect(helloCount()).toBe(0);
  });
});

describe("a node with mutual TLS", () => {
  it("serves only health probes without a credential, and reports when its certificates expire", async () => {
    await certs.renew(10);
    await using cluster = await join({ id: "a", memory: true, listen: anyPort, tls: filesOf("node-a") });
    const { address } = cluster.node;
    await using anonymous = connect({ endpoints: [address], tls: { ca: read("ca.crt") } });
    await expect(anonymous.kv.put("k", 1)).rejects.toThrow(/requires authentication/);
    expect(await httpGet(address, "/healthz")).toBe("ok\n");
    expect(await httpGet(address, "/metrics")).not.toContain("quorate_");
    const metrics = await httpGet(address, "/metrics", pemOf("node-b"));
    const samples = metrics.matchAll(
      /^quorate_certificate_expiry_timestamp_seconds\{certificate="(\w+)".* (\d+)$/gm,
    );
    const days = [...samples].map(([, kind, at]) => [
      kind,
      Math.round((Number(at) - Date.now() / 1_000) / 86_400),
    ]);
    expect(days).toEqual([
      ["node", 10],
      ["ca", 3_650],
    ]);
  });

  it("audits refused handshakes and actions with the remote address", async () => {
    const records: object[] = [];
    const log = (fields: object): void => void ("audit" in fields && records.push(fields));
    const logger = { ...silentLogger, info: log, warn: log };
    await using cluster = await join({
      id: "a",
      memory: true,
      listen: anyPort,
      tls: filesOf("node-a"),
      secret,
      logger,
      isolation: "inline",
    });
    const { address } = cluster.node;
    const tls = { ca: read("ca.crt") };
    const forged = { ...clientHello(), "forwarded-for": "10.0.0.9" };
    for (const [options, hello] of [
      [{ tls }, forged],
      [{ tls, secret: "another secret altogether" }, forged],
      [{ tls: pemOf("client-b") }, asPeer("b")],
      [{ tls, token: "t" }, forged],
    ] as const) {
      await failure(websocketNetwork(options).dial(address, hello, dialOptions));
    }
    const network = onBehalfOf(websocketNetwork({ tls, secret }), { kind: "peer", address: "10.0.0.8" });
    await using relayed = connect({ endpoints: [address], ...withPorts({ network }) });
    await relayed.users.add("ann");
    expect(records).toMatchObject([
      ...["anonymous", "anonymous", "certificate", "token"].map((via) => ({
        audit: "denied",
        actor: { via, address: "127.0.0.1" },
      })),
      { action: "addUser", actor: { address: "10.0.0.8 via 127.0.0.1" } },
    ]);
  });

  it("does not start unless its certificate is valid and names it", async () => {
    const start = (name: string) => join({ id: "a", memory: true, listen: anyPort, tls: filesOf(name) });
    await expect(start("node-b")).rejects.toThrow("belongs to node b, but this is node a");
    await expect(start("client-b")).rejects.toThrow("urn:quorate:node:a");
    await certs.renew(-0.01);
    await expect(start("node-a")).rejects.toThrow("expired");
  });
});

describe("rotation", () => {
  it("of the authority closes only the connections that depend on the old one", async () => {
    const { network, address, attempt } = await listenAsA();
    const stolen = pemOf("node-b");
    const old = await dialled(websocketNetwork({ tls: stolen }), address);
    const idle = connectTls({ host: "127.0.0.1", port: Number(new URL(address).port), ...stolen }).on(
      "error",
      () => {},
    );
    const received = text(idle).catch(() => "");
    await once(idle, "secureConnect");
    const outgoing = await dialled(network, (await listen({ tls: stolen }, anyPort)).listener.address);
    await certs.rotateAuthority();
    await certs.renew();
    const renewed = await dialled(network, address);
    expect([...old.ends, ...outgoing.ends]).toEqual([]);
    certs.retireAuthorities();
    await dialled(network, address);
    idle.write("GET /x HTTP/1.0\r\n\r\n");
    expect(await received).toBe("");
    await until(() => old.ends.length > 0 && outgoing.ends.length > 0, "the end of the old connections");
    expect(await attempt({ tls: { ...stolen, ca: read("ca.crt") } })).toMatch(refusedCertificate);
    expect(renewed.ends).toEqual([]);
  });

  it("of the secret accepts both secrets until the old one is removed", async () => {
    const secretFile = `${dir}/secret`;
    const next = "another secret altogether";
    writeFileSync(secretFile, `${secret}\n`);
    const { network, listener } = await listen({ secretFile });
    const dial = (secrets: string[]) => dialled(websocketNetwork({ secret: secrets }), listener.address);
    const old = await dial([next, secret]);
    writeFileSync(secretFile, `${next}\n${secret}\n`);
    const renewed = await dialled(network, listener.address);
    await dial([secret]);
    writeFileSync(secretFile, `${next}\n`);
    await expect.poll(() => old.ends, { timeout: 10_000 }).toHaveLength(1);
    await expect(dial([secret])).rejects.toThrow("The peer secret is wrong");
    expect(renewed.ends).toEqual([]);
  });

  it("of the secret ends an HTTP request that is waiting", async () => {
    const secretFile = `${dir}/secret`;
    writeFileSync(secretFile, secret);
    const { network, address } = await listenAsA({
      secretFile,
      routes: async () => {
        writeFileSync(secretFile, "another secret altogether");
        await Promise.resolve();
        await dialled(network, address);
        return { status: 200, contentType: "text/plain", body: "later data" };
      },
    });
    await expect(
      httpGet(address, "/x", { headers: { authorization: `Bearer ${secret}` } }),
    ).rejects.toThrow();
  });

  it("of a token file applies to the next connection", async () => {
    const { address } = await listenAsA();
    writeFileSync(`${dir}/token`, "invalid\n");
    const network = websocketNetwork({ tokenFile: `${dir}/token`, tls: { ca: read("ca.crt") } });
    writeFileSync(`${dir}/token`, "new\n");
    await dialled(network, address);
  });

  it.each([
    ["a key of another certificate", () => copyFileSync(`${dir}/node-b.key`, `${dir}/node-a.key`)],
    ["an empty key", () => writeFileSync(`${dir}/node-a.key`, "")],
    ["an empty secret", () => writeFileSync(`${dir}/secret`, "")],
    ["a truncated authority", () => writeFileSync(`${dir}/ca.crt`, read("ca.crt").slice(0, 200))],
    ["a missing file", () => rmSync(`${dir}/node-a.crt`)],
  ])("to %s keeps the previous credentials", async (_, damage) => {
    writeFileSync(`${dir}/secret`, secret);
    const { network, address } = await listenAsA({ secretFile: `${dir}/secret` });
    damage();
    await dialled(network, address);
    expect(network.credentialStatus().reloadError).toBeDefined();
  });
});

describe("quorate cert", () => {
  it("renews with the same names and new private keys", async () => {
    const names = () => certs.list().map(({ file, kind, name, hosts }) => ({ file, kind, name, hosts }));
    const before = names();
    const oldKey = read("node-a.key");
    await certs.renew();
    expect(names()).toEqual(before);
    expect(read("node-a.key")).not.toBe(oldKey);
    expect(statSync(`${dir}/node-a.key`).mode & 0o777).toBe(0o600);
  });

  it("hides a directory of its own from git, but not a directory with other files", async () => {
    expect(read(".gitignore")).toBe("*\n");
    mkdirSync(`${dir}/project/src`, { recursive: true });
    using write = vi.spyOn(process.stderr, "write").mockReturnValue(true);
    await new CertificateDirectory(`${dir}/project`).createAuthority();
    expect(write).toHaveBeenCalledWith(expect.stringContaining("out of version control"));
    expect(readdirSync(`${dir}/project`).sort()).toEqual(["ca.crt", "ca.key", "src"]);
  });

  it("changes nothing after a mistake", async () => {
    await certs.rotateAuthority();
    const before = certs.list();
    const run = (...args: string[]) => runCert(args, { "certs-dir": dir });
    await expect(run("ca")).rejects.toThrow("already has an authority");
    await expect(run("retire-ca")).rejects.toThrow("Run quorate cert renew");
    await expect(run("node", "c=h", "d=wss://h:1")).rejects.toThrow("without schemes or ports");
    for (const name of ["../x", "_x"]) await expect(run("client", name)).rejects.toThrow("A user name");
    expect(certs.list()).toEqual(before);
  });
});
