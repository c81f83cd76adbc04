/**
 * The substitutes for the commands that use real time or real chance. Scripts call these commands too, so the
 * substitutes are written in Lua, and precede each script.
 *
 * The server stores each deadline as virtual time plus `offsetMs`, which its own clock never reaches. The substitutes
 * announce the deadline, and the simulator deletes the key when virtual time has passed it.
 */
import { exactCommands, idleForms } from "./commands.ts";

export const offsetMs = 1e13;
/** A shard channel, which no pattern of `PSUBSCRIBE` matches. A message is a refusal, or a deadline and its key. */
export const channel = "quorate";
/** Precedes the name of a refused command. */
export const refusalMark = "Quorate cannot simulate ";

/** The other fields of `INFO` are measurements, or differ between two starts of the server. */
const infoFields =
  "redis_version valkey_version server_name redis_mode server_mode loading role connected_slaves maxmemory " +
  "maxmemory_policy aof_enabled cluster_enabled";

/** `run` calls the server, and returns an error as a table. Each substitute gets the words of its command as `w`. */
const substitutes = `
local run, resp, substitutes = real.pcall, 2, {}
local function define(verbs, substitute) for verb in verbs:gmatch('%S+') do substitutes[verb] = substitute end end
local function failed(reply) return type(reply) == 'table' and reply.err end
local function isInteger(word) return word == '0' or (word or ''):match('^%-?[1-9]%d*$') end
local function digits(number) return string.format('%.0f', number) end
local function refuse(name)
  run('SPUBLISH', '${channel}', name)
  error({ err = 'ERR ${refusalMark}' .. name .. ',' })
end

local units = { EX = 1000, PX = 1, EXAT = 1000, PXAT = 1, SETEX = 1000, PSETEX = 1,
  EXPIRE = 1000, PEXPIRE = 1, EXPIREAT = 1000, PEXPIREAT = 1 }
-- Returns nothing for an amount that the server must reject.
local function deadline(unit, amount, least)
  if not isInteger(amount) or tonumber(amount) < least then return nil end
  local at = amount * units[unit] + (unit:sub(-2) == 'AT' and 0 or now)
  if math.abs(at) + ${offsetMs} >= 2 ^ 63 then return nil end
  return at <= now and '1' or digits(at + ${offsetMs})
end
local function announce(reply, key, name)
  local at = not failed(reply) and run('PEXPIRETIME', key)
  if at and at > 0 then run('SPUBLISH', '${channel}', digits(at - ${offsetMs}) .. ' ' .. (name or key)) end
  return reply
end
define('SET GETEX', function(w)
  local found, unit, i = {}, nil, w[1] == 'SET' and 4 or 3
  while i < #w do
    local option = w[i]:upper()
    if option:match('^[EP]XA?T?$') and units[option] then
      if unit and unit ~= option then return run(unpack(w)) end
      unit, found[#found + 1] = option, i
    end
    i = i + ((option == unit or option:match('^IF')) and 2 or 1)
  end
  local at = unit and deadline(unit, w[found[#found] + 1], 1)
  if not at then return run(unpack(w)) end
  for _, i in ipairs(found) do w[i], w[i + 1] = 'PXAT', at end
  return announce(run(unpack(w)), w[2])
end)
define('SETEX PSETEX', function(w)
  local at = #w == 4 and deadline(w[1], w[3], 1)
  return at and announce(run('SET', w[2], w[4], 'PXAT', at), w[2]) or run(unpack(w))
end)
define('EXPIRE PEXPIRE EXPIREAT PEXPIREAT', function(w)
  local at = deadline(w[1], w[3], -math.huge)
  return at and announce(run('PEXPIREAT', w[2], at, unpack(w, 4)), w[2]) or run(unpack(w))
end)
define('RENAME RENAMENX', function(w) return announce(run(unpack(w)), w[3]) end)
define('COPY', function(w) return announce(run(unpack(w)), w[2], w[3]) end)
define('TTL PTTL EXPIRETIME PEXPIRETIME', function(w)
  local at = run('PEXPIRETIME', unpack(w, 2))
  if failed(at) or at < 0 then return at end
  local ms = math.max(0, at - ${offsetMs} - (w[1]:match('TTL') and now or 0))
  return w[1]:match('^P') and ms or math.floor((ms + 500) / 1000)
end)
define('TIME', function(w)
  return #w > 1 and run(unpack(w)) or { digits(math.floor(now / 1000)), digits(now % 1000 * 1000) }
end)

define('XADD', function(w)
  local i = 3
  while (w[i] or ''):match('^%a+$') do
    local option = w[i]:upper()
    if option:match('^IDMP') then refuse('XADD ' .. option) end
    local hasValue = option == 'MAXLEN' or option == 'MINID' or option == 'LIMIT'
    i = i + (hasValue and ((w[i + 1] == '~' or w[i + 1] == '=') and 3 or 2) or 1)
  end
  if w[i] ~= '*' then return run(unpack(w)) end
  w[i] = digits(now) .. '-*'
  local reply = run(unpack(w))
  if not (failed(reply) or ''):match('equal or smaller') then return reply end
  -- The last id of the stream is in the future.
  real.setresp(3)
  w[i] = run('XINFO', 'STREAM', w[2]).map['last-generated-id']:gsub('%d+$', '*')
  real.setresp(resp)
  return run(unpack(w))
end)
define('XREADGROUP XPENDING XINFO', function(w)
  for _, form in ipairs({ ${idleForms.map((form) => `'${form}'`)} }) do
    if table.concat(w, ' '):upper():match(form) then refuse('a form of ' .. w[1] .. ' that reads idle times') end
  end
  return run(unpack(w))
end)

local function listOf(reply)
  local list = reply.set and {} or reply
  for member in pairs(reply.set or {}) do list[#list + 1] = member end
  table.sort(list)
  return list
end
-- The order of a Lua table is arbitrary, but depends only on the order of the insertions.
local function setOf(list)
  if resp == 2 then return list end
  local set = {}
  for _, member in ipairs(list) do set[member] = true end
  return { set = set }
end
define('KEYS SMEMBERS SINTER SUNION SDIFF', function(w)
  local reply = run(unpack(w))
  return failed(reply) and reply or reply.set and setOf(listOf(reply)) or listOf(reply)
end)
define('ZSCAN', function(w)
  return w[2] and run('OBJECT', 'ENCODING', w[2]) == 'skiplist' and refuse('ZSCAN of a large set') or run(unpack(w))
end)
define('SCAN SSCAN', function(w)
  local page = run(unpack(w))
  if failed(page) then return page end
  w[#w + 1], w[#w + 2] = 'COUNT', '1000000000'
  return { '0', listOf(run(unpack(w))[2]) }
end)
define('SPOP SRANDMEMBER', function(w)
  local count, all = tonumber(w[3] or 1), #w > 1 and run('SMEMBERS', w[2])
  local isValid = #w == 2 or (#w == 3 and isInteger(w[3]) and (count >= 0 or w[1] == 'SRANDMEMBER'))
  if not isValid or failed(all) then return run(unpack(w)) end
  local left, picked = listOf(all), {}
  if #left == 0 then return run(unpack(w)) end
  while #left > 0 and #picked < math.abs(count) do
    local at = math.random(#left)
    picked[#picked + 1] = count < 0 and left[at] or table.remove(left, at)
  end
  if w[1] == 'SPOP' then for _, member in ipairs(picked) do run('SREM', w[2], member) end end
  return #w == 2 and picked[1] or w[1] == 'SPOP' and setOf(picked) or picked
end)
-- In a script, the server itself sorts a set that BY leaves unsorted.
define('SORT SORT_RO', function(w) return run(unpack(w)) end)
define('PUBSUB', function(w)
  local reply, subject = run(unpack(w)), (w[2] or ''):upper()
  if subject == 'SHARDCHANNELS' then refuse('PUBSUB ' .. subject) end
  return subject == 'CHANNELS' and listOf(reply) or reply
end)
define('INFO', function(w)
  local reply = run(unpack(w))
  local text = (reply.verbatim_string or { string = reply }).string:gsub('([^\\n:]+):[^\\n]*\\n', function(field)
    return not (' ${infoFields} '):find(' ' .. field .. ' ', 1, true) and ''
  end)
  return resp == 2 and text or { verbatim_string = { format = 'txt', string = text } }
end)

local function pcall_(...)
  local verb = string.upper(tostring((...)))
  if type((...)) ~= 'string' or (' ${[...exactCommands].join(" ")} '):find(' ' .. verb .. ' ', 1, true) then
    return run(...)
  end
  local w = { ... }
  for i = 2, select('#', ...) do
    if type(w[i]) == 'number' then w[i] = string.format('%.17g', w[i]) end
    if type(w[i]) ~= 'string' then return run(...) end
  end
  w[1] = verb
  local name = (verb == 'CLIENT' or verb == 'CONFIG' or verb == 'SCRIPT') and table.concat(w, ' ', 1, math.min(#w, 2))
  return (substitutes[verb] or refuse((name or verb):upper()))(w)
end
local function call(...)
  local reply = pcall_(...)
  if not failed(reply) then return reply end
  -- The server would name this line instead of the caller's. After a tail call, that line is unknown.
  local line = select(2, pcall(error, '', 3)):match(':(%d+):') or '?'
  error(setmetatable(reply, { __index = { source = '@user_script', line = line }, __newindex = function() end }))
end
local function setresp(version) real.setresp(version) resp = version end
local function refusing(name)
  local function use() refuse(name .. ' in a script') end
  return setmetatable({}, { __index = use, __call = use })
end
local api = setmetatable({ call = call, pcall = pcall_, setresp = setresp }, { __index = real })
return api, api, refusing('os'), refusing('_G'), refusing('load'), refusing('loadstring')`;

