# Every field of an EnvoyProxy that is about the fleet.
name: Service settings
spec:
  provider:
    type: Kubernetes
    kubernetes:
      envoyService:
        type: LoadBalancer
        name: front
        labels: {a: b}
        annotations: {c: d}
        externalTrafficPolicy: Cluster
        loadBalancerClass: example.com/lb
        loadBalancerIP: 192.0.2.1
        loadBalancerSourceRanges: [198.51.100.0/24]
        allocateLoadBalancerNodePorts: false
  ipFamily: DualStack
addresses: [192.0.2.9]
also: [ConfigMap/web-portcullis, ServiceAccount/web-portcullis, Deployment/web-portcullis]
expect:
  Service/front:
    metadata: {labels: {a: b, portcullis.dev/fleet: gateway.web}, annotations: {c: d}}
    spec:
      externalTrafficPolicy: Cluster
      loadBalancerClass: example.com/lb
      loadBalancerIP: 192.0.2.1
      loadBalancerSourceRanges: [198.51.100.0/24]
      allocateLoadBalancerNodePorts: false
      ipFamilyPolicy: RequireDualStack
      ipFamilies: [IPv4, IPv6]
---
name: a ClusterIP Service has no externalTrafficPolicy
spec: {ipFamily: IPv6, provider: {type: Kubernetes, kubernetes: {envoyService: {type: ClusterIP}}}}
also: [ConfigMap/web-portcullis, ServiceAccount/web-portcullis, Deployment/web-portcullis]
expect:
  Service/web-portcullis:
    spec: {type: ClusterIP, externalTrafficPolicy: null, ipFamilyPolicy: SingleStack, ipFamilies: [IPv6]}
---
name: PreferDualStack leaves the families to the cluster
spec: {ipFamily: PreferDualStack}
also: [ConfigMap/web-portcullis, ServiceAccount/web-portcullis, Deployment/web-portcullis]
expect:
  Service/web-portcullis:
    spec: {ipFamilyPolicy: PreferDualStack, ipFamilies: null}
---
name: a patch sets node ports, matched by port and protocol
ports: ["80", "53", "53/UDP"]
spec:
  ipFamily: IPv4
  provider:
    type: Kubernetes
    kubernetes:
      envoyService:
        type: NodePort
        patch: {value: {spec: {ports: [{port: 80, nodePort: 30080}, {port: 53, protocol: UDP, nodePort: 30053}]}}}
also: [ConfigMap/web-portcullis, ServiceAccount/web-portcullis, Deployment/web-portcullis]
expect:
  Service/web-portcullis:
    spec:
      type: NodePort
      externalTrafficPolicy: Local
      ipFamilies: [IPv4]
      ports:
        - {name: tcp-53, port: 53, protocol: TCP, nodePort: null}
        - {name: udp-53, port: 53, protocol: UDP, nodePort: 30053}
        - {name: tcp-80, port: 80, nodePort: 30080, targetPort: 80}
---
name: Deployment settings
spec:
  concurrency: 4
  extraArgs: [--disable-extensions, envoy.filters.http.lua]
  logging: {level: {default: info, upstream: debug, admin: "off"}}
  shutdown: {drainTimeout: 5m, minDrainDuration: 30s, healthCheckFailureDelay: 1s500ms}
  provider:
    type: Kubernetes
    kubernetes:
      envoyServiceAccount: {name: proxies}
      useListenerPortAsContainerPort: true
      envoyDeployment:
        name: proxies
        replicas: 3
        strategy: {type: Recreate}
        initContainers: [{name: first, image: "busybox:1"}]
        pod:
          labels: {pod: label, portcullis.dev/fleet: mine}
          annotations: {pod: annotation, prometheus.io/scrape: "false"}
          securityContext: {runAsUser: 1000}
          affinity: {nodeAffinity: {}}
          tolerations: [{key: edge, operator: Exists}]
          imagePullSecrets: [{name: registry}]
          nodeSelector: {edge: "true"}
          priorityClassName: high
          topologySpreadConstraints: [{topologyKey: rack, maxSkew: 1, whenUnsatisfiable: DoNotSchedule}]
          volumes: [{name: certs, secret: {secretName: certs}}]
        container:
          imageRepository: registry.example.com:5000/envoy
          env: [{name: A, value: "1"}, {name: POD_NAME, value: mine}]
          resources: {limits: {cpu: "2"}}
          securityContext: {readOnlyRootFilesystem: false}
          volumeMounts: [{name: certs, mountPath: /certs}]
