---
name: filters are moved by filterOrder one after the other
engine: [envoy]
given:
  - EnvoyProxy: p
    filterOrder:
      - {name: envoy.filters.http.grpc_stats, before: envoy.filters.http.ext_authz}
      - {name: envoy.filters.http.header_mutation, after: envoy.filters.http.ext_authz}
  - &class {GatewayClass: tuned, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
  - &gateway {Gateway: gw, gatewayClassName: tuned, listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  EnvoyProxy/p: {findings: []}
  model:
    tuning:
      gw/web:
        filterOrder:
          - {filter: envoy.filters.http.grpc_stats, place: {before: envoy.filters.http.ext_authz}}
          - {filter: envoy.filters.http.header_mutation, place: {after: envoy.filters.http.ext_authz}}
then:
  # Listeners of one port share their filters, so a setting for only some Gateways has no effect.
  - given: [{Gateway: gx, listeners: [{name: web, port: 81, protocol: HTTP}]}]
    expect: {EnvoyProxy/p: {findings: [PC0354]}, model: {tuning: {}}}
---
name: filterOrder reaches the model on the native engine too, and a cycle is InvalidParameters
given:
  - {EnvoyProxy: p, filterOrder: [{name: envoy.filters.http.ext_authz, before: envoy.filters.http.cors}]}
  - {GatewayClass: tuned, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
  - {Gateway: gw, gatewayClassName: tuned, listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  EnvoyProxy/p: {findings: []}
  model: {tuning: {gw/web: {filterOrder: [{filter: envoy.filters.http.ext_authz, place: {before: envoy.filters.http.cors}}]}}}
then:
  - given: [{Gateway: gx, listeners: [{name: web, port: 81, protocol: HTTP}]}]
    expect: {EnvoyProxy/p: {findings: [PC0354]}, model: {tuning: {}}}
  - given: [{EnvoyProxy: p, filterOrder: [{name: envoy.filters.http.cors, after: envoy.filters.http.cors}]}]
    expect: {GatewayClass/tuned: {Accepted: False/InvalidParameters ~ filterOrder ~ http.cors}}
---
name: a cycle in filterOrder is InvalidParameters, whichever move is last
engine: [envoy]
given:
  - EnvoyProxy: p
    filterOrder:
      - {name: envoy.filters.http.cors, before: envoy.filters.http.fault}
      - {name: envoy.filters.http.fault, before: envoy.filters.http.csrf}
      - {name: envoy.filters.http.cors, after: envoy.filters.http.csrf}
  - {GatewayClass: tuned, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
  - EnvoyProxy: own
    filterOrder: [{name: envoy.filters.http.cors, before: envoy.filters.http.cors}]
  - Gateway: gw
    infrastructure: {parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: own}}
    listeners: [{name: web, port: 80, protocol: HTTP}]
expect:
  GatewayClass/tuned: {Accepted: False/InvalidParameters ~ filterOrder ~ http.cors ~ http.fault ~ http.csrf}
  Gateway/gw: {Accepted: False/InvalidParameters ~ filterOrder ~ http.cors}
  model: {ports: {}}
---
name: optional statistics, and the use of request IDs for tracing
engine: [envoy]
given:
  - EnvoyProxy: p
    telemetry:
      metrics:
        enableVirtualHostStats: true
        enablePerEndpointStats: true
        enableGRPCStats: false
        matches: [{type: Prefix, value: http.}]
        prometheus: {compression: {type: Gzip, minContentLength: 1Ki}}
      requestID: {tracing: Pack}
  - {GatewayClass: tuned, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
  - {Gateway: gw, gatewayClassName: tuned, listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  EnvoyProxy/p: {findings: []}
  model:
    tuning:
      gw/web:
        statistics: {hosts: true, endpoints: true, sizes: false, calls: false}
        requestId: {packs: true, samples: false}
then:
  - given: [{EnvoyProxy: p, telemetry: {metrics: {clusterStatName: "%ROUTE_NAME%"}, healthCheckLog: {}}}]
    expect: {EnvoyProxy/p: {findings: [PC0352]}, model: {tuning: {}}}
---
name: both engines use request IDs for tracing
given:
  - {EnvoyProxy: p, telemetry: {requestID: {tracing: Sample}}}
  - {GatewayClass: tuned, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
  - {Gateway: gw, gatewayClassName: tuned, listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  EnvoyProxy/p: {findings: []}
  model: {tuning: {gw/web: {requestId: {packs: false, samples: true}}}}
---
name: metrics go to the first backend of each sink that can be used
engine: [envoy]
given:
  - EnvoyProxy: p
    telemetry:
      metrics:
        sinks:
          - type: OpenTelemetry
            openTelemetry:
              backendRefs: [{name: absent, port: 4317}, {name: otel, port: 4317, weight: 0}, {name: otel, port: 4317, weight: 3}]
              headers: [{name: X-Key, value: k}]
              resourceAttributes: {region: north}
              reportCountersAsDeltas: true
          - {type: OpenTelemetry, openTelemetry: {backendRefs: [{name: none, port: 4317}]}}
          - {type: OpenTelemetry, openTelemetry: {backendRefs: [{name: otel, port: 4317}]}}
  - {GatewayClass: tuned, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
  - {Gateway: gw, gatewayClassName: tuned, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: otel, ports: [4317], endpoints: ["10.1.0.1:4317"]}
expect:
  EnvoyProxy/p: {ancestors: [{ref: tuned, Accepted: True/Accepted}], findings: [PC0362, PC0352, PC0362]}
  model:
    endpoints: {"otel:4317": ["10.1.0.1:4317"]}
    tuning:
      gw/web:
        metricSinks:
          - {cluster: "http2:Service/default/otel:4317", headers: [[x-key, k]], attributes: {region: north}, counterDeltas: true, histogramDeltas: false}
          - {cluster: "http2:Service/default/otel:4317", headers: [], attributes: {}, counterDeltas: false, histogramDeltas: false}
---
name: metrics that an Envoy would not start with are InvalidParameters
engine: [envoy]
given:
  - EnvoyProxy: p
    telemetry:
      metrics:
        matches: [{type: RegularExpression, value: "("}]
        prometheus: {compression: {type: Zstd, minContentLength: 29}}
  - {GatewayClass: tuned, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
expect:
  GatewayClass/tuned: {Accepted: "False/InvalidParameters ~ matches[0].value ~ minContentLength must be from 30"}
---
name: traces go to the first usable backend, and nowhere if there is none
engine: [envoy]
given:
  - EnvoyProxy: p
    telemetry:
      tracing:
        samplingRate: 25
        clientSamplingFraction: {numerator: 1, denominator: 2}
        customTags:
          place: {type: Literal, literal: {value: here}}
          path: {type: RequestHeader, requestHeader: {name: X-Path, defaultValue: none}}
        tags: {path: "%REQ(:PATH)%"}
        spanName: {client: "%REQ(:METHOD)%", server: "to %UPSTREAM_CLUSTER%"}
        provider:
          type: OpenTelemetry
          backendRefs: [{name: absent, port: 4317}, {name: otel, port: 4317, weight: 0}, {name: otel, port: 4317, weight: 7}, {name: app, port: 80}]
          openTelemetry:
            headers: [{name: X-Key, value: k}]
            resourceAttributes: {region: north}
            sampler: {type: ParentBasedTraceIdRatio, samplingPercentage: {numerator: 1, denominator: 4}}
  - {GatewayClass: tuned, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
  - {Gateway: gw, gatewayClassName: tuned, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: otel, ports: [4317], endpoints: ["10.1.0.1:4317"]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.2:80"]}
expect:
  EnvoyProxy/p: {ancestors: [{ref: tuned, Accepted: True/Accepted}], findings: [PC0362, PC0352]}
  Gateway/gw: {Accepted: True/Accepted, Programmed: True/Programmed}
  model:
    endpoints: {"otel:4317": ["10.1.0.1:4317"]}
    tuning:
      gw/web:
        tracing:
          collector: "http2:Service/default/otel:4317"
          tracer:
            openTelemetry:
              headers: [[x-key, k]]
              attributes: {region: north}
              sampler: {byParent: {byTraceId: {numerator: 1, denominator: 4}}}
          serviceName: gw.default
          clientShare: {numerator: 1, denominator: 2}
          randomShare: {numerator: 25, denominator: 100}
          overallShare: {numerator: 1, denominator: 1}
          tags: {path: {formatted: "%REQ(:PATH)%"}, place: {literal: here}}
          spanNames: {request: "%REQ(:METHOD)%", attempt: "to %UPSTREAM_CLUSTER%"}
then:
  - remove: [Service/otel, Service/app]
    expect:
      EnvoyProxy/p: {findings: [PC0362]}
      Gateway/gw: {Accepted: True/Accepted, Programmed: True/Programmed}
      model: {endpoints: {}, tuning: {}}
---
name: random, client and overall sampling rates
engine: [envoy]
given:
  - EnvoyProxy: p
    telemetry:
      tracing:
        samplingFraction: {numerator: 1, denominator: 8}
        clientSamplingFraction: {numerator: 2, denominator: 8}
        overallSamplingFraction: {numerator: 3, denominator: 8}
        provider: {type: Datadog, backendRefs: [{name: datadog, port: 8126}]}
  - {GatewayClass: tuned, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
  - {Gateway: gw, gatewayClassName: tuned, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: datadog, ports: [8126], endpoints: ["10.1.0.1:8126"]}
expect:
  EnvoyProxy/p: {findings: []}
  model:
    tuning:
      gw/web:
        tracing:
          collector: "http1:Service/default/datadog:8126"
          tracer: datadog
          serviceName: gw.default
          clientShare: {numerator: 2, denominator: 8}
          randomShare: {numerator: 1, denominator: 8}
          overallShare: {numerator: 3, denominator: 8}
          tags: {}
          spanNames: null
---
name: only one backend of a telemetry service is used, whatever the weights, and there is no fallback
engine: [envoy]
given:
  - EnvoyProxy: p
    telemetry:
      accessLog:
        settings:
          - sinks:
              - {type: ALS, als: {type: HTTP, backendRefs: [&used {name: used, port: 80, weight: 1}, &other {name: other, port: 80, weight: 9}]}}
              - {type: OpenTelemetry, openTelemetry: {backendRefs: [{name: other, port: 80, weight: 0}, *used]}}
  - {GatewayClass: tuned, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
  - {Gateway: gw, gatewayClassName: tuned, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: used, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {Service: other, ports: [80], endpoints: ["10.1.0.2:80"]}
expect:
  EnvoyProxy/p: {findings: [PC0352]}
  model: {access logs: {gw/web: ["everything json > requests of default/p to used:80 records of default/p to used:80"]}}
---
name: telemetry in another namespace needs a grant, and Zipkin gets only Envoy's cluster name
engine: [envoy]
given:
  - EnvoyProxy: p
    telemetry:
      tracing:
        provider:
          type: Zipkin
          serviceName: shop
          backendRefs: [{name: zipkin, namespace: other, port: 9411}]
          zipkin: {enable128BitTraceId: true}
  - {GatewayClass: tuned, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
  - {Gateway: gw, gatewayClassName: tuned, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: other/zipkin, ports: [9411], endpoints: ["10.1.0.1:9411"]}
expect:
  EnvoyProxy/p: {findings: [PC0352, PC0362]}
  model: {tuning: {}}
then:
  - given:
      - ReferenceGrant: other/g
        from: [{group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default}]
        to: [{group: "", kind: Service}]
    expect:
      EnvoyProxy/p: {findings: [PC0352]}
      model:
        tuning:
          gw/web:
            tracing:
              collector: "http1:Service/other/zipkin:9411"
              tracer: {zipkin: {wideIds: true, sharesSpans: true}}
              serviceName: shop
              clientShare: {numerator: 0, denominator: 1}
              randomShare: {numerator: 1, denominator: 1}
              overallShare: {numerator: 1, denominator: 1}
              tags: {}
              spanNames: null
---
name: an invalid tag or span name is InvalidParameters
engine: [envoy]
given:
  - EnvoyProxy: p
    telemetry:
      tracing:
        provider: {type: Datadog, backendRefs: [{name: datadog, port: 8126}]}
        customTags: {empty: {type: Literal}}
        tags: {wrong: "%NO_SUCH%"}
  - {GatewayClass: tuned, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
expect:
  GatewayClass/tuned: {Accepted: False/InvalidParameters ~ NO_SUCH ~ customTags.empty}
---
name: access logs are sent to services, each Gateway's to its own
engine: [envoy]
given:
  - EnvoyProxy: p
    telemetry:
      accessLog:
        settings:
          - sinks:
              - {type: ALS, als: {type: HTTP, logName: shop, backendRefs: [{name: als, port: 80}]}}
              - {type: ALS, als: {type: TCP, backendRefs: [{name: als, port: 80}]}}
              - {type: OpenTelemetry, openTelemetry: {backendRefs: [{name: otel, port: 4317}]}}
              - {type: File, file: {path: /tmp/a.log}}
  - Gateway: gw
    infrastructure: {parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: p}}
    listeners: [{name: web, port: 80, protocol: HTTP}]
  - {Gateway: gx, listeners: [{name: web, port: 81, protocol: HTTP}]}
  - {Service: als, ports: [80], endpoints: ["10.1.0.2:80"]}
  - {Service: otel, ports: [4317], endpoints: ["10.1.0.1:4317"]}
expect:
  EnvoyProxy/p: {findings: []}
  model:
    endpoints: {"als:80": ["10.1.0.2:80"], "otel:4317": ["10.1.0.1:4317"]}
    access logs:
      gw/web: ["everything json > /tmp/a.log requests of shop to als:80 connections of default/p to als:80 records of default/p to otel:4317"]
then:
  - remove: [Service/als]
    expect:
      EnvoyProxy/p: {findings: [PC0362]}
      model: {access logs: {gw/web: ["everything json > /tmp/a.log records of default/p to otel:4317"]}}
---
name: backendTLS supplies the settings that neither a policy nor a Backend sets, on either engine
given:
  - EnvoyProxy: p
    backendTLS: {minVersion: "1.3", alpnProtocols: [h2], ecdhCurves: [P-384], signatureAlgorithms: [ecdsa_secp384r1_sha384]}
  - {GatewayClass: tuned, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
  - {Gateway: gw, gatewayClassName: tuned, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ConfigMap: ca, authority: [app.test]}
  - {Service: app, ports: [443], endpoints: ["10.1.0.1:443"]}
  - BackendTLSPolicy: t
    targetRefs: [{group: "", kind: Service, name: app}]
    validation: &validation {hostname: app.test, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 443}]}]}
expect:
  EnvoyProxy/p: {findings: []}
  model: {backend options: {"gw/web to app:443": {alpn: [H2], versions: [V1_3, V1_3], curves: [P384], signatures: [EcdsaSecp384r1Sha384]}}}
then:
  # The versions go together: a policy that sets one takes neither from the EnvoyProxy.
  - given:
      - BackendTLSPolicy: t
        targetRefs: [{group: "", kind: Service, name: app}]
        validation: {hostname: app.test, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}
        options: {portcullis.dev/maximumVersion: TLSv1_2}
    expect: {model: {backend options: {"gw/web to app:443": {versions: [V1_2, V1_2], curves: [P384]}}}}
  - given: [{EnvoyProxy: p, backendTLS: {ciphers: [ECDHE-RSA-AES128-GCM-SHA256, NONE], fingerprints: [JA3]}}]
    expect: {GatewayClass/tuned: {Accepted: False/InvalidParameters ~ backendTLS.ciphers ~ NONE}}
---
name: backendTLS holds for its Gateway, whatever other Gateways share the route
given:
  - {EnvoyProxy: p, backendTLS: {minVersion: "1.3", alpnProtocols: []}}
  - Gateway: gw
    infrastructure: {parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: p}}
    listeners: [{name: web, port: 80, protocol: HTTP}]
  - {Gateway: gx, listeners: [{name: web, port: 81, protocol: HTTP}]}
  - Backend: app
    endpoints: [{ip: {address: 10.2.0.1, port: 443}}]
    tls: {wellKnownCACertificates: System, sni: app.test, ecdhCurves: [P-256]}
  - {HTTPRoute: r, parentRefs: [{name: gw}, {name: gx}], rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: app}]}]}
expect:
  model:
    backend options:
      gw/web to app: {alpn: [], versions: [V1_3, V1_3], curves: [P256]}
      gx/web to app: {alpn: null, versions: [V1_2, V1_3], curves: [P256]}
---
name: Envoy cannot omit ALPN, and a warning says so
engine: [envoy]
given:
  - {EnvoyProxy: p, backendTLS: {alpnProtocols: []}}
  - {GatewayClass: portcullis, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
  - {Backend: app, endpoints: [{ip: {address: 10.2.0.1, port: 443}}], tls: {wellKnownCACertificates: System, sni: app.test, alpnProtocols: []}}
expect:
  EnvoyProxy/p: {findings: [PC0613]}
  Backend/app: {findings: [PC0613]}
---
name: Envoy-only telemetry formats are reported
given:
  - {GatewayClass: portcullis, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: zipkin, ports: [{port: 9411}]}
  - EnvoyProxy: p
    telemetry:
      tracing:
        provider: {type: Zipkin, backendRefs: [{name: zipkin, port: 9411}], zipkin: {enable128BitTraceId: true, disableSharedSpanContext: true}}
expect:
  EnvoyProxy/p: {findings: [PC0363]}
  model: {tuning: {}}
then:
  - given: [{EnvoyProxy: p, telemetry: {metrics: {prometheus: {compression: {type: Brotli, brotli: {}}}}}}]
    expect: {EnvoyProxy/p: {findings: []}, model: {tuning: {gw/web: {exposition: {brotli: 30}}}}}
  - given: [{EnvoyProxy: p, telemetry: {metrics: {prometheus: {compression: {type: Zstd, zstd: {}}}}}}]
    expect: {EnvoyProxy/p: {findings: []}, model: {tuning: {gw/web: {exposition: {zstd: 30}}}}}
  - given: [{EnvoyProxy: p, telemetry: {metrics: {prometheus: {compression: {type: Gzip, gzip: {}}}}}}]
    expect: {EnvoyProxy/p: {findings: []}}
---
name: an invalid collector header is InvalidParameters; a trailing newline from a YAML block is allowed
given:
  - {GatewayClass: portcullis, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: otel, ports: [{port: 4317}]}
  - {EnvoyProxy: p, telemetry: {tracing: {provider: {backendRefs: [{name: otel, port: 4317}], openTelemetry: {headers: [{name: x-key, value: "k\n"}]}}}}}
expect: {EnvoyProxy/p: {findings: []}}
then:
  - given: [{EnvoyProxy: p, telemetry: {tracing: {provider: {backendRefs: [{name: otel, port: 4317}], openTelemetry: {headers: [{name: x-key, value: "k\nl"}]}}}}}]
    expect: {GatewayClass/portcullis: {Accepted: False/InvalidParameters ~ header x-key}}
  - given: [{EnvoyProxy: p, telemetry: {tracing: {provider: {backendRefs: [{name: otel, port: 4317}], openTelemetry: {headers: [{name: Host, value: a}]}}}}}]
    expect: {GatewayClass/portcullis: {Accepted: False/InvalidParameters ~ header Host}}
