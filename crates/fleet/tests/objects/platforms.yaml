# What platforms need of the pods.
name: user and group IDs can be left to the platform, and the files are then readable by any user
platform_uids: true
also: [ConfigMap/web-portcullis, ServiceAccount/web-portcullis, Service/web-portcullis]
expect:
  Deployment/web-portcullis:
    spec:
      template:
        spec:
          securityContext: {runAsNonRoot: true, runAsUser: null, runAsGroup: null, fsGroup: null}
          initContainers: [{securityContext: {runAsUser: null, runAsGroup: null}}]
          containers: [{securityContext: {runAsUser: null, runAsGroup: null}}]
          volumes:
            - {secret: {defaultMode: 292}}
            - {configMap: {defaultMode: 292}}
            - {name: portcullis-program}
            - {name: portcullis-run}
---
name: the cluster autoscaler may discard the volumes of an Envoy pod, but not those of the user
spec:
  provider:
    type: Kubernetes
    kubernetes: {envoyDeployment: {pod: {volumes: [{name: logs, emptyDir: {}}]}}}
also: [ConfigMap/web-portcullis, ServiceAccount/web-portcullis, Service/web-portcullis]
expect:
  Deployment/web-portcullis:
    spec:
      template:
        metadata:
          annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: "portcullis-program,portcullis-run"}
---
name: the cluster autoscaler may discard the state of a native proxy
native: true
also: [ServiceAccount/web-portcullis, Service/web-portcullis]
expect:
  Deployment/web-portcullis:
    spec:
      template:
        metadata:
          annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: portcullis-state}
