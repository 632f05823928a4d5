-- Saves the HEADERS and the first MAX_COOKIES cookies of a response whose status is between LOWEST and HIGHEST.
function envoy_on_response(handle)
  local headers = handle:headers()
  local status = tonumber(headers:get(":status"))
  if status < LOWEST or status > HIGHEST then return end
  local state = handle:streamInfo():filterState()
  for name in HEADERS:gmatch("%S+") do
    local value = headers:get(name)
    if value then state:set(PREFIX .. name, "envoy.string", value) end
  end
  for index = 0, math.min(headers:getNumValues("set-cookie"), MAX_COOKIES) - 1 do
    state:set(PREFIX .. "set-cookie-" .. index, "envoy.string", headers:getAtIndex("set-cookie", index))
  end
end
