-- The globals that a script sees, on both engines. Returns them, `abort`, and `unavailable`.
--
-- It is an allow list: nothing in it reaches the network, native code or the compiler. There are no coroutines and no
-- finalizers, so `pcall` and `xpcall` are the only places where a script regains control after an error.

-- The paths and variables that the script may access, and the functions that do so: `open`, `lines` and `getenv`.
local paths, variables, system = ...

-- The script can change the `string` table.
local find, sub = string.find, string.sub

local Fatal = {}

-- Raises an error that the script cannot catch.
local function abort(message, kind)
  error(setmetatable({ message = message, kind = kind }, Fatal))
end

-- The native proxy's own errors are userdata.
local function is_fatal(failure)
  return getmetatable(failure) == Fatal or type(failure) == "userdata" or failure == "not enough memory"
end

local function unless_fatal(ok, ...)
  if not ok and is_fatal((...)) then error((...), 0) end
  return ok, ...
end

local function call_handler(handler, ok, ...)
  if ok then return ok, ... end
  return false, (handler((...)))
end

local function unavailable(name)
  abort(name .. " is not available to scripts", "unavailable")
end

local function library(name, members)
  return setmetatable(members, { __index = function(_, key) unavailable(name .. "." .. tostring(key)) end })
end

local globals = { os = library("os", { clock = os.clock, date = os.date, difftime = os.difftime, time = os.time }) }
globals._G = globals
globals.EnvoyTimestampResolution = { MILLISECOND = 0, MICROSECOND = 1 }
for name in ([[_VERSION assert bit error ipairs math next pairs print rawequal rawget rawset select setmetatable string
  table tonumber tostring type unpack]]):gmatch("%S+") do
  globals[name] = _G[name]
end
for name in ("coroutine debug ffi io jit package"):gmatch("%S+") do
  globals[name] = library(name, {})
end
for name in ("collectgarbage dofile getfenv load loadfile loadstring module newproxy setfenv"):gmatch("%S+") do
  globals[name] = function() unavailable(name) end
end
string.dump = function() unavailable("string.dump") end

function globals.require(name)
  if name == "bit" or name == "math" or name == "string" or name == "table" then return globals[name] end
  unavailable("require('" .. tostring(name) .. "')")
end

-- The metatable of userdata has its finalizer.
function globals.getmetatable(value)
  return type(value) == "table" and getmetatable(value) or nil
end

function globals.pcall(...)
  return unless_fatal(pcall(...))
end

-- The handler runs after the stack is unwound. LuaJIT would run it inside the hook, where no hook can stop it.
function globals.xpcall(body, handler, ...)
  return call_handler(handler, unless_fatal(pcall(body, ...)))
end

local function is_allowed_path(path)
  if type(path) ~= "string" or find(path, "\0", 1, true) or find(path .. "/", "/../", 1, true) then return false end
  for _, allowed in ipairs(paths) do
    if path == allowed or sub(path, 1, #allowed + 1) == allowed .. "/" then return true end
  end
  return false
end

local function is_allowed_variable(name)
  for _, allowed in ipairs(variables) do
    if name == allowed then return true end
  end
  return false
end

local function grant(library_name, name, is_allowed)
  globals[library_name][name] = function(target, ...)
    if not is_allowed(target) then unavailable(library_name .. "." .. name .. "('" .. tostring(target) .. "')") end
    return system[name](target, ...)
  end
end
grant("io", "open", is_allowed_path)
grant("io", "lines", is_allowed_path)
grant("os", "getenv", is_allowed_variable)

return globals, abort, unavailable
