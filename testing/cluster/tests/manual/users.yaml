# What a user of ingress-nginx has before installing Portcullis. The label marks what must stay unchanged.
apiVersion: v1
kind: Namespace
metadata: {name: ingress-nginx}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: nginx}
spec: {controller: k8s.io/ingress-nginx}
---
apiVersion: v1
kind: ConfigMap
metadata: {namespace: ingress-nginx, name: ingress-nginx-controller, labels: {owner: user}}
data: {proxy-body-size: 8m}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop, labels: {owner: user}}
spec:
  replicas: 2
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      containers:
        - name: shop
          image: echo-basic:1
          readinessProbe: {httpGet: {port: 3000}, periodSeconds: 1}
          # The program exits at once on SIGTERM.
          lifecycle: {preStop: {sleep: {seconds: 5}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: shop}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: shop}}}
---
apiVersion: v1
kind: Service
metadata: {name: shop, labels: {owner: user}}
spec: {selector: {app: shop}, ports: [{port: 80, targetPort: 3000}]}
---
apiVersion: v1
kind: Secret
metadata: {name: users, labels: {owner: user}}
stringData: {auth: 'ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g='}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop, labels: {owner: user}, finalizers: [example.com/keep]}
spec:
  ingressClassName: nginx
  rules: [{host: shop.example, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: shop, port: {number: 80}}}}]}}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: internal
  labels: {owner: user}
  annotations: {nginx.ingress.kubernetes.io/whitelist-source-range: 192.0.2.0/24}
spec:
  ingressClassName: nginx
  rules: [{host: shop.example, http: {paths: [{path: /internal, pathType: Prefix, backend: {service: {name: shop, port: {number: 80}}}}]}}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: admin
  labels: {owner: user}
  annotations: {nginx.ingress.kubernetes.io/auth-type: basic, nginx.ingress.kubernetes.io/auth-secret: users}
spec:
  ingressClassName: nginx
  rules: [{host: shop.example, http: {paths: [{path: /admin, pathType: Prefix, backend: {service: {name: shop, port: {number: 80}}}}]}}]
