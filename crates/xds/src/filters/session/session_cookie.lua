-- Removes Max-Age from the Set-Cookie headers of the cookies that the filter context names.
function envoy_on_response(handle)
  local headers, names = handle:headers(), {}
  for _, name in ipairs(handle:filterContext():get("names")) do names[name] = true end
  local cookies = {}
  for index = 1, headers:getNumValues("set-cookie") do
    local cookie = headers:getAtIndex("set-cookie", index - 1)
    cookies[index] = names[cookie:match("^[^=]*")] and (cookie:gsub("; Max%-Age=%d+", "")) or cookie
  end
  headers:remove("set-cookie")
  for _, cookie in ipairs(cookies) do headers:add("set-cookie", cookie) end
end
