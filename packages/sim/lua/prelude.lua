-- The substitutes for the commands that use real time or real chance. Scripts call these commands too, so this file
-- precedes each script. It returns the values of the globals that it hides. See src/redis/scripts.ts, which joins its
-- lines, so a comment must have a line of its own.
--
-- The server stores each deadline as virtual time plus `offsetMs`, which its own clock never reaches. The substitutes
-- announce the deadline, and the simulator deletes the key when virtual time has passed it.
--
-- The server accepts no delivery time of a stream's entry that lies in its future. So each one is *stamped*: replaced
-- by virtual time modulo 10^12 ms, which is before the year 2002. An entry with a later time has just been delivered.
local real, settings = ...

-- The simulator appends the virtual time in microseconds and a seed to the arguments of each script.
math.randomseed(tonumber(table.remove(ARGV)))
local nowUs = tonumber(table.remove(ARGV))
local now = math.floor(nowUs / 1000)

-- `run` calls the server, and returns an error as a table. Each substitute gets the words of its command as `w`.
local run, resp, substitutes = real.pcall, 2, {}
local function define(verbs, substitute) for verb in verbs:gmatch('%S+') do substitutes[verb] = substitute end end
local function failed(reply) return type(reply) == 'table' and reply.err end
local function isInteger(word) return word == '0' or (word or ''):match('^%-?[1-9]%d*$') end
local function digits(number) return string.format('%.0f', number) end
local function refuse(name)
  run('SPUBLISH', settings.channel, name)
  error({ err = 'ERR ' .. settings.refusalMark .. name .. ',' })
end

local units = { EX = 1000, PX = 1, EXAT = 1000, PXAT = 1, SETEX = 1000, PSETEX = 1,
  EXPIRE = 1000, PEXPIRE = 1, EXPIREAT = 1000, PEXPIREAT = 1 }
-- Returns nothing for an amount that the server must reject.
local function deadline(unit, amount, least)
  if not isInteger(amount) or tonumber(amount) < least then return nil end
  local at = amount * units[unit] + (unit:sub(-2) == 'AT' and 0 or now)
  if math.abs(at) + settings.offsetMs >= 2 ^ 63 then return nil end
  return at <= now and '1' or digits(at + settings.offsetMs)
end
local function announce(reply, key, name)
  local at = not failed(reply) and run('PEXPIRETIME', key)
  if at and at > 0 then run('SPUBLISH', settings.channel, digits(at - settings.offsetMs) .. ' ' .. (name or key)) end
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
  for _, index in ipairs(found) do w[index], w[index + 1] = 'PXAT', at end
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
  local ms = math.max(0, at - settings.offsetMs - (w[1]:match('TTL') and now or 0))
  return w[1]:match('^P') and ms or math.floor((ms + 500) / 1000)
