-- Responds 500 if matching routes again gives another rule, or if the request skipped the rule's OIDC filter.

-- A route's name is that of its rule, a slash and its match.
local function rule(handle)
  return handle:streamInfo():routeName():match("^(.*)/")
end

local function keeps_rule(handle)
  local before = rule(handle)
  handle:clearRouteCache()
  handle:metadata() -- matches again
  return rule(handle) == before
end

local function passed_oidc(handle)
  local required = handle:filterContext():get("oidc")
  local recorded = handle:streamInfo():dynamicMetadata():get("portcullis.recompute")
  return required == "" or (recorded ~= nil and recorded.oidc == required)
end

-- Envoy lets a request pass when a script fails.
function envoy_on_request(handle)
  local ran, is_safe = pcall(function() return passed_oidc(handle) and keeps_rule(handle) end)
  if not (ran and is_safe) then handle:respond({ [":status"] = "500" }, "") end
end
