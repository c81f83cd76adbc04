/** Compares each private name that the simulator uses with the Node.js that runs this test. */
import { createHook } from "node:async_hooks";
import { ChildProcess, execFile } from "node:child_process";
import { pbkdf2, pbkdf2Sync, subtle } from "node:crypto";
import { EventEmitter, once } from "node:events";
import { readFile } from "node:fs/promises";
import * as http from "node:http";
import Module from "node:module";
import * as net from "node:net";
import { promisify } from "node:util";
import { createGzip, gzipSync } from "node:zlib";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import * as names from "../../packages/sim/src/nodejs/privateNames.ts";
import { callerFiles } from "../../packages/sim/src/story/callSites.ts";
import { filesBelow, isCode, root } from "../tidy/repoFiles.ts";
import { syntaxOf } from "../tidy/syntax.ts";

interface Resource {
  readonly kind: names.ResourceKind;
  readonly resource: object;
  readonly files: readonly string[];
}

/** Returns the asynchronous resources that `work` creates. */
async function resourcesOf(work: () => unknown): Promise<Resource[]> {
  const found: Resource[] = [];
  const init = (_id: number, type: string, _trigger: number, resource: object): void =>
    void found.push({ kind: names.resourceKindOf(type), resource, files: callerFiles(init) });
  const hook = createHook({ init }).enable();
  try {
    await work();
  } finally {
    hook.disable();
  }
  return found;
}

async function listening(): Promise<{ server: http.Server; port: number }> {
  const server = http.createServer((_request, response) => response.end()).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, "listening");
  return { server, port: (server.address() as net.AddressInfo).port };
}

async function get(options: http.RequestOptions): Promise<void> {
  const [response] = await once(http.get({ host: "127.0.0.1", ...options }), "response");
  await once(response.resume(), "end");
}

const hash = ["password", "salt", 1, 8, "sha256"] as const;
const address = { address: "198.18.0.1", family: "IPv4", port: 80 };

