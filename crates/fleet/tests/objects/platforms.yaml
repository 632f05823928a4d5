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
          annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: "portcullis-state,portcullis-spool"}
---
name: a patch for the host network needs no other field
native: true
spec:
  provider:
    type: Kubernetes
    kubernetes: {envoyDaemonSet: {patch: {value: {spec: {template: {spec: {hostNetwork: true}}}}}}}
also: [ServiceAccount/web-portcullis, Service/web-portcullis]
expect:
  DaemonSet/web-portcullis:
    spec:
      template:
        spec:
          hostNetwork: true
          dnsPolicy: ClusterFirstWithHostNet
          securityContext: {runAsNonRoot: true, sysctls: null}
          containers: [{securityContext: {capabilities: {drop: [ALL], add: [NET_BIND_SERVICE]}}}]
---
name: the default host network outlasts a patch of other fields
native: true
defaults: {hostNetwork: true}
spec:
  provider:
    type: Kubernetes
    kubernetes: {envoyDaemonSet: {patch: {value: {spec: {template: {spec: {hostUsers: true}}}}}}}
also: [ServiceAccount/web-portcullis, Service/web-portcullis]
expect:
  DaemonSet/web-portcullis:
    spec:
      template:
        spec:
          hostNetwork: true
          dnsPolicy: ClusterFirstWithHostNet
          securityContext: {runAsNonRoot: true, sysctls: null}
          containers: [{securityContext: {capabilities: {drop: [ALL], add: [NET_BIND_SERVICE]}}}]
---
name: a patch can leave the default host network
native: true
defaults: {hostNetwork: true}
spec:
  provider:
    type: Kubernetes
    kubernetes: {envoyDaemonSet: {patch: {value: {spec: {template: {spec: {hostNetwork: false}}}}}}}
also: [ServiceAccount/web-portcullis, Service/web-portcullis]
expect:
  DaemonSet/web-portcullis:
    spec:
      template:
        spec:
          hostNetwork: false
          dnsPolicy: null
          securityContext: {sysctls: [{name: net.ipv4.ip_unprivileged_port_start}]}
          containers: [{securityContext: {capabilities: {add: null}}}]
---
name: replicas prefer different nodes, also where nodes have no zone
native: true
spec:
  provider:
    type: Kubernetes
    kubernetes: {envoyDeployment: {replicas: 2, pod: {affinity: {nodeAffinity: {}}}}}
also: [ServiceAccount/web-portcullis, Service/web-portcullis]
expect:
  Deployment/web-portcullis:
    spec:
      template:
        spec:
          affinity:
            nodeAffinity: {}
            podAntiAffinity:
              preferredDuringSchedulingIgnoredDuringExecution:
                - weight: 100
                  podAffinityTerm:
                    topologyKey: kubernetes.io/hostname
                    labelSelector: {matchLabels: {portcullis.dev/fleet: gateway.web}}
---
name: a fleet without replicas has no affinity
native: true
also: [ServiceAccount/web-portcullis, Service/web-portcullis]
expect:
  Deployment/web-portcullis: {spec: {template: {spec: {affinity: null}}}}
