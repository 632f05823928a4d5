# RouteConditionPartiallyInvalid, RouteReasonUnsupportedValue, RouteReasonIncompatibleFilters; HTTPRouteFilter.
name: if all rules are invalid the route is rejected and forwards nothing
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{matches: [{path: {type: RegularExpression, value: "/(?=x)"}}], backendRefs: [{name: app, port: 80}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: False/UnsupportedValue ~ (?=x), ResolvedRefs: True/ResolvedRefs, PartiallyInvalid: absent}]}
  Gateway/gw: {listeners: {web: {attachedRoutes: 0}}}
  model: {routes: {gw/web: []}}
---
name: some rules invalid - the route is accepted, PartiallyInvalid begins with Dropped Rule, their requests get 500, the others serve
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - {matches: [{path: {value: /good}}], backendRefs: [{name: app, port: 80}]}
      - {matches: [{path: {value: /bad}}], filters: [{type: CORS, cors: {allowOrigins: ["https://a.test:70000"]}}], backendRefs: [{name: app, port: 80}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs, PartiallyInvalid: True/UnsupportedValue ~ Dropped Rule ~ CORS}]}
  Gateway/gw: {listeners: {web: {attachedRoutes: 1}}}
  model: {rules: {r: ["app:80 1", "500 rule_invalid"]}, matches: {r: [["PathPrefix /good/"], ["PathPrefix /bad/"]]}}
---
name: one header in two actions of a filter is IncompatibleFilters, in any case of letters
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: setadd, parentRefs: [{name: gw}], rules: [{filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-A, value: "1"}], add: [{name: x-a, value: "2"}]}}]}]}
  - {HTTPRoute: addremove, parentRefs: [{name: gw}], rules: [{filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {add: [{name: x-a, value: "2"}], remove: [X-A]}}]}]}
  - {HTTPRoute: fine, parentRefs: [{name: gw}], rules: [{filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: a, value: "1"}], add: [{name: b, value: "2"}], remove: [c]}}]}]}
expect:
  HTTPRoute/setadd: {parents: [{ref: gw, Accepted: False/IncompatibleFilters}]}
  HTTPRoute/addremove: {parents: [{ref: gw, Accepted: False/IncompatibleFilters}]}
  HTTPRoute/fine: {parents: [{ref: gw, Accepted: True/Accepted}]}
  model: {filters: {fine: [["request headers set a=1, add b=2, remove c"]], setadd: [[]], addremove: [[]]}}
---
name: a filter on a backendRef that is invalid makes the rule invalid
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - backendRefs:
          - {name: app, port: 80, filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: a, value: "1"}], remove: [a]}}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: False/IncompatibleFilters, ResolvedRefs: True/ResolvedRefs}]}
---
name: a redirect beside an invalid filter responds with 500, and the other rules serve
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - matches: [{path: {value: /a}}]
        filters:
          - {type: RequestRedirect, requestRedirect: {scheme: https}}
          - {type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: a, value: "1"}], add: [{name: a, value: "2"}]}}
      - {matches: [{path: {value: /b}}], filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, PartiallyInvalid: True/UnsupportedValue ~ header a}]}
  model: {rules: {r: [500 rule_invalid, redirect 302 https]}}
---
name: an ExtensionRef of a kind that is not known - accepted, ResolvedRefs=False/InvalidKind, that rule answers 500 and is never skipped, rule 1 serves
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - {matches: [{path: {value: /a}}], backendRefs: [{name: app, port: 80}]}
      - {matches: [{path: {value: /b}}], filters: [{type: ExtensionRef, extensionRef: {group: acme.io, kind: Auth, name: a}}], backendRefs: [{name: app, port: 80}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/InvalidKind ~ Auth, PartiallyInvalid: absent}]}
  model: {rules: {r: ["app:80 1", "500 filter_unresolved"]}}
