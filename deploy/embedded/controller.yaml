# Alternative to ../controller.yaml: one controller that serves traffic itself, on the host network. Name a
# release's image, or your own, in `image` below.
apiVersion: v1
kind: Namespace
metadata:
  name: portcullis
  labels:
    # Needed for the host network.
    pod-security.kubernetes.io/enforce: privileged
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: portcullis
  namespace: portcullis
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: portcullis
  namespace: portcullis
  labels:
    app.kubernetes.io/name: portcullis
spec:
  replicas: 1
  # Two pods cannot bind the same host port.
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: portcullis
  template:
    metadata:
      labels:
        app.kubernetes.io/name: portcullis
    spec:
      serviceAccountName: portcullis
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      terminationGracePeriodSeconds: 75
      containers:
        - name: portcullis
          image: portcullis:0.5.0
          args: [controller, --node-address=$(HOST_IPS), --node=$(NODE_NAME)]
          env:
            - name: HOST_IPS
              valueFrom: {fieldRef: {fieldPath: status.hostIPs}}
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
          readinessProbe:
            httpGet: {host: 127.0.0.1, path: "/readyz?exclude=cluster", port: 9975}
            periodSeconds: 2
          livenessProbe:
            httpGet: {host: 127.0.0.1, path: /livez, port: 9975}
          resources:
            requests: {cpu: 100m, memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              # For ports below 1024. The sysctl that fleets use is not allowed on the host network.
              add: [NET_BIND_SERVICE]
            seccompProfile:
              type: RuntimeDefault
          volumeMounts:
            - {name: portcullis-spool, mountPath: /var/tmp}
      volumes:
        - {name: portcullis-spool, emptyDir: {sizeLimit: 5Gi}}
