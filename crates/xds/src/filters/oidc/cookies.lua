-- The `oauth2` filter rebuilds the Cookie header from a hash map, which loses the order, quotes and repeated names of the
-- application's cookies. So they are saved before it, and restored after it. They are kept in filter state under KEY,
-- because access log services get all dynamic metadata. NAMES is the set of the filter's own cookies, and TOKENS of those
-- that it may split into NAME_0, NAME_1 and so on, and NAME_chunks.

local function is_own(name)
  return NAMES[name]
end

local function is_chunk(name)
  return TOKENS[name:match("^(.*)_%d+$") or name:match("^(.*)_chunks$")]
end

-- A backend may ignore spaces after a name.
local function is_applications(name)
  name = name:match("^%S*")
  return not (NAMES[name] or NAMES[name:match("^(.*)%.%x+$")] or is_chunk(name))
end

local function cookies(headers, is_selected)
  local selected = {}
  for index = 0, headers:getNumValues("cookie") - 1 do
    for pair in headers:getAtIndex("cookie", index):gmatch("[^;%s][^;]*") do
      if is_selected(pair:match("^[^=]*")) then selected[#selected + 1] = pair end
    end
  end
  return selected
end

local function save(handle)
  local saved = table.concat(cookies(handle:headers(), is_applications), "; ")
  handle:streamInfo():filterState():set(KEY, "envoy.string", saved)
end

local function restore(handle)
  local headers, saved = handle:headers(), handle:streamInfo():filterState():get(KEY)
  local all = cookies(headers, is_own)
  if saved ~= "" then table.insert(all, 1, saved) end
  headers:remove("cookie")
  if #all > 0 then headers:add("cookie", table.concat(all, "; ")) end
end

local function remove(handle)
  local headers = handle:headers()
  local kept = cookies(headers, is_applications)
  headers:remove("cookie")
  if #kept > 0 then headers:add("cookie", table.concat(kept, "; ")) end
end