/**
 * Takes the virtual time and a seed from the end of `ARGV`. It hides the globals that lead to the real clock. It is one
 * line, so that the lines of the script keep their numbers.
 */
export const prelude: string = `local redis, server, os, _G, load, loadstring = (function(real)
math.randomseed(tonumber(table.remove(ARGV)))
local now = tonumber(table.remove(ARGV))
${substitutes}
end)(redis);`.replace(/(\n\s*(-- .*)?)+/g, " ");

/** Runs the command in `ARGV`. The server converts the reply for RESP2. In RESP3, a null would end a list of `SORT`. */
export const oneCommand: string = `redis.setresp(ARGV[1]:upper():match('^SORT') and 2 or 3)
return redis.pcall(unpack(ARGV))`;

/** Deletes the key `ARGV[1]` wherever its deadline is `ARGV[2]`, and sends the notifications `ARGV[3]` of an expiry. */
export const expire: string = `local key, flags = ARGV[1], ARGV[3]
for db in redis.call('INFO', 'keyspace'):gmatch('db(%d+):') do
  redis.call('SELECT', db)
  if redis.call('PEXPIRETIME', key) == tonumber(ARGV[2]) and redis.call('DEL', key) and flags:find('[xA]') then
    if flags:find('K') then redis.call('PUBLISH', '__keyspace@' .. db .. '__:' .. key, 'expired') end
    if flags:find('E') then redis.call('PUBLISH', '__keyevent@' .. db .. '__:expired', key) end
  end
end`;
