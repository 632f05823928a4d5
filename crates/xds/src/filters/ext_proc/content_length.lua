-- Runs on both sides of a processor. If that changes Content-Length, it is set to the body's real length.

local NAMESPACE = "portcullis.ext_proc"

local function record(handle)
  handle:streamInfo():dynamicMetadata():set(NAMESPACE, "length", handle:headers():get("content-length") or "")
end

local function correct(handle)
  local length = handle:headers():get("content-length")
  local recorded = handle:streamInfo():dynamicMetadata():get(NAMESPACE)
  if length == nil or (recorded ~= nil and recorded.length == length) then return end
  local body = handle:body()
  handle:headers():replace("content-length", tostring(body and body:length() or 0))
end
