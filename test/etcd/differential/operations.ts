/** Generates the operations of the differential test. */
import fc from "fast-check";
import type { Protocol } from "../client.ts";

/**
 * Keys and values are plain text, and `x*3` stands for `xxx`. A revision such as `present-2` or `compacted+1` is
 * resolved when the operation runs.
 */
export interface Operation {
  readonly method: string;
  readonly request: Request;
  readonly protocol: Protocol;
  readonly node: number;
}

export interface Request {
  readonly [field: string]: unknown;
  readonly key?: string;
  readonly range_end?: string;
}

/** etcd sorts up to twelve keys stably, so even the order of ties can be compared. */
export const keys = ["\0", "a", "a\0", "a/", "a/b", "aa", "a\xff", "b", "ba", "c", "\xff", "\xff\xff"];

export function contains({ key = "", range_end: end = "" }: Request, candidate: string): boolean {
  return end === "" ? candidate === key : candidate >= key && (end === "\0" || candidate < end);
}

const weighted = <T>(...choices: [number, fc.Arbitrary<T>][]): fc.Arbitrary<T> =>
  fc.oneof(...choices.map(([weight, arbitrary]) => ({ weight, arbitrary })));
const oneIn = <T>(times: number, arbitrary: fc.Arbitrary<T>): fc.Arbitrary<T | undefined> =>
  weighted<T | undefined>([times - 1, fc.constant(undefined)], [1, arbitrary]);
const flag = (times: number) => oneIn(times, fc.constant(true));
const around = (base: string, min: number, max: number) =>
  fc.integer({ min, max }).map((by) => `${base}${by < 0 ? "" : "+"}${by}`);

const key = weighted([100, fc.constantFrom(...keys)], [1, fc.constant("")]);
const range = { key, range_end: fc.oneof(fc.constantFrom("", "", "\0", "d"), key) };
const value = fc.constantFrom("", "1", "2", "12", "\0", "\xff\xfe");
const leaseId = fc.constantFrom("1", "-7", "9007199254740993", "9223372036854775807", "-9223372036854775808");
const nearby = weighted([3, around("present", -12, 2)], [2, around("compacted", -2, 2)]);
const revision = weighted([12, nearby], [1, fc.constantFrom("-1", "1", "9223372036854775807")]);

const read = fc
  .record({
    ...range,
    limit: oneIn(2, fc.integer({ min: -1, max: 4 })),
    revision: oneIn(4, revision),
    sort_order: oneIn(2, fc.nat(2)),
    sort_target: oneIn(2, fc.nat(4)),
    serializable: flag(5),
    keys_only: flag(5),
    count_only: flag(8),
    min_mod_revision: oneIn(8, revision),
    max_mod_revision: oneIn(8, revision),
    min_create_revision: oneIn(8, revision),
    max_create_revision: oneIn(8, revision),
  })
  // Exception: with a sort target, a limit and no order, etcd sorts only the first limit + 1 keys.
  .filter(({ sort_target, sort_order, limit = 0 }) => !(sort_target && !sort_order && limit > 0));
// Exception: inside a transaction, etcd takes a negative revision for a compacted one.
const txnRead = read.filter((request) => request.revision !== "-1");
const put = fc.record({
  key,
  value: fc.option(value, { nil: "" }),
  lease: oneIn(4, leaseId),
  prev_kv: flag(2),
  ignore_value: flag(20),
  ignore_lease: flag(12),
});
const remove = fc.record({ ...range, prev_kv: flag(2) });
const operands: Readonly<Record<string, fc.Arbitrary<unknown>>> = {
  version: fc.integer({ min: -1, max: 3 }),
  create_revision: revision,
  mod_revision: revision,
  value,
  lease: leaseId,
};
const compare = fc.oneof(
  ...Object.entries(operands).map(([name, operand], target) =>
    fc.record({
      ...range,
      result: fc.nat(3),
      target: fc.constant(target),
      [name]: fc.option(operand, { nil: undefined }),
    }),
  ),
);

interface Op {
  readonly request_range?: Request;
  readonly request_put?: Request;
  readonly request_delete_range?: Request;
  readonly request_txn?: Txn;
}
type Txn = { readonly success: readonly Op[]; readonly failure: readonly Op[] };

function txn(depth: number): fc.Arbitrary<Txn> {
  const op = weighted<Op>(
    [4, fc.record({ request_range: txnRead })],
    [4, fc.record({ request_put: put })],
    [2, fc.record({ request_delete_range: remove })],
    [2, depth > 1 ? fc.record({ request_txn: txn(depth - 1) }) : fc.record({ request_range: txnRead })],
  );
  const branch = fc.array(op, { maxLength: depth + 1 }).filter((ops) => !escapesDuplicateCheck(ops));
  return fc.record({ compare: fc.array(compare, { maxLength: 2 }), success: branch, failure: branch });
}

