-- mTLS for one host, with the responses and headers of the native filter.
local function is_validated_for_host(handle, settings, expand)
  local info = handle:streamInfo()
  return info:filterState():get(settings.state) == settings.authorities
    and info:requestedServerName():lower():gsub("%.$", "") == expand({ "host" })
end

local function check(handle, settings)
  local tls, expand = handle:streamInfo():downstreamSslConnection(), expander(handle)
  if tls and not is_validated_for_host(handle, settings, expand) then return { [":status"] = "421" } end
  local is_presented = tls ~= nil and tls:peerCertificatePresented()
  local verdict = is_presented and (tls:peerCertificateValidated() and "SUCCESS" or "FAILED") or "NONE"
  if not settings.allows[verdict] and settings.error_page then
    return { [":status"] = "302", location = expand(settings.error_page) }
  elseif not settings.allows[verdict] then
    return { [":status"] = "400", ["content-type"] = "text/plain" }, "a valid client certificate is required"
  end
  local headers, is_passed = handle:headers(), is_presented and settings.passes_certificate
  set_trusted(headers, "ssl-client-verify", verdict)
  set_trusted(headers, "ssl-client-subject-dn", is_presented and tls:subjectPeerCertificate() or "")
  set_trusted(headers, "ssl-client-issuer-dn", is_presented and tls:issuerPeerCertificate() or "")
  set_trusted(headers, "ssl-client-cert", is_passed and tls:urlEncodedPemEncodedPeerCertificate() or "")
end

function envoy_on_request(handle)
  enforce(handle, check)
end
