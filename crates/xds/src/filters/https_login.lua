-- Replaces a filter's challenge with a redirect to HTTPS. Mirrors the native proxy's https_login. The constants are those of
-- https_login.rs. The target is kept in filter state, because access log services get all dynamic metadata.
local CHALLENGES = { ["301"] = true, ["302"] = true, ["303"] = true, ["307"] = true, ["308"] = true, ["401"] = true }

function envoy_on_request(handle)
  local info, headers = handle:streamInfo(), handle:headers()
  local results = info:dynamicMetadata():get(RESULTS)
  local path = headers:get(":path")
  if not (results and results[RESULT_KEY] and path and path:find("^/")) then return end

  if not info:filterState():get(NAMESPACE) then
    local host = headers:get(":authority"):gsub(":%d*$", "")
    info:filterState():set(NAMESPACE, "envoy.string", "https://" .. host .. path)
  end
  info:dynamicMetadata():set(NAMESPACE, STEP, "checking")
end

function envoy_on_response(handle)
  local info, headers = handle:streamInfo(), handle:headers()
  local state = info:dynamicMetadata():get(NAMESPACE)
  if not (state and state[STEP] == "checking" and CHALLENGES[headers:get(":status")]) then return end
  info:dynamicMetadata():set(NAMESPACE, STEP, "redirected")

  for _, name in ipairs({ "content-encoding", "content-type", "set-cookie", "www-authenticate" }) do headers:remove(name) end
  headers:replace(":status", "307")
  headers:replace("location", info:filterState():get(NAMESPACE))
  headers:replace("content-length", "0")
  local body = handle:body()
  if body then body:setBytes("") end
end
