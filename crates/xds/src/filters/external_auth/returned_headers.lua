-- Applies the headers of an authorization service's response, which ext_authz has recorded in dynamic metadata.
local RECORDED, OWN = "envoy.filters.http.ext_authz", "portcullis.external_auth"
local steps = {}

-- Returns the recorded strings and erases them, because they may be credentials and a later check must not see them.
local function take_recorded(metadata)
  local taken = {}
  for name, value in pairs(metadata:get(RECORDED) or {}) do
    if type(value) == "string" then
      taken[name] = value
      metadata:set(RECORDED, name, nil)
    end
  end
  return taken
end

function steps.save_metadata(_, metadata)
  metadata:set(OWN, "saved", take_recorded(metadata))
end

function steps.remove_returned(headers, metadata, kept)
  for name in pairs(take_recorded(metadata)) do
    if not (kept[name] or name:find("^:")) then headers:remove(name) end
  end
  for name, value in pairs(metadata:get(OWN).saved) do metadata:set(RECORDED, name, value) end
end

function steps.remove_hop_by_hop(headers, metadata, listed)
  local connection = (metadata:get(RECORDED) or {}).connection
  if type(connection) ~= "string" then return end
  metadata:set(RECORDED, "connection", nil)
  for name in connection:lower():gmatch("[^,%s]+") do
    if listed[name] then headers:remove(name) end
  end
end

local function run(handle)
  local context, names = handle:filterContext(), {}
  for _, name in ipairs(context:get("names")) do names[name] = true end
  steps[context:get("step")](handle:headers(), handle:streamInfo():dynamicMetadata(), names)
end

-- Envoy lets a request pass when a script fails.
function envoy_on_request(handle)
  local is_done, failure = pcall(run, handle)
  if is_done then return end
  handle:logWarn("cannot apply the response of an authorization service: " .. tostring(failure))
  handle:respond({ [":status"] = "500" }, "")
end
