# A controller that watches only some namespaces says so about references into the others, which fail closed.
name: a backend, a certificate and a CA in a namespace that is not watched
engine: [cluster]
given:
  - Gateway: gw
    tls: {frontend: {default: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca, namespace: other}]}}}}
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert, namespace: other}]}}
  - {HTTPRoute: r, parentRefs: [{name: gw, sectionName: web}], rules: [{backendRefs: [{name: app, namespace: other, port: 80}]}]}
reports: {watched: [default]}
expect:
  Gateway/gw:
    listeners:
      https: {ResolvedRefs: "False/RefNotPermitted ~ Secret other/cert is in a namespace that this controller does not watch ~ ConfigMap other/ca is in a namespace that this controller does not watch"}
  HTTPRoute/r:
    parents: [{ref: gw/web, ResolvedRefs: False/RefNotPermitted ~ Service other/app is in a namespace that this controller does not watch}]
    findings: [PC0380]
  model: {rules: {r: [500 backend_invalid 1]}}
then:
  - reports: {watched: [default, other]}
    expect: {HTTPRoute/r: {findings: [PC0503]}}
---
name: parents in a namespace that is not watched
engine: [cluster]
given:
  - {HTTPRoute: r, parentRefs: [{name: gw, namespace: other}], rules: [{filters: [{type: RequestRedirect, requestRedirect: {}}]}]}
  - {ListenerSet: set, parentRef: {name: gw, namespace: other}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - IngressClass: nginx
    controller: k8s.io/ingress-nginx
    parameters: {apiGroup: gateway.networking.k8s.io, kind: Gateway, name: gw, namespace: other, scope: Namespace}
reports: {watched: [default]}
expect:
  HTTPRoute/r: &unwatched {findings: [PC0381], messages: [Gateway other/gw is in a namespace that this controller does not watch]}
  ListenerSet/set: *unwatched
  IngressClass/nginx: *unwatched
then:
  - reports: {watched: [default, other]}
    expect: {HTTPRoute/r: {findings: [PC0404]}, ListenerSet/set: {findings: [PC0344]}, IngressClass/nginx: {findings: [PC0901]}}
---
name: the parameters of a class and the ConfigMap of an IngressClass in a namespace that is not watched
engine: [cluster]
given:
  - {GatewayClass: tuned, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: p, namespace: other}}
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - IngressClass: nginx
    controller: k8s.io/ingress-nginx
    parameters: {apiGroup: gateway.networking.k8s.io, kind: Gateway, name: gw, namespace: default, scope: Namespace}
    annotations: {portcullis.dev/config-map: other/nginx}
reports: {watched: [default]}
expect:
  GatewayClass/tuned: {Accepted: False/InvalidParameters = EnvoyProxy other/p is in a namespace that this controller does not watch}
  IngressClass/nginx:
    findings: [PC0902]
    messages: ['metadata.annotations[portcullis.dev/config-map]: ConfigMap/other/nginx is in a namespace that this controller does not watch']
---
name: a policy whose Secret or service is in a namespace that is not watched closes its routes
engine: [cluster]
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{filters: [{type: RequestRedirect, requestRedirect: {}}]}]}
  - {SecurityPolicy: p, basicAuth: {users: {name: users, namespace: other}}, targetRefs: &r [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]}
reports: {watched: [default]}
expect:
  SecurityPolicy/p:
    ancestors: [{ref: gw, Accepted: False/Invalid ~ Secret/other/users is in a namespace that this controller does not watch}]
    findings: [PC0510]
  model: {rules: {r: [500 filter_unresolved]}}
then:
  - given: [{SecurityPolicy: p, extAuth: {http: {backendRefs: [{name: auth, namespace: other, port: 80}]}}, targetRefs: *r}]
    expect:
      SecurityPolicy/p:
        ancestors: [{ref: gw, Accepted: False/Invalid ~ Service other/auth is in a namespace that this controller does not watch}]
      model: {rules: {r: [500 filter_unresolved]}}
---
name: a grant for the policies of a namespace that is not watched blocks what they may select, unless it is only for their references
engine: [cluster]
given:
  - {ReferenceGrant: routes, from: &from [{group: gateway.envoyproxy.io, kind: SecurityPolicy, namespace: other}], to: [{group: gateway.networking.k8s.io, kind: HTTPRoute}]}
  - {ReferenceGrant: secrets, from: *from, to: [{group: "", kind: Secret}]}
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]}
reports: {watched: [default]}
expect:
  HTTPRoute/r:
    parents: [{ref: gw, portcullis.dev/PolicyNotApplied: True/NotEnforced ~ a SecurityPolicy of the namespace other may select it}]
  model: {rules: {r: [500 filter_unresolved]}}
  ReferenceGrant/routes:
    findings: [PC0382]
    messages: ["no SecurityPolicy of the namespace other is enforced, because this controller does not watch it"]
  ReferenceGrant/secrets: {findings: []}
then:
  - reports: {watched: [default, other]}
    expect: {ReferenceGrant/routes: {findings: []}, model: {rules: {r: [redirect 302 https]}}}
  - {reports: {watched: [default]}, remove: [ReferenceGrant/routes], expect: {model: {rules: {r: [redirect 302 https]}}}}
