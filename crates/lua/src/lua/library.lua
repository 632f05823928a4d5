-- Natively, replaces the library functions that can run for long without executing an instruction, and so without a
-- call of the hook. Also adds what Envoy's build of LuaJIT has of Lua 5.2.

local host = ...
local byte, sub, concat, sort = string.byte, string.sub, table.concat, table.sort
local CARET, PERCENT, ZERO, NINE = byte("^%09", 1, 4)

-- Each step of the collector is a whole cycle. LuaJIT does not collect when an allocation fails, so with small steps
-- a few large temporary strings would exhaust the memory.
collectgarbage("setstepmul", 0)

local function text(value)
  if type(value) == "number" then return tostring(value) end
  if type(value) ~= "string" then error("bad argument (string expected, got " .. type(value) .. ")", 3) end
  return value
end

local function checked(first, ...)
  if first == false then error((...), 0) end
  return first, ...
end

-- The start and end of the first match from `init` on, and its captures.
local function search(subject, pattern, init, syntax)
  return checked(host.find(subject, pattern, init, syntax))
end

local function captures(subject, first, last, ...)
  if not first then return nil end
  if select("#", ...) == 0 then return sub(subject, first, last) end
  return ...
end

function string.find(subject, pattern, init, is_plain)
  return search(text(subject), text(pattern), init or 1, is_plain and "plain" or "detect")
end

function string.match(subject, pattern, init)
  subject = text(subject)
  return captures(subject, search(subject, text(pattern), init or 1, "pattern"))
end

function string.gmatch(subject, pattern)
  subject, pattern = text(subject), text(pattern)
  if byte(pattern) == CARET then pattern = "%" .. pattern end -- it is no anchor here
  local position = 1
  local function advance(first, last, ...)
    position = not first and #subject + 2 or last < first and first + 1 or last + 1
    return captures(subject, first, last, ...)
  end
  return function()
    if position <= #subject + 1 then return advance(search(subject, pattern, position, "pattern")) end
  end
end

local function expand(template, whole, ...)
  local parts, position = {}, 1
  while true do
    local escape = search(template, "%", position, "plain")
    if not escape then return concat(parts) .. sub(template, position) end
    local code, part = byte(template, escape + 1) or PERCENT, sub(template, escape + 1, escape + 1)
    if code == ZERO then
      part = whole
    elseif code > ZERO and code <= NINE then
      part = code - ZERO <= select("#", ...) and select(code - ZERO, ...) or error("invalid capture index", 0)
    end
    parts[#parts + 1] = sub(template, position, escape - 1) .. part
    position = escape + 2
  end
end

local function substitute(replacement, whole, ...)
  if type(replacement) == "function" then return (replacement(...)) or whole end
  if type(replacement) == "table" then return replacement[(...)] or whole end
  return expand(text(replacement), whole, ...)
end

function string.gsub(subject, pattern, replacement, limit)
  subject, pattern = text(subject), text(pattern)
  limit = limit or #subject + 1
  local parts, count, copied, position = {}, 0, 0, 1
  local function replace(first, last, ...)
    if not first then return false end
    parts[2 * count + 1] = sub(subject, copied + 1, first - 1)
    parts[2 * count + 2] = substitute(replacement, sub(subject, first, last), captures(subject, first, last, ...))
    count, copied, position = count + 1, last, last < first and first + 1 or last + 1
    return byte(pattern) ~= CARET
  end
  while count < limit and position <= #subject + 1 and replace(search(subject, pattern, position, "pattern")) do end
  return concat(parts) .. sub(subject, copied + 1), count
end

local function ascending(one, other)
  return one < other
end

-- `is_less` may be a library function, which executes no instruction.
function table.sort(list, is_less)
  sort(list, is_less and function(one, other) return is_less(one, other) end or ascending)
end

function table.insert(list, ...)
  local count, position, value = select("#", ...), ...
  if count == 1 then
    position, value = #list + 1, position
  elseif count ~= 2 then
    error("wrong number of arguments to 'insert'", 2)
  end
  for index = #list, position, -1 do rawset(list, index + 1, rawget(list, index)) end
  rawset(list, position + 0, value)
end

table.unpack = unpack

function table.pack(...)
  return { n = select("#", ...), ... }
end

function pairs(value)
  local metatable = getmetatable(value)
  if type(metatable) == "table" and metatable.__pairs then return metatable.__pairs(value) end
  return next, value, nil
end

function print(...)
  local parts = { ... }
  for index = 1, select("#", ...) do parts[index] = tostring(parts[index]) end
  host.log("Info", concat(parts, "\t"))
end
