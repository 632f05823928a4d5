# docs/tasks/share-a-gateway.md, "Host owners".
name: host owners - a listed host is served only from its namespaces and the Gateway's
given:
  - &gateway
    Gateway: gw
    annotations: {portcullis.dev/host-owners: owners}
    listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]
  - {ConfigMap: owners, data: {hosts: "shop.test: shop\n*.apps.test: apps\nshop.apps.test: shop"}}
  - {HTTPRoute: fallback, parentRefs: [{name: gw}]}
  - {HTTPRoute: shop/cart, created: 2026-02-01, hostnames: [shop.test], parentRefs: &gw [{name: gw, namespace: default}]}
  - {HTTPRoute: shop/nested, hostnames: ["*.apps.test"], parentRefs: *gw}
  - {HTTPRoute: apps/all, hostnames: ["*.apps.test"], parentRefs: *gw}
  - {HTTPRoute: evil/exact, created: 2026-01-01, hostnames: [shop.test, a.apps.test], parentRefs: *gw}
  - {HTTPRoute: evil/mixed, hostnames: [shop.test, evil.test], parentRefs: *gw}
  - {GRPCRoute: evil/calls, parentRefs: *gw, rules: [{}]}
expect:
  Gateway/gw: {ResolvedRefs: True/ResolvedRefs, listeners: {web: {attachedRoutes: 6}}}
  HTTPRoute/fallback: {parents: [{ref: gw, Accepted: True/Accepted}]}
  HTTPRoute/shop/cart: {parents: [{ref: gw, Accepted: True/Accepted}]}
  HTTPRoute/shop/nested:
    parents:
      - ref: gw
        Accepted: True/Accepted
        portcullis.dev/HostsExcluded: True/HostNotOwned = of *.apps.test, namespace shop gets only shop.apps.test
  HTTPRoute/evil/exact:
    parents: [{ref: gw, Accepted: False/HostNotOwned ~ shop.test is reserved ~ gives it to namespace evil ~ a.apps.test}]
  HTTPRoute/evil/mixed:
    parents: [{ref: gw, Accepted: True/Accepted, portcullis.dev/HostsExcluded: True/HostNotOwned ~ shop.test}]
  GRPCRoute/evil/calls:
    parents: [{ref: gw, Accepted: True/Accepted, portcullis.dev/HostsExcluded: "True/HostNotOwned ~ *.apps.test, shop.apps.test, shop.test"}]
  model:
    routes:
      gw/web: [calls, fallback, mixed]
      gw/web@shop.test: [cart, fallback]
      gw/web@*.apps.test: [all, fallback]
      gw/web@shop.apps.test: [fallback, nested]
then:
  - given: [{ConfigMap: owners, data: {hosts: "shop.test: evil"}}]
    expect:
      HTTPRoute/shop/cart: {parents: [{ref: gw, Accepted: False/HostNotOwned}]}
      model: {routes: {gw/web: [all, calls, exact, fallback, mixed, nested], gw/web@shop.test: [calls, exact, fallback, mixed]}}
  - given: [{<<: *gateway, annotations: {}}]
    expect:
      model: {routes: {gw/web: [all, calls, cart, exact, fallback, mixed, nested]}}
---
name: host owners - an invalid entry closes its host, and an unreadable list every other namespace
given:
  - &gateway
    Gateway: gw
    annotations: {portcullis.dev/host-owners: default/owners}
    listeners:
      - {name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}
      - {name: tcp, port: 81, protocol: TCP, allowedRoutes: {namespaces: {from: All}}}
  - {ConfigMap: owners, data: {hosts: "# teams\nshop.test: shop, my_team"}}
  - {HTTPRoute: own, hostnames: [own.test], parentRefs: [{name: gw}]}
  - {HTTPRoute: shop/cart, hostnames: [shop.test], parentRefs: &gw [{name: gw, namespace: default}]}
  - {HTTPRoute: blog/posts, hostnames: [blog.test], parentRefs: *gw}
  - {TCPRoute: blog/db, parentRefs: *gw, rules: [{backendRefs: [{name: db, port: 1}]}]}
expect:
  Gateway/gw:
    Accepted: True/Accepted
    ResolvedRefs: False/InvalidHostOwners ~ key "hosts", line 2 ~ "my_team" is not the name of a namespace
    findings: [PC0391]
  HTTPRoute/shop/cart: {parents: [{ref: gw, Accepted: False/HostNotOwned}]}
  TCPRoute/blog/db: {parents: [{ref: gw, Accepted: True/Accepted}]}
  model: {routes: {gw/web: [own, posts], gw/web@shop.test: [], gw/tcp: [db]}}
