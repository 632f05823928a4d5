-- An upstream filter for the checks of forward authentication. `ext_authz` sends the request's own method, and allows only
-- on 200. That stricter rule also applies if this script fails.

function envoy_on_request(handle)
  handle:headers():replace(":method", "GET")
end

function envoy_on_response(handle)
  local headers = handle:headers()
  if headers:get(":status"):find("^2") then headers:replace(":status", "200") end
end
