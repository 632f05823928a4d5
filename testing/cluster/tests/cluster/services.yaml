# One pod behind a Service of each type. It serves HTTP on TCP port 3000 and echoes on UDP port 8080.
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: default, namespace: shop}
---
apiVersion: v1
kind: Pod
metadata:
  name: cart-0
  namespace: shop
  labels: {app: cart}
spec:
  hostname: cart-0
  subdomain: headless
  containers:
  - name: tcp
    image: gcr.io/k8s-staging-gateway-api/echo-basic:v0.1.0
    env: [{name: POD_NAME, value: cart-0}]
    readinessProbe: {httpGet: {port: 3000}, periodSeconds: 1}
  - name: udp
    image: gcr.io/k8s-staging-gateway-api/echo-basic:v0.1.0
    env: [{name: POD_NAME, value: cart-0}, {name: UDP_ECHO_SERVER, value: "1"}, {name: UDP_PORT, value: "8080"}]
---
apiVersion: v1
kind: Service
metadata: {name: cart, namespace: shop}
spec:
  type: LoadBalancer
  ipFamilyPolicy: PreferDualStack
  selector: {app: cart}
  ports:
  - {name: http, port: 80, targetPort: 3000, nodePort: 30080}
  - {name: routed, port: 81, targetPort: 3000}
  - {name: udp, port: 7, targetPort: 8080, nodePort: 30007, protocol: UDP}
---
apiVersion: v1
kind: Service
metadata: {name: headless, namespace: shop}
spec:
  clusterIP: None
  ipFamilyPolicy: PreferDualStack
  selector: {app: cart}
  ports: [{name: http, port: 3000}]
