-- Forward authentication, with the responses of the native filter.
local NAMESPACE = "portcullis.forward_auth"
local NOT_COPIED = { connection = true, expect = true, te = true, upgrade = true, ["transfer-encoding"] = true }

local function check_request(handle, auth, expand)
  local request = {}
  for name, value in pairs(handle:headers()) do
    if not (NOT_COPIED[name] or name:find("^:") or name:find("^x%-envoy%-") or name:find("^x%-portcullis%-")) then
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

local function authenticate(handle, auth)
  local expand = expander(handle)
  local options = { timeout_ms = auth.timeout_ms, return_duplicate_headers = true, send_xff = false }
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
  for _, name in ipairs(auth.response_headers) do set_trusted(handle:headers(), name, response[name]) end
  if cookies then handle:streamInfo():dynamicMetadata():set(NAMESPACE, "cookies", list(cookies)) end
end

function envoy_on_request(handle)
  enforce(handle, authenticate)
end

function envoy_on_response(handle)
  local kept = handle:streamInfo():dynamicMetadata():get(NAMESPACE)
  for _, cookie in ipairs(kept and kept.cookies or {}) do handle:headers():add("set-cookie", cookie) end
end
