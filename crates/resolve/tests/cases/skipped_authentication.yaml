# The annotation portcullis.dev/skip-authentication. What it does to requests is in testing/e2e.
name: a merging policy that only skips authentication has no warning, and a mistake has one
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {Secret: users, stringData: {.htpasswd: "a:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="}}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{name: api, backendRefs: [{name: app, port: 80}]}]}
  - {SecurityPolicy: wide, targetRefs: [{group: &g gateway.networking.k8s.io, kind: Gateway, name: gw}], basicAuth: {users: {name: users}}, csrf: {}}
  - SecurityPolicy: own
    annotations: {portcullis.dev/skip-authentication: all}
    targetRefs: &api [{group: *g, kind: HTTPRoute, name: r, sectionName: api}]
    mergeType: StrategicMerge
expect:
  SecurityPolicy/own:
    ancestors: [{ref: gw, Accepted: True/Accepted}, {ref: gw/web, Accepted: True/Accepted, Merged: True/Merged}]
    findings: []
  # A proxy that does not know the annotation runs these filters.
  model: {filters: {r: [[csrf, basicAuth]]}}
then:
  - given: [{SecurityPolicy: own, annotations: {portcullis.dev/skip-authentication: "10.0.0.0/8, lan"}, targetRefs: *api, mergeType: StrategicMerge}]
    expect:
      SecurityPolicy/own:
        ancestors:
          - {ref: gw, Accepted: True/Accepted, Warning: True/InvalidAnnotation}
          - {ref: gw/web, Accepted: True/Accepted, Merged: True/Merged, Warning: True/InvalidAnnotation}
        findings: [PC0468]
        messages: ['portcullis.dev/skip-authentication is invalid, and skips nothing: "lan" is neither an address nor a network']
  - given: [{SecurityPolicy: own, annotations: {portcullis.dev/skip-authentication: ""}, targetRefs: *api, mergeType: StrategicMerge}]
    expect:
      SecurityPolicy/own: {findings: [PC0468], messages: ["portcullis.dev/skip-authentication is invalid, and skips nothing: it is empty"]}
  - given: [{SecurityPolicy: own, annotations: {portcullis.dev/skip-authentication: all}, targetRefs: *api}]
    expect:
      SecurityPolicy/own: {findings: [PC0469, PC0483]}
  - given:
      - SecurityPolicy: own
        annotations: {portcullis.dev/skip-authentication: all}
        targetRefs: *api
        mergeType: StrategicMerge
        extAuth: {recomputeRoute: true, http: {backendRefs: [{name: app, port: 80}]}}
    expect:
      SecurityPolicy/own:
        findings: [PC0469]
        messages: ["portcullis.dev/skip-authentication has no effect: authentication with recomputeRoute cannot be skipped"]
---
name: authentication that every address skips meets no requirement
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {Secret: users, stringData: {.htpasswd: "a:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="}}
  - {HTTPRoute: r, annotations: {portcullis.dev/require: authentication}, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - SecurityPolicy: p
    annotations: {portcullis.dev/skip-authentication: "10.0.0.0/8, ::1"}
    targetRefs: &r [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]
    basicAuth: &basic {users: {name: users}}
expect: &served
  HTTPRoute/r: {findings: []}
then:
  - given: [{SecurityPolicy: p, annotations: {portcullis.dev/skip-authentication: all}, targetRefs: *r, basicAuth: *basic}]
    expect: &blocked
      HTTPRoute/r: {findings: [PC0565]}
  - given: [{SecurityPolicy: p, annotations: {portcullis.dev/skip-authentication: "10.0.0.0/8, ::/0"}, targetRefs: *r, basicAuth: *basic}]
    expect: *blocked
  - given: [{SecurityPolicy: p, annotations: {portcullis.dev/skip-authentication: "0.0.0.0/1, 128.0.0.0/1"}, targetRefs: *r, basicAuth: *basic}]
    expect: *blocked
  - given: [{SecurityPolicy: p, annotations: {portcullis.dev/skip-authentication: "all, 10.0.0.0/8"}, targetRefs: *r, basicAuth: *basic}]
    expect: *served