---
name: a redirect beside an ExtensionRef that does not resolve answers 500 too
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}, {type: ExtensionRef, extensionRef: {group: acme.io, kind: Auth, name: a}}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/InvalidKind}]}
  model: {rules: {r: [500 filter_unresolved]}}
---
name: ExternalAuth over gRPC uses HTTP/2 for a service without appProtocol
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {Service: auth, ports: [81], endpoints: ["10.1.0.2:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - filters: [{type: ExternalAuth, externalAuth: {protocol: GRPC, grpc: {allowedHeaders: [Cookie]}, backendRef: {name: auth, port: 81}}}]
        backendRefs: [{name: app, port: 80}]
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  model: {rules: {r: ["app:80 1"]}, filters: {r: [["auth by auth, sees [cookie] and 0 bytes, by gRPC over Http2"]]}}
---
name: redirects with 301, 302, 303, 307, 308, and their parts (HTTPRequestRedirectFilter)
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - {matches: [{path: {value: /a}}], filters: [{type: RequestRedirect, requestRedirect: {statusCode: 301, hostname: b.test}}]}
      - {matches: [{path: {value: /b}}], filters: [{type: RequestRedirect, requestRedirect: {port: 8443, scheme: https}}]}
      - {matches: [{path: {value: /c}}], filters: [{type: RequestRedirect, requestRedirect: {statusCode: 303, path: {type: ReplaceFullPath, replaceFullPath: /x}}}]}
      - {matches: [{path: {value: /d}}], filters: [{type: RequestRedirect, requestRedirect: {statusCode: 307, path: {type: ReplacePrefixMatch, replacePrefixMatch: /y}}}]}
      - {matches: [{path: {value: /e}}], filters: [{type: RequestRedirect, requestRedirect: {statusCode: 308}}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  model: {rules: {r: [redirect 301 host b.test, redirect 302 https port 8443, redirect 303 path /x, redirect 307 prefix /y, redirect 308]}}
---
name: rewrites of host and path (HTTPURLRewriteFilter)
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - {matches: [{path: {value: /a}}], filters: [{type: URLRewrite, urlRewrite: {hostname: b.test, path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}], backendRefs: [{name: app, port: 80}]}
      - {matches: [{path: {value: /b}}], filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /x}}}], backendRefs: [{name: app, port: 80}]}
expect:
  model: {filters: {r: [[rewrite host b.test prefix /], [rewrite path /x]]}}
---
name: a path that would end the request line or Location is an invalid value, wherever a filter puts it, and the API takes any text
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - {matches: [{path: {value: /a}}], filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: "/x HTTP/1.1\r\nHost: b\r\n\r\nGET /y"}}}], backendRefs: [{name: app, port: 80}]}
      - {matches: [{path: {value: /b}}], filters: [{type: RequestRedirect, requestRedirect: {path: {type: ReplacePrefixMatch, replacePrefixMatch: "/x\r\nSet-Cookie: a=b"}}}]}
      - {matches: [{path: {value: /c}}], filters: [{type: RequestRedirect, requestRedirect: {path: {type: ReplaceFullPath, replaceFullPath: "/x#y"}}}]}
      - matches: [{path: {value: /d}}]
        backendRefs: [{name: app, port: 80, filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: "/x?y=z"}}}]}]
      - {matches: [{path: {value: /e}}], filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: "/%zz"}}}], backendRefs: [{name: app, port: 80}]}
      - {matches: [{path: {value: /f}}], filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: "x/../ü"}}}], backendRefs: [{name: app, port: 80}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, PartiallyInvalid: True/UnsupportedValue ~ /x HTTP/1.1 ~ Set-Cookie ~ /x#y ~ /x?y=z ~ /%zz}]}
  model:
    rules: {r: [500 rule_invalid, 500 rule_invalid, 500 rule_invalid, 500 rule_invalid, 500 rule_invalid, "app:80 1"]}
    filters: {r: [[], [], [], [], [], [rewrite path /%C3%BC]]}
---
name: URLRewrite.hostname and setting Host are incompatible; other rules keep serving, and a fix takes effect at once
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - {matches: [{path: {value: /other}}], backendRefs: [{name: app, port: 80}]}
      - matches: [{path: {value: /both}}]
        filters:
          - {type: URLRewrite, urlRewrite: {hostname: b.test}}
          - {type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: Host, value: c.test}]}}
        backendRefs: [{name: app, port: 80}]
  - {HTTPRoute: bystander, hostnames: [d.test], parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, PartiallyInvalid: True/UnsupportedValue ~ both set Host}]}
  HTTPRoute/bystander: {parents: [{ref: gw, Accepted: True/Accepted}]}
  model: {rules: {r: ["app:80 1", 500 rule_invalid], bystander: ["app:80 1"]}}
