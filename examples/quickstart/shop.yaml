# The shop team's resources: its routes and Services.
apiVersion: v1
kind: Namespace
metadata:
  name: shop
  labels:
    team: shop
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: shop
  namespace: shop
spec:
  parentRefs:
    - name: web
      namespace: edge
  hostnames:
    - shop.localhost
  rules:
    # One request in ten goes to the next version.
    - matches:
        - path:
            type: PathPrefix
            value: /
      backendRefs:
        - name: storefront
          port: 80
          weight: 9
        - name: storefront-next
          port: 80
          weight: 1
    # Requests with this header always go to the next version.
    - matches:
        - headers:
            - name: x-preview
              value: "on"
      backendRefs:
        - name: storefront-next
          port: 80
    # The prefix is removed before the request reaches the API.
    - matches:
        - path:
            type: PathPrefix
            value: /api
      filters:
        - type: URLRewrite
          urlRewrite:
            path:
              type: ReplacePrefixMatch
              replacePrefixMatch: /
      backendRefs:
        - name: api
          port: 8080
    # Redirect the old URLs.
    - matches:
        - path:
            type: PathPrefix
            value: /catalogue
      filters:
        - type: RequestRedirect
          requestRedirect:
            statusCode: 301
            path:
              type: ReplacePrefixMatch
              replacePrefixMatch: /products
---
apiVersion: v1
kind: Service
metadata:
  name: storefront
  namespace: shop
spec:
  selector:
    app: storefront
  ports:
    - port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: storefront-next
  namespace: shop
spec:
  selector:
    app: storefront-next
  ports:
    - port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: api
  namespace: shop
spec:
  selector:
    app: api
  ports:
    - port: 8080
