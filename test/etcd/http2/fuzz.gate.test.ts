/** Sends random HTTP/2 frames to the etcd port of a node process, without a credential. */
import { writeFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import fc from "fast-check";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, it, onTestFinished } from "vitest";
import { issueAuthority, issueCertificate } from "../../../packages/cli/src/commands/cert/issue.ts";
import { NodeProcess } from "../../harness/real/nodeProcess.ts";
import { pause, until, within } from "../../harness/real/waiting.ts";
import { fullTag } from "../../harness/settings.ts";
import { temporaryDirectory } from "../../harness/temporaryDirectory.ts";
import { endHeaders, endStream, field, frame, headerBlock, preface, types, word } from "./frames.ts";

/** Makes glibc overwrite freed memory, and bypass the caches in which it would not notice damage. */
const heapChecks = {
  MALLOC_PERTURB_: "165",
  GLIBC_TUNABLES: "glibc.malloc.tcache_count=0:glibc.malloc.mxfast=0",
};

interface Frame {
  readonly type: number;
  readonly flags: number;
  /** Relative to the streams that earlier frames have opened. */
  readonly stream: "none" | "new" | "last" | "first" | "even";
  readonly payload: string;
}

const oneOf = fc.constantFrom;
const mostly = <T>(usual: fc.Arbitrary<T>, rare: fc.Arbitrary<T>): fc.Arbitrary<T> =>
  fc.oneof({ arbitrary: usual, weight: 7 }, rare);
const joined = (...parts: fc.Arbitrary<string>[]) => fc.tuple(...parts).map((each) => each.join(""));
const noise = fc.uint8Array({ maxLength: 12 }).map((bytes) => String.fromCharCode(...bytes));
const number = oneOf(0, 1, 2, 3, 7, 8, 16_384, 2 ** 31 - 1, 2 ** 32 - 1).map(word);
const mostlyZero = mostly(oneOf(word(0)), number);
const oddField = oneOf(
  field("token", "wrong"),
  field("grpc-timeout", "1m"),
  field("content-length", "1"),
  field("connection", "close"),
  field("__proto__", "x"),
  // One field for the header table, and enough references to exceed the limits on size and on count.
  ...[110, 200].map((count) => `\x40${field("x", "x".repeat(126)).slice(1)}${"\xbe".repeat(count)}`),
);
const request = joined(
  oneOf(
    ...["/version", "/health", "/metrics"].map((path) => headerBlock("GET", path)),
    ...["HEAD", "CONNECT", "POST"].map((method) => headerBlock(method, "/version")),
    ...["/v3/watch", "/v3/auth/authenticate", "/grpc.health.v1.Health/Check"].map((path) =>
      headerBlock("POST", path),
    ),
    ...["KV/Range", "Auth/Authenticate", "Cluster/MemberList", "Unknown"].map((name) =>
      headerBlock("POST", `/etcdserverpb.${name}`),
    ),
  ),
  fc.oneof(oneOf(""), oneOf(""), mostly(oddField, noise)),
);
const message = noise.map((bytes) => `\0${word(bytes.length)}${bytes}`);
const body = fc.oneof(oneOf("", `\0${word(0)}`, "{}", "\0".repeat(9_000)), message, noise);
const setting = joined(
  oneOf(..."\x01\x02\x03\x04\x05\x06\x08\x09").map((id) => `\0${id}`),
  number,
);

function frames(type: number, flags: number[], streams: Frame["stream"][], payload: fc.Arbitrary<string>) {
  return fc.record<Frame>(
    { type: oneOf(type), flags: oneOf(...flags), stream: oneOf(...streams), payload },
    { noNullPrototype: true },
  );
}

const wellFormed = fc.oneof(
  { arbitrary: frames(types.headers, [endHeaders | endStream, endHeaders], ["new"], request), weight: 8 },
  { arbitrary: frames(types.data, [endStream, 0], ["last", "first"], body), weight: 3 },
  { arbitrary: frames(types.reset, [0], ["last", "first"], number), weight: 2 },
  { arbitrary: frames(types.goaway, [0], ["none"], joined(mostlyZero, mostlyZero, noise)), weight: 2 },
  { arbitrary: frames(types.headers, [endStream, endHeaders | endStream], ["last"], oddField), weight: 2 },
  frames(types.settings, [0], ["none"], fc.oneof(oneOf(`\0\x04${word(0)}`), setting)),
  frames(types.settings, [1], ["none"], oneOf("")),
  frames(types.ping, [0, 1], ["none"], joined(number, number)),
  frames(types.windowUpdate, [0], ["none", "last"], number),
  frames(types.priority, [0], ["last", "new"], joined(number, oneOf("\0"))),
  frames(types.priorityUpdate, [0], ["none"], joined(number, oneOf("u=1", "?"))),
);
const damage = fc.record(
  { type: fc.nat(17), flags: fc.nat(63), stream: oneOf("none", "new", "last", "even"), payload: noise },
  { requiredKeys: [] },
);
const step = fc.record({
  frame: mostly(
    wellFormed,
    fc.tuple(wellFormed, damage).map(([valid, changes]): Frame => ({ ...valid, ...changes })),
  ),
  /** Moves the rest of a header block into a CONTINUATION frame. */
  continueAt: mostly<number | undefined>(oneOf(undefined), fc.nat(40)),
  /** Ends the current write at this offset in the frame. */
  splitAt: fc.oneof(oneOf(undefined), mostly<number | undefined>(oneOf(undefined, 0), fc.nat(30))),
});
const conversation = fc
  .tuple(fc.array(step, { minLength: 1, maxLength: 12 }), fc.boolean())
  .map(([steps, lingers]) => {
    const writes = [preface];
    let last = -1;
    for (const { frame: next, continueAt, splitAt } of steps) {
      const { type, flags, stream, payload } = next;
      if (stream === "new") last += 2;
      // Nearly every frame for a stream that was never opened would end the connection.
      if (last < 0 && stream !== "none") continue;
      const id = { none: 0, new: last, last, first: 1, even: 2 }[stream];
      const bytes =
        type !== types.headers || continueAt === undefined
          ? frame(type, flags, id, payload)
          : frame(type, flags & ~endHeaders, id, payload.slice(0, continueAt)) +
            frame(types.continuation, flags & endHeaders, id, payload.slice(continueAt));
      writes.push(writes.pop() + bytes.slice(0, splitAt));
      if (splitAt !== undefined) writes.push(bytes.slice(splitAt));
    }
    return lingers ? [...writes, ""] : writes;
  });

