# A Lua script that refuses old versions of an app, and adds a header to every response.
#
#   portcullis run examples/lua.yaml --echo --port-offset 18000
#
#   $ curl -s -H 'X-App-Version: 1.4' http://localhost:18080/
#   Please update to version 2 or later.
#   $ curl -s -o /dev/null -D - -H 'X-App-Version: 2.0' http://localhost:18080/ | grep -i ^x-frame-options | cut -d' ' -f2
#   DENY

apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: portcullis
spec:
  controllerName: portcullis.dev/gateway-controller
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: web
spec:
  gatewayClassName: portcullis
  listeners:
    - name: http
      protocol: HTTP
      port: 80
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: app
spec:
  parentRefs:
    - name: web
  rules:
    - backendRefs:
        - name: app
          port: 80
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyExtensionPolicy
metadata:
  name: app-version
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: HTTPRoute
      name: app
  lua:
    - type: Inline
      filterContext:
        minimum: 2
      inline: |
        function envoy_on_request(handle)
          local minimum = handle:filterContext():get("minimum")
          local major = tonumber((handle:headers():get("x-app-version") or ""):match("^%d+") or minimum)
          if major < minimum then
            handle:respond({[":status"] = "400"}, "Please update to version " .. minimum .. " or later.\n")
          end
        end

        function envoy_on_response(handle)
          handle:headers():replace("x-frame-options", "DENY")
        end
---
apiVersion: v1
kind: Service
metadata:
  name: app
spec:
  selector:
    app: app
  ports:
    - port: 80
