import { type Mutant, unsearched } from "../mutant.ts";

const recorded = {
  killedBy: "test/etcd/transcripts.gate.test.ts",
  search: unsearched("the recorded responses of etcd cover it"),
};

const closing = {
  killedBy: "test/etcd/http2/closing.test.ts",
  search: unsearched("the simulator has no HTTP/2"),
};

export const etcd: readonly Mutant[] = [
  {
    id: "etcd-floor-off-by-one",
    name: "a compacted etcd watch reports a revision that is one too low",
    source: "a watch can resume at the compaction revision",
    file: "packages/etcd/src/services/watch.ts",
    find: "compact_revision: revision + 1",
    replace: "compact_revision: revision",
    ...recorded,
  },
  {
    id: "etcd-count-after-limit",
    name: "an etcd range counts only the keys within its limit",
    source: "the count ignores filters and the limit",
    file: "packages/etcd/src/services/kv.ts",
    find: "kvs.length > 0, count }",
    replace: "kvs.length > 0, count: more ? kvs.length : count }",
    ...recorded,
  },
  {
    id: "etcd-early-progress",
    name: "etcd progress ignores a watch that is catching up",
    source: "progress never runs ahead of events",
    file: "packages/etcd/src/services/watch.ts",
    find: "source.isLive && ",
    replace: "",
    ...recorded,
  },
  {
    id: "etcd-split-revision",
    name: "an etcd watch receives a large revision in several responses",
    source: "a client resumes after the last revision that it saw",
    file: "packages/etcd/src/services/watch.ts",
    find: "else if (!more) {\n      this.#sendRevision(",
    replace: "else {\n      this.#sendRevision(",
    ...recorded,
  },
  {
    id: "etcd-close-in-parser",
    name: "the etcd port lets Node.js refuse a request that follows GOAWAY",
    source: "Node.js, CVE-2026-56848",
    file: "packages/etcd/src/server/grpc.ts",
    find: "closeOutsideParser(session);",
    replace: "",
    ...closing,
  },
  {
    id: "etcd-request-trailers",
    name: "the etcd port passes the trailers of a request to Node.js",
    source: "a malformed frame closes only the connection that sent it",
    file: "packages/etcd/src/server/headerFilter.ts",
    find: "id & 0xfe",
    replace: "id & 0xff",
    ...closing,
  },
];
