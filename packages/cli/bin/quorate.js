#!/usr/bin/env node
/** `node` and `cluster` start from the bundle if it is up to date, which halves their startup time. */
import { setFlagsFromString } from "node:v8";
import { bundleIsCurrent } from "./bundle.js";

/**
 * A node can be a follower for weeks before it becomes leader. V8 would then compile each leader function on its first
 * call, while all writes wait. These flags compile the code at load time and keep unused bytecode.
 */
if (process.argv[2] === "node") {
  setFlagsFromString("--no-lazy");
  setFlagsFromString("--no-flush-bytecode");
}

const isBundled = process.argv[2] === "node" || process.argv[2] === "cluster";

await import(isBundled && bundleIsCurrent() ? "../dist/bundle/main.js" : "../dist/main.js");