then:
  - given:
      - HTTPRoute: r
        parentRefs: [{name: gw}]
        rules:
          - {matches: [{path: {value: /other}}], backendRefs: [{name: app, port: 80}]}
          - matches: [{path: {value: /both}}]
            filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: Host, value: "c.test:81"}]}}]
            backendRefs: [{name: app, port: 80, filters: [{type: URLRewrite, urlRewrite: {hostname: b.test}}]}]
    expect:
      HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted}]}
      model: {rules: {r: ["app:80 1", "app:80 1"], bystander: ["app:80 1"]}, filters: {r: [[], ["request headers set host=c.test:81"]], bystander: [[]]}}
---
name: a request has one Host, so a filter can set it to a host and do nothing else with it
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: set, parentRefs: [{name: gw}], rules: [{filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: host, value: "[::1]:80"}]}}]}]}
  - {HTTPRoute: add, parentRefs: [{name: gw}], rules: [{filters: [{type: RequestHeaderModifier, requestHeaderModifier: {add: [{name: Host, value: a.test}]}}]}]}
  - {HTTPRoute: remove, parentRefs: [{name: gw}], rules: [{filters: [{type: RequestHeaderModifier, requestHeaderModifier: {remove: [HOST]}}]}]}
  - {HTTPRoute: none, parentRefs: [{name: gw}], rules: [{filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: Host, value: "http://a.test/"}]}}]}]}
  - {GRPCRoute: call, parentRefs: [{name: gw}], rules: [{filters: [{type: RequestHeaderModifier, requestHeaderModifier: {remove: [host]}}]}]}
  - {HTTPRoute: answer, parentRefs: [{name: gw}], rules: [{filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {remove: [host]}}]}]}
expect:
  HTTPRoute/set: {parents: [{ref: gw, Accepted: True/Accepted}]}
  HTTPRoute/add: {parents: [{ref: gw, Accepted: False/UnsupportedValue ~ Host can be set}]}
  HTTPRoute/remove: {parents: [{ref: gw, Accepted: False/UnsupportedValue ~ Host can be set}]}
  HTTPRoute/none: {parents: [{ref: gw, Accepted: False/UnsupportedValue ~ is not a valid host}]}
  GRPCRoute/call: {parents: [{ref: gw, Accepted: False/UnsupportedValue ~ Host can be set}]}
  HTTPRoute/answer: {parents: [{ref: gw, Accepted: True/Accepted}]}
---
name: hop-by-hop and framing headers are dropped from filters with a warning, and the others are modified
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - filters:
          - {type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: Transfer-Encoding, value: chunked}, {name: a, value: "1"}], add: [{name: content-length, value: "5"}], remove: [TE]}}
          - {type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: Connection, value: close}], add: [{name: b, value: "2"}]}}
        backendRefs: [{name: app, port: 80, filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {remove: [upgrade, Keep-Alive, c]}}]}]
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}], findings: [PC0420]}
  model: {filters: {r: [["request headers set a=1", "response headers add b=2"]]}}
