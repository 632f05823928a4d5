# Controllers for fleets of native proxies. They serve no traffic: all replicas configure proxies, and the leader
# writes statuses. To use another image, name it in both `image` and `--image` below.
apiVersion: v1
kind: Namespace
metadata:
  name: portcullis
  labels:
    pod-security.kubernetes.io/enforce: restricted
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: portcullis
  namespace: portcullis
---
# The xDS endpoint, where proxies get their configuration.
apiVersion: v1
kind: Service
metadata:
  name: portcullis-xds
  namespace: portcullis
  labels:
    app.kubernetes.io/name: portcullis
spec:
  selector:
    app.kubernetes.io/name: portcullis
  ports:
    - name: xds
      port: 18000
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: portcullis
  namespace: portcullis
  labels:
    app.kubernetes.io/name: portcullis
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: portcullis
  template:
    metadata:
      labels:
        app.kubernetes.io/name: portcullis
    spec:
      serviceAccountName: portcullis
      containers:
        - name: portcullis
          image: portcullis:0.5.0
          args: [controller, --data-plane=fleet, --engine=native, "--admin=[::]:9975", --image=portcullis:0.5.0]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
          ports:
            - {name: xds, containerPort: 18000}
            - {name: admin, containerPort: 9975}
          readinessProbe:
            httpGet: {path: "/readyz?exclude=cluster", port: admin}
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /livez, port: admin}
          resources:
            requests: {cpu: 100m, memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            runAsUser: 65532
            capabilities:
              drop: [ALL]
            seccompProfile:
              type: RuntimeDefault
