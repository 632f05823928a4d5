kind: HTTPRouteFilter
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  credentialInjection:
    credential: {valueRef: {group: a, kind: Secret, name: a, namespace: a}}
    header: a
    overwrite: true
  directResponse:
    body:
      inline: a
      type: Inline
      valueRef: {group: '', kind: ConfigMap, name: a}
    contentType: a
    header:
      add: [{name: a, value: a}]
      remove: []
      set: [{name: a, value: a}]
    statusCode: 1
  matches: [{cookies: [{name: a, type: Exact, value: a}]}]
  urlRewrite:
    appendXForwardedHost: true
    hostname: {header: a, type: Header}
    path: {replaceRegexMatch: {pattern: a, substitution: a}, type: ReplaceRegexMatch}
---
kind: HTTPRouteFilter
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  urlRewrite: {hostname: {pathRegex: {pattern: a, substitution: a}, type: PathRegex}}
---
kind: HTTPRouteFilter
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  backendPriority: 1
  requestMirror: {hostname: {type: Literal, literal: a.test}}
  grpcJSONTranscoder:
    convertGRPCStatus: true
    ignoreUnknownQueryParameters: true
    printOptions: {addWhitespace: true, alwaysPrintPrimitiveFields: true, preserveProtoFieldNames: true}
    protoDescriptor: {valueRef: {group: '', kind: ConfigMap, name: a}}
    services: [a]
