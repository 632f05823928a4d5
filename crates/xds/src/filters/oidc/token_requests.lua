-- An upstream filter for token requests, for which the `oauth2` filter has no options. Policies share the cluster, so
-- each passes its settings in the fragment of the endpoint's URL.
local METADATA = "portcullis.oidc"

local function text(body)
  return body and body:length() > 0 and body:getBytes(0, body:length()) or ""
end

function envoy_on_request(handle)
  local body = handle:body() -- waiting for it invalidates the other objects
  local headers, metadata = handle:headers(), handle:streamInfo():dynamicMetadata()
  local path, policy, needs_id_token, scope = headers:get(":path"):match("^([^#]*)#([^&]*)&([^&]*)&(.*)$")
  -- A retry has the headers as the first attempt left them.
  if path then
    headers:replace(":path", path)
    headers:replace("user-agent", "portcullis")
    metadata:set(METADATA, "policy", { name = policy, needs_id_token = needs_id_token == "true", scope = scope })
  end
  local is_refresh = text(body):find("^grant_type=refresh_token&") ~= nil
  metadata:set(METADATA, "is_refresh", is_refresh)
  if is_refresh then body:setBytes(text(body) .. "&scope=" .. metadata:get(METADATA).policy.scope) end
end

function envoy_on_response(handle)
  local body = text(handle:body())
  local status, request = handle:headers():get(":status"), handle:streamInfo():dynamicMetadata():get(METADATA)
  if status ~= "200" then
    local code = body:match('"error"%s*:%s*"([%a_]+)"') or "-"
    handle:logWarn(("an OIDC token request failed policy=%s status=%s error=%.64s"):format(request.policy.name, status, code))
  elseif request.is_refresh and request.policy.needs_id_token and not body:find('"id_token"%s*:%s*"[^"]') then
    -- Envoy would drop the session's ID token. A failed refresh starts a login instead.
    handle:headers():replace(":status", "400")
    if body ~= "" then handle:body():setBytes("") end -- Envoy may log the body of a failure
  end
end