describe(`Node.js ${process.version} still fits packages/sim/src/nodejs/privateNames.ts:`, () => {
  it("keepAliveOf reads what an option, setKeepAlive or a server has set", () => {
    const options = { keepAlive: true, keepAliveInitialDelay: 2_500 };
    const accepted = new net.Socket();
    names.addConnection(net.createServer(options), accepted);
    const sockets = [
      new net.Socket(),
      new net.Socket(options as object),
      new net.Socket().setKeepAlive(true),
      accepted,
    ];
    expect(sockets.map(names.keepAliveOf)).toEqual([undefined, 2, 0, 2]);
  });

  it("emitterOf names the emitter whose error event had no listener", () => {
    class Pool extends EventEmitter {}
    const error = new Error("Lost");
    expect(names.emitterOf(error)).toBeUndefined();
    expect(() => new Pool().emit("error", error)).toThrow(error);
    expect(names.emitterOf(error)).toBe("Pool");
  });

  it.each<[names.ResourceKind, () => unknown]>([
    ["timer", () => clearTimeout(setTimeout(() => {}))],
    ["immediate", () => clearImmediate(setImmediate(() => {}))],
    ["file", () => readFile(import.meta.filename)],
    ["process", () => promisify(execFile)(process.execPath, ["--version"])],
    ["cryptoJob", () => promisify(pbkdf2)(...hash)],
  ])("resourceKindOf finds the kind %s", async (kind, work) => {
    expect((await resourcesOf(work)).map((each) => each.kind)).toContain(kind);
  });

  it("resourceKindOf tells the sockets of a request from its parsers, promises and ticks", async () => {
    const { port } = await listening();
    const kinds = (await resourcesOf(() => get({ port, agent: false }))).map(({ kind }) => kind);
    expect(kinds).toContain("network");
    expect(kinds).not.toContain("addon");
    const server = http.createServer();
    const socket = new net.Socket();
    const parsing = await resourcesOf(() => server.emit("connection", socket));
    socket.destroy();
    expect(new Set(parsing.map(({ kind }) => kind))).toEqual(new Set(["noIo"]));
  });

  it("callsBack tells an asynchronous job from a synchronous one", async () => {
    const callsBack = async (work: () => unknown): Promise<boolean> =>
      (await resourcesOf(work)).some(
        ({ kind, resource }) => kind === "cryptoJob" && names.callsBack(resource),
      );
    expect(await callsBack(() => promisify(pbkdf2)(...hash))).toBe(true);
    expect(await callsBack(() => pbkdf2Sync(...hash))).toBe(false);
  });

  it("internalFiles names the modules behind Web Crypto and Blob", async () => {
    const digest = await resourcesOf(() => subtle.digest("SHA-256", new Uint8Array(1)));
    expect(digest.find(({ kind }) => kind === "cryptoJob")?.files).toContain(names.internalFiles.webCrypto);
    expect(() => new Blob(1 as never)).toThrow(
      expect.objectContaining({ stack: expect.stringContaining(names.internalFiles.blob) }),
    );
  });

  it("hasEnded tells a cleared timer from a pending one", () => {
    const timer = setTimeout(() => {}, 1_000);
    const before = names.hasEnded(timer);
    clearTimeout(timer);
    expect([before, names.hasEnded(timer)]).toEqual([false, true]);
  });

  it("zlibHandleOf returns the handle through which a stream compresses", async () => {
    const prototype: names.ZlibHandle = Object.getPrototypeOf(names.zlibHandleOf(createGzip().end()));
    using init = vi.spyOn(prototype, "init");
    using write = vi.spyOn(prototype, "write");
    using writeSync = vi.spyOn(prototype, "writeSync");
    await createGzip().end("text").toArray();
    gzipSync("text");
    expect(init.mock.calls[0]).toContainEqual(expect.any(Function));
    expect(writeSync.mock.calls[0]).toHaveLength(Number(write.mock.calls[0]?.length));
  });

  it("normalizeArguments reads the arguments of socket.connect, also as net.connect passes them", () => {
    const callback = (): void => {};
    using connect = vi.spyOn(net.Socket.prototype, "connect").mockReturnThis();
    net.connect(80, "db", callback);
    for (const given of [[80, "db", callback], connect.mock.calls[0] as unknown[]]) {
      expect([...names.normalizeArguments(given)]).toEqual([{ port: 80, host: "db" }, callback]);
    }
  });

  it("hasHandle tells a connecting socket from a new one", async () => {
    const socket = new net.Socket();
    const before = names.hasHandle(socket);
    await once(socket.connect((await listening()).port, "127.0.0.1"), "connect");
    const after = names.hasHandle(socket);
    socket.destroy();
    expect([before, after]).toEqual([false, true]);
  });

  it("revive undoes destroy", () => {
    const socket = new net.Socket().destroy();
    names.revive(socket);
    expect(socket.destroyed).toBe(false);
  });

  it("setAddresses sets both addresses", () => {
    const socket = new net.Socket();
    names.setAddresses(socket, address, { ...address, port: 81 });
    expect([socket.address(), socket.localPort, socket.remotePort]).toEqual([address, 80, 81]);
  });

  it("setListeningHandle and addConnection make a server that closes after its connections", async () => {
    const handle = { address, ref: vi.fn(), unref: vi.fn(), close: vi.fn() };
    const server = net.createServer({ allowHalfOpen: true });
    const socket = new net.Socket();
    names.setListeningHandle(server, handle);
    names.addConnection(server, socket);
    expect([server.listening, server.address(), socket.allowHalfOpen]).toEqual([true, address, true]);
    expect(await promisify(server.getConnections).call(server)).toBe(1);
    const closed = once(server.unref().ref().close(), "close");
    socket.destroy();
    await closed;
    for (const method of [handle.ref, handle.unref, handle.close]) expect(method).toHaveBeenCalledOnce();
  });

  it("replacedMethods are called for a request, a response and a child process", async () => {
    const spy = (owner: object, name: string) => vi.spyOn(owner as Record<string, () => unknown>, name);
    using addRequest = spy(http.Agent.prototype, names.replacedMethods.addRequest);
    using storeHeader = spy(http.ServerResponse.prototype, names.replacedMethods.storeHeader);
    using spawn = spy(ChildProcess.prototype, names.replacedMethods.spawn);
    const { port } = await listening();
    await get({ port });
    await promisify(execFile)(process.execPath, ["--version"]);
    expect(addRequest.mock.calls[0]).toEqual([
      expect.any(http.ClientRequest),
      expect.objectContaining({ port }),
    ]);
    expect(storeHeader.mock.calls[0]?.at(0)).toBe("HTTP/1.1 200 OK\r\n");
    expect(spawn).toHaveBeenCalled();
  });

  it("optionsOf and sendThrough move a request to a copy of its agent", async () => {
    const agent = new http.Agent({ keepAlive: true, maxSockets: 7 });
    const copy = new http.Agent(names.optionsOf(agent));
    const addRequest = (request: http.ClientRequest, options: object) =>
      names.sendThrough(copy, request, options);
    await get({ port: (await listening()).port, agent: Object.assign(agent, { addRequest }) });
    await expect.poll(() => Object.keys(copy.freeSockets)).toHaveLength(1);
    expect(copy.maxSockets).toBe(7);
  });

  it("connectionTrackerOf finds the listener that starts expiryTimerOf", () => {
    const server = http.createServer();
    expect(names.expiryTimerOf(server)).toBeUndefined();
    names.connectionTrackerOf(server)?.call(server);
    const timer = names.expiryTimerOf(server);
    clearInterval(timer);
    expect(timer?.constructor.name).toBe("Timeout");
  });

  it("freeParser closes the parser of a connection", () => {
    const socket = new net.Socket();
    http.createServer().emit("connection", socket);
    const { parser } = socket as net.Socket & { parser: Record<"remove" | "close", () => void> };
    const spies = [vi.spyOn(parser, "remove"), vi.spyOn(parser, "close")];
    names.freeParser(socket);
    for (const spy of spies) expect(spy).toHaveBeenCalledOnce();
  });

  it("copyLoaderTable copies the loader of JavaScript files", () => {
    const [table] = Object.values(names.copyLoaderTable(Module));
    expect(table).toHaveProperty([".js"], expect.any(Function));
  });
});

it("no other file of the simulator uses a private name", () => {
  // The underscored methods of `node:stream` are documented.
  const privateName =
    /node:internal|(?<=[."]|[{,]\s+(?=\w+: (?![A-Z]|string|unknown)))_(?!(read|writev?|final|destroy)\b)[a-z]\w+/g;
  const uses = filesBelow(`${root}/packages/sim/src`)
    .filter((file) => isCode(file) && !file.path.endsWith("privateNames.ts"))
    .flatMap((file) => {
      const code = syntaxOf(file).comments.reduceRight(
        (text, { start, end }) => text.slice(0, start) + text.slice(end),
        file.text,
      );
      return code.match(privateName)?.map((name) => `${file.path}: ${name}`) ?? [];
    });
  expect(uses).toEqual([]);
});
