-- Runs the command in ARGV. The server converts the reply for RESP2. In RESP3, a null would end a list of SORT.
redis.setresp(ARGV[1]:upper():match('^SORT') and 2 or 3)
return redis.pcall(unpack(ARGV))
