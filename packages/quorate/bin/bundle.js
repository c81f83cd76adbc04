/** Checks whether the bundle is up to date. The sources may have been compiled after bundling. */
import { statSync } from "node:fs";

const parts = [
  "base/dist",
  "base/dist/pure",
  "cli/dist",
  "client/dist",
  "client-base/dist",
  "etcd/dist",
  "protocol/dist",
  "kv/dist",
  "kv/dist/machine",
  "node/dist",
  "quorate/dist",
  "raft/dist",
  "raft/dist/core",
  "recipes/dist",
  "storage/dist",
  "transport/dist",
];

function changedMs(path) {
  return statSync(new URL(path, import.meta.url), { throwIfNoEntry: false })?.mtimeMs;
}

export function bundleIsCurrent() {
  const bundledMs = changedMs("../dist/package/package.json");
  if (bundledMs === undefined) return false;
  return parts.every((part) => (changedMs(`../../${part}/.tsbuildinfo`) ?? 0) <= bundledMs);
}