then:
  - given: [{ConfigMap: owners, data: {hosts: "https://shop.test: shop"}}]
    expect: &closed
      Gateway/gw: {ResolvedRefs: False/InvalidHostOwners ~ only namespace default is served, findings: [PC0390]}
      HTTPRoute/blog/posts: {parents: [{ref: gw, Accepted: False/HostNotOwned ~ cannot read its host owners}]}
      model: {routes: {gw/web: [own], gw/tcp: []}}
  - {given: [{ConfigMap: owners, binaryData: {hosts: "//5zAA=="}}], expect: *closed}
  - {remove: [ConfigMap/owners], expect: *closed}
  - given: [{ConfigMap: owners}]
    expect:
      Gateway/gw: {ResolvedRefs: True/ResolvedRefs}
      model: {routes: {gw/web: [cart, own, posts], gw/tcp: [db]}}
  - {given: [{<<: *gateway, annotations: {portcullis.dev/host-owners: shop/owners}}], expect: *closed}
  - {given: [{<<: *gateway, annotations: {portcullis.dev/host-owners: ""}}], expect: *closed}
  - {given: [{<<: *gateway, annotations: {portcullis.io/hostOwners: owners}}], expect: *closed}
  - {given: [{<<: *gateway, annotations: {host-owners: owners}}], expect: *closed}
  - {given: [{<<: *gateway, annotations: {}, labels: {portcullis.dev/host-owners: owners}}], expect: *closed}
  - given: [{<<: *gateway, annotations: {}, infrastructure: {annotations: {portcullis.dev/host-owners: owners}}}]
    expect: *closed
---
name: host owners - a rejected route of another namespace does not close a listed host
given:
  - Gateway: gw
    annotations: {portcullis.dev/host-owners: owners}
    listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]
  - {ConfigMap: owners, data: {hosts: "shop.test: shop"}}
  - {HTTPRoute: shop/cart, parentRefs: &gw [{name: gw, namespace: default}]}
  - {HTTPRoute: evil/broken, rejected: alone, hostnames: [shop.test, "*.test"], parentRefs: *gw, rules: [{backendRefs: [{name: a, port: 0}]}]}
expect:
  model: {routes: {gw/web: [broken, cart], gw/web@shop.test: [cart]}}
---
name: host owners - no ListenerSet of another namespace takes a listed host, whatever its age
given:
  - Gateway: gw
    annotations: {portcullis.dev/host-owners: owners}
    allowedListeners: {namespaces: {from: All}}
    listeners: [{name: web, port: 80, protocol: HTTP}]
  - {ConfigMap: owners, data: {hosts: "shop.test: shop"}}
  - {Secret: evil/theirs, certificate: ["*.test"]}
  - {Secret: shop/cert, certificate: [shop.test]}
  - ListenerSet: evil/set
    created: 2026-01-01
    parentRef: &gw {name: gw, namespace: default}
    listeners:
      - {name: exact, port: 443, protocol: HTTPS, hostname: shop.test, tls: {certificateRefs: [{name: theirs}]}}
      - {name: wide, port: 443, protocol: HTTPS, hostname: "*.test", tls: {certificateRefs: [{name: theirs}]}}
      - {name: plain, port: 80, protocol: HTTP, hostname: "*.test"}
      - {name: raw, port: 8443, protocol: TCP}
expect:
  ListenerSet/evil/set:
    Accepted: True/ListenersNotValid
    listeners:
      exact: {Accepted: False/HostNotOwned ~ shop.test}
      wide: {Accepted: True/Accepted, portcullis.dev/HostsExcluded: True/HostNotOwned ~ shop.test}
      raw: {Accepted: True/Accepted}
  model:
    ports:
      "10.0.0.1:80": [gw/web, evil/set/plain, gw/web@shop.test]
      "10.0.0.1:443": [evil/set/wide, evil/set/wide@shop.test]
      "10.0.0.1:8443": [evil/set/raw]
    certificates: {evil/set/wide: [theirs]}
then:
  - given:
      - ListenerSet: shop/set
        created: 2026-02-01
        parentRef: *gw
        listeners:
          - {name: a, port: 443, protocol: HTTPS, hostname: shop.test, tls: {certificateRefs: [{name: cert}]}}
          - {name: b, port: 8443, protocol: HTTPS, hostname: shop.test, tls: {certificateRefs: [{name: cert}]}}
    expect:
      ListenerSet/shop/set: {Accepted: True/Accepted}
      model:
        certificates: {evil/set/wide: [theirs], shop/set/a: [cert], shop/set/b: [cert]}
---
name: host owners - a host that its owner's ListenerSet serves gives no access to the listed wildcard above it
given:
  - Gateway: gw
    annotations: {portcullis.dev/host-owners: owners}
    allowedListeners: {namespaces: {from: All}}
    listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]
  - {ConfigMap: owners, data: {hosts: "*.apps.test: apps\nshop.apps.test: shop"}}
  - ListenerSet: shop/set
    parentRef: &gw {name: gw, namespace: default}
    listeners: [{name: wide, port: 80, protocol: HTTP, hostname: "*.test"}]
  - {HTTPRoute: shop/both, hostnames: [shop.apps.test, "*.test"], parentRefs: [*gw]}
  - {HTTPRoute: apps/all, hostnames: ["*.apps.test"], parentRefs: [*gw]}
