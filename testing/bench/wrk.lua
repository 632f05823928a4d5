-- Requests in random order, each rendered once. Arguments: a file with a request a line (host, path, and perhaps a field),
-- and how many bytes to POST.
local requests = {}

function init(args)
  local upload = tonumber(args[2])
  local body = upload > 0 and string.rep("hello world\n", math.ceil(upload / 12)):sub(1, upload) or nil
  math.randomseed(7)
  for line in io.lines(args[1]) do
    local host, path, name, value = line:match("(%S+) (%S+) ?([^:]*):? ?(.*)")
    local fields = {Host = host}
    if name ~= "" then fields[name] = value end
    wrk.method, wrk.path, wrk.headers, wrk.body = body and "POST" or "GET", path, fields, body
    requests[#requests + 1] = wrk.format()
  end
  -- Without `request`, wrk sends what was set last, and spares its core the calls and the copies.
  if #requests == 1 then request = nil end
end

function request()
  return requests[math.random(#requests)]
end

function done(summary, _, _)
  local errors = summary.errors
  local failed = errors.connect + errors.read + errors.write + errors.status + errors.timeout
  print(string.format("figures %d %d %d %.0f", summary.requests, summary.duration, failed, summary.bytes))
end
