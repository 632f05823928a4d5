-- The `oauth2` filter rebuilds the Cookie header from a hash map, which loses the order, quotes and repeated names of the
-- application's cookies. So they are saved before it, and restored after it. NAMES is the set of its own cookies.
local METADATA = "portcullis.oidc"

local function is_own(pair)
  local name = pair:match("^[^=]*")
  return NAMES[name] or NAMES[name:match("^(.*)%.%x+$")] or false
end

local function cookies(headers, own)
  local selected = {}
  for index = 0, headers:getNumValues("cookie") - 1 do
    for pair in headers:getAtIndex("cookie", index):gmatch("[^;%s][^;]*") do
      if is_own(pair) == own then selected[#selected + 1] = pair end
    end
  end
  return selected
end

local function save(handle)
  local saved = table.concat(cookies(handle:headers(), false), "; ")
  handle:streamInfo():dynamicMetadata():set(METADATA, "cookies", saved)
end

local function restore(handle)
  local headers, saved = handle:headers(), handle:streamInfo():dynamicMetadata():get(METADATA).cookies
  local all = cookies(headers, true)
  if saved ~= "" then table.insert(all, 1, saved) end
  headers:remove("cookie")
  if #all > 0 then headers:add("cookie", table.concat(all, "; ")) end
end
