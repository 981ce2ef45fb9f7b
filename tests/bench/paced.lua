-- As get.lua, with a pause of a millisecond before each request.
dofile(os.getenv("BENCH_LUA") .. "/get.lua")
function delay() return 1 end
