/** The server process of one run, and the real connections to it. */
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { deferred, invalidArgument, QuorateError } from "@quorate/base";
import type { Run } from "../nodejs/runtime/run.ts";
import { Decoder, encode, type Value, type Words } from "./resp.ts";

const startFailure =
  "redis() cannot start redis-server or valkey-server from the PATH. Install version 7 or later, for example with " +
  '"apt-get install redis-server" or "brew install valkey". On Windows, run the test in WSL.';

/** A listpack keeps the order of its elements. The order of a hash table depends on a seed from the kernel. */
const settings = ["--hash-max-listpack-entries", "100000000", "--hash-max-listpack-value", "100000000"];

/**
 * Runs the server until the shell's input ends, and then deletes the folder `$0`. The input also ends if the test's
 * process is killed. The shell closes its own output, so the output ends if the server does.
 */
const supervisor = `server=$(command -v redis-server || command -v valkey-server)
  "\${server:-false}" "$@" 2>&1 &
  exec >&- 2>&-; read -r _; kill -9 $!; wait; command -p rm -rf "$0"`;

/** The server answers in order, so the reply to a PING with this text follows all earlier output. */
const barrier = randomUUID();

/** Resolves with the path of the server's socket. The server ends with the run. */
export function startServer(run: Run): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), "quorate-redis-"));
  const path = join(folder, "socket");
  const options = ["--port", "0", "--unixsocket", path, "--dir", folder, "--save", "", ...settings];
  // Ctrl-C must not reach the shell. The locale decides how Lua sorts.
  const env = { ...process.env, LC_ALL: "C" };
  const shell = spawn("/bin/sh", ["-c", supervisor, folder, ...options], { detached: true, env });
  const ended = once(shell, "close");
  run.cleanups.push(async () => {
    shell.stdin.destroy();
    await ended;
  });
  let log = "";
  return new Promise((resolve, reject) => {
    const fail = (): void => reject(invalidArgument(`${startFailure}\n${log}`.trim()));
    ended.catch(fail);
    shell.stdout.on("end", fail).on("data", (text) => {
      log = `${log}${text}`.slice(-1_000);
      if (/ready to accept connections/i.test(log)) resolve(path);
    });
  });
}

/** A real connection, which has one `ask` at a time. The server closes it. */
export class Link {
  isWaiting = false;
  readonly #socket: Socket;
  readonly #received: Value[] = [];
  #answer = deferred<Value[]>();

  constructor(path: string) {
    const decoder = new Decoder();
    const lost = (cause: unknown) =>
      this.#answer.reject(new QuorateError("UNAVAILABLE", "The server of redis() has ended.", { cause }));
    this.#socket = connect(path).on("error", lost).on("close", lost);
    this.#socket.on("data", (bytes: Buffer) => {
      for (const value of decoder.push(bytes)) {
        if (value.raw.includes(barrier)) {
          this.isWaiting = false;
          this.#answer.resolve(this.#received.splice(0));
        } else this.#received.push(value);
      }
    });
  }

  /** Resolves with the replies, and with the messages that precede them. */
  ask(...commands: readonly Words[]): Promise<Value[]> {
    this.isWaiting = true;
    this.#answer = deferred();
    // Nobody waits for the reply to a blocking command whose session has been closed.
    this.#answer.promise.catch(() => {});
    const text = [...commands, ["PING", barrier]].map(encode).join("");
    this.#socket.write(text, "latin1", (error) => error && this.#answer.reject(error));
    return this.#answer.promise;
  }
}
