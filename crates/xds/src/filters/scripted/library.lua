-- What the scripts share. It precedes each of them.
local function encoded(text, class)
  return (text:gsub(class, function(character) return ("%%%02X"):format(character:byte()) end))
end

local function list(value)
  return type(value) == "table" and value or { value }
end

-- Returns a function that expands templates, up to a number of bytes in all.
local function expander(handle)
  local headers, bytes_left = handle:headers(), handle:filterContext():get("max_bytes")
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

-- Sets or removes a header that the backend trusts to come from the proxy.
local function set_trusted(headers, name, values)
  for _, alias in ipairs(aliases(headers, name)) do headers:remove(alias) end
  for _, value in ipairs(list(values)) do
    if value ~= "" then headers:add(name, value) end
  end
end

-- Runs a check, which returns the headers and the body of a denial, or nothing. Envoy would forward a request whose script fails.
local function enforce(handle, check)
  local is_done, reply, body = pcall(check, handle, handle:filterContext():get("settings"))
  if not is_done then
    handle:logWarn("a check of the request failed: " .. tostring(reply))
    reply, body = { [":status"] = "500" }, nil
  end
  if reply then handle:respond(reply, body) end
end

