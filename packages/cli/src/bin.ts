#!/usr/bin/env node
/** Sets the V8 flags of the `quorate` command before any of its code is compiled. */
import { setFlagsFromString } from "node:v8";

// A node can be a follower for weeks before it becomes leader. V8 would then compile each leader function on its first
// call, while all writes wait. These flags compile the code at load time and keep unused bytecode.
if (process.argv[2] === "node") {
  setFlagsFromString("--no-lazy");
  setFlagsFromString("--no-flush-bytecode");
}

void import("./main.ts");
