-- Runs a script on Envoy: in the sandbox, unless it is trusted, and so that an error fails the request. Envoy itself
-- would log the error and continue. envoy.rs defines `SCRIPT` and `sandbox`.

local find, lower, sub = string.find, string.lower, string.sub
local HOOK_INTERVAL = 1000

-- The instructions that each call in progress has used, by coroutine.
local used = setmetatable({}, { __mode = "k" })

local function limit_instructions(abort)
  jit.off() -- compiled code calls no hooks
  debug.sethook(function()
    local call = coroutine.running() or "load"
    if not used[call] then return end
    used[call] = used[call] + HOOK_INTERVAL
    if used[call] > SCRIPT.max_steps then
      used[call] = nil
      abort("the script exceeded its limit of " .. SCRIPT.max_steps .. " steps")
    end
  end, "", HOOK_INTERVAL)
end

-- The hook may raise its error until the count is removed, so this needs a `pcall` around it too.
local function metered(body, ...)
  local call = coroutine.running() or "load"
  used[call] = 0
  local ok, failure = pcall(body, ...)
  used[call] = nil
  if not ok then error(failure, 0) end
end

-- To Envoy, the data of a tunnel is a body. A script that waited for it would hold up the handshake for ever.
local function skip_tunnel_bodies(methods)
  local function zero() return 0 end
  local empty = { length = zero, setBytes = zero, getBytes = function() return "" end }
  local function is_tunnel(headers)
    local method = headers:get(":method")
    return headers:get(":status") == "101" or method == "CONNECT" or (method and headers:get("upgrade"))
  end
  for _, name in ipairs({ "body", "trailers" }) do
    local read = methods[name]
    methods[name] = function(handle, wraps_empty)
      if is_tunnel(handle:headers()) then return wraps_empty and empty or nil end
      return read(handle, wraps_empty or false)
    end
  end
end

-- Envoy forwards the headers while a script waits in these two, and an error could then no longer stop the request.
local function buffer_instead_of_streaming(methods)
  local body, trailers = methods.body, methods.trailers
  function methods.trailers(handle)
    body(handle)
    return trailers(handle)
  end
  function methods.bodyChunks(handle)
    local whole = body(handle)
    return function(_, previous) return not previous and whole or nil end
  end
end

local HEADER_NAME = "^:?[%w!#$%%&'*+.^_`|~-]+$"
local FRAMING = { ["content-length"] = true, ["transfer-encoding"] = true }

-- Envoy would cut a name at a NUL, and send line breaks as they are.
local function check_header(name, value)
  if not find(name, HEADER_NAME) then error("invalid header name", 0) end
  if find(value, "[%z\r\n]") then error("invalid header value for " .. name, 0) end
end

-- With a false length, a part of the body would be read as another message. `setBytes` sets the length itself.
local function keep_framing(methods)
  for _, method in ipairs({ "add", "replace" }) do
    local set_header = methods[method]
    methods[method] = function(headers, name, value)
      check_header(name, value)
      if not FRAMING[lower(name)] then set_header(headers, name, value) end
    end
  end
end

local function check_replies(methods)
  local respond = methods.respond
  function methods.respond(handle, fields, body)
    for name, values in next, fields do
      for _, value in next, type(values) == "table" and values or { values } do check_header(name, value) end
    end
    return respond(handle, fields, body)
  end
end

-- These reach the backends of other routes, select a route whose protections were skipped, change how Envoy connects,
-- and create metrics without bound.
local DENIED = { httpCall = true, clearRouteCache = true, filterState = true, stats = true }

local function restrict_methods(unavailable)
  for _, metatable in pairs(debug.getregistry()) do
    -- Each type is its own `__index`, which exposes its finalizer.
    if type(metatable) == "table" and rawget(metatable, "__index") == metatable then
      local methods = {}
      for name, method in pairs(metatable) do
        if DENIED[name] then
          methods[name] = function() unavailable(name) end
        elseif sub(name, 1, 2) ~= "__" then
          methods[name] = method
        end
      end
      if methods.bodyChunks then
        skip_tunnel_bodies(methods)
        buffer_instead_of_streaming(methods)
      end
      if methods.replace then keep_framing(methods) end
      if methods.respond then check_replies(methods) end
      metatable.__index = methods
    end
  end
end

-- Envoy refuses to change or list headers while an iterator over them is unfinished, and `fail_response` does both. So
-- scripts iterate over a copy.
local function pairs_of_copy(object)
  if type(object) ~= "userdata" then return pairs(object) end
  local keys, values, index = {}, {}, 0
  for key, value in pairs(object) do
    keys[#keys + 1] = key
    values[#keys] = value
  end
  return function()
    index = index + 1
    return keys[index], values[index]
  end
end

local globals, abort, unavailable = setmetatable({}, { __index = _G }), nil, nil
if SCRIPT.paths then
  local system = { open = io.open, lines = io.lines, getenv = os.getenv }
  globals, abort, unavailable = sandbox(SCRIPT.paths, SCRIPT.variables, system)
  limit_instructions(abort)
  restrict_methods(unavailable)
end
globals.pairs = pairs_of_copy
local is_loaded, load_failure = pcall(metered, function()
  assert(load(SCRIPT.source, "=script", "t", globals))()
end)
local on_request, on_response = rawget(globals, "envoy_on_request"), rawget(globals, "envoy_on_response")
if is_loaded and not (on_request or on_response) then
  is_loaded, load_failure = false, "the script defines neither envoy_on_request nor envoy_on_response"
end

-- `tostring` would run a metamethod of the script, outside its limits.
local function describe(failure)
  local message = type(failure) == "table" and rawget(failure, "message") or failure
  return type(message) == "string" and message or "the script raised an error that is not a string"
end

local function fail_request(handle)
  handle:respond({ [":status"] = "500" }, "")
end

-- Envoy has no `respond` for responses.
local function fail_response(handle)
  local body, headers, names = handle:body(), handle:headers(), {}
  for name in pairs(headers) do names[#names + 1] = name end
  for _, name in ipairs(names) do headers:remove(name) end
  headers:add(":status", "500")
  if body then body:setBytes("") end
end

-- Envoy registers its types after it has loaded this file.
local is_restricted = not SCRIPT.paths

local function guarded(entry_point, fail)
  return function(handle)
    if not is_restricted then
      restrict_methods(unavailable)
      is_restricted = true
    end
    local ok, failure = is_loaded, load_failure
    if ok then ok, failure = pcall(metered, entry_point, handle) end
    if not ok then
      handle:logErr("the Lua script " .. SCRIPT.name .. " failed: " .. describe(failure))
      fail(handle)
    end
  end
end

envoy_on_request = (on_request or not is_loaded) and guarded(on_request, fail_request) or nil
envoy_on_response = is_loaded and on_response and guarded(on_response, fail_response) or nil