also: [ConfigMap/web-portcullis, Service/web-portcullis]
expect:
  ServiceAccount/proxies: {automountServiceAccountToken: false}
  Deployment/proxies:
    metadata: {labels: {pod: null}}
    spec:
      replicas: 3
      strategy: {type: Recreate, rollingUpdate: null}
      template:
        metadata:
          labels: {pod: label, portcullis.dev/fleet: gateway.web}
          annotations: {pod: annotation, prometheus.io/scrape: "false", prometheus.io/path: /metrics}
        spec:
          serviceAccountName: proxies
          terminationGracePeriodSeconds: 331
          securityContext: {runAsUser: 1000, runAsNonRoot: true, sysctls: [{value: "0"}]}
          affinity: {nodeAffinity: {}}
          tolerations: [{key: edge, operator: Exists}]
          imagePullSecrets: [{name: registry}]
          nodeSelector: {edge: "true"}
          priorityClassName: high
          topologySpreadConstraints: [{topologyKey: rack, maxSkew: 1, whenUnsatisfiable: DoNotSchedule}]
          volumes:
            - {name: portcullis-xds}
            - {name: portcullis-bootstrap}
            - {name: portcullis-program}
            - {name: portcullis-run}
            - {name: certs, secret: {secretName: certs}}
          initContainers: [{name: portcullis-drain}, {name: first, image: "busybox:1"}]
          containers:
            - image: registry.example.com:5000/envoy:distroless-v1.40.2
              args:
                - --config-path
                - /etc/portcullis/bootstrap/bootstrap.json
                - --service-cluster
                - edge/web
                - --service-node
                - $(POD_NAMESPACE)/$(POD_NAME)
                - --log-level
                - info
                - --component-log-level
                - admin:off,upstream:debug,misc:error,oauth2:critical
                - --drain-time-s
                - "300"
                - --concurrency
                - "4"
                - --disable-hot-restart
                - --ignore-unknown-dynamic-fields
                - --disable-extensions
                - envoy.filters.http.lua
              env:
                - {name: POD_NAME, value: mine}
                - {name: POD_NAMESPACE}
                - {name: NODE_NAME}
                - {name: A, value: "1"}
              lifecycle:
                preStop:
                  exec:
                    command: [/opt/portcullis/portcullis, drain, --admin, /run/portcullis/admin.sock, --delay, 1s500ms, --at-least, 30s, --at-most, 300s]
              resources: {limits: {cpu: "2"}, requests: null}
              securityContext: {readOnlyRootFilesystem: false, allowPrivilegeEscalation: false}
              volumeMounts:
                - {mountPath: /etc/portcullis/xds}
                - {mountPath: /etc/portcullis/bootstrap}
                - {mountPath: /opt/portcullis}
                - {mountPath: /run/portcullis}
                - {mountPath: /certs, name: certs}
---
name: a DaemonSet has no replicas
spec:
  provider:
    type: Kubernetes
    kubernetes:
      envoyDaemonSet:
        name: everywhere
        strategy: {type: OnDelete}
        pod: {nodeSelector: {edge: "true"}}
        container: {image: "example.com/envoy:1"}
        patch: {value: {spec: {template: {spec: {hostNetwork: true, securityContext: {sysctls: null}}}}}}
