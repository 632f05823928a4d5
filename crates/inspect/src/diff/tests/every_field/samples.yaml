# Valid configurations, in the short form of `crates/resolve/tests/cases`, for the fields that the resolver's own samples lack. Each
# sample adds to its group's `given`, or replaces objects in it. A mutation appends `x` to a name or adds 1 to a port, so those exist.
groups:
- given:
  - Gateway: gw
    listeners:
    - {name: http, port: 80, protocol: HTTP}
    - {name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}
  - &cert {Secret: cert, certificate: [a.test]}
  - &app {Service: app, clusterIP: 10.96.0.1, ports: [{name: "", port: 80}], endpoints: ["10.1.0.1:8080"]}
  - &appx {Service: appx, ports: [80], endpoints: ["10.1.0.2:8080"]}
  - &class
    IngressClass: nginx
    controller: portcullis.dev/ingress-controller
    parameters: {apiGroup: gateway.networking.k8s.io, kind: Gateway, name: gw, namespace: default, scope: Namespace}
    annotations:
      ingressclass.kubernetes.io/is-default-class: "true"
      portcullis.dev/config-map: default/nginx
      portcullis.dev/configure-gateway: "true"
      portcullis.dev/default-backend: default/app
      portcullis.dev/external-names: "true"
      portcullis.dev/publish-status: "true"
      portcullis.dev/shared-hosts: "true"
  - {ConfigMap: nginx, data: {allow-snippet-annotations: "true", global-allowed-response-headers: X-A}}
  - &ingress
    Ingress: a
    ingressClassName: nginx
    annotations: {example.com/note: a}
    tls: [{hosts: [a.test], secretName: cert}]
    rules: [{host: a.test, http: {paths: [{path: /a, pathType: Prefix, backend: &backend {service: {name: app, port: {number: 80}}}}]}}]
  samples:
  - name: an Ingress
    given:
    - {Secret: cert, certificate: [default.test]}
    - {Secret: own, certificate: [a.test], until: 2099-01-01}
    - {Secret: ownx, certificate: [a.test], until: 2098-01-01}
    - {Service: named, ports: [{name: web, port: 80}, {name: webx, port: 81}]}
    - {Service: namedx, ports: [{name: web, port: 80}]}
    - Ingress: b
      annotations: {kubernetes.io/ingress.class: nginx}
      tls: [{hosts: [b.test]}]
      defaultBackend: &named {service: {name: named, port: {name: web}}}
      rules:
      - host: b.test
        http:
          paths:
          - {path: /a, pathType: Exact, backend: *named}
          - {path: /b, pathType: ImplementationSpecific, backend: &numbered {service: {name: named, port: {number: 80}}}}
    - {<<: *ingress, tls: [{secretName: ownx}, {hosts: [a.test], secretName: own}], defaultBackend: *numbered}
  - name: an Ingress with rewrites
    given:
    - {ConfigMap: headers, data: {X-A: a}}
    - {ConfigMap: headersx, data: {X-A: b}}
    - <<: *ingress
      annotations:
        nginx.ingress.kubernetes.io/use-regex: "true"
        nginx.ingress.kubernetes.io/x-forwarded-prefix: /a
        nginx.ingress.kubernetes.io/upstream-vhost: b.test
        nginx.ingress.kubernetes.io/ssl-redirect: "true"
        nginx.ingress.kubernetes.io/preserve-trailing-slash: "true"
        nginx.ingress.kubernetes.io/app-root: /a
        nginx.ingress.kubernetes.io/from-to-www-redirect: "true"
        nginx.ingress.kubernetes.io/server-alias: c.test
        nginx.ingress.kubernetes.io/custom-headers: default/headers
        nginx.ingress.kubernetes.io/mirror-target: https://m.test$request_uri
        nginx.ingress.kubernetes.io/proxy-cookie-domain: a.test b.test
        nginx.ingress.kubernetes.io/proxy-cookie-path: /a /b
        nginx.ingress.kubernetes.io/proxy-redirect-from: http://b.test/
        nginx.ingress.kubernetes.io/proxy-redirect-to: https://a.test/
        nginx.ingress.kubernetes.io/enable-access-log: "false"
  - name: an Ingress with snippets
    given:
    - <<: *ingress
      tls: []
      annotations:
        nginx.ingress.kubernetes.io/rewrite-target: /b
        nginx.ingress.kubernetes.io/force-ssl-redirect: "true"
        nginx.ingress.kubernetes.io/configuration-snippet: "proxy_set_header X-A a;"
        nginx.ingress.kubernetes.io/server-snippet: "location /admin { deny all; }"
        nginx.ingress.kubernetes.io/default-backend: appx
        nginx.ingress.kubernetes.io/custom-http-errors: "404,503"
        nginx.ingress.kubernetes.io/disable-proxy-intercept-errors: "false"
  - name: Ingresses with redirects
    given:
    - <<: *ingress
      annotations:
        nginx.ingress.kubernetes.io/permanent-redirect: https://b.test/a
        nginx.ingress.kubernetes.io/permanent-redirect-code: "308"
        nginx.ingress.kubernetes.io/configuration-snippet: "proxy_set_header X-A b;"
    - Ingress: b
      rules: [{host: b.test, http: {paths: [{path: /, pathType: Prefix, backend: *backend}]}}]
      annotations:
        nginx.ingress.kubernetes.io/temporal-redirect: https://c.test/a
        nginx.ingress.kubernetes.io/temporal-redirect-code: "307"
        nginx.ingress.kubernetes.io/server-snippet: "location /private { deny all; }"
  - name: canaries
    given:
    - Ingress: b
      rules: &canary [{host: a.test, http: {paths: [{path: /a, pathType: Prefix, backend: {service: {name: appx, port: {number: 80}}}}]}}]
      annotations:
        nginx.ingress.kubernetes.io/canary: "true"
        nginx.ingress.kubernetes.io/canary-by-header: x-canary
        nginx.ingress.kubernetes.io/canary-by-header-value: a
        nginx.ingress.kubernetes.io/canary-by-cookie: a
        nginx.ingress.kubernetes.io/canary-weight: "10"
        nginx.ingress.kubernetes.io/canary-weight-total: "200"
  - name: a canary with a pattern
    given:
    - Ingress: b
      rules: *canary
      annotations:
        nginx.ingress.kubernetes.io/canary: "true"
        nginx.ingress.kubernetes.io/canary-by-header: x-canary
        nginx.ingress.kubernetes.io/canary-by-header-pattern: a+
  - name: an Ingress with passwords and limits
    given:
    - {Secret: users, stringData: {auth: "a:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="}}
    - {Secret: usersx, stringData: {auth: "a:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="}}
    - <<: *ingress
      annotations:
        nginx.ingress.kubernetes.io/auth-type: basic
        nginx.ingress.kubernetes.io/auth-realm: Staff
        nginx.ingress.kubernetes.io/auth-secret: users
        nginx.ingress.kubernetes.io/auth-secret-type: auth-file
        nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/2
        nginx.ingress.kubernetes.io/denylist-source-range: 10.1.0.0/16,10.2.0.1
        nginx.ingress.kubernetes.io/satisfy: all
        nginx.ingress.kubernetes.io/limit-rps: "5"
        nginx.ingress.kubernetes.io/limit-rpm: "50"
        nginx.ingress.kubernetes.io/limit-burst-multiplier: "2"
        nginx.ingress.kubernetes.io/limit-allowlist: 10.3.0.1
        nginx.ingress.kubernetes.io/proxy-body-size: 8m
  - name: an Ingress with a map of users
    given:
    - {Secret: users, data: {a: e1NIQX1XNnBoNU1tNVB6OEdnaVVMYlBnekczN21qOWc9}}
    - <<: *ingress
      annotations:
        nginx.ingress.kubernetes.io/auth-type: basic
        nginx.ingress.kubernetes.io/auth-secret: users
        nginx.ingress.kubernetes.io/auth-secret-type: auth-map
  - name: an Ingress for an external name
    given:
    - {Service: app, type: ExternalName, externalName: b.test, ports: [80]}
  - name: an Ingress with a limit on connections
    given:
    - {ConfigMap: nginx, data: {limit-req-status-code: "429", limit-conn-status-code: "429"}}
    - <<: *ingress
      annotations:
        nginx.ingress.kubernetes.io/limit-connections: "5"
        nginx.ingress.kubernetes.io/limit-rps: "5"
        nginx.ingress.kubernetes.io/limit-whitelist: 10.3.0.1
        nginx.ingress.kubernetes.io/whitelist-source-range: 10.0.0.1
  - name: an Ingress with forward authentication and CORS
    given:
    - {ConfigMap: headers, data: {X-A: a}}
    - {ConfigMap: headersx, data: {X-A: b}}
    - <<: *ingress
      annotations:
        nginx.ingress.kubernetes.io/auth-url: https://auth.test/a
        nginx.ingress.kubernetes.io/auth-method: HEAD
        nginx.ingress.kubernetes.io/auth-response-headers: X-User
        nginx.ingress.kubernetes.io/auth-proxy-set-headers: default/headers
        nginx.ingress.kubernetes.io/auth-request-redirect: /back
        nginx.ingress.kubernetes.io/auth-signin: https://login.test/a
        nginx.ingress.kubernetes.io/auth-signin-redirect-param: to
        nginx.ingress.kubernetes.io/auth-snippet: "proxy_set_header X-B b;"
        nginx.ingress.kubernetes.io/enable-cors: "true"
        nginx.ingress.kubernetes.io/cors-allow-origin: https://b.test
        nginx.ingress.kubernetes.io/cors-allow-methods: GET
        nginx.ingress.kubernetes.io/cors-allow-headers: X-A
        nginx.ingress.kubernetes.io/cors-allow-credentials: "true"
        nginx.ingress.kubernetes.io/cors-expose-headers: X-A
        nginx.ingress.kubernetes.io/cors-max-age: "60"
  - name: an Ingress with sessions and retries
    given:
    - <<: *ingress
      annotations:
        nginx.ingress.kubernetes.io/affinity: cookie
        nginx.ingress.kubernetes.io/session-cookie-name: a
        nginx.ingress.kubernetes.io/session-cookie-path: /a
        nginx.ingress.kubernetes.io/session-cookie-max-age: "60"
        nginx.ingress.kubernetes.io/session-cookie-domain: a.test
        nginx.ingress.kubernetes.io/session-cookie-samesite: Lax
        nginx.ingress.kubernetes.io/session-cookie-secure: "true"
        nginx.ingress.kubernetes.io/proxy-connect-timeout: "7"
        nginx.ingress.kubernetes.io/proxy-read-timeout: "70"
        nginx.ingress.kubernetes.io/proxy-send-timeout: "70"
        nginx.ingress.kubernetes.io/proxy-next-upstream: error http_503 non_idempotent
        nginx.ingress.kubernetes.io/proxy-next-upstream-tries: "2"
        nginx.ingress.kubernetes.io/proxy-request-buffering: "off"
        nginx.ingress.kubernetes.io/mirror-request-body: "off"
        nginx.ingress.kubernetes.io/load-balance: ewma
  - name: Ingresses with other load balancing
    given:
    - <<: *ingress
      annotations: {nginx.ingress.kubernetes.io/upstream-hash-by: $http_x_a, nginx.ingress.kubernetes.io/service-upstream: "true"}
    - Ingress: b
      rules: [{host: b.test, http: {paths: [{path: /, pathType: Prefix, backend: *backend}]}}]
      annotations: {nginx.ingress.kubernetes.io/affinity: cookie, nginx.ingress.kubernetes.io/session-cookie-expires: "60"}
  - name: an Ingress with certificates
    given:
    - {Secret: ca, authority: [ca.test]}
    - {Secret: cax, authority: [other.test]}
    - {Secret: backend, certificate: [client.test], authority: [ca.test]}
    - {Secret: backendx, certificate: [client.test], until: 2099-01-01, authority: [ca.test]}
    - <<: *ingress
      annotations:
        nginx.ingress.kubernetes.io/auth-tls-secret: default/ca
        nginx.ingress.kubernetes.io/auth-tls-verify-client: optional
        nginx.ingress.kubernetes.io/auth-tls-match-cn: CN=a
        nginx.ingress.kubernetes.io/auth-tls-error-page: https://b.test/a
        nginx.ingress.kubernetes.io/auth-tls-pass-certificate-to-upstream: "true"
        nginx.ingress.kubernetes.io/backend-protocol: HTTPS
        nginx.ingress.kubernetes.io/proxy-ssl-secret: default/backend
        nginx.ingress.kubernetes.io/proxy-ssl-verify: "on"
        nginx.ingress.kubernetes.io/proxy-ssl-name: b.test
        nginx.ingress.kubernetes.io/proxy-ssl-protocols: TLSv1.3
  - name: an Ingress with passthrough
    given:
    - Gateway: gw
      listeners:
      - {name: http, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: TLS, tls: {mode: Passthrough}, allowedRoutes: {kinds: [{group: networking.k8s.io, kind: Ingress}]}}
    - Ingress: a
      rules: [{host: a.test, http: {paths: [{path: /, pathType: Prefix, backend: *backend}]}}]
      annotations: {nginx.ingress.kubernetes.io/ssl-passthrough: "true"}
  - name: the defaults of annotations
    given:
    - ConfigMap: nginx
      data:
        {proxy-body-size: 8m, proxy-connect-timeout: "7", proxy-read-timeout: "70", proxy-send-timeout: "70", client-body-timeout: "70",
         proxy-next-upstream: http_503 non_idempotent, proxy-next-upstream-tries: "2", ssl-redirect: "true", load-balance: ewma, service-upstream: "true",
         preserve-trailing-slash: "true", whitelist-source-range: 10.0.0.0/2, denylist-source-range: 10.1.0.1, http-redirect-code: "301",
         custom-http-errors: "404", proxy-cookie-domain: a.test b.test, proxy-cookie-path: /a /b, proxy-redirect-from: "http://b.test/",
         proxy-redirect-to: "https://a.test/", proxy-request-buffering: "off"}
  - name: the headers of a class
    given:
    - {ConfigMap: headers, data: {X-A: a}}
    - {ConfigMap: headersx, data: {X-A: b}}
    - ConfigMap: nginx
      data:
        {hsts: "true", hsts-max-age: "60", hsts-include-subdomains: "true", hsts-preload: "true", hide-headers: X-B,
         add-headers: default/headers, proxy-set-headers: default/headers, use-gzip: "true", gzip-min-length: "70", gzip-types: text/a,
         enable-brotli: "true", brotli-min-length: "70", brotli-types: text/b, server-snippet: "location /admin { deny all; }",
         location-snippet: "proxy_set_header X-C c;"}
  - name: the protections of a class
    given:
    - ConfigMap: nginx
      data:
        {block-cidrs: 10.1.0.1, block-user-agents: a, block-referers: a, global-auth-url: "https://auth.test/a", global-auth-method: HEAD,
         global-auth-response-headers: X-User, global-auth-request-redirect: /back, global-auth-signin: "https://login.test/a",
         global-auth-signin-redirect-param: to, global-auth-snippet: "proxy_set_header X-B b;", force-ssl-redirect: "true"}
    - {<<: *ingress, tls: [], annotations: {nginx.ingress.kubernetes.io/enable-global-auth: "true"}}
  - name: the exemptions of a class
    given:
    - {ConfigMap: nginx, data: {global-auth-url: "https://auth.test/a", no-auth-locations: /a, no-tls-redirect-locations: /a}}
    - <<: *ingress
      rules: [{host: a.test, http: {paths: [{path: /a, pathType: Prefix, backend: *backend}, {path: /b, pathType: Prefix, backend: *backend}]}}]
  - name: the settings of a class for its Gateway
    given:
    - ConfigMap: nginx
      data:
        {keep-alive: "70", keep-alive-requests: "70", client-header-timeout: "70", ssl-protocols: TLSv1.3, log-format-upstream: $status,
         disable-access-log: "false", enable-opentelemetry: "true", otlp-collector-host: otel.test, otlp-collector-port: "431",
         otel-service-name: a, otel-sampler: TraceIdRatioBased, otel-sampler-ratio: "0.25", use-forwarded-headers: "true",
         compute-full-forwarded-for: "true", allow-backend-server-header: "true", enable-underscores-in-headers: "true",
         proxy-real-ip-cidr: 10.0.0.1}
    - {<<: *ingress, annotations: {nginx.ingress.kubernetes.io/enable-opentelemetry: "false"}}
  - name: the client's address from a header
    given:
    - {GatewayClass: portcullis, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
    - {EnvoyProxy: p, geoIP: {provider: {type: MaxMind, maxMind: {cityDbSource: {local: {path: /a.mmdb}}}}}}
    - {ConfigMap: nginx, data: {enable-real-ip: "true", forwarded-for-header: X-Client, use-geoip2: "true", allow-snippet-annotations: "true"}}
    - {<<: *ingress, annotations: {nginx.ingress.kubernetes.io/configuration-snippet: "proxy_set_header X-A $geoip2_city_country_code;"}}
  - name: the risk level and the http-snippet
    given:
    - {ConfigMap: nginx, data: {annotations-risk-level: High, http-snippet: "add_header X-A b;"}}
    - {<<: *ingress, annotations: {nginx.ingress.kubernetes.io/server-alias: b.test}}
  - name: forbidden words
    given:
    - {ConfigMap: nginx, data: {annotation-value-word-blocklist: b.test}}
    - {<<: *ingress, annotations: {nginx.ingress.kubernetes.io/server-alias: b.test}}
  - name: the client's address from the PROXY protocol
    given:
    - {ConfigMap: nginx, data: {use-proxy-protocol: "true", proxy-real-ip-cidr: 10.0.0.1}}

- given:
  - &gateway
    Gateway: gw
    listeners:
    - {name: web, port: 80, protocol: HTTP}
    - {name: webx, port: 81, protocol: HTTP}
  - &services {Service: app, ports: [80, 81]}
  - &other {Service: appx, ports: [80]}
  - &foreign {Service: defaultx/app, ports: [80]}
  - &grant
    ReferenceGrant: defaultx/all
    from:
    - {group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}
    - {group: gateway.networking.k8s.io, kind: GRPCRoute, namespace: default}
    - {group: gateway.networking.k8s.io, kind: TLSRoute, namespace: default}
    - {group: gateway.networking.k8s.io, kind: TCPRoute, namespace: default}
    - {group: gateway.networking.k8s.io, kind: UDPRoute, namespace: default}
    - {group: gateway.networking.k8s.io, kind: Gateway, namespace: default}
    - {group: gateway.networking.k8s.io, kind: ListenerSet, namespace: default}
    - {group: gateway.networking.x-k8s.io, kind: XTelemetryPolicy, namespace: default}
    - {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default}
    - {group: gateway.envoyproxy.io, kind: SecurityPolicy, namespace: default}
    - {group: gateway.envoyproxy.io, kind: EnvoyExtensionPolicy, namespace: default}
    to: [{group: "", kind: Service}, {group: "", kind: Secret}, {group: "", kind: ConfigMap}]
  - &route {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  samples:
  - name: an HTTPRoute
    given:
    - HTTPRoute: r
      parentRefs: &parents [{group: gateway.networking.k8s.io, kind: Gateway, name: gw, namespace: default, sectionName: web}, {name: gw, sectionName: webx, port: 81}]
      hostnames: [a.test, b.test]
      rules:
      - name: a
        matches:
        - {path: {type: Exact, value: /a.b}, method: GET, headers: &headers [{type: Exact, name: x-a, value: a.b}], queryParams: *headers}
        backendRefs: &backends
        - {group: "", kind: Service, name: app, namespace: default, port: 80, weight: 1}
        - {name: appx, port: 80}
        timeouts: {request: 10s, backendRequest: 5s}
        retry: {attempts: 2, backoff: 100ms, codes: [500]}
        sessionPersistence: &cookie {type: Cookie, absoluteTimeout: 1h, cookie: {name: a, path: /a, lifetimeType: Permanent}}
      - {matches: [{path: {value: /b}}], backendRefs: *backends, sessionPersistence: &header {type: Header, header: {name: x-session}}}
  - name: the filters of a rule
    given:
    - &filter {HTTPRouteFilter: f, urlRewrite: {hostname: {type: Header, header: x-host}, appendXForwardedHost: false}}
    - &filterx {HTTPRouteFilter: fx, urlRewrite: {hostname: {type: Backend}}}
    - HTTPRoute: r
      parentRefs: [{name: gw}]
      rules:
      - matches: [{path: {value: /a}}]
        backendRefs: &plain [{name: app, port: 80}]
        filters: &common
        - {type: RequestHeaderModifier, requestHeaderModifier: &edits {add: [{name: x-a, value: a}], set: [{name: x-b, value: b}], remove: [x-c]}}
        - {type: ResponseHeaderModifier, responseHeaderModifier: *edits}
        - {type: ExtensionRef, extensionRef: {group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: f}}
      - matches: [{path: {value: /b}}]
        backendRefs: *plain
        filters: &mirrors
        - {type: RequestMirror, requestMirror: {backendRef: &service {group: "", kind: Service, name: app, namespace: default, port: 80}, percent: 10}}
        - {type: RequestMirror, requestMirror: {backendRef: {name: appx, port: 80}, fraction: {numerator: 1, denominator: 10}}}
      - matches: [{path: {value: /c}}]
        backendRefs: *plain
        filters: &cors
        - type: CORS
          cors: {allowCredentials: true, allowHeaders: [x-a], allowMethods: [GET], allowOrigins: ["https://a.test"], exposeHeaders: [x-b], maxAge: 10}
      - matches: [{path: {value: /d}}]
        backendRefs: *plain
        filters: &http-auth
        - type: ExternalAuth
          externalAuth:
            {protocol: HTTP, backendRef: *service, forwardBody: {maxSize: 1024}, http: {allowedHeaders: [x-a], allowedResponseHeaders: [x-b], path: /a}}
      - matches: [{path: {value: /e}}]
        backendRefs: *plain
        filters: &grpc-auth [{type: ExternalAuth, externalAuth: {protocol: GRPC, backendRef: *service, grpc: {allowedHeaders: [x-a]}}}]
  - name: rewrites and redirects
    given:
    - HTTPRoute: r
      parentRefs: [{name: gw}]
      rules:
      - matches: [{path: {value: /a}}]
        backendRefs: *plain
        filters: &rewrite [{type: URLRewrite, urlRewrite: {hostname: b.test, path: &full {type: ReplaceFullPath, replaceFullPath: /z}}}]
      - matches: [{path: {value: /b}}]
        backendRefs: *plain
        filters: &rewrite-prefix [{type: URLRewrite, urlRewrite: {path: &prefix {type: ReplacePrefixMatch, replacePrefixMatch: /z}}}]
      - matches: [{path: {value: /c}}]
        filters: &redirect [{type: RequestRedirect, requestRedirect: {hostname: b.test, path: *full, port: 8443, scheme: https, statusCode: 301}}]
      - matches: [{path: {value: /d}}]
        filters: &redirect-prefix [{type: RequestRedirect, requestRedirect: {path: *prefix}}]
  - name: the headers and rewrites of backends
    given:
    - *filter
    - *filterx
    - HTTPRoute: r
      parentRefs: [{name: gw}]
      rules:
      - {matches: [{path: {value: /a}}], backendRefs: [{name: app, port: 80, filters: *common}]}
      - {matches: [{path: {value: /b}}], backendRefs: [{name: app, port: 80, filters: *rewrite}]}
      - {matches: [{path: {value: /c}}], backendRefs: [{name: app, port: 80, filters: *rewrite-prefix}]}
  - name: the other filters of backends
    given:
    - HTTPRoute: r
      parentRefs: [{name: gw}]
      rules:
      - {matches: [{path: {value: /a}}], backendRefs: [{name: app, port: 80, filters: *mirrors}]}
      - {matches: [{path: {value: /b}}], backendRefs: [{name: app, port: 80, filters: *cors}]}
      - {matches: [{path: {value: /c}}], backendRefs: [{name: app, port: 80, filters: *http-auth}]}
      - {matches: [{path: {value: /d}}], backendRefs: [{name: app, port: 80, filters: *grpc-auth}]}
      - {matches: [{path: {value: /e}}], backendRefs: [{name: app, port: 80, filters: *redirect}]}
      - {matches: [{path: {value: /f}}], backendRefs: [{name: app, port: 80, filters: *redirect-prefix}]}
  - name: a GRPCRoute
    given:
    - *filter
    - *filterx
    - GRPCRoute: g
      parentRefs: *parents
      hostnames: [g.test]
      rules:
      - name: a
        matches: [{method: {type: Exact, service: a.A, method: Get}, headers: *headers}]
        filters: *common
        backendRefs: *backends
        sessionPersistence: *cookie
      - {matches: [{method: {service: a.B}}], filters: *mirrors, backendRefs: [{name: app, port: 80, filters: *common}], sessionPersistence: *header}
  - name: the mirrors of a GRPCRoute's backend
    given:
    - {GRPCRoute: g, parentRefs: [{name: gw}], hostnames: [g.test], rules: [{backendRefs: [{name: app, port: 80, filters: *mirrors}]}]}
  - name: L4 routes
    given:
    - Gateway: gw
      listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: TLS, tls: {mode: Passthrough}}
      - {name: tcp, port: 5000, protocol: TCP}
      - {name: udp, port: 5000, protocol: UDP}
    - {Service: dns, ports: [{name: a, port: 53, protocol: UDP}, {name: b, port: 54, protocol: UDP}]}
    - {Service: dnsx, ports: [{port: 53, protocol: UDP}]}
    - {Service: defaultx/dns, ports: [{port: 53, protocol: UDP}]}
    - TLSRoute: t
      hostnames: [a.test]
      parentRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw, namespace: default, sectionName: tls, port: 443}]
      rules: [{name: a, backendRefs: *backends}]
    - TCPRoute: t
      parentRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw, namespace: default, sectionName: tcp, port: 5000}]
      rules: [{name: a, backendRefs: *backends}]
    - UDPRoute: u
      parentRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw, namespace: default, sectionName: udp, port: 5000}]
      rules: [{name: a, backendRefs: [{group: "", kind: Service, name: dns, namespace: default, port: 53, weight: 1}, {name: dnsx, port: 53}]}]
  - name: a default Gateway
    given:
    - Gateway: gw
      defaultScope: All
      listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: TLS, tls: {mode: Passthrough}}
      - {name: tcp, port: 5000, protocol: TCP}
      - {name: udp, port: 5000, protocol: UDP}
    - {Service: dns, ports: [{port: 53, protocol: UDP}]}
    - {HTTPRoute: r, useDefaultGateways: All, hostnames: [a.test], rules: [{backendRefs: *plain}]}
    - {GRPCRoute: g, useDefaultGateways: All, hostnames: [g.test], rules: [{backendRefs: *plain}]}
    - {TLSRoute: t, useDefaultGateways: All, hostnames: [a.test], rules: [{backendRefs: *plain}]}
    - {TCPRoute: t, useDefaultGateways: All, rules: [{backendRefs: *plain}]}
    - {UDPRoute: u, useDefaultGateways: All, rules: [{backendRefs: [{name: dns, port: 53}]}]}
  - name: HTTPRouteFilters
    given:
    - {Secret: token, stringData: {credential: a}}
    - {Secret: tokenx, stringData: {credential: b}}
    - {ConfigMap: page, data: {response.body: a}}
    - {ConfigMap: pagex, binaryData: {response.body: YWJj}}
    - HTTPRouteFilter: a
      credentialInjection: {credential: {valueRef: {group: "", kind: Secret, name: token, namespace: default}}, header: x-a, overwrite: true}
      matches: [{cookies: [{name: a, type: Exact, value: a.b}]}]
      urlRewrite:
        hostname: {type: PathRegex, pathRegex: {pattern: "/(a)", substitution: a.test}}
        path: {type: ReplaceRegexMatch, replaceRegexMatch: {pattern: a, substitution: b}}
    - HTTPRouteFilter: b
      directResponse:
        {body: {type: Inline, inline: a}, contentType: text/plain, statusCode: 200, header: {add: [{name: a, value: a}], set: [{name: b, value: b}]}}
    - {HTTPRouteFilter: c, directResponse: {body: {type: ValueRef, valueRef: {group: "", kind: ConfigMap, name: page}}}}
    - {HTTPRouteFilter: d, directResponse: {body: {type: ValueRef, valueRef: {group: "", kind: ConfigMap, name: pagex}}}}
    - HTTPRoute: r
      parentRefs: [{name: gw}]
      rules:
      - matches: [{path: {value: /a}}]
        filters: [{type: ExtensionRef, extensionRef: {group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: a}}]
        backendRefs: *plain
      - matches: [{path: {value: /b}}]
        filters: [{type: ExtensionRef, extensionRef: {group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: b}}]
      - matches: [{path: {value: /c}}]
        filters: [{type: ExtensionRef, extensionRef: {group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: c}}]
      - matches: [{path: {value: /d}}]
        filters: [{type: ExtensionRef, extensionRef: {group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: d}}]
  - name: HTTPRouteFilters of mirrors and backends
    given:
    - {HTTPRouteFilter: host, requestMirror: {hostname: {type: Literal, literal: a.test}}}
    - {HTTPRouteFilter: second, backendPriority: 1}
    - {HTTPRouteFilter: third, backendPriority: 2}
    - HTTPRoute: r
      parentRefs: [{name: gw}]
      rules:
      - filters:
        - {type: RequestMirror, requestMirror: {backendRef: {name: app, port: 80}}}
        - {type: ExtensionRef, extensionRef: {group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: host}}
        backendRefs:
        - {name: app, port: 80}
        - {name: appx, port: 80, filters: [{type: ExtensionRef, extensionRef: {group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: second}}]}
        - {name: app, port: 81, filters: [{type: ExtensionRef, extensionRef: {group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: third}}]}
  - name: a gRPC-JSON transcoder
    given:
    # Descriptor sets with the services shop.Cart and shop.Cartx, and with shop.Cart alone.
    - {ConfigMap: protos, data: {proto-descriptor: "ChsKCmJhc2UucHJvdG8SBHNob3AyBwoFQWRtaW4KLwoKc2hvcC5wcm90bxIEc2hvcBoKYmFzZS5wcm90bzIGCgRDYXJ0MgcKBUNhcnR4"}}
    - {ConfigMap: protosx, data: {proto-descriptor: "ChsKC290aGVyLnByb3RvEgRzaG9wMgYKBENhcnQ="}}
    - HTTPRouteFilter: json
      grpcJSONTranscoder:
        protoDescriptor: {valueRef: {group: "", kind: ConfigMap, name: protos}}
        services: [shop.Cart]
        convertGRPCStatus: true
        ignoreUnknownQueryParameters: true
        printOptions: {addWhitespace: true, alwaysPrintPrimitiveFields: true, preserveProtoFieldNames: true}
    - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{filters: [{type: ExtensionRef, extensionRef: {group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: json}}], backendRefs: *plain}]}
  - name: a Gateway
    given:
    - *cert
    - &certx {Secret: certx, certificate: [a.test], until: 2099-01-01}
    - &foreign-cert {Secret: defaultx/cert, certificate: [a.test], until: 2098-01-01}
    - &ca {ConfigMap: ca, authority: [ca.test]}
    - &cax {ConfigMap: cax, authority: [other.test]}
    - &foreign-ca {ConfigMap: defaultx/ca, authority: [other.test]}
    - &namespace {Namespace: default, labels: {team: a, stage: test}}
    - Gateway: gw
      addresses: [{type: IPAddress, value: 192.0.2.1}]
      infrastructure: {annotations: {example.com/a: a}, labels: {example.com/a: a}}
      tls:
        backend: {clientCertificateRef: &secret {group: "", kind: Secret, name: cert, namespace: default}}
        frontend:
          default: {validation: &validation {mode: AllowValidOnly, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca, namespace: default}]}}
          perPort: [{port: 8443, tls: {validation: {<<: *validation, mode: AllowInsecureFallback}}}]
      listeners:
      - {name: other, port: 8443, protocol: HTTPS, tls: {certificateRefs: [*secret]}, filters: {requests: *grpc-auth}}
      - &listener
        name: https
        port: 443
        protocol: HTTPS
        hostname: a.test
        allowedRoutes:
          kinds: [{group: gateway.networking.k8s.io, kind: HTTPRoute}]
          namespaces: &namespaces
            from: Selector
            selector: &selector {matchLabels: {team: a}, matchExpressions: [{key: stage, operator: In, values: [test]}, {key: team, operator: NotIn, values: [b]}]}
        filters: {requests: *http-auth}
        tls:
          mode: Terminate
          certificateRefs: [*secret]
          options:
            portcullis.dev/alpn-protocols: http/1.1
            portcullis.dev/ciphers: ECDHE-ECDSA-AES128-GCM-SHA256
            portcullis.dev/ecdhCurves: X25519
            portcullis.dev/signatureAlgorithms: ecdsa_secp256r1_sha256
            portcullis.dev/minimumVersion: TLSv1_2
            portcullis.dev/maximumVersion: TLSv1_2
    - &backend-tls
      BackendTLSPolicy: p
      targetRefs: [{group: "", kind: Service, name: app, sectionName: p80}]
      validation: &backend-validation
        hostname: a.test
        caCertificateRefs: &local-ca [{group: "", kind: ConfigMap, name: ca}]
        subjectAltNames: [{type: Hostname, hostname: a.test}, {type: URI, uri: "spiffe://a.test/a"}]
      options:
        portcullis.dev/ciphers: ECDHE-ECDSA-AES128-GCM-SHA256
        portcullis.dev/ecdhCurves: X25519
        portcullis.dev/signatureAlgorithms: ecdsa_secp256r1_sha256
        portcullis.dev/minimumVersion: TLSv1_2
        portcullis.dev/maximumVersion: TLSv1_2
  - name: a ListenerSet
    given:
    - *cert
    - *certx
    - *foreign-cert
    - *namespace
    - {Gateway: gw, allowedListeners: {namespaces: *namespaces}, listeners: [{name: web, port: 80, protocol: HTTP}]}
    - ListenerSet: set
      parentRef: {group: gateway.networking.k8s.io, kind: Gateway, name: gw, namespace: default}
      listeners: [{name: other, port: 8080, protocol: HTTP, filters: {requests: *grpc-auth}}, *listener]
    - {HTTPRoute: r, parentRefs: [{kind: ListenerSet, name: set, sectionName: https}, {kind: ListenerSet, name: set, sectionName: other}], rules: [{backendRefs: *plain}]}
  - name: extensions of listeners
    given:
    - *filter
    - {<<: *gateway, allowedListeners: &any {namespaces: {from: All}}, listeners: [{name: web, port: 80, protocol: HTTP, filters: &extension {requests: [{type: ExtensionRef, extensionRef: {group: example.com, kind: A, name: f}}]}}]}
    - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: other, port: 8080, protocol: HTTP, filters: *extension}]}
  - name: automatic certificates
    given:
    - *ca
    - *cax
    - Gateway: gw
      listeners:
      - {name: web, port: 80, protocol: HTTP}
      - name: https
        port: 443
        protocol: HTTPS
        hostname: a.test
        tls:
          options:
            portcullis.dev/acmeDirectory: https://ca.test/a
            portcullis.dev/acmeEmail: a@a.test
            portcullis.dev/acmeChallenge: tls-alpn-01
            portcullis.dev/acmeCABundle: ca
  - name: Backends
    given:
    - *cert
    - *certx
    - *ca
    - *cax
    - Backend: a
      type: Endpoints
      appProtocols: [gateway.envoyproxy.io/h2c]
      fallback: true
      endpoints: [{hostname: a.test, zone: a, ip: {address: 192.0.2.1, port: 80}}]
    - {Backend: b, endpoints: [{unix: {path: /run/a.sock}}]}
    - Backend: c
      endpoints: [{fqdn: {hostname: a.test, port: 443}}]
      tls:
        {alpnProtocols: [h2], caCertificateRefs: *local-ca, ciphers: [ECDHE-ECDSA-AES128-GCM-SHA256], clientCertificateRef: *secret,
         ecdhCurves: [X25519], fingerprints: [JA3], maxVersion: "1.3", minVersion: "1.2", signatureAlgorithms: [ecdsa_secp256r1_sha256], sni: b.test}
    - {Backend: d, endpoints: [{hostname: c.test, fqdn: {hostname: a.test, port: 443}}], tls: {wellKnownCACertificates: System, autoSNIFromEndpointHostname: true}}
    - {Backend: e, endpoints: [{fqdn: {hostname: a.test, port: 443}}], tls: {insecureSkipVerify: true}}
    - {Service: pods, ports: [80], endpoints: ["10.1.0.1:8080"]}
    - {Backend: f, type: KubernetesService, kubernetesService: {name: pods, port: 80}}
    - HTTPRoute: r
      parentRefs: [{name: gw}]
      rules:
      - {matches: [{path: {value: /a}}], backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: a}, {name: app, port: 80}]}
      - {matches: [{path: {value: /b}}], backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: b}]}
      - {matches: [{path: {value: /c}}], backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: c}]}
      - {matches: [{path: {value: /d}}], backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: d}]}
      - {matches: [{path: {value: /e}}], backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: e}]}
      - {matches: [{path: {value: /f}}], backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: f}]}
  - name: XBackends
    given:
    - *cert
    - *certx
    - *ca
    - *cax
    - {Service: pods, selector: {app: a}, ports: [80], endpoints: ["10.1.0.1:8080"]}
    - XBackend: a
      type: ExternalHostname
      externalHostname: {hostname: a.test}
      port: {number: 443}
      protocol: HTTP11
      tls: {mode: ClientAndServer, clientCertificateRef: *secret, validation: *backend-validation}
    - {XBackend: b, type: EndpointSelector, endpointSelector: {matchLabels: {app: a}}, port: {number: 80}, sessionPersistence: *cookie}
    - XBackend: c
      type: EndpointSelector
      endpointSelector: {matchLabels: {app: a}}
      port: {number: 443}
      sessionPersistence: *header
      tls: {mode: ServerOnly, validation: &system {hostname: a.test, wellKnownCACertificates: System}}
    - HTTPRoute: r
      parentRefs: [{name: gw}]
      rules:
      - {matches: [{path: {value: /a}}], backendRefs: [{group: gateway.networking.x-k8s.io, kind: XBackend, name: a}]}
      - {matches: [{path: {value: /b}}], backendRefs: [{group: gateway.networking.x-k8s.io, kind: XBackend, name: b}]}
      - {matches: [{path: {value: /c}}], backendRefs: [{group: gateway.networking.x-k8s.io, kind: XBackend, name: c}]}
  - name: InferencePools
    given:
    - {Service: picker, ports: [9002, 9003], endpoints: ["10.1.0.8:9002"]}
    - {Service: pickerx, ports: [9002], endpoints: ["10.1.0.9:9002"]}
    - {Pod: a, labels: {app: a}, podIP: 10.1.0.3}
    - {Pod: ax, labels: {app: ax}, podIP: 10.1.0.4}
    - InferencePool: pool
      selector: {matchLabels: {app: a}}
      targetPorts: [{number: 8000}]
      appProtocol: http
      endpointPickerRef: {group: "", kind: Service, name: picker, port: {number: 9002}, failureMode: FailClose}
    - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: pool}]}]}
  - name: the policies of Services
    given:
    - {ClusterTrustBundle: bundle, authority: [ca.test], signerName: ""}
    - {ClusterTrustBundle: bundlex, authority: [other.test]}
    - {BackendTLSPolicy: a, targetRefs: &of-app [{group: "", kind: Service, name: app}], validation: *system}
    - BackendTLSPolicy: b
      targetRefs: &of-appx [{group: "", kind: Service, name: appx}]
      validation: {hostname: a.test, caCertificateRefs: [{group: certificates.k8s.io, kind: ClusterTrustBundle, name: bundle}]}
    - XBackendTrafficPolicy: a
      targetRefs: *of-app
      retryConstraint: {budget: {interval: 10s, percent: 20}, minRetryRate: {count: 1, interval: 5s}}
      sessionPersistence: *cookie
    - {XBackendTrafficPolicy: b, targetRefs: *of-appx, sessionPersistence: *header}
    - HTTPRoute: r
      parentRefs: [{name: gw}]
      rules: [{matches: [{path: {value: /a}}], backendRefs: *plain, retry: {attempts: 2}}, {backendRefs: [{name: appx, port: 80}]}]
  - name: a Service and its endpoints
    given:
    - Service: app
      type: ClusterIP
      trafficDistribution: PreferSameNode
      annotations: {example.com/note: a}
      ports: [{name: web, port: 80, targetPort: 8080, protocol: TCP, appProtocol: kubernetes.io/h2c}]
    - EndpointSlice: app-1
      labels: {kubernetes.io/service-name: app}
      addressType: IPv4
      ports: [{name: web, port: 8080, protocol: TCP, appProtocol: kubernetes.io/h2c}]
      endpoints:
      - {addresses: [10.1.0.1], conditions: {ready: true}, zone: a, nodeName: a, hostname: a}
      - {addresses: [10.1.0.2], conditions: {ready: false, serving: true, terminating: true}, hints: {forZones: [{name: a}], forNodes: [{name: a}]}}
  - name: the mesh
    given:
    - {Namespace: default, labels: {portcullis.dev/mesh: enabled}}
    - {Service: a, clusterIP: 10.96.0.1, internalTrafficPolicy: Local, ports: [80], endpoints: ["10.1.0.1:8080"]}
    - {Service: b, clusterIP: 10.96.0.2, sessionAffinity: ClientIP, ports: [80], endpoints: ["10.1.0.2:8080"]}
    - {HTTPRoute: r, parentRefs: [{group: "", kind: Service, name: a}], rules: [{backendRefs: [{name: a, port: 80}, {name: b, port: 80}]}]}
  - name: a grant
    given:
    - {ReferenceGrant: defaultx/all, from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}], to: [{group: "", kind: Service, name: app}]}
    - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, namespace: defaultx, port: 80}]}]}
  - name: the targets of policies
    given:
    - {<<: *gateway, labels: {team: a, stage: test}}
    - {BackendTrafficPolicy: p, targetRef: &section {group: gateway.networking.k8s.io, kind: Gateway, name: gw, sectionName: web}, timeout: &timeout {http: {requestTimeout: 5s}}}
    - {ClientTrafficPolicy: p, targetRef: *section, path: &path {disableMergeSlashes: true}}
    - {SecurityPolicy: p, targetRef: *section, cors: &origins {allowOrigins: ["https://a.test"]}}
    - {EnvoyExtensionPolicy: p, targetRef: *section, lua: &lua [{inline: "function envoy_on_request(request) end"}]}
  - name: the lists of targets of policies
    given:
    - {BackendTrafficPolicy: p, targetRefs: [*section], timeout: *timeout}
    - {ClientTrafficPolicy: p, targetRefs: [*section], path: *path}
    - {SecurityPolicy: p, targetRefs: [*section], cors: *origins}
    - {EnvoyExtensionPolicy: p, targetRefs: [*section], lua: *lua}
  - name: the selectors of policies
    given:
    - *namespace
    - {<<: *gateway, labels: {team: a, stage: test}}
    - BackendTrafficPolicy: p
      targetSelectors: &selectors [{<<: *selector, group: gateway.networking.k8s.io, kind: Gateway, namespaces: *namespaces}]
      timeout: *timeout
    - {ClientTrafficPolicy: p, targetSelectors: *selectors, path: *path}
    - {SecurityPolicy: p, targetSelectors: *selectors, cors: *origins}
    - {EnvoyExtensionPolicy: p, targetSelectors: *selectors, lua: *lua}
  - name: selectors of other namespaces
    given:
    - {Namespace: default, labels: {team: b}}
    - {<<: *gateway, allowedListeners: *any, labels: {team: a, stage: test}}
    - {BackendTrafficPolicy: p, targetSelectors: *selectors, timeout: *timeout}
    - {ClientTrafficPolicy: p, targetSelectors: *selectors, path: *path}
    - {SecurityPolicy: p, targetSelectors: *selectors, cors: *origins}
    - {EnvoyExtensionPolicy: p, targetSelectors: *selectors, lua: *lua}
    - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: other, port: 8080, protocol: HTTP, allowedRoutes: {namespaces: *namespaces}}]}
    - {HTTPRoute: s, parentRefs: [{kind: ListenerSet, name: set}], rules: [{backendRefs: *plain}]}
  - name: merged policies
    given:
    - {BackendTrafficPolicy: p, targetRefs: [*section], timeout: *timeout}
    - {SecurityPolicy: p, targetRefs: [*section], cors: *origins}
    - {EnvoyExtensionPolicy: p, targetRefs: [*section], lua: *lua}
    - {BackendTrafficPolicy: q, targetRefs: &of-route [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}], mergeType: JSONMerge, retry: {numRetries: 1}}
    - {SecurityPolicy: q, targetRefs: *of-route, mergeType: JSONMerge, authorization: {defaultAction: Deny}}
    - {EnvoyExtensionPolicy: q, targetRefs: *of-route, mergeType: JSONMerge, extProc: [{backendRefs: *plain}]}
  - name: the services of filters
    given:
    - {Secret: client, stringData: {client-secret: a}}
    - SecurityPolicy: p
      targetRefs: [*section]
      extAuth: {http: {backendRefs: &service-refs [{<<: *service, weight: 1, fallback: false}, {name: appx, port: 80}]}}
      jwt: {providers: [{name: a, remoteJWKS: {uri: "http://a.test/keys", backendRefs: *service-refs}}]}
    - SecurityPolicy: q
      targetRefs: [{<<: *section, sectionName: webx}]
      extAuth: {grpc: {backendRefs: *service-refs}}
      oidc:
        provider: {issuer: "https://a.test", authorizationEndpoint: "https://a.test/a", tokenEndpoint: "http://a.test/b", backendRefs: *service-refs}
        clientID: a
        clientSecret: {name: client}
    - {EnvoyExtensionPolicy: p, targetRefs: [*section], extProc: [{backendRefs: *service-refs}]}
  - name: the retries of key servers and providers
    given:
    - {Secret: client, stringData: {client-secret: a}}
    - SecurityPolicy: p
      targetRefs: [*section]
      jwt:
        providers:
        - name: a
          remoteJWKS:
            uri: http://a.test/keys
            backendRefs: *plain
            backendSettings: &retry
              retry: {numAttemptsPerPriority: 1, numRetries: 1, perRetry: {backOff: {baseInterval: 1s, maxInterval: 20s}}, retryOn: {triggers: [reset]}}
    - SecurityPolicy: q
      targetRefs: [{<<: *section, sectionName: webx}]
      oidc: {provider: {issuer: "https://a.test", backendRefs: *plain, backendSettings: *retry}, clientID: a, clientSecret: {name: client}}
  - name: the single services of filters
    given:
    - {SecurityPolicy: p, targetRefs: [*section], extAuth: {http: {backendRef: *service}}}
    - {SecurityPolicy: q, targetRefs: [{<<: *section, sectionName: webx}], extAuth: {grpc: {backendRef: *service}}}
  - name: the route's metadata for an authorizer
    given:
    - {<<: *route, annotations: {gateway.envoyproxy.io/a: a}}
    - {SecurityPolicy: p, targetRefs: [*section], extAuth: {grpc: {backendRefs: *plain}, includeRouteMetadata: true}}
  - name: an XTelemetryPolicy
    given:
    - XTelemetryPolicy: p
      targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]
      tracing:
        mode: Enabled
        attributes:
        - {name: a, sourceType: Header, headerName: a}
        - {name: b, sourceType: Literal, literalValue: a}
        - {name: c, sourceType: Attribute, attributeKey: http.request.method}
        parentBasedSampling: {mode: Enabled, samplingRate: &fraction {numerator: 1, denominator: 10}}
        provider: {backendRef: *service, headers: &pairs [{name: a, value: a}]}
        samplingRate: *fraction
        serviceName: a
        spanName: a
  - name: an EnvoyPatchPolicy
    given:
    - EnvoyPatchPolicy: p
      type: JSONPatch
      priority: 1
      targetRef: &of-gateway {group: gateway.networking.k8s.io, kind: Gateway, name: gw}
      jsonPatches:
      - type: &xds-listener type.googleapis.com/envoy.config.listener.v3.Listener
        name: default/gw/web
        operation: {op: add, path: /default_filter_chain/filters/0/typed_config/via, value: a}
      - {type: *xds-listener, name: default/gw/web, operation: {op: copy, jsonPath: $.default_filter_chain, path: /name, from: /name}}
    - EnvoyPatchPolicy: q
      type: JSONPatch
      priority: 1
      targetRef: *of-gateway
      jsonPatches: [{type: *xds-listener, name: default/gw/web, operation: {op: add, path: /stat_prefix, value: b}}]

