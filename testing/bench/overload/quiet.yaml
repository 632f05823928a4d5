# The quiet tenant. This file is rewritten with a higher @VERSION@ during each load.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {namespace: quiet, name: site}
spec:
  parentRefs: [{namespace: default, name: @GATEWAY@, sectionName: http}]
  hostnames: [quiet.overload.test]
  rules:
  - filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: x-version, value: '@VERSION@'}]}}]
    backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: site}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {namespace: quiet, name: site}
spec: {endpoints: [{ip: {address: 127.0.0.1, port: @QUIET_PORT@}}]}
