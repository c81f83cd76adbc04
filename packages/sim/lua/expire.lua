-- Deletes the key ARGV[1] wherever its deadline is ARGV[2], and sends the notifications ARGV[3] of an expiry.
local key, flags = ARGV[1], ARGV[3]
for db in redis.call('INFO', 'keyspace'):gmatch('db(%d+):') do
  redis.call('SELECT', db)
  if redis.call('PEXPIRETIME', key) == tonumber(ARGV[2]) and redis.call('DEL', key) and flags:find('[xA]') then
    if flags:find('K') then redis.call('PUBLISH', '__keyspace@' .. db .. '__:' .. key, 'expired') end
    if flags:find('E') then redis.call('PUBLISH', '__keyevent@' .. db .. '__:expired', key) end
  end
end
