-- Records which OIDC filter the request has passed, for guard.lua, and has routes matched again.
function envoy_on_request(handle)
  handle:streamInfo():dynamicMetadata():set("portcullis.recompute", "oidc", handle:filterContext():get("oidc"))
  handle:clearRouteCache()
end