also: [ConfigMap/web-portcullis, ServiceAccount/web-portcullis, Service/web-portcullis]
expect:
  DaemonSet/everywhere:
    spec:
      updateStrategy: {type: OnDelete}
      template: {spec: {hostNetwork: true, nodeSelector: {edge: "true"}, securityContext: {sysctls: null, runAsUser: 65532}, containers: [{image: "example.com/envoy:1"}]}}
---
name: an autoscaler decides how many pods there are
spec:
  provider:
    type: Kubernetes
    kubernetes:
      envoyDeployment: {name: proxies, replicas: 3}
      envoyHpa: {name: scaler, minReplicas: 2, maxReplicas: 9, behavior: {scaleDown: {stabilizationWindowSeconds: 60}}}
      envoyPDB: {name: budget, minAvailable: 1}
also: [ConfigMap/web-portcullis, ServiceAccount/web-portcullis, Service/web-portcullis]
expect:
  Deployment/proxies: {spec: {replicas: null}}
  HorizontalPodAutoscaler/scaler:
    apiVersion: autoscaling/v2
    spec:
      scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: proxies}
      minReplicas: 2
      maxReplicas: 9
      metrics: [{type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 80}}}]
      behavior: {scaleDown: {stabilizationWindowSeconds: 60}}
  PodDisruptionBudget/budget:
    apiVersion: policy/v1
    spec: {minAvailable: 1, maxUnavailable: null, selector: {matchLabels: {portcullis.dev/fleet: gateway.web}}}
---
name: configured metrics replace the default, and a percentage is kept
spec:
  provider:
    type: Kubernetes
    kubernetes:
      envoyHpa: {maxReplicas: 2, metrics: [{type: Resource, resource: {name: memory, target: {type: Utilization, averageUtilization: 50}}}], patch: {value: {spec: {maxReplicas: 4}}}}
      envoyPDB: {maxUnavailable: 25%, patch: {type: JSONMerge, value: {spec: {unhealthyPodEvictionPolicy: AlwaysAllow}}}}
also: [ConfigMap/web-portcullis, ServiceAccount/web-portcullis, Service/web-portcullis, Deployment/web-portcullis]
expect:
  HorizontalPodAutoscaler/web-portcullis:
    spec: {maxReplicas: 4, minReplicas: null, metrics: [{resource: {name: memory}}]}
  PodDisruptionBudget/web-portcullis: {spec: {maxUnavailable: 25%, unhealthyPodEvictionPolicy: AlwaysAllow}}
---
name: a configured image is used as is
spec: {provider: {type: Kubernetes, kubernetes: {envoyDeployment: {container: {image: "example.com/envoy@sha256:0000000000000000000000000000000000000000000000000000000000000000"}}}}}
also: [ConfigMap/web-portcullis, ServiceAccount/web-portcullis, Service/web-portcullis]
expect:
  Deployment/web-portcullis:
    spec: {template: {spec: {containers: [{image: "example.com/envoy@sha256:0000000000000000000000000000000000000000000000000000000000000000"}]}}}
---
name: the minimum drain time is capped by the timeout
native: true
spec: {concurrency: 2, shutdown: {drainTimeout: 4s}, logging: {level: {default: critical, upstream: debug}}}
also: [ServiceAccount/web-portcullis, Service/web-portcullis]
expect:
  Deployment/web-portcullis:
    spec: {template: {spec: {terminationGracePeriodSeconds: 34, containers: [{args: [proxy, --drain-delay, 4s, --drain-timeout, 0s, --workers, "2", --log, error]}]}}}
---
name: provider.kubernetes is ignored for the Host provider
spec: {provider: {type: Host, kubernetes: {envoyDeployment: {replicas: 7}}}}
also: [ConfigMap/web-portcullis, ServiceAccount/web-portcullis, Service/web-portcullis]
expect:
  Deployment/web-portcullis: {spec: {replicas: null}}
