-- Runs before a request is sent to a pool whose picker may fail open. If the picker ends its call with status OK and
-- without a reply, Envoy continues without the body that it has sent there. It records such a call as aborted.

local ABORTED = 10

function envoy_on_request(handle)
  if handle:streamInfo():filterState():get(PICKER_FILTER, "request_header_call_status") == ABORTED then
    handle:respond({[":status"] = "503"}, "")
  end
end
