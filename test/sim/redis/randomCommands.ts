/** Random commands and scripts, valid and invalid, whose replies do not depend on the speed of a server. */
import fc, { type Arbitrary } from "fast-check";

/** `now+N` and `nowMs+N` stand for a time. Each TTL is a multiple of 100 s, so that real time does not change it. */
const parts: Readonly<Record<string, readonly string[]>> = {
  key: ["a", "b", "EX", "*"],
  set: ["s", "t", "a"],
  list: ["l", "m", "a"],
  stream: ["x", "y", "a"],
  value: ["1", "7", "v", "EX", "*", "", "\xff\r\n"],
  s: ["100", "300", "1000", "0", "-100", "1.5", "x", "0100", "9223372036854775807"],
  ms: ["200000", "400000", "0", "-1", "1e5", "9223372036854775807"],
  at: ["now+500", "now+700", "1", "0", "x"],
  atMs: ["nowMs+600000", "nowMs+800000", "1", "-5"],
  flag: ["NX", "XX", "GET", "KEEPTTL", "nx", "PERSIST", "?"],
  // GT and LT would compare two equal TTLs by the time between them.
  when: ["NX", "XX", "?"],
  count: ["0", "1", "2", "9", "-3", "x"],
  id: ["*", "*", "*", "5-1", "9000000000000-5", "7-*"],
  entry: ["1-1", "2-1", "3-1", "4-1", "5-1", "9-9", "2", "x"],
  start: ["-", "0", "2-1", "(2-1", "x"],
  consumer: ["c", "d", "IDLE"],
  // No two idle times or limits are within 50 s of each other.
  least: ["0", "-1", "150000", "350000", "x"],
  idle: ["0", "200000", "400000", "-5", "x"],
  past: ["nowMs+-200000", "nowMs+-400000", "nowMs+600000", "-5"],
  wait: ["0.01", "0.02", "-1", "x", ""],
};

const templates = `
  SET key value|SET key value flag|SET key value EX s|Set key value px ms flag|SET key value flag EXAT at
  SET key value PXAT atMs|SET key value EX s PX ms|SET key value EX s EX s|SET key value EX|SET key|SETEX key s value
  PSETEX key ms value|SETEX key s|GETEX key|GETEX key EX s|GETEX key PXAT atMs|GETEX key flag|GET key|GETDEL key
  GETSET key value|INCR key|APPEND key value|DEL key|EXISTS key|TYPE key|MSET key value key value|MGET key key|DBSIZE
  EXPIRE key s|EXPIRE set s when|PEXPIRE list ms|EXPIREAT key at|PEXPIREAT key atMs when|EXPIRE key 5000 GT PERSIST
  PEXPIREAT key nowMs+9000000 GT|PEXPIREAT key 1 GT|PEXPIREAT key 1 LT|EXPIRE key|PERSIST key|TTL key|TTL set|PTTL key
  EXPIRETIME key|PEXPIRETIME list|TTL|TTL key key|TIME|TIME key|RENAME key key|RENAMENX key list|COPY key key
  COPY key key DB 1 REPLACE|MOVE key 1|KEYS key|KEYS|SCAN 0 COUNT 1000|SCAN 0 MATCH key COUNT 1000 TYPE string|SCAN x
  SCAN 0 COUNT|SADD set value value|SREM set value|SMEMBERS set|SINTER set set|SUNION set set|SDIFF set set|SCARD set
  SUNIONSTORE set set set|SSCAN set 0 COUNT 1000|SPOP set 9|SPOP set -1|SPOP set x|SPOP none|SPOP none 2|SPOP set 0
  SPOP set 1 1|SPOP|SRANDMEMBER set 9|SRANDMEMBER none|SRANDMEMBER none -2|SRANDMEMBER set x|SORT set ALPHA|SORT list
  SORT list ALPHA GET * GET #
  HSET h value value|HGETALL h|HDEL h value|HSCAN h 0|HINCRBY h value count|ZADD z count value|ZRANGE z 0 -1 WITHSCORES
  ZSCAN z 0|RPUSH list value value|LRANGE list 0 -1|LPOP list|BLPOP list list wait|BRPOPLPUSH list list wait
  BLMOVE list list LEFT RIGHT wait|BLMPOP wait 1 list LEFT|BZPOPMIN z wait|BZMPOP wait 1 z MAX COUNT count
  XADD stream id value value|XADD stream NOMKSTREAM id value value value value|XADD stream MAXLEN count id value value
  XADD stream MAXLEN ~ count LIMIT count id value value|XADD stream MINID = 6 id value value|XADD stream id value
  XRANGE stream - +|XLEN stream|XREAD BLOCK 10 STREAMS stream $|XREAD COUNT 2 BLOCK 10 STREAMS stream 0
  XREAD BLOCK x STREAMS stream 0|XGROUP CREATE stream g 0 MKSTREAM|XREADGROUP GROUP g c BLOCK 10 STREAMS stream >
  XREADGROUP GROUP g c STREAMS stream 0|XPENDING stream g|XINFO GROUPS stream|PUBLISH key value|PUBSUB CHANNELS
  PUBSUB NUMSUB key`;

