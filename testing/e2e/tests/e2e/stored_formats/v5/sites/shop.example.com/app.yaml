# Sends HTTPS requests to the application. Add rules to send some paths elsewhere.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: shop-example-com
  annotations:
    portcullis.dev/error-pages: "true" # browsers get a short page for the gateway's own 429, 502, 503 and 504
    portcullis.dev/keep-accept-encoding: "true"
    portcullis.dev/max-body-size: "10M"
    portcullis.dev/require: "authorization; password-admin: authentication"
spec:
  parentRefs:
    - name: shop-example-com
      sectionName: https
  rules:
    - matches:
        - path:
            type: PathPrefix
            value: /
      backendRefs:
        - name: shop-example-com
          port: 80
      filters:
        - type: ResponseHeaderModifier
          responseHeaderModifier:
            set:
              - name: Strict-Transport-Security
                value: max-age=31536000
              - name: X-Content-Type-Options
                value: nosniff
              - name: X-Frame-Options
                value: SAMEORIGIN
              - name: Referrer-Policy
                value: strict-origin-when-cross-origin
              - name: X-Robots-Tag
                value: none
            remove:
              - Server
    - matches:
        - path:
            type: PathPrefix
            value: "/api"
      backendRefs:
        - name: shop-example-com-api
          port: 80
      filters:
        - type: ExtensionRef
          extensionRef:
            group: gateway.envoyproxy.io
            kind: HTTPRouteFilter
            name: shop-example-com-strip-api
        - type: ResponseHeaderModifier
          responseHeaderModifier:
            set:
              - name: Strict-Transport-Security
                value: max-age=31536000
              - name: X-Content-Type-Options
                value: nosniff
              - name: X-Frame-Options
                value: SAMEORIGIN
              - name: Referrer-Policy
                value: strict-origin-when-cross-origin
              - name: X-Robots-Tag
                value: none
            remove:
              - Server
    - name: password-admin
      matches:
        - path:
            type: RegularExpression
            value: "(?i)/admin(/.*)?"
      backendRefs:
        - name: shop-example-com
          port: 80
      filters:
        - type: ResponseHeaderModifier
          responseHeaderModifier:
            set:
              - name: Strict-Transport-Security
                value: max-age=31536000
              - name: X-Content-Type-Options
                value: nosniff
              - name: X-Frame-Options
                value: SAMEORIGIN
              - name: Referrer-Policy
                value: strict-origin-when-cross-origin
              - name: X-Robots-Tag
                value: none
            remove:
              - Server
---
# The name and port by which routes refer to the application.
apiVersion: v1
kind: Service
metadata:
  name: shop-example-com
spec:
  ports:
    - name: http
      port: 80
---
# Where the application listens. Requests are balanced over all endpoints.
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: shop-example-com
  labels:
    kubernetes.io/service-name: shop-example-com
addressType: FQDN
endpoints:
  - addresses:
      - "localhost"
ports:
  - name: http
    port: 3000
---
# Where the application listens. Requests are balanced over all endpoints.
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: shop-example-com.2
  labels:
    kubernetes.io/service-name: shop-example-com
addressType: FQDN
endpoints:
  - addresses:
      - "localhost"
ports:
  - name: http
    port: 3001
---
# The name and port by which routes refer to the application.
apiVersion: v1
kind: Service
metadata:
  name: shop-example-com-api
spec:
  ports:
    - name: http
      port: 80
---
# Where the application listens. Requests are balanced over all endpoints.
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: shop-example-com-api
  labels:
    kubernetes.io/service-name: shop-example-com-api
addressType: FQDN
endpoints:
  - addresses:
      - "localhost"
ports:
  - name: http
    port: 4000
---
# The password on /admin. Its rules are copies of those that serve the path, and ignore case.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata:
  name: shop-example-com-password-admin
  annotations:
    portcullis.dev/password-path: "/admin"
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: HTTPRoute
      name: shop-example-com
      sectionName: password-admin
  mergeType: StrategicMerge
  basicAuth:
    users:
      name: shop-example-com-users-admin
---
# Removes /api from the start of the path.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: HTTPRouteFilter
metadata:
  name: shop-example-com-strip-api
spec:
  urlRewrite:
    path:
      type: ReplaceRegexMatch
      replaceRegexMatch:
        pattern: "(?i)^/api(/|$)"
        substitution: "/"