end)
define('TIME', function(w)
  return #w > 1 and run(unpack(w)) or { digits(math.floor(now / 1000)), digits(nowUs % 1e6) }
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

local era, years, everything = 1e12, 1e11, '1000000000'
-- XPENDING would subtract each delivery time from a reading of the real clock.
local function pending(key, group)
  local summary, entries = run('XPENDING', key, group), {}
  if failed(summary) or summary[1] == 0 then return entries end
  real.setresp(3)
  local groups = run('XINFO', 'STREAM', key, 'FULL', 'COUNT', summary[1]).map.groups
  real.setresp(resp)
  for _, each in ipairs(groups) do
    for i, entry in ipairs(each.map.name == group and each.map.pending or {}) do
      entries[i] = { id = entry[1], consumer = entry[2], idle = entry[3] < era and (now - entry[3]) % era or 0 }
    end
  end
  return entries
end
-- XCLAIM would drop an entry that the stream no longer has.
local function setDelivery(key, group, id, consumer, ...)
  if #run('XRANGE', key, id, id) > 0 then run('XCLAIM', key, group, consumer, 0, id, 'JUSTID', ...) end
end
local function deliveredAt(idle) return digits((now - idle) % era) end
local function stamp(key, group, idle)
  for _, row in ipairs(run('XPENDING', key, group, '-', '+', everything)) do
    if row[3] < years then setDelivery(key, group, row[1], row[2], 'TIME', deliveredAt(idle)) end
  end
end
local function stampRead(w)
  local i, group = 2, ''
  while w[i] and w[i]:upper() ~= 'STREAMS' do
    if w[i]:upper() == 'GROUP' then group, i = w[i + 1] or '', i + 2 end
    i = i + 1
  end
  for at = i + 1, (i + #w) / 2 do stamp(w[at], group, 0) end
end
define(settings.stampVerb, stampRead)
define('XREADGROUP XINFO', function(w)
  for _, form in ipairs(settings.idleForms) do
    if table.concat(w, ' '):upper():match(form) then refuse('a form of ' .. w[1] .. ' that reads idle times') end
  end
  local reply = run(unpack(w))
  if w[1] == 'XREADGROUP' then stampRead(w) end
  return reply
end)
define('XPENDING', function(w)
  local reply, hasIdle = run(unpack(w)), (w[4] or ''):upper() == 'IDLE'
  if failed(reply) or #w == 3 then return reply end
  local countAt, least, idles, found = hasIdle and 8 or 6, hasIdle and tonumber(w[5]) or 0, {}, {}
  local count = tonumber(w[countAt])
  if hasIdle then w[5], w[countAt] = '0', everything end
  for _, entry in ipairs(pending(w[2], w[3])) do idles[entry.id] = entry.idle end
  for _, row in ipairs(run(unpack(w))) do
    row[3] = idles[row[1]]
    if row[3] >= least and #found < count then found[#found + 1] = row end
  end
  return found
end)
-- To the server, a stamped entry has been idle for years. Those that must stay get its real time during the command.
define('XCLAIM XAUTOCLAIM', function(w)
  if not isInteger(w[5]) then return run(unpack(w)) end
  local key, group, least, entries, young, idle = w[2], w[3], tonumber(w[5]), pending(w[2], w[3]), {}, 0
  for _, entry in ipairs(entries) do
    if entry.idle < least then young[#young + 1] = entry end
  end
  if least > 0 then w[5] = digits(years) end
  -- Mostly no entry is due, and then a limit that none reaches is faster.
  if least > 0 and #young == #entries then w[5], young = digits(10 * era), {} end
  for _, entry in ipairs(young) do setDelivery(key, group, entry.id, entry.consumer) end
  local reply = run(unpack(w))
  for _, entry in ipairs(young) do
    setDelivery(key, group, entry.id, entry.consumer, 'TIME', deliveredAt(entry.idle))
  end
  for i = 7, failed(reply) and 0 or #w do
    local option, amount = w[i]:upper(), tonumber(w[i + 1])
    if option == 'IDLE' or option == 'TIME' then idle = option == 'IDLE' and amount or now - amount end
  end
  stamp(key, group, (idle < 0 or idle > now) and 0 or idle)
  return reply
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
-- A real server returns a compact collection at once. Here, all hashes are compact, so the default limits decide.
local function isCompact(w, all)
  local encoding = w[1] ~= 'SCAN' and run('OBJECT', 'ENCODING', w[2])
  if w[1] ~= 'HSCAN' then return encoding == 'listpack' or encoding == 'intset' end
  for _, word in ipairs(all) do
    if #word > 64 then return false end
  end
  return #all <= 2 * 512
end
local function positionOf(name) return tonumber(real.sha1hex(name):sub(1, 8), 16) + 1 end
-- A cursor is a position in the order of the names' hashes, so changes between two pages skip nothing. As on a real
-- server, MATCH filters a page afterwards, and may leave it empty. Each page reads all names, so there are at most
-- about 100 full ones.
define('SCAN SSCAN HSCAN ZSCAN', function(w)
  local reply, cursorAt = run(unpack(w)), w[1] == 'SCAN' and 2 or 3
  if failed(reply) then return reply end
  local function scanAll(last)
    local words = { unpack(w, 1, last) }
    words[cursorAt], words[last + 1], words[last + 2] = '0', 'COUNT', everything
    return run(unpack(words))[2]
  end
  local all, from = scanAll(cursorAt), tonumber(w[cursorAt]) or 0
  if #all == 0 then return { '0', all } end
  if from == 0 and isCompact(w, all) then return w[1] == 'SSCAN' and { '0', listOf(reply[2]) } or reply end
  local width = (w[1] == 'HSCAN' or w[1] == 'ZSCAN') and 2 or 1
  local count, shownWidth, i = 10, width, cursorAt + 1
  while w[i] do
    local option = w[i]:upper()
    if option == 'COUNT' then count = tonumber(w[i + 1]) end
    if option == 'NOVALUES' or option == 'NOSCORES' then shownWidth, i = 1, i + 1 else i = i + 2 end
  end
  local ahead, positions = {}, {}
  for at = 1, #all, width do
    positions[all[at]] = positionOf(all[at])
    if positions[all[at]] >= from then ahead[#ahead + 1] = positions[all[at]] end
  end
  table.sort(ahead)
  local size = math.max(count, math.ceil(#all / width / 100))
  local last, matches, chosen, page = ahead[size] or math.huge, scanAll(#w), {}, {}
  for at = 1, #matches, shownWidth do
    if positions[matches[at]] >= from and positions[matches[at]] <= last then chosen[#chosen + 1] = at end
  end
  table.sort(chosen, function(one, other) return positions[matches[one]] < positions[matches[other]] end)
  for _, at in ipairs(chosen) do
    for offset = 0, shownWidth - 1 do page[#page + 1] = matches[at + offset] end
  end
  return { #ahead > size and digits(last + 1) or '0', page }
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
-- The other fields of INFO are measurements, or differ between two starts of the server.
local infoFields = ' redis_version valkey_version server_name redis_mode server_mode loading role connected_slaves' ..
  ' maxmemory maxmemory_policy aof_enabled cluster_enabled '
local figures = { used_memory = '1048576', used_memory_human = '1.00M', connected_clients = '1' }
define('INFO', function(w)
  local reply = run(unpack(w))
  local text = (reply.verbatim_string or { string = reply }).string:gsub('([^\n:]+):[^\n]*\n', function(field)
    if figures[field] then return field .. ':' .. figures[field] .. '\r\n' end
    return not infoFields:find(' ' .. field .. ' ', 1, true) and ''
  end)
  return resp == 2 and text or { verbatim_string = { format = 'txt', string = text } }
end)

local function pcall_(...)
  local verb = string.upper(tostring((...)))
  if type((...)) ~= 'string' or settings.exactCommands:find(' ' .. verb .. ' ', 1, true) then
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
return api, api, refusing('os'), refusing('_G'), refusing('load'), refusing('loadstring')
