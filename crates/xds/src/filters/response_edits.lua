-- Changes a response's headers, as the native filter does.
local NAMESPACE = "portcullis.response_edits"
local edits = {}

local function change(headers, name, replace)
  local values = {}
  for index = 1, headers:getNumValues(name) do values[index] = headers:getAtIndex(name, index - 1) end
  headers:remove(name)
  for _, value in ipairs(values) do headers:add(name, replace(value) or value) end
end

local function change_attribute(headers, name, attribute, replace)
  change(headers, name, function(text)
    return (text:gsub("(;[^;=]*=)([^;]*)", function(start, value)
      local new = start:gsub("[;=%s]", ""):lower() == attribute and replace(value:match("%S+") or "")
      return new and start .. new
    end))
  end)
end

local function replacing_start(from, to)
  return function(text) return text:sub(1, #from) == from and to .. text:sub(#from + 1) end
end

function edits.add(headers, name, value)
  if value ~= "" then headers:add(name, value) end
end

function edits.set(headers, name, value)
  headers:remove(name)
  edits.add(headers, name, value)
end

function edits.location(headers, from, to)
  change(headers, "location", replacing_start(from, to))
  change_attribute(headers, "refresh", "url", replacing_start(from, to))
end

function edits.cookie_path(headers, from, to)
  change_attribute(headers, "set-cookie", "path", replacing_start(from, to))
end

function edits.cookie_domain(headers, from, to)
  local function plain(domain) return domain:gsub("^%.+", ""):lower() end
  change_attribute(headers, "set-cookie", "domain", function(domain) return plain(domain) == plain(from) and to end)
end

function edits.cookie_attributes(headers, name, attributes)
  change(headers, "set-cookie", function(cookie) return cookie:sub(1, #name + 1) == name .. "=" and cookie .. attributes end)
end

-- A rule may have two of these filters, whose first edits differ.
local function key(settings)
  return settings[1][1]
end

-- The variables are expanded before the router changes the request.
function envoy_on_request(handle)
  enforce(handle, function(_, settings)
    local expand, expanded = expander(handle), {}
    for index, edit in ipairs(settings) do expanded[index] = { edit[1], expand(edit[2]), expand(edit[3]) } end
    handle:streamInfo():dynamicMetadata():set(NAMESPACE, key(settings), expanded)
  end)
end

function envoy_on_response(handle)
  local kept = handle:streamInfo():dynamicMetadata():get(NAMESPACE)
  for _, edit in ipairs(kept and kept[key(handle:filterContext():get("settings"))] or {}) do edits[edit[1]](handle:headers(), edit[2], edit[3]) end
end
