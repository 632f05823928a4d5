-- Removes the headers, query parameters and cookies whose names are in the sets HEADERS, PARAMETERS and COOKIES.
local function decoded(text)
  return (text:gsub("%%(%x%x)", function(digits) return string.char(tonumber(digits, 16)) end))
end

local function remove_parameters(headers)
  local path, query = headers:get(":path"):match("^([^?]*)%?(.*)$")
  if not query then return end
  local kept = {}
  for part in (query .. "&"):gmatch("([^&]*)&") do
    if not PARAMETERS[decoded(part:match("^[^=]*"))] then kept[#kept + 1] = part end
  end
  headers:replace(":path", #kept > 0 and path .. "?" .. table.concat(kept, "&") or path)
end

local function remove_cookies(headers)
  local kept = {}
  for index = 0, headers:getNumValues("cookie") - 1 do
    for pair in headers:getAtIndex("cookie", index):gmatch("[^;%s][^;]*") do
      if not COOKIES[pair:match("^[^=]*")] then kept[#kept + 1] = pair end
    end
  end
  headers:remove("cookie")
  if #kept > 0 then headers:add("cookie", table.concat(kept, "; ")) end
end

function envoy_on_request(handle)
  local headers = handle:headers()
  for name in pairs(HEADERS) do headers:remove(name) end
  if next(COOKIES) then remove_cookies(headers) end
  remove_parameters(headers)
end
