#!/usr/bin/env node
/** Sets the V8 flags of the `quorate` command before any of its code is compiled. */

async function start(): Promise<void> {
  if (process.argv[2] === "node") {
    // V8 rejects the precompiled code of a built-in module once a flag has changed, so load the large ones first.
    const [{ setFlagsFromString }] = await Promise.all([
      import("node:v8"),
      import("node:child_process"),
      import("node:crypto"),
      import("node:fs/promises"),
      import("node:https"),
      import("node:perf_hooks"),
      import("node:tty"),
      import("node:worker_threads"),
      import("node:zlib"),
    ]);
    // A node can be a follower for weeks before it becomes leader. V8 would then compile each leader function on its
    // first call, while all writes wait. These flags compile the code at load time and keep unused bytecode.
    setFlagsFromString("--no-lazy");
    setFlagsFromString("--no-flush-bytecode");
  }
  await import("./main.ts");
}

void start();
