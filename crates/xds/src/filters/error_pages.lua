-- Replaces some responses with those of a service, as the native filter does.
local NAMESPACE = "portcullis.error_pages"
local NOT_COPIED = { connection = true, ["keep-alive"] = true, ["transfer-encoding"] = true, ["content-length"] = true }

local function contains(items, wanted)
  for _, item in ipairs(items) do
    if item == wanted then return true end
  end
end

-- The variables are expanded before the router changes the request.
function envoy_on_request(handle)
  enforce(handle, function(_, settings)
    local expand, request = expander(handle), { [":authority"] = handle:headers():get(":authority") }
    for _, header in ipairs(settings.headers) do
      local value = expand(header[2])
      request[header[1]] = value ~= "" and value or nil
    end
    handle:streamInfo():dynamicMetadata():set(NAMESPACE, "request", request)
  end)
end

local function replace_headers(headers, page, kept)
  local replaced = {}
  for name in pairs(headers) do replaced[name] = not (name == ":status" or contains(kept, name)) or nil end
  for name in pairs(replaced) do headers:remove(name) end
  headers:replace(":status", page[":status"])
  for name, values in pairs(page) do
    if not (NOT_COPIED[name] or name:find("^:") or name:find("^x%-envoy%-")) then
      for _, value in ipairs(list(values)) do headers:add(name, value) end
    end
  end
end

-- The headers and the body of the page, which is empty without a service. Nothing if the service gives no response.
local function fetch_page(handle, settings, request, status)
  if settings.cluster == "" then return { [":status"] = status }, "" end
  request[":method"], request[":path"], request["x-code"] = "GET", "/", status
  local options = { timeout_ms = settings.timeout_ms, return_duplicate_headers = true, send_xff = false }
  local page, body = handle:httpCall(settings.cluster, request, nil, options)
  -- Only a response that the service gave has this header.
  if page["x-envoy-upstream-service-time"] then return page, body end
end

function envoy_on_response(handle)
  local settings, status = handle:filterContext():get("settings"), handle:headers():get(":status")
  local saved = contains(settings.statuses, tonumber(status)) and handle:streamInfo():dynamicMetadata():get(NAMESPACE)
  if not saved then return end
  -- The body must be held before the call, or it would be streamed to the client meanwhile.
  local has_body = handle:requestHeaders():get(":method") ~= "HEAD" and handle:body(true)
  local page, body = fetch_page(handle, settings, saved.request, status)
  if not page then return end
  body = body and #body <= settings.max_page_bytes and body or ""
  if has_body then handle:body(true):setBytes(body) end
  replace_headers(handle:headers(), page, settings.kept)
  handle:headers():replace("content-length", tostring(#body))
end