expect:
  model:
    routes: {gw/web: [both], gw/web@*.apps.test: [all], shop/set/wide: [], shop/set/wide@shop.apps.test: []}
---
name: host owners - server names are reserved, and a reused HTTPS connection does not get around a TLS listener
given:
  - Gateway: gw
    annotations: {portcullis.dev/host-owners: owners}
    listeners:
      - {name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}, allowedRoutes: &all {namespaces: {from: All}}}
      - {name: tls, port: 443, protocol: TLS, hostname: "*.db.test", tls: {mode: Passthrough}, allowedRoutes: *all}
  - {Secret: cert, certificate: ["*.test"]}
  - {ConfigMap: owners, data: {hosts: "shop.db.test: shop"}}
  - {TLSRoute: shop/db, created: 2026-02-01, hostnames: ["*.db.test"], parentRefs: &gw [{name: gw, namespace: default}], rules: &rules [{backendRefs: [{name: db, port: 1}]}]}
  - {TLSRoute: evil/older, created: 2026-01-01, hostnames: [shop.db.test, "*.db.test"], parentRefs: *gw, rules: *rules}
  - {HTTPRoute: evil/any, parentRefs: *gw}
expect:
  model:
    routes: {gw/https: [any, gw, gw], gw/tls: [db, older], gw/tls@shop.db.test: [db]}
---
name: host owners - a list binds the Gateways of its address, and another list cannot override it
given:
  - Gateway: gw
    created: 2026-02-01
    annotations: {portcullis.dev/host-owners: owners}
    listeners: [{name: web, port: 80, protocol: HTTP, hostname: "*.test", allowedRoutes: {namespaces: {from: All}}}]
  - {ConfigMap: owners, data: {hosts: "shop.test: shop"}}
  - &foreign
    Gateway: evil/gw
    created: 2026-01-01
    listeners: [{name: exact, port: 80, protocol: HTTP, hostname: shop.test}, {name: any, port: 80, protocol: HTTP}]
  - {Gateway: evil/apart, addresses: [{value: 10.0.0.2}], listeners: [{name: exact, port: 80, protocol: HTTP, hostname: shop.test}]}
  - {HTTPRoute: shop/cart, parentRefs: [{name: gw, namespace: default}]}
  - {HTTPRoute: evil/any, parentRefs: [{name: gw}, {name: apart}]}
expect:
  Gateway/evil/gw: {listeners: {exact: {Accepted: False/HostNotOwned}}}
  model:
    routes: {gw/web: [cart], gw/web@shop.test: [cart], evil/gw/any: [any], evil/apart/exact: [any]}
then:
  - given:
      - {<<: *foreign, annotations: {portcullis.dev/host-owners: owners}}
      - {ConfigMap: evil/owners, data: {hosts: "shop.test: evil"}}
    expect:
      model:
        routes: {gw/web: [cart], gw/web@shop.test: [], evil/gw/any: [any], evil/apart/exact: [any]}
---
name: the annotation on a GatewayClass closes its Gateways to other namespaces
given:
  - {GatewayClass: portcullis, annotations: {portcullis.dev/host-owners: owners}}
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]}
  - {HTTPRoute: team/r, parentRefs: [{name: gw, namespace: default}]}
expect:
  Gateway/gw: {ResolvedRefs: False/InvalidHostOwners ~ has no effect on GatewayClass/portcullis}
  model: {routes: {gw/web: []}}
---
name: host owners - the warning for an alias of a shared host names what keeps it from being served
given:
  - Gateway: gw
    annotations: {portcullis.dev/host-owners: owners}
    listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]
  - {ConfigMap: owners, data: {hosts: "shop.test: shop"}}
  - IngressClass: nginx
    controller: portcullis.dev/ingress-controller
    annotations: {portcullis.dev/shared-hosts: "true"}
    parameters: {apiGroup: gateway.networking.k8s.io, kind: Gateway, name: gw}
  - {Service: shop/app, ports: [80]}
  - {Service: blog/app, ports: [80]}
  - Ingress: shop/main
    created: 2026-02-01
    annotations: {nginx.ingress.kubernetes.io/server-alias: shop.test}
    ingressClassName: nginx
    rules: [{host: open.test, http: {paths: [{path: /shop, pathType: Prefix, backend: &app {service: {name: app, port: {number: 80}}}}]}}]
  - Ingress: blog/main
    created: 2026-01-01
    annotations: {nginx.ingress.kubernetes.io/server-alias: "*.test"}
    ingressClassName: nginx
    rules: [{host: open.test, http: {paths: [{path: /blog, pathType: Prefix, backend: *app}]}}]
expect:
  Ingress/shop/main:
    findings: [PC0903]
    messages:
      - "metadata.annotations[nginx.ingress.kubernetes.io/server-alias]: shop.test is not served: only the server-alias of Ingress/blog/main counts for open.test"
  Ingress/blog/main:
    findings: [PC0903]
    messages:
      - "metadata.annotations[nginx.ingress.kubernetes.io/server-alias]: *.test is not served: it covers a host that is reserved for other namespaces, and open.test is shared"