const consumerTemplates = `
  XADD x entry value value|XADD x entry value value|XDEL x entry|XACK x g entry|XGROUP DELCONSUMER x g consumer
  XGROUP SETID x g 0|XREADGROUP GROUP g consumer COUNT count STREAMS x >|XREADGROUP GROUP g consumer STREAMS x 0
  XREADGROUP COUNT 1 GROUP g consumer BLOCK 10 STREAMS x >|XREADGROUP GROUP g consumer NOACK COUNT 1 STREAMS x >
  XREADGROUP GROUP g|XPENDING x g|XPENDING x g - + 9|XPENDING x g start + count|XPENDING x g - entry count consumer
  XPENDING x g IDLE least - + count|XPENDING x g idle least start + 9 consumer|XPENDING x g IDLE least|XPENDING x h - + 9
  XPENDING x|XCLAIM x g consumer least entry|XCLAIM x g consumer least entry entry entry JUSTID|XCLAIM x g consumer least
  XCLAIM x g consumer 0 entry entry IDLE idle|XCLAIM x g consumer least entry entry TIME past RETRYCOUNT count
  XCLAIM x g consumer least entry FORCE IDLE idle LASTID entry|XCLAIM stream h consumer 0 entry|XCLAIM x g c 0 entry ?
  XAUTOCLAIM x g consumer least start|XAUTOCLAIM x g consumer least start COUNT count
  XAUTOCLAIM x g consumer least 0 COUNT 1 JUSTID|XAUTOCLAIM x g|XINFO GROUPS x`;

/** A script cannot send these. */
const connectionTemplates = `
  MULTI|MULTI|EXEC|EXEC|EXEC|DISCARD|EXEC key|WATCH key|UNWATCH|SELECT 0|SELECT 1|SCRIPT FLUSH|SCRIPT EXISTS|AUTH
  EVALSHA 0000000000000000000000000000000000000000 0|EVAL|EVAL return(1)|EVAL return(#ARGV) count key key
  EVAL return( 0|EVAL_RO return(redis.call('TTL',KEYS[1])>0) 1 key|CLIENT SETNAME value|CLIENT GETNAME`;

/** `choices` are separated by bars or line breaks. */
function commandOf(choices: string): Arbitrary<string[]> {
  const filled = choices
    .trim()
    .split(/\||\n */)
    .map((template) =>
      fc.tuple(...template.split(" ").map((word) => fc.constantFrom(...(parts[word] ?? [word])))),
    );
  return fc.oneof(...filled);
}

export type Step =
  | { readonly kind: "command"; readonly words: readonly string[] }
  /** Runs the commands in one script, with `redis.call` or `redis.pcall`. */
  | {
      readonly kind: "script";
      readonly commands: readonly (readonly string[])[];
      readonly method: string;
      readonly resp: number;
      readonly byHash: boolean;
    }
  /** Gives the key a short TTL, sends `then` in the same transaction, and waits until that TTL has passed. */
  | { readonly kind: "expiry"; readonly key: string; readonly then: readonly string[] };

function stepOf(words: Arbitrary<string[]>): Arbitrary<Step> {
  return fc.record({ kind: fc.constant("command"), words });
}

function scriptOf(command: Arbitrary<string[]>): Arbitrary<Step> {
  return fc.record({
    kind: fc.constant("script"),
    commands: fc.array(command, { minLength: 1, maxLength: 4 }),
    method: fc.constantFrom("call", "pcall"),
    resp: fc.constantFrom(2, 3),
    byHash: fc.boolean(),
  });
}

const command = commandOf(templates);

export const randomSteps: Arbitrary<Step[]> = fc.array<Step>(
  fc.oneof(
    { weight: 24, arbitrary: stepOf(command) },
    { weight: 5, arbitrary: stepOf(commandOf(connectionTemplates)) },
    { weight: 8, arbitrary: scriptOf(command) },
    {
      weight: 1,
      arbitrary: fc.record({
        kind: fc.constant("expiry"),
        key: fc.constantFrom("a", "b", "s", "l"),
        then: commandOf("PING|PERSIST key|RENAME key key|MOVE key 1|SET key value flag|APPEND key value"),
      }),
    },
  ),
  { minLength: 150, maxLength: 150 },
);

const consumerCommand = commandOf(consumerTemplates);
const filledStream = ["XGROUP CREATE x g 0 MKSTREAM", "XADD x 1-1 a 1", "XADD x 2-1 a 2", "XADD x 3-1 a 3"];

/** The consumers of one stream read, claim and acknowledge its entries. */
export const consumerSteps: Arbitrary<Step[]> = fc
  .array<Step>(
    fc.oneof(
      { weight: 20, arbitrary: stepOf(consumerCommand) },
      { weight: 2, arbitrary: stepOf(commandOf("MULTI|EXEC|EXEC")) },
      { weight: 5, arbitrary: scriptOf(consumerCommand) },
    ),
    { minLength: 150, maxLength: 150 },
  )
  .map((steps) => [
    ...filledStream.map((text): Step => ({ kind: "command", words: text.split(" ") })),
    ...steps,
  ]);
