-- Envoy's script API in the native proxy. Returns the script's globals, and the function that runs a part of it.
--
-- The objects hold no state: `host` acts on the message of the call that is running. It is given a fixed number of
-- arguments, because mlua panics if a function has thousands.
--
-- Source: Envoy's documentation of the Lua filter, "Stream handle API".

local host, sandbox, paths, variables = ...
local concat, gmatch, sub, yield = table.concat, string.gmatch, string.sub, coroutine.yield

local globals, abort, unavailable

local function envoy_only(name)
  return function() abort(name .. " is only available with the Envoy engine", "envoy_only") end
end

local system = { open = envoy_only("io.open"), lines = envoy_only("io.lines"), getenv = envoy_only("os.getenv") }
globals, abort, unavailable = sandbox(paths, variables, system)

local function unknown_method(_, name)
  return function() unavailable(tostring(name)) end
end

-- Completes an object with the methods that all have, and with those that only Envoy has.
local function object(methods, envoy_methods, metatable)
  for level in gmatch("Trace Debug Info Warn Err Critical", "%a+") do
    methods["log" .. level] = function(_, message) host.log(level, message) end
  end
  for name in gmatch(envoy_methods or "", "%w+") do methods[name] = envoy_only(name) end
  metatable = metatable or {}
  metatable.__index = metatable.__index or unknown_method
  return setmetatable(methods, metatable)
end

local function header_map(part)
  local map = {}
  function map:add(name, value) host.add_header(part, name, value) end
  function map:remove(name) host.remove_header(part, name) end
  function map:replace(name, value) host.replace_header(part, name, value) end
  function map:getAtIndex(name, index) return host.header_values(part, name)[index + 1] end
  function map:getNumValues(name) return #host.header_values(part, name) end
  function map:get(name)
    local values = host.header_values(part, name)
    return values[1] and concat(values, ",")
  end
  local function iterate()
    local lines, index = host.header_lines(part), -1
    return function()
      index = index + 2
      return lines[index], lines[index + 1]
    end
  end
  return object(map, "setHttp1ReasonPhrase", { __pairs = iterate })
end

local headers, trailers = header_map("headers"), header_map("trailers")

local body = object({
  length = function() return host.body_length() end,
  getBytes = function(_, index, length) return host.body_bytes(index, length) end,
  setBytes = function(_, bytes) return host.set_body(bytes) end,
})

local dynamic_metadata = object({
  get = function(_, namespace) return host.metadata(namespace) end,
  set = function(_, namespace, key, value) host.set_metadata(namespace, key, value) end,
}, nil, { __pairs = function() return next, host.all_metadata() end })

local filter_context = object({
  get = function(_, key) return host.filter_context()[key] end,
}, nil, { __pairs = function() return next, host.filter_context() end, __index = {} })

local tls_connection = object({
  peerCertificatePresented = function() return host.tls() == "mutual" end,
}, [[ciphersuiteId ciphersuiteString dnsSansLocalCertificate dnsSansPeerCertificate expirationPeerCertificate
  issuerPeerCertificate oidsLocalCertificate oidsPeerCertificate parsedSubjectPeerCertificate peerCertificateValidated
  serialNumberPeerCertificate serialNumberPeerCertificateIssuer sessionId sha256PeerCertificateDigest
  sha256PeerCertificateIssuerDigest subjectLocalCertificate subjectPeerCertificate tlsVersion uriSanLocalCertificate
  uriSanPeerCertificate urlEncodedPemEncodedPeerCertificate urlEncodedPemEncodedPeerCertificateChain
  validFromPeerCertificate]])

local function ssl()
  return host.tls() and tls_connection
end

local connection = object({ ssl = ssl })

local stream_info = object({
  downstreamSslConnection = ssl,
  dynamicMetadata = function() return dynamic_metadata end,
}, [[downstreamDirectLocalAddress downstreamLocalAddress drainConnectionUponCompletion dynamicTypedMetadata
  virtualClusterName]])
for name in gmatch("protocol routeName requestedServerName downstreamRemoteAddress downstreamDirectRemoteAddress", "%a+") do
  stream_info[name] = function() return host.property(name) end
end

local handle = {}

function handle:headers() return headers end
function handle:streamInfo() return stream_info end
function handle:connection() return connection end
function handle:filterContext() return filter_context end
function handle:base64Escape(bytes) return host.base64_encode(bytes) end
function handle:base64Decode(text) return host.base64_decode(text) end

-- Waits for the whole body. Returns whether there is one, and whether there are trailers.
local function receive_body()
  if not host.is_body_received() then yield() end
  return host.body_parts()
end

function handle:body(wraps_empty)
  return (receive_body() or wraps_empty) and body or nil
end

function handle:bodyChunks()
  local whole = receive_body() and body
  return function(_, previous) return not previous and whole or nil end
end

function handle:trailers()
  return select(2, receive_body()) and trailers or nil
end

function handle:respond(fields, bytes)
  host.respond(fields, bytes)
  yield() -- it is never resumed
end

function handle:timestampString(resolution)
  local microseconds = host.microseconds()
  return resolution == 1 and microseconds or sub(microseconds, 1, -4)
end

function handle:timestamp()
  return tonumber(sub(host.microseconds(), 1, -4))
end

object(handle, [[connectionStreamInfo importPublicKey metadata requestHeaders route setUpstreamOverrideHost
  verifySignature virtualHost]])

-- Returns nothing, or the error and its kind. `tostring` would run a metamethod of the script.
local function run(part, is_entry_point)
  local ok, failure
  if is_entry_point then ok, failure = pcall(part, handle) else ok, failure = pcall(part) end
  if ok then return end
  if type(failure) == "table" then return rawget(failure, "message") or false, rawget(failure, "kind") end
  return failure or false
end

return globals, run