- given: &beside-envoy-proxy
  - {GatewayClass: portcullis, description: a, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - *services
  - *other
  - *foreign
  - *grant
  - *route
  samples:
  - name: access logs
    given:
    - EnvoyProxy: p
      telemetry:
        accessLog:
          disable: false
          settings:
          - {type: Route, matches: ["response.code == 500"], format: {type: Text, text: a}, sinks: [{type: File, file: {path: /dev/stdout}}]}
          - format: {type: JSON, json: {a: b}}
            sinks:
            - type: ALS
              als: {type: HTTP, logName: a, backendRefs: *service-refs, http: {requestHeaders: [a], responseHeaders: [a], responseTrailers: [a]}}
            - {type: OpenTelemetry, openTelemetry: {backendRefs: *service-refs, headers: *pairs, resourceAttributes: {a: b}}}
            - {type: OpenTelemetry, openTelemetry: {backendRefs: *plain, host: a.test, port: 4317, resources: {a: b}}}
  - name: metrics
    given:
    - EnvoyProxy: p
      telemetry:
        metrics:
          {clusterStatName: a, enableGRPCStats: true, enablePerEndpointStats: true, enableRequestResponseSizesStats: true,
           enableCircuitBreakerRemainingStats: true, enableVirtualHostStats: true, matches: [{type: Exact, value: a}],
           prometheus: {disable: false, compression: {type: Gzip, gzip: {}, minContentLength: 1Ki}},
           sinks: [{type: OpenTelemetry, openTelemetry: {backendRefs: *service-refs, headers: *pairs, host: a.test, port: 4317,
                    resourceAttributes: {a: b}, prefix: a, reportCountersAsDeltas: true, reportHistogramsAsDeltas: true}}]}
  - name: traces
    given:
    - EnvoyProxy: p
      telemetry:
        requestID: {tracing: Pack}
        tracing:
          provider:
            {type: OpenTelemetry, backendRefs: *service-refs, serviceName: a, host: a.test, port: 4317,
             openTelemetry: {headers: *pairs, resourceAttributes: {a: b}, sampler: {type: TraceIdRatio, samplingPercentage: *fraction}}}
          customTags:
            b: {type: Literal, literal: {value: a}}
            c: {type: Environment, environment: {name: A, defaultValue: a}}
            d: {type: RequestHeader, requestHeader: {name: a, defaultValue: a}}
          tags: {a: a}
          spanName: {client: a, server: a}
          samplingFraction: *fraction
          clientSamplingFraction: *fraction
          overallSamplingFraction: *fraction
  - name: traces for Zipkin
    given:
    - EnvoyProxy: p
      telemetry:
        tracing: {samplingRate: 50, provider: {type: Zipkin, backendRefs: *plain, zipkin: {disableSharedSpanContext: true, enable128BitTraceId: true}}}
  - name: the log of health checks
    given:
    - {EnvoyProxy: p, telemetry: {healthCheckLog: {matches: [Failure, Success], sinks: [{type: File, file: {path: /a}}]}}}
    - {BackendTrafficPolicy: p, targetRefs: *of-route, healthCheck: {active: {type: HTTP, http: {path: /}}}}
  - name: the defaults for TLS to backends
    given:
    - *cert
    - *certx
    - {BackendTLSPolicy: a, targetRefs: *of-app, validation: *system}
    - EnvoyProxy: p
      backendTLS:
        {clientCertificateRef: *secret, minVersion: "1.2", maxVersion: "1.3", ciphers: [ECDHE-RSA-AES128-GCM-SHA256], ecdhCurves: [P-256],
         signatureAlgorithms: [rsa_pss_rsae_sha256], alpnProtocols: [h2]}
  - name: the parameters of a Gateway
    given:
    - {EnvoyProxy: p, preserveRouteOrder: true}
    - {EnvoyProxy: own, mergeType: JSONMerge, filterOrder: [{name: envoy.filters.http.cors, before: envoy.filters.http.fault}]}
    - {EnvoyProxy: ownx}
    - {<<: *route, rules: [{backendRefs: *plain}, {matches: [{path: {value: /a}}], backendRefs: [{name: appx, port: 80}]}]}
    - Gateway: gw
      listeners: [{name: web, port: 80, protocol: HTTP}]
      infrastructure: {parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: own}}
  - name: dynamic modules
    given:
    - EnvoyProxy: p
      dynamicModules:
      - {name: a, source: {type: Local, local: {path: /a.so}}, doNotClose: true, loadGlobally: true}
      - {name: b, source: {type: Remote, remote: {url: "https://a.test/b.so", sha256: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}}}
    - {EnvoyExtensionPolicy: p, targetRefs: *of-route, dynamicModule: [{name: a, filterName: a}, {name: b, filterName: b}]}
  - name: registered Wasm modules
    given:
    - {EnvoyProxy: p, wasmModules: [{name: a, source: {type: Local, local: {path: /a.wasm}}}]}
    - {EnvoyExtensionPolicy: p, targetRefs: *of-route, wasm: [{name: a}]}
  - name: the sandbox of Lua
    given:
    - {EnvoyProxy: p, lua: {validationType: Strict, strictValidation: {allowedPaths: [/usr], allowedEnvVars: [HOME]}}}
    - {EnvoyExtensionPolicy: p, targetRefs: *of-route, lua: *lua}
  - name: the validation of Lua
    given:
    - {EnvoyProxy: p, lua: {validationType: Strict}}
    - {EnvoyExtensionPolicy: p, targetRefs: *of-route, lua: *lua}
  - name: the former field for Lua
    given:
    - {EnvoyProxy: p, luaValidation: Strict}
    - {EnvoyExtensionPolicy: p, targetRefs: *of-route, lua: *lua}
  - name: GeoIP databases
    given:
    - EnvoyProxy: p
      geoIP:
        provider:
          type: MaxMind
          maxMind:
            {countryDbSource: &database {local: {path: /a.mmdb}}, cityDbSource: *database, asnDbSource: *database, ispDbSource: *database,
             anonymousIpDbSource: *database}
    - {ClientTrafficPolicy: p, targetRefs: [*of-gateway], clientIPDetection: {xForwardedFor: {numTrustedHops: 1}}}
    - SecurityPolicy: p
      targetRefs: *of-route
      authorization: {rules: [{action: Allow, principal: {clientIPGeoLocations: [{country: DE, city: a, asn: 1, isp: a, anonymous: {isTor: true}}]}}]}

# The objects beside each part of the EnvoyProxies in `testing/referee/objects`.
beside_envoy_proxy: *beside-envoy-proxy

# A sample for the controller of a cluster.
in_cluster:
- {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
- {HTTPRoute: r, parentRefs: [{name: gw, sectionName: web}], rules: [{backendRefs: *plain}]}
- *services
