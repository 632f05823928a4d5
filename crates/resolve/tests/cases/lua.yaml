# Lua scripts of an EnvoyExtensionPolicy. crates/lua tests validation itself.
name: a script that runs too long to be validated is accepted with a warning
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}]}
  - EnvoyExtensionPolicy: p
    targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]
    lua: [{type: Inline, inline: "function envoy_on_request() for _ = 1, 200000 do end end"}]
expect:
  EnvoyExtensionPolicy/p: {ancestors: [{ref: gw, Accepted: True/Accepted}], findings: [PC0488]}
