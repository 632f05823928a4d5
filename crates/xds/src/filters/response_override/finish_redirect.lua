-- Corrects the response to an error page's redirect, after every `custom_response` filter has applied the policy to it.
function envoy_on_response(handle)
  if not handle:requestHeaders():get(REDIRECT_HEADER) then return end
  local headers, cookies, seen = handle:headers(), {}, {}
  -- The target has redirected the client, which the original status would prevent.
  if headers:get("location") and tonumber(headers:get(":status")) >= 400 then headers:replace(":status", "302") end
  for index = 0, headers:getNumValues("set-cookie") - 1 do cookies[#cookies + 1] = headers:getAtIndex("set-cookie", index) end
  headers:remove("set-cookie")
  for _, cookie in ipairs(cookies) do
    if not seen[cookie] then headers:add("set-cookie", cookie) end
    seen[cookie] = true
  end
end
