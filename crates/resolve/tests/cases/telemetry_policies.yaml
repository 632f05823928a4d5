# XTelemetryPolicy.
name: the oldest XTelemetryPolicy of a Gateway configures its tracing
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: otel, ports: [4317], endpoints: ["10.1.0.1:4317"]}
  - XTelemetryPolicy: old
    created: 2020-01-01
    targetRefs: &gw [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]
    tracing:
      mode: Enabled
      provider: {backendRef: {name: otel, port: 4317}}
      samplingRate: {numerator: 5}
      parentBasedSampling: {mode: Enabled, samplingRate: {numerator: 50}}
      serviceName: edge
      attributes: [{name: method, sourceType: Attribute, attributeKey: http.request.method}]
  - {XTelemetryPolicy: new, created: 2021-01-01, targetRefs: *gw, tracing: {mode: Disabled}}
expect:
  XTelemetryPolicy/old: {ancestors: [{ref: gw, Accepted: True/Accepted}], findings: []}
  XTelemetryPolicy/new: {ancestors: [{ref: gw, Accepted: False/Conflicted}]}
  model:
    tuning:
      gw/web:
        tracing:
          collector: "http2:Service/default/otel:4317"
          serviceName: edge
          randomShare: {numerator: 100000, denominator: 1000000}
          overallShare: {numerator: 50, denominator: 100}
          tags: {method: {formatted: "%REQ(:METHOD)%"}}
then:
  - remove: [Service/otel]
    expect:
      XTelemetryPolicy/old: {ancestors: [{ref: gw, Accepted: False/Invalid ~ spec.tracing.provider.backendRef}]}
      model: {listener filters: {}, endpoints: {}}
