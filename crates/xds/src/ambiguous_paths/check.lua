-- Rejects a path that a backend may read as one of a protected route. Mirrors portcullis_model::path_variants.
-- A Lua filter can match routes again only once, so filter number n of the chain checks variant number n.
local function without_dots(path)
  local kept, last = {}, nil
  for segment in path:gmatch("/([^/]*)") do
    if segment == ".." then kept[#kept] = nil elseif segment ~= "." then kept[#kept + 1] = segment end
    last = segment
  end
  if last == "." or last == ".." then kept[#kept + 1] = "" end
  return "/" .. table.concat(kept, "/")
end

local function replace(pattern, by)
  return function(path) return (path:gsub(pattern, by)) end
end

local ESCAPED_IN_RULES = '["<>%[%]^`{|}]'

local function in_rule_spelling(path)
  local decoded = path:gsub("%%(%x%x)", function(digits) return string.char(tonumber(digits, 16)):match("[!$&'()*+,:=@]") end)
  return (decoded:gsub(ESCAPED_IN_RULES, function(character) return ("%%%02X"):format(character:byte()) end))
end

local STEPS = {
  replace("%%2F", "/"), replace("%%5C", "/"), replace("%%3B", ";"), replace(";[^/]*", ""), replace("//+", "/"), without_dots,
  in_rule_spelling,
}

local function canonical_escape(digits)
  local byte = string.char(tonumber(digits, 16))
  return byte:find("[A-Za-z0-9._~-]") and byte or "%" .. digits:upper()
end

-- Mirrors portcullis_model::ingress_path.
local function ingress_path(path)
  return without_dots((path:gsub("%%(%x%x)", canonical_escape):gsub("%%2F", "/"):gsub("//+", "/")))
end

-- The path at index 0, then its variants, and whether those are all. The first is its ingress_path, if that differs. Envoy
-- matches escapes in the case that they were sent in, so the canonical path is a variant if it differs.
local function variants(path)
  local canonical = path:gsub("%%(%x%x)", canonical_escape)
  local found, seen = { [0] = path }, { [path] = true }
  local function add(variant)
    if not seen[variant] then found[#found + 1], seen[variant] = variant, true end
  end
  add(ingress_path(path))
  add(canonical)
  local index = canonical == path and 0 or 1
  while found[index] and #found <= MAX_VARIANTS do
    for _, step in ipairs(STEPS) do add(step(found[index])) end
    index = index + 1
  end
  return found, #found <= MAX_VARIANTS
end

-- Whether a protection applies to a path; nil if only a regular expression could tell. See path_condition.rs.
local function covers(condition, path)
  if condition == true then return true end
  local kind, text, invert = unpack(condition)
  if kind == "exact" then return (path == text) ~= invert end
  if kind == "prefix" then return ((path .. "/"):sub(1, #text + 1) == text .. "/") ~= invert end
  if path:sub(1, #text) ~= text then return invert end
end

-- Mirrors Rule::lacks_protection_of. A route that responds locally needs no rate limit.
local NOT_PROTECTIONS = { exempt = true, ingress = true, ["local"] = true, restricted = true }
local function lacks_protection(own, path, other, variant)
  for name, condition in pairs(other) do
    local is_required = not NOT_PROTECTIONS[name] and not (name:find("^limit/") and own:get("local"))
    if is_required and covers(condition, variant) ~= false and not (own:get(name) and covers(condition, path)) then
      return true
    end
  end
  return false
end

-- Mirrors AuthorizationRules::is_stricter_for.
local function is_stricter(restricted, path, variant)
  for _, condition in ipairs(restricted or {}) do
    if covers(condition, variant) ~= false and not covers(condition, path) then return true end
  end
  return false
end

local PREFLIGHT = "access-control-request-method"

-- The metadata of the route that the request would have with another target.
local function metadata_for(handle, other_target)
  local headers = handle:headers()
  local target = headers:get(":path")
  -- The backend would get a CORS preflight request as a plain OPTIONS request.
  local announced = headers:get(PREFLIGHT)
  headers:remove(PREFLIGHT)
  headers:replace(":path", other_target)
  handle:clearRouteCache()
  local other = handle:metadata()
  headers:replace(":path", target)
  if announced then headers:add(PREFLIGHT, announced) end
  handle:clearRouteCache()
  return other
end

-- The filters of a request run one after the other, so the last result is nearly always the one that is needed.
local last_path, last_variants, are_all_variants

-- Whether the request's host has rules that are not all protected alike. See host_metadata.
local function has_uneven_protections(handle)
  local domains = handle:virtualHost():metadata()
  local host = handle:headers():get(":authority"):lower():gsub(":%d*$", ""):gsub("%.$", "")
  for dot in host:gmatch("()%.") do
    if domains:get("*" .. host:sub(dot)) then return true end
  end
  return domains:get(host) or domains:get("*")
end

-- Whether the route's authorization service gets the path, and may read its start as a host. Mirrors without_authority.
local function has_authority(own, path)
  if not path:find("^//") then return false end
  for name in pairs(own) do
    if name:find("^backends/") then return true end
  end
  return false
end

local function rejection()
  return { [":status"] = "400" }
end

-- The headers of the response that ends the request; nil if it may go on.
local function response(handle)
  local path, query = handle:headers():get(":path"):match("^([^?]*)(.*)$")
  if not (path:find("[;%%]") or path:find("//", 1, true) or path:find(ESCAPED_IN_RULES)) then return nil end
  local own = handle:route():metadata()
  local number = tonumber(handle:filterContext():get("n"))
  local ingress_rule = number == 1 and ingress_path(path) ~= path and own:get("ingress")
  local is_checked = HAS_PROTECTED_RULES and not own:get("closed") and not own:get("exempt")
  if not (ingress_rule or is_checked) then return nil end
  if is_checked and has_authority(own, path) then return rejection() end
  if path ~= last_path then last_path, last_variants, are_all_variants = path, variants(path) end
  if is_checked and not are_all_variants and has_uneven_protections(handle) then return rejection() end
  local variant = last_variants[number]
  if not variant then return nil end

  local other = metadata_for(handle, variant .. query)
  if ingress_rule and other:get("ingress") ~= ingress_rule then
    return { [":status"] = "307", location = variant .. query }
  end
  if is_checked and (is_stricter(own:get("restricted"), path, variant) or lacks_protection(own, path, other, variant)) then
    return rejection()
  end
end

-- Envoy lets a request pass when a script fails.
function envoy_on_request(handle)
  local ran, result = pcall(response, handle)
  if not ran then
    handle:logErr(tostring(result))
    result = rejection()
  end
  if result then handle:respond(result, "") end
end
