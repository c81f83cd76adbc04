/** Generators of transactions, watches and historical reads. */
import {
  type ByteString,
  type Command,
  type CommandResult,
  type Compare,
  type Format,
  type KeyRange,
  type LeaseRef,
  type RequestBody,
  type ResponseBody,
  rejectionReasons,
  type StoredKeyValue,
  sortTargets,
  type TransactionOp,
  transactionProblem,
} from "@quorate/protocol";
import fc from "fast-check";

export interface Basics {
  readonly keys: fc.Arbitrary<ByteString>;
  readonly values: fc.Arbitrary<Uint8Array>;
  readonly formats: fc.Arbitrary<Format>;
  /** Non-negative and positive integers. */
  readonly naturals: fc.Arbitrary<number>;
  readonly counts: fc.Arbitrary<number>;
  readonly ranges: fc.Arbitrary<KeyRange>;
  readonly leasesAt: fc.Arbitrary<LeaseRef>;
}

/** Adds some of the fields to each value. */
export function withOptional<Base, More>(
  base: fc.Arbitrary<Base>,
  fields: { [Name in keyof More]: fc.Arbitrary<More[Name]> },
): fc.Arbitrary<Base> {
  const present = fc.subarray(Object.keys(fields));
  return fc.tuple(base, fc.record(fields), present).map(([value, more, names]) => ({
    ...value,
    ...Object.fromEntries(names.map((name) => [name, more[name as never]])),
  }));
}

export function selectionFields(revisions: fc.Arbitrary<number>) {
  return {
    sortBy: fc.constantFrom(...sortTargets),
    minModRevision: revisions,
    maxModRevision: revisions,
    minCreateRevision: revisions,
    maxCreateRevision: revisions,
    count: yes,
  };
}

const yes = fc.constant(true);
const alias = fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n).filter((each) => each !== 0n);

const listed = {
  limit: fc.integer({ min: 1, max: 10_000 }),
  reverse: fc.boolean(),
  keysOnly: fc.boolean(),
};

function operations({ keys, values, formats, ranges, counts }: Basics): fc.Arbitrary<TransactionOp[]> {
  const put = fc.record({ kind: fc.constant("put" as const), key: keys, value: values, format: formats });
  const ttlMs = fc.integer({ min: 1, max: 315_360_000_000 });
  const expiry = fc.record({ ttlMs });
  const extension = fc.record(
    { attached: fc.constant(true), sequential: fc.constant(true), expiry },
    { requiredKeys: [] },
  );
  return fc.array(
    fc.oneof(
      withOptional(put, { alias, previous: yes, keepValue: yes, keepSession: yes, keepFormat: yes }),
      fc.record({ kind: fc.constant("delete" as const), key: keys, previous: yes }),
      fc.tuple(put, extension).map(([each, more]) => ({ ...each, ...more })),
      fc.record(
        {
          kind: fc.constant("increment" as const),
          key: keys,
          by: fc.integer({ min: -1e15, max: 1e15 }),
          ttlMs,
        },
        { requiredKeys: ["kind", "key", "by"] },
      ),
      fc.record({ kind: fc.constantFrom("delete", "get"), key: keys }),
      withOptional(fc.record({ kind: fc.constant("deleteRange" as const), range: ranges }), {
        previous: yes,
      }),
      withOptional(fc.record({ kind: fc.constant("list" as const), range: ranges, ...listed }), {
        ...selectionFields(counts),
        revision: counts,
        exact: yes,
      }),
    ),
    { maxLength: 5 },
  );
}

export function storeCommands(basics: Basics): fc.Arbitrary<Command> {
  const { keys, values, naturals, counts, leasesAt } = basics;
  const operator = fc.constantFrom("=", "!=", "<", ">", "<=", ">=");
  const compares: fc.Arbitrary<Compare> = fc.oneof(
    fc.record({
      kind: fc.constantFrom("version", "createRevision", "modRevision", "session"),
      key: keys,
      operator,
      number: fc.maxSafeInteger(),
    }),
    withOptional(fc.record({ kind: fc.constant("value" as const), key: keys, operator, value: values }), {
      format: fc.constantFrom("bytes", "text", "json"),
    }),
    fc.record({ kind: fc.constant("alias" as const), key: keys, to: keys, operator, alias }),
    fc.record({ kind: fc.constant("holds" as const), lease: leasesAt }),
  );
  const ops = operations(basics);
  const transactions = fc.record({
    kind: fc.constant("transaction" as const),
    compares: fc.array(compares, { maxLength: 4 }),
    onSuccess: ops,
    onFailure: ops,
  });
  const limits = fc.record(
    {
      historyRevisions: fc.integer({ min: 1, max: 1_000_000 }),
      historyBytes: fc.integer({ min: 4_096, max: 1_073_741_824 }),
      quotaBytes: fc.integer({ min: 65_536, max: 1_099_511_627_776 }),
    },
    { requiredKeys: [] },
  );
  return fc.oneof(
    fc.record({
      kind: fc.constant("openAliasedSession" as const),
      alias,
      ttlMs: fc.integer({ min: 1, max: 9e12 }),
    }),
    fc.record({ kind: fc.constant("closeAliasedSession" as const), alias }),
    fc.record({
      kind: fc.constantFrom("compact", "raiseRevision"),
      revision: fc.integer({ min: 1, max: 8e15 }),
    }),
    fc.record({
      kind: fc.constant("publishEtcdUrl" as const),
      node: fc.string({ minLength: 1 }),
      url: fc.string(),
    }),
    withOptional(transactions, { onFailure: fc.tuple(transactions) }).filter(
      (transaction) => transactionProblem(transaction) === undefined,
    ),
    fc.record({ kind: fc.constant("setLimits" as const), limits }),
    fc.record(
      {
        kind: fc.constant("advanceKeyClock" as const),
        leaderTerm: counts,
        clockMs: naturals,
        revision: naturals,
        wallMs: counts,
        downUntilMs: naturals,
      },
      { requiredKeys: ["kind", "leaderTerm", "clockMs", "revision"] },
    ),
    fc.record({ kind: fc.constant("bumpRevision" as const), revision: counts }),
    fc.record({
      kind: fc.constant("startRevision" as const),
      revision: fc.integer({ min: 1, max: 8e15 }),
      minRevision: fc.integer({ min: 0, max: 8e15 }),
    }),
    fc.record({
      kind: fc.constant("checkHash" as const),
      machines: fc.array(fc.record({ name: fc.constant("m"), results: fc.nat(), state: fc.nat() })),
      index: counts,
      digest: fc.tuple(fc.nat(0xffffffff), fc.nat(0xffffffff)),
      node: keys,
    }),
  );
}