---
name: request filters have no effect beside a redirect and are reported; response filters apply
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - filters:
          - {type: RequestRedirect, requestRedirect: {scheme: https}}
          - {type: RequestMirror, requestMirror: {backendRef: {name: app, port: 80}}}
  - {HTTPRoute: changed, parentRefs: [{name: gw}], rules: [{filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: a, value: "1"}]}}, {type: RequestRedirect, requestRedirect: {scheme: https}}]}]}
  - HTTPRoute: answer
    parentRefs: [{name: gw}]
    rules: [{filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}, {type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: a, value: "1"}]}}]}]
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}], findings: [PC0421]}
  HTTPRoute/changed: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}], findings: [PC0421]}
  HTTPRoute/answer: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}], findings: []}
  model: {rules: {r: [redirect 302 https], changed: [redirect 302 https], answer: [redirect 302 https]}}
---
name: timeouts, where 0s is none (HTTPRouteTimeouts)
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules: [{timeouts: {request: 10s, backendRequest: 500ms}}, {timeouts: {request: 0s}}, {}]
expect:
  model: {timeouts: {r: [request 10s backend 500ms, none, none]}}
---
name: a CORS filter, whole, by default, and with * (HTTPCORSFilter)
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - filters: [{type: CORS, cors: {allowOrigins: ["https://a.test", "http://*.b.test:81"], allowCredentials: true, allowMethods: [GET, PUT], allowHeaders: [X-A], exposeHeaders: [x-b, x-c], maxAge: 60}}]
        backendRefs: [{name: app, port: 80}]
      - {matches: [{path: {value: /b}}], filters: [{type: CORS, cors: {}}], backendRefs: [{name: app, port: 80}]}
      - {matches: [{path: {value: /c}}], filters: [{type: CORS, cors: {allowOrigins: ["*"], allowMethods: ["*"], allowHeaders: ["*"], exposeHeaders: ["*"]}}], backendRefs: [{name: app, port: 80}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  model:
    filters:
      r:
        - ["cors [https://a.test:443 http://*.b.test:81] with credentials, methods [GET PUT], headers [x-a], exposed [x-b x-c], 60s"]
        - ["cors [] without credentials, methods [], headers [], exposed [], 5s"]
        - ["cors * without credentials, methods *, headers *, exposed *, 5s"]
---
name: CORS is for rules - on a backendRef it makes the rule invalid
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80, filters: [{type: CORS, cors: {allowOrigins: ["*"]}}]}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: False/UnsupportedValue ~ CORS}]}
---
name: retries, whole and by default - once, after 25 ms (HTTPRouteRetry)
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules: [{retry: {codes: [500, 503], attempts: 3, backoff: 100ms}}, {retry: {}}, {retry: {attempts: 0}}, {}]
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted}], findings: [PC0415]}
  model: {retries: {r: ["3 on [500, 503] after 100ms", "1 on [] after 25ms", "0 on [] after 25ms", none]}}
---
name: mirrors, of all requests or of a part (HTTPRequestMirrorFilter)
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {Service: copy, ports: [81], endpoints: ["10.1.0.2:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - filters:
          - {type: RequestMirror, requestMirror: {backendRef: {name: copy, port: 81}}}
          - {type: RequestMirror, requestMirror: {backendRef: {name: copy, port: 81}, percent: 42}}
          - {type: RequestMirror, requestMirror: {backendRef: {name: copy, port: 81}, fraction: {numerator: 5, denominator: 1000}}}
          - {type: RequestMirror, requestMirror: {backendRef: {name: copy, port: 81}, fraction: {numerator: 5}}}
        backendRefs: [{name: app, port: 80}]
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  model:
    rules: {r: ["app:80 1"]}
    filters: {r: [[mirror 1/1 to copy, mirror 42/100 to copy, mirror 5/1000 to copy, mirror 5/100 to copy]]}
    endpoints: {"app:80": ["10.1.0.1:80"], "copy:81": ["10.1.0.2:80"]}
---
name: a mirror with a bad backend is dropped, the route says so, and traffic goes on
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - filters: [{type: RequestMirror, requestMirror: {backendRef: {name: absent, port: 80}}}]
        backendRefs: [{name: app, port: 80}]
      - matches: [{path: {value: /b}}]
        filters: [{type: RequestMirror, requestMirror: {backendRef: {name: app, namespace: other, port: 80}}}]
        backendRefs: [{name: app, port: 80}]
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound ~ absent ~ ReferenceGrant, PartiallyInvalid: absent}], findings: [PC0501, PC0503]}
  model: {rules: {r: ["app:80 1", "app:80 1"]}, filters: {r: [[], []]}}
