/**
 * The commands that use neither real time nor real chance, so the server can run them unchanged. Any other command
 * needs a substitute, or is refused. That includes the commands of later versions and of modules.
 */
import type { Words } from "./resp.ts";

const reads = `BITCOUNT BITFIELD_RO BITPOS DBSIZE DIGEST ECHO EXISTS GEODIST GEOHASH GEOPOS GEORADIUS_RO
  GEORADIUSBYMEMBER_RO GEOSEARCH GET GETBIT GETRANGE HEXISTS HGET HGETALL HKEYS HLEN HMGET HSTRLEN HVALS LCS LINDEX
  LLEN LPOS LRANGE MGET PFCOUNT PING PUBLISH SCARD SELECT SINTERCARD SISMEMBER SMISMEMBER SPUBLISH STRLEN SUBSTR TOUCH
  TYPE XLEN XRANGE XREAD XREVRANGE ZCARD ZCOUNT ZDIFF ZINTER ZINTERCARD ZLEXCOUNT ZMSCORE ZRANGE ZRANGEBYLEX
  ZRANGEBYSCORE ZRANK ZREVRANGE ZREVRANGEBYLEX ZREVRANGEBYSCORE ZREVRANK ZSCORE ZUNION`.split(/\s+/);

const writes =
  `APPEND BITFIELD BITOP BLMOVE BLMPOP BLPOP BRPOP BRPOPLPUSH BZMPOP BZPOPMAX BZPOPMIN DECR DECRBY DEL
  DELEX DELIFEQ FLUSHALL FLUSHDB GEOADD GEORADIUS GEORADIUSBYMEMBER GEOSEARCHSTORE GETDEL GETSET HDEL HGETDEL HINCRBY
  HINCRBYFLOAT HMSET HSET HSETNX INCR INCRBY INCRBYFLOAT LINSERT LMOVE LMPOP LPOP LPUSH LPUSHX LREM LSET LTRIM MOVE MSET
  MSETNX PERSIST PFADD PFMERGE RPOP RPOPLPUSH RPUSH RPUSHX SADD SDIFFSTORE SETBIT SETNX SETRANGE SINTERSTORE SMOVE SREM
  SUNIONSTORE UNLINK XACK XACKDEL XDEL XDELEX XGROUP XSETID XTRIM ZADD ZDIFFSTORE ZINCRBY ZINTERSTORE ZMPOP ZPOPMAX
  ZPOPMIN ZRANGESTORE ZREM ZREMRANGEBYLEX ZREMRANGEBYRANK ZREMRANGEBYSCORE ZUNIONSTORE`.split(/\s+/);

export const exactCommands: ReadonlySet<string> = new Set([...reads, ...writes]);

/** The forms of two more commands that read idle times, and are refused. The patterns are also valid in Lua. */
export const idleForms: readonly string[] = [
  "^XREADGROUP .* CLAIM [0-9]+ .*STREAMS ",
  "^XINFO CONSUMERS ",
  "^XINFO STREAM .* FULL",
];

/** A script cannot send these. Each pattern matches the first words of a command. */
const connectionCommands = [
  /^([PS]?(UN)?SUBSCRIBE|MULTI|EXEC|DISCARD|WATCH|UNWATCH|SCRIPT FLUSH|COMMAND (COUNT|GETKEYS)) /,
  /^CLIENT (ID|[GS]ETNAME|SETINFO|CAPA|MAINT_NOTIFICATIONS|NO-EVICT|NO-TOUCH|UNBLOCK) /,
  /^CONFIG (GET [\w-]+|SET (NOTIFY-KEYSPACE-EVENTS|MAXMEMORY-POLICY) \S*) $/,
];

export function isExact(words: Words): boolean {
  if (exactCommands.has(verbOf(words))) return true;
  const text = `${words.join(" ").toUpperCase()} `;
  // Only the summary has no idle times.
  if (text.startsWith("XPENDING ")) return words.length <= 3;
  if (/^X(READGROUP|INFO) /.test(text)) return !idleForms.some((form) => text.match(form));
  return connectionCommands.some((pattern) => pattern.test(text));
}

export function verbOf([verb = ""]: Words): string {
  return verb.toUpperCase();
}

/** Returns true if the command can change a key. That is unknown for a script, which counts as a write. */
export function isWrite(verb: string): boolean {
  return (
    writes.includes(verb) || /^(P?SET|GETEX|P?EXPIRE(AT)?$|RENAME|COPY|SPOP|XADD|EVAL(SHA)?$)/.test(verb)
  );
}

/** Returns the position of the timeout of a blocking command, and its value. The server rejects an invalid one. */
export function timeoutOf(words: Words): { readonly at: number; readonly ms: number } | undefined {
  const timeoutAt = (at: number, unitMs: number) => {
    if (at <= 0 || !/^\S+$/.test(words[at] ?? "")) return undefined;
    const ms = Math.ceil(Number(words[at]) * unitMs);
    return ms >= 0 && ms <= Number.MAX_SAFE_INTEGER ? { at, ms } : undefined;
  };
  const followsBlock = (word: string, at: number): boolean =>
    /^BLOCK (0|[1-9]\d*)$/i.test(`${words[at - 1]} ${word}`);
  const verb = verbOf(words);
  if (verb.startsWith("XREAD")) return timeoutAt(words.findIndex(followsBlock), 1);
  if (/^B[LZ]MPOP$/.test(verb)) return timeoutAt(1, 1_000);
  if (/^B([LR]POP|RPOPLPUSH|LMOVE|ZPOPM(IN|AX))$/.test(verb)) return timeoutAt(words.length - 1, 1_000);
  return undefined;
}