type Security = "plain" | "TLS" | "mutual TLS";

async function prepare(security: Security): Promise<{ node: NodeProcess; dial: () => Socket }> {
  const directory = temporaryDirectory();
  const port = await freePortBlock(2);
  const host = "127.0.0.1";
  const suffix = security === "plain" ? "" : "s";
  const environment: Record<string, string> = {
    ...heapChecks,
    QUORATE_ETCD_LISTEN: `http${suffix}://${host}:${port}`,
    QUORATE_SECRET: "sixteen characters",
  };
  const authority = await issueAuthority(1);
  const { cert, key } = await issueCertificate(authority, { kind: "node", name: "a", hosts: [host] }, 1);
  const ca = authority.cert;
  const files = { plain: {}, TLS: { cert, key }, "mutual TLS": { cert, key, ca } }[security];
  for (const [name, pem] of Object.entries<string>(files)) {
    writeFileSync(join(directory, name), pem);
    environment[`QUORATE_TLS_${name.toUpperCase()}`] = join(directory, name);
  }
  const listen = `ws${suffix}://${host}:${port + 1}`;
  const dataDir = join(directory, "a");
  const node = new NodeProcess({ id: "a", listen, peers: { a: listen }, dataDir, environment });
  onTestFinished(() => node.kill());
  const options = { host, port, ca, ALPNProtocols: ["h2"] };
  return { node, dial: () => (security === "plain" ? connect(options) : connectTls(options)).setNoDelay() };
}

/** Resolves with true once the node has sent `expected`, and with false if the connection closes. */
function receives(socket: Socket, expected: string): Promise<boolean> {
  return new Promise((resolve) => {
    let received = "";
    socket.on("data", (chunk) => {
      received += chunk.toString("latin1");
      if (received.includes(expected)) resolve(true);
    });
    for (const event of ["error", "close"]) socket.on(event, () => resolve(false));
  });
}

function isServing(socket: Socket): Promise<boolean> {
  const version = frame(types.headers, endHeaders | endStream, 1, headerBlock("GET", "/version"));
  socket.write(preface + version, "latin1");
  return within("the version", receives(socket, "etcdserver")).finally(() => socket.destroy());
}

/** Disconnects right after the last write, so that the node may still have output for the connection. */
async function send(socket: Socket, writes: readonly string[]): Promise<void> {
  const accepted = receives(socket, "");
  for (const [index, bytes] of writes.entries()) {
    if (index > 0) await within("the node's settings", accepted).then(() => pause(2));
    await Promise.race([accepted, new Promise((resolve) => socket.write(bytes, "latin1", resolve))]);
  }
  socket.destroy();
}

async function survives(security: Security, numRuns: number, input = conversation): Promise<void> {
  const { node, dial } = await prepare(security);
  // Node.js checks the memory of a session when it is freed, which takes a full garbage collection.
  node.start({ wrap: (command) => command.toSpliced(1, 0, "--gc-global") });
  await until("the etcd port is open", () => isServing(dial()));
  const conversations = fc.array(input, { minLength: 1, maxLength: 16, size: "max" });
  const property = fc.asyncProperty(conversations, async (all) => {
    await Promise.all(all.map((writes) => send(dial(), writes)));
    if (await isServing(dial())) return;
    expect.fail(`The node exited with ${JSON.stringify(await node.ended())}:\n${node.log.slice(-3_000)}`);
  });
  // Damage to the heap often shows only in a later run, so shrinking the last run would mislead.
  await fc.assert(property, { numRuns, endOnFailure: true });
  // Some damage shows only when the process frees what remains of the connections.
  expect(await node.stop(), node.log.slice(-3_000)).toEqual({ code: 0, signal: null });
}

it("a node survives random HTTP/2 frames", () => survives("plain", 100));

it.for([
  ["plain", 1_000],
  ["TLS", 100],
  ["mutual TLS", 100],
] as const)("a %s port survives %i runs", { tags: [fullTag] }, ([security, runs]) =>
  survives(security, runs),
);

it("a node survives clients that disconnect within their trailers", { tags: [fullTag] }, () => {
  const blocked = frame(types.settings, 0, 0, `\0\x04${word(0)}`);
  const opened = frame(types.headers, endHeaders, 1, headerBlock("POST", "/version"));
  const unblocked = frame(types.windowUpdate, 0, 1, word(1_000));
  const trailers = frame(types.headers, endStream, 1, field("a", "b"));
  return survives(
    "plain",
    200,
    oneOf([preface + blocked + opened, unblocked + trailers], [preface + opened + trailers]),
  );
});