---
name: a mirror on a backendRef makes the rule invalid
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules: [{backendRefs: [{name: app, port: 80, filters: [{type: RequestMirror, requestMirror: {backendRef: {name: app, port: 80}}}]}]}]
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: False/UnsupportedValue ~ RequestMirror}]}
---
name: ExternalAuth by HTTP, by default and whole (HTTPExternalAuthFilter)
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {Service: auth, ports: [81], endpoints: ["10.1.0.2:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, http: {}, backendRef: {name: auth, port: 81}}}]
        backendRefs: [{name: app, port: 80}]
      - matches: [{path: {value: /b}}]
        filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: auth, port: 81}, http: {path: /check/, allowedHeaders: [Cookie, X-A], allowedResponseHeaders: [x-user]}, forwardBody: {maxSize: 1024}}}]
        backendRefs: [{name: app, port: 80}]
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}], findings: [PC0425]}
  model:
    rules: {r: ["app:80 1", "app:80 1"]}
    filters:
      r:
        - ['auth by auth, sees [] and 0 bytes, at "", adds []']
        - ['auth by auth, sees [cookie x-a] and 1024 bytes, at "/check/", adds [x-user]']
    endpoints: {"app:80": ["10.1.0.1:80"], "auth:81": ["10.1.0.2:80"]}
---
name: allowedResponseHeaders has no control header, in any case, and no name above 256 bytes
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - HTTPRoute: control
    parentRefs: [{name: gw}]
    rules:
      - matches: [{path: {value: /control}}]
        filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: app, port: 80}, http: {allowedResponseHeaders: [x-user, pRoXy-Authorization]}}}]
        backendRefs: [{name: app, port: 80}]
  - HTTPRoute: long
    parentRefs: [{name: gw}]
    rules:
      - matches: [{path: {value: /long}}]
        filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: app, port: 80}, http: {allowedResponseHeaders: [xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx]}}}]
        backendRefs: [{name: app, port: 80}]
  - HTTPRoute: longest
    parentRefs: [{name: gw}]
    rules:
      - matches: [{path: {value: /longest}}]
        filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: app, port: 80}, http: {allowedResponseHeaders: [xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx]}}}]
        backendRefs: [{name: app, port: 80}]
expect:
  HTTPRoute/control: {parents: [{ref: gw, Accepted: False/UnsupportedValue ~ control header ~ pRoXy-Authorization}], findings: [PC0410]}
  HTTPRoute/long: {parents: [{ref: gw, Accepted: False/UnsupportedValue ~ longer than 256 bytes}], findings: [PC0410]}
  HTTPRoute/longest: {parents: [{ref: gw, Accepted: True/Accepted}], findings: []}
---
name: an authorization service that is missing or not permitted fails every request
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, http: {}, backendRef: {name: absent, port: 80}}}]
        backendRefs: [{name: app, port: 80}]
      - matches: [{path: {value: /b}}]
        filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, http: {}, backendRef: {name: auth, namespace: other, port: 80}}}]
        backendRefs: [{name: app, port: 80}]
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound ~ absent ~ ReferenceGrant}], findings: [PC0501, PC0503]}
  model: {rules: {r: [500 backend_invalid, 500 backend_invalid]}}
