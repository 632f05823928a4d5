name: a managed class is Accepted, and SupportedVersion from files (GatewayClass.status.conditions)
expect:
  GatewayClass/portcullis: {Accepted: True/Accepted, SupportedVersion: True/SupportedVersion}
---
name: supportedFeatures are sorted, and claim neither mesh nor what is not in effect (GatewayClass.status.supportedFeatures)
expect:
  GatewayClass/portcullis:
    supportedFeatures:
      - BackendTLSPolicy
      - BackendTLSPolicySANValidation
      - ClusterTrustBundle
      - GRPCRoute
      - GRPCRouteNamedRouteRule
      - GRPCRouteRequestHeaderModifier
      - Gateway
      - GatewayAddressEmpty
      - GatewayAddressRoutability
      - GatewayAddressRoutabilityCluster
      - GatewayBackendClientCertificate
      - GatewayFrontendClientCertificateValidation
      - GatewayFrontendClientCertificateValidationInsecureFallback
      - GatewayHTTPListenerIsolation
      - GatewayHTTPSListenerDetectMisdirectedRequests
      - GatewayInfrastructure
      - GatewayListenerFilters
      - GatewayPort8080
      - GatewayRouteHostnameIntersectionPrecedence
      - GatewayStaticAddresses
      - HTTPRoute
      - HTTPRoute303RedirectStatusCode
      - HTTPRoute307RedirectStatusCode
      - HTTPRoute308RedirectStatusCode
      - HTTPRouteBackendProtocolH2C
      - HTTPRouteBackendProtocolWebSocket
      - HTTPRouteBackendRequestHeaderModification
      - HTTPRouteBackendTimeout
      - HTTPRouteBackendURLRewrite
      - HTTPRouteCORS
      - HTTPRouteDestinationPortMatching
      - HTTPRouteExternalAuth
      - HTTPRouteExternalAuthForwardBody
      - HTTPRouteExternalAuthHTTP
      - HTTPRouteHostRewrite
      - HTTPRouteMethodMatching
      - HTTPRouteNamedRouteRule
      - HTTPRouteParentRefPort
      - HTTPRoutePathRedirect
      - HTTPRoutePathRewrite
      - HTTPRoutePortRedirect
      - HTTPRouteQueryParamMatching
      - HTTPRouteRequestMirror
      - HTTPRouteRequestMultipleMirrors
      - HTTPRouteRequestPercentageMirror
      - HTTPRouteRequestTimeout
      - HTTPRouteResponseHeaderModification
      - HTTPRouteRetryCodes
      - HTTPRouteRetryConnectionError
      - HTTPRouteSchemeRedirect
      - ListenerSet
      - ReferenceGrant
      - TCPRoute
      - TLSRoute
      - TLSRouteModeMixed
      - TLSRouteModeTerminate
      - UDPRoute
---
name: a second class of the same controllerName is ours too
given:
  - {GatewayClass: other}
  - {Gateway: gw, gatewayClassName: other, listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  GatewayClass/other: {Accepted: True/Accepted}
  Gateway/gw: {Accepted: True/Accepted, Programmed: True/Programmed}
---
name: from files any vendor's class is managed, and its parameters are ignored with a warning
given:
  - {GatewayClass: vendor, controllerName: acme.io/controller, parametersRef: {group: acme.io, kind: Parameters, name: p}}
  - {Gateway: gw, gatewayClassName: vendor, listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  GatewayClass/vendor: {Accepted: True/Accepted, findings: [PC0302]}
  Gateway/gw: {Accepted: True/Accepted, Programmed: True/Programmed, findings: []}
---
name: under our own controllerName an unknown parametersRef makes the class invalid (GatewayClassReasonInvalidParameters)
given:
  - {GatewayClass: ours, parametersRef: {group: acme.io, kind: Parameters, name: p}}
expect:
  GatewayClass/ours: {Accepted: False/InvalidParameters, SupportedVersion: True/SupportedVersion}
---
name: a Gateway of an invalid class stays Pending and, without last good settings, serves nothing
given:
  - {GatewayClass: ours, parametersRef: {group: acme.io, kind: Parameters, name: p}}
  - {Gateway: gw, gatewayClassName: ours, listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/gw: {Accepted: Unknown/Pending, Programmed: Unknown/Pending}
  model: {ports: {}}
---
name: in a cluster a class of another controllerName is ignored, with its Gateways and routes
engine: [cluster]
given:
  - {GatewayClass: vendor, controllerName: acme.io/controller}
  - {Gateway: gw, gatewayClassName: vendor, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}]}
expect:
  GatewayClass/vendor: {status: none}
  Gateway/gw: {status: none}
  HTTPRoute/r: {parents: []}
  model: {ports: {}}
---
name: a Gateway whose class is not there gets no status, until the class comes
given:
  - {Gateway: gw, gatewayClassName: later, listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/gw: {status: none, findings: [PC0303]}
  model: {ports: {}}
then:
  - given: [{GatewayClass: later}]
    expect:
      Gateway/gw: {Accepted: True/Accepted, Programmed: True/Programmed}
      model: {ports: {"10.0.0.1:80": [gw/web]}}
  - remove: [GatewayClass/later]
    expect:
      Gateway/gw: {status: none}
      model: {ports: {}}
---
name: SupportedVersion is True only if every CRD has a supported version, and does not affect Accepted (GatewayClassConditionStatusSupportedVersion)
engine: [cluster]
reports: {bundle versions: {GatewayClass: v1.4.0, Gateway: v1.7.1, HTTPRoute: v1.6.0-rc.1}}
expect:
  GatewayClass/portcullis: {Accepted: True/Accepted, SupportedVersion: True/SupportedVersion, findings: []}
then:
  - reports: {bundle versions: {GatewayClass: v1.7.0, HTTPRoute: v1.8.0}}
    expect:
      GatewayClass/portcullis: {Accepted: True/Accepted, SupportedVersion: False/UnsupportedVersion, findings: [PC0345]}
  - reports: {bundle versions: {GatewayClass: v1.7.0, HTTPRoute: v1.3.0}}
    expect:
      GatewayClass/portcullis: {Accepted: True/Accepted, SupportedVersion: False/UnsupportedVersion, findings: [PC0345]}
  - reports: {bundle versions: {GatewayClass: v1.7.0, HTTPRoute: null}}
    expect:
      GatewayClass/portcullis: {Accepted: True/Accepted, SupportedVersion: False/UnsupportedVersion, findings: [PC0345]}
  - reports: {bundle versions: {GatewayClass: monthly-2026.05}}
    expect:
      GatewayClass/portcullis: {Accepted: True/Accepted, SupportedVersion: False/UnsupportedVersion, findings: [PC0345]}
  - reports: {bundle versions: {}}
    expect:
      GatewayClass/portcullis: {Accepted: True/Accepted, SupportedVersion: False/UnsupportedVersion, findings: [PC0345]}
  - reports: {bundle versions: {GatewayClass: v1.5.1}}
    expect:
      GatewayClass/portcullis: {Accepted: True/Accepted, SupportedVersion: True/SupportedVersion, findings: []}
