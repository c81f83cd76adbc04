/**
 * Holds a lock with a TTL that no test can wait for. Prints "held", and then echoes each command that it has begun.
 *
 *   node witnessHolder.js NAME OPTIONS       commands on standard input: block | exhaust | kill-thread | die
 */
import processes from "node:cluster";
import { openSync } from "node:fs";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";

const { connect, join } = createRequire(import.meta.url)("quorate");
const [name, json] = process.argv.slice(2);
const { forks, ...given } = JSON.parse(json);
const threads = [];
process.on("worker", (thread) => threads.push(thread));

const commands = {
  block: () => setImmediate(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)),
  exhaust() {
    try {
      for (;;) openSync(process.execPath);
    } catch (error) {
      if (error.code !== "EMFILE") throw error;
    }
    setTimeout(commands.exhaust, 1);
  },
  "kill-thread": () => Promise.all(threads.map((thread) => thread.terminate())),
  die: () => process.kill(process.pid, "SIGKILL"),
};

if (forks && processes.isPrimary) {
  processes.fork();
  setInterval(() => {}, 1_000);
} else {
  const options = { sessionTtlMs: 600_000, requestTimeoutMs: 60_000, ...given };
  const cluster = options.id === undefined ? connect(options) : await join(options);
  // The work ignores its signal, so a client that stops cannot release the lock.
  const work = () => new Promise(() => console.log("held"));
  cluster.lock(name).run(work).catch(console.log);
  for await (const command of createInterface({ input: process.stdin })) {
    await commands[command]();
    console.log(command);
  }
}
