-- Requests in turn, each rendered once, in a shuffled order. Arguments: a file with a request a line (host, path, and perhaps a
-- field), how many bytes to POST, and perhaps a file with a field a line, which every request has.
local requests, sent = {}, 0

function init(args)
  local upload = tonumber(args[2])
  local body = upload > 0 and string.rep("hello world\n", math.ceil(upload / 12)):sub(1, upload) or nil
  math.randomseed(7)
  for line in io.lines(args[1]) do
    local host, path, name, value = line:match("(%S+) (%S+) ?([^:]*):? ?(.*)")
    local fields = {Host = host}
    if args[3] then
      for field in io.lines(args[3]) do
        local common_name, common_value = field:match("([^:]+): (.*)")
        fields[common_name] = common_value
      end
    end
    if name ~= "" then fields[name] = value end
    wrk.method, wrk.path, wrk.headers, wrk.body = body and "POST" or "GET", path, fields, body
    table.insert(requests, math.random(#requests + 1), wrk.format())
  end
  -- Without `request`, wrk sends what was set last, and spares its core the calls and the copies.
  if #requests == 1 then request = nil end
  print("ready")
  io.stdout:flush()
end

function request()
  sent = sent + 1
  return requests[sent % #requests + 1]
end

function done(summary, _, _)
  local errors = summary.errors
  local failed = errors.connect + errors.read + errors.write + errors.status + errors.timeout
  print(string.format("figures %d %d %d %.0f", summary.requests, summary.duration, failed, summary.bytes))
end
