-- Forward authentication, with the responses of the native filter. The filter context has the settings.
local NAMESPACE, TIMEOUT_MS = "portcullis.forward_auth", 10000
local NOT_COPIED = { connection = true, expect = true, te = true, upgrade = true, ["transfer-encoding"] = true }

local function encoded(text, class)
  return (text:gsub(class, function(character) return ("%%%02X"):format(character:byte()) end))
end

local function list(value)
  return type(value) == "table" and value or { value }
end

-- Returns a function that expands templates, up to a number of bytes in all.
local function expander(handle, bytes_left)
  local headers = handle:headers()
  local authority, target = headers:get(":authority"), headers:get(":path")
  local values = {
    authority = authority,
    host = authority:lower():gsub(":%d*$", ""):gsub("%.$", ""),
    method = headers:get(":method"),
    target = target,
    clientIp = handle:streamInfo():downstreamRemoteAddress():gsub(":%d*$", ""):gsub("[][]", ""),
    escapedTarget = encoded(target, "[^%w._~-]"),
  }
  return function(template)
    local parts = {}
    for index, part in ipairs(template) do
      parts[index] = values[part] or part.text or handle:headers():get(part.header) or ""
      bytes_left = bytes_left - #parts[index]
      assert(bytes_left >= 0, "the variables are too long")
    end
    return table.concat(parts)
  end
end

-- Backends may read `_` in a name as `-`.
local function aliases(headers, name)
  local found = {}
  for other in pairs(headers) do
    if other:gsub("_", "-") == name:gsub("_", "-") then found[#found + 1] = other end
  end
  return found
end

local function check_request(handle, auth, expand)
  local request = {}
  for name, value in pairs(handle:headers()) do
    if not (NOT_COPIED[name] or name:find("^:") or name:find("^x%-envoy%-")) then
      request[name] = request[name] or {}
      table.insert(request[name], value)
    end
  end
  for _, header in ipairs(auth.headers) do
    for _, alias in ipairs(aliases(request, header[1])) do request[alias] = nil end
    local value = expand(header[2])
    request[header[1]] = value ~= "" and value or nil
  end
  request[":method"], request[":authority"], request["content-length"] = auth.method, auth.authority, "0"
  request[":path"] = encoded(expand(auth.target), "[^!\"$-~]")
  return request
end

-- Returns the headers and the body of a denial, or nothing.
local function authenticate(handle)
  local auth = handle:filterContext():get("auth")
  local expand = expander(handle, auth.max_bytes)
  local options = { timeout_ms = TIMEOUT_MS, return_duplicate_headers = true, send_xff = false }
  local response = handle:httpCall(auth.cluster, check_request(handle, auth, expand), nil, options)
  local status, cookies = response[":status"], response["set-cookie"]
  local reply = { [":status"] = status, ["set-cookie"] = cookies, ["content-type"] = "text/plain" }
  if status == "401" and auth.sign_in then
    reply[":status"], reply.location = "302", expand(auth.sign_in)
    return reply
  elseif status == "401" then
    reply["www-authenticate"] = response["www-authenticate"]
    return reply, "Unauthorized"
  elseif status == "403" then
    return reply, "Forbidden"
  end
  assert(status:find("^2"), "status " .. status)
  local headers = handle:headers()
  for _, name in ipairs(auth.response_headers) do
    for _, alias in ipairs(aliases(headers, name)) do headers:remove(alias) end
    for _, value in ipairs(list(response[name])) do headers:add(name, value) end
  end
  if cookies then handle:streamInfo():dynamicMetadata():set(NAMESPACE, "cookies", list(cookies)) end
end

-- Envoy would forward a request whose script fails.
function envoy_on_request(handle)
  local is_done, reply, body = pcall(authenticate, handle)
  if not is_done then
    handle:logWarn("forward authentication failed: " .. tostring(reply))
    reply, body = { [":status"] = "500" }, nil
  end
  if reply then handle:respond(reply, body) end
end

function envoy_on_response(handle)
  local kept = handle:streamInfo():dynamicMetadata():get(NAMESPACE)
  for _, cookie in ipairs(kept and kept.cookies or {}) do handle:headers():add("set-cookie", cookie) end
end
