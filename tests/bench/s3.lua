-- Sends signed S3 requests in turn.  wrk -t2 -s s3.lua URL -- HEADS BODY_BYTES
-- The file HEADS has the request lines and headers, all of one length.
local ffi = require("ffi")
local THREADS, MARK_EVERY = 2, 65536
local thread_count = 0
function setup(thread)
  thread:set("number", thread_count)
  thread_count = thread_count + 1
end
local heads, length, text, sent
function init(args)
  heads = io.open(args[1], "rb"):read("*a")
  length = select(2, heads:find("\r\n\r\n", 1, true))
  text = string.rep("-", length) .. io.open("/dev/urandom", "rb"):read(tonumber(args[2]))
  sent = number
end
-- The one request is changed in place, because a new string of 4 MiB would cost the client as much as the PUT costs a server.
-- The marks make all blocks of all bodies differ: Garage stores equal blocks once.
function request()
  local bytes = ffi.cast("char *", text)
  ffi.copy(bytes, ffi.cast("const char *", heads) + sent * length % #heads, length)
  for at = length, #text - 8, MARK_EVERY do
    ffi.cast("uint32_t *", bytes + at)[0] = sent
  end
  sent = sent + THREADS
  return text
end
done = dofile(os.getenv("BENCH_LUA") .. "/done.lua")