export function storeRequests({ keys, naturals, counts, ranges }: Basics): fc.Arbitrary<RequestBody> {
  const consistency = fc.constantFrom("linearizable" as const, "local" as const);
  return fc.oneof(
    fc.record(
      { kind: fc.constant("get" as const), key: keys, consistency, revision: counts },
      { requiredKeys: ["kind", "key", "consistency"] },
    ),
    fc.record(
      {
        kind: fc.constant("list" as const),
        range: ranges,
        ...listed,
        consistency,
        revision: counts,
        ...selectionFields(counts),
      },
      { requiredKeys: ["kind", "range", "limit", "reverse", "keysOnly", "consistency"] },
    ),
    fc.record({
      kind: fc.constant("watch" as const),
      range: ranges,
      from: naturals,
      filter: fc.constantFrom("all", "puts", "deletes"),
      previous: fc.boolean(),
    }),
    fc.record({ kind: fc.constant("watchCredit" as const), watch: naturals, consumedBytes: naturals }),
    fc.record({ kind: fc.constant("keyTime" as const), key: keys }),
    fc.record({ kind: fc.constant("usage" as const), prefix: keys }),
    fc.record({ kind: fc.constant("sessionTime" as const), session: counts }),
    fc.record({
      kind: fc.constant("sessionExpiries" as const),
      sessions: fc.array(counts, { minLength: 1 }),
    }),
    fc.record({ kind: fc.constant("unwatch" as const), watch: naturals }),
  );
}

export function storeResults(
  { keys, naturals, counts }: Basics,
  pairs: fc.Arbitrary<StoredKeyValue>,
): fc.Arbitrary<CommandResult> {
  return fc.oneof(
    fc.record({ kind: fc.constant("done" as const), revision: naturals }),
    fc.record({
      kind: fc.constant("rejected" as const),
      reason: fc.constantFrom(...rejectionReasons),
      bound: naturals,
    }),
    fc.record({ kind: fc.constant("tooLarge" as const), reason: fc.string() }),
    fc.record({
      kind: fc.constant("transacted" as const),
      revision: naturals,
      succeeded: fc.boolean(),
      results: fc.array(
        fc.oneof(
          fc.constant({ kind: "put" } as const),
          fc.record({ kind: fc.constant("created" as const), key: keys }),
          fc.record({ kind: fc.constant("incremented" as const), value: fc.maxSafeInteger() }),
          fc.record({ kind: fc.constant("deleted" as const), count: naturals }),
          fc.record({ kind: fc.constant("got" as const), pair: fc.option(pairs, { nil: undefined }) }),
          fc.record({
            kind: fc.constant("listed" as const),
            pairs: fc.array(pairs, { maxLength: 3 }),
            more: fc.boolean(),
          }),
        ),
        { maxLength: 4 },
      ),
    }),
    fc.record({
      kind: fc.constant("quotaExceeded" as const),
      neededBytes: naturals,
      quotaBytes: naturals,
      largest: fc.subarray([
        { kind: "once", queue: "", bytes: 2 ** 40 } as const,
        { kind: "messages", queue: "mail", bytes: 1 } as const,
      ]),
    }),
    fc.record({
      kind: fc.constant("limitsSet" as const),
      limits: fc.record({ historyRevisions: counts, historyBytes: counts, quotaBytes: counts }),
    }),
  );
}

export function storeResponses(
  { naturals }: Basics,
  pairs: fc.Arbitrary<StoredKeyValue>,
): fc.Arbitrary<ResponseBody> {
  const changes = fc
    .tuple(pairs, fc.boolean(), fc.option(pairs, { nil: undefined }))
    .map(([pair, isPut, previous]) => ({ key: pair.key, pair: isPut ? pair : undefined, previous }));
  return fc.oneof(
    fc.record({
      kind: fc.constant("listed" as const),
      pairs: fc.array(pairs, { maxLength: 5 }),
      more: fc.boolean(),
      revision: naturals,
      count: naturals,
    }),
    fc.record({ kind: fc.constant("usage" as const), bytes: fc.nat() }),
    fc.record({ kind: fc.constantFrom("sessionTime", "keyTime"), remainingMs: fc.integer({ min: -1 }) }),
    fc.record({
      kind: fc.constant("sessionExpiries" as const),
      expiriesMs: fc.array(fc.integer({ min: -1 }), { minLength: 1 }),
    }),
    fc.record({ kind: fc.constant("compacted" as const), oldestRevision: naturals }),
    fc.record({ kind: fc.constantFrom("watching", "watchProgress", "overflowed"), revision: naturals }),
    fc.record({
      kind: fc.constant("changed" as const),
      revision: naturals,
      changes: fc.array(changes, { maxLength: 3 }),
      more: fc.boolean(),
    }),
  );
}