const flatten = (op: Op): readonly Op[] =>
  op.request_txn ? [...op.request_txn.success, ...op.request_txn.failure].flatMap(flatten) : [op];

/**
 * Exception: etcd misses that a branch puts and deletes one key if the delete has no upper bound, or if both are
 * nested and the put comes first. Quorate refuses these like any other duplicate.
 */
function escapesDuplicateCheck(ops: readonly Op[]): boolean {
  const all = ops.flatMap((op, at) => flatten(op).map((leaf) => ({ ...leaf, at, isNested: leaf !== op })));
  return all.some((a) =>
    all.some(
      (b) =>
        a.at !== b.at &&
        a.request_put !== undefined &&
        b.request_delete_range !== undefined &&
        contains(b.request_delete_range, a.request_put.key ?? "") &&
        (b.request_delete_range.range_end === "\0" || (a.isNested && b.isNested && a.at < b.at)),
    ),
  );
}

const watch = fc.record({
  ...range,
  start_revision: oneIn(2, nearby),
  filters: oneIn(3, fc.subarray([0, 1])),
  prev_kv: flag(2),
  watch_id: oneIn(3, fc.constantFrom("1", "2", "9007199254740993")),
});

const requests: [number, string, fc.Arbitrary<Request>][] = [
  [22, "Put", put],
  [24, "Range", read],
  [4, "DeleteRange", remove],
  [28, "Txn", txn(3)],
  [2, "Compact", fc.record({ revision, physical: flag(8) })],
  [7, "Watch", watch],
  [
    5,
    "LeaseGrant",
    fc.record({ ID: leaseId, TTL: fc.constantFrom("3600", "100000", "9000000000", "9000000001") }),
  ],
  [2, "LeaseRevoke", fc.record({ ID: fc.option(leaseId, { nil: "0" }) })],
  [2, "LeaseKeepAlive", fc.record({ ID: fc.option(leaseId, { nil: "0" }) })],
  [3, "LeaseTimeToLive", fc.record({ ID: fc.option(leaseId, { nil: "0" }), keys: flag(2) })],
  [1, "LeaseLeases", fc.constant({})],
];

const operation = weighted(
  ...requests.map(([weight, method, request]): [number, fc.Arbitrary<Operation>] => [
    weight,
    fc.record({
      method: fc.constant(method),
      request,
      protocol: fc.constantFrom<Protocol>("grpc", "json"),
      node: fc.nat(2),
    }),
  ]),
);

export function generate(seed: number, count: number): Operation[] {
  return fc.sample(operation, { seed, numRuns: count, unbiased: true });
}

const gets = (length: number): Op[] => Array.from({ length }, () => ({ request_range: { key: "none" } }));
const atLimits: [string, Request][] = [
  // The watch below must wait for its client many times, so that it is still catching up at its progress request.
  ...[..."mnopqrstuvxw"].map((char): [string, Request] => ["Put", { key: "a", value: `${char}*600000` }]),
  ["Put", { key: "b", value: "y*1500000" }],
  ["Put", { key: "c", value: "z*1600000" }],
  [
    "Txn",
    { failure: [{ request_range: { key: "b" } }, { request_put: { key: "c" } }], compare: [{ key: "b" }] },
  ],
  ["Range", { key: "a", range_end: "d", limit: 2 }],
  ["DeleteRange", { key: "a", range_end: "d" }],
  ["Watch", { key: "a", range_end: "d", start_revision: "present-14", prev_kv: true }],
  ["Compact", { revision: "present-1" }],
  ["Watch", { key: "a", start_revision: "compacted+0" }],
  ["Watch", { key: "a", start_revision: "compacted-1" }],
  ["Txn", { success: gets(129) }],
  ["Txn", { failure: gets(128) }],
  ["Txn", { failure: [{ request_txn: { success: gets(127) } }] }],
  ["Txn", { failure: [{ request_txn: { success: gets(128) } }] }],
  ["Txn", { success: [{}] }],
  ["Authenticate", { name: "root", password: "secret" }],
  ["Compact", { revision: "present+0" }],
];

/** Requests at the size limits, and a watch that has to wait for its client. */
export const limitOperations: readonly Operation[] = (["grpc", "json"] as const).flatMap((protocol) =>
  atLimits.map(([method, request], at) => ({ method, request, protocol, node: at % 3 })),
);
