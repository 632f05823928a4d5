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

-- The path at index 0, then its variants; nil if there are more than MAX_VARIANTS. Envoy matches escapes in the case that
-- they were sent in, so the canonical path is a variant if it differs.
local function variants(path)
  local canonical = path:gsub("%%(%x%x)", canonical_escape)
  local found, seen, index = { [0] = path }, { [canonical] = true }, 0
  if canonical ~= path then found[1], index = canonical, 1 end
  while found[index] do
    for _, step in ipairs(STEPS) do
      local variant = step(found[index])
      if not seen[variant] then
        if #found == MAX_VARIANTS then return nil end
        found[#found + 1], seen[variant] = variant, true
      end
    end
    index = index + 1
  end
  return found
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
local NOT_PROTECTIONS = { exempt = true, ["local"] = true, restricted = true }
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

-- The filters of a request run one after the other, so the last result is nearly always the one that is needed.
local last_path, last_variants
local PREFLIGHT = "access-control-request-method"

local function is_safe(handle)
  local headers = handle:headers()
  local target = headers:get(":path")
  local path, query = target:match("^([^?]*)(.*)$")
  if not (path:find("[;%%]") or path:find("//", 1, true) or path:find(ESCAPED_IN_RULES)) then return true end
  local own = handle:route():metadata()
  if own:get("closed") or own:get("exempt") then return true end
  if path ~= last_path then last_path, last_variants = path, variants(path) end
  if not last_variants then return false end
  local variant = last_variants[tonumber(handle:filterContext():get("n"))]
  if not variant then return true end
  if is_stricter(own:get("restricted"), path, variant) then return false end

  -- The backend would get a CORS preflight request as a plain OPTIONS request.
  local announced = headers:get(PREFLIGHT)
  headers:remove(PREFLIGHT)
  headers:replace(":path", variant .. query)
  handle:clearRouteCache()
  local other = handle:metadata()
  headers:replace(":path", target)
  if announced then headers:add(PREFLIGHT, announced) end
  handle:clearRouteCache()
  return not lacks_protection(own, path, other, variant)
end

-- Envoy lets a request pass when a script fails.
function envoy_on_request(handle)
  local ran, safe = pcall(is_safe, handle)
  if not ran then handle:logErr(tostring(safe)) end
  if not (ran and safe) then handle:respond({ [":status"] = "400" }, "") end
end
