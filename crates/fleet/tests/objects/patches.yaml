# Kubernetes' strategic merge patch, and RFC 7396.
name: lists with keys are merged by them, others are replaced
spec:
  provider:
    type: Kubernetes
    kubernetes:
      envoyDeployment:
        pod: {tolerations: [{key: a, operator: Exists}]}
        patch:
          value:
            metadata: {labels: {more: "1"}}
            spec:
              minReadySeconds: 5
              template:
                spec:
                  tolerations: [{key: b, operator: Exists}]
                  containers:
                    - name: envoy
                      ports: [{containerPort: 80, name: http}, {containerPort: 19001, name: metrics}]
                      env: [{name: POD_NAME, $patch: delete}, {name: X, value: "1"}]
                      volumeMounts: [{mountPath: /run/portcullis, $patch: delete}]
                      resources: {$patch: replace, limits: {cpu: "1"}}
                      lifecycle: null
                    - {name: sidecar, image: "sidecar:1"}
                  volumes: [{name: portcullis-run, $retainKeys: [name, hostPath], hostPath: {path: /run}}]
also: [ConfigMap/web-portcullis, ServiceAccount/web-portcullis, Service/web-portcullis]
expect:
  Deployment/web-portcullis:
    metadata: {labels: {more: "1", portcullis.dev/fleet: gateway.web}}
    spec:
      minReadySeconds: 5
      template:
        spec:
          tolerations: [{key: b}]
          volumes: [{name: portcullis-xds}, {name: portcullis-bootstrap}, {name: portcullis-program}, {name: portcullis-run, emptyDir: null, hostPath: {path: /run}, $retainKeys: null}]
          containers:
            - name: envoy
              ports: [{containerPort: 19001, name: metrics, protocol: TCP}, {containerPort: 80, name: http}]
              env: [{name: POD_NAMESPACE}, {name: NODE_NAME}, {name: X, value: "1"}]
              volumeMounts: [{mountPath: /etc/portcullis/xds}, {mountPath: /etc/portcullis/bootstrap}, {mountPath: /opt/portcullis}]
              resources: {limits: {cpu: "1"}, requests: null, $patch: null}
              lifecycle: null
            - {name: sidecar, image: "sidecar:1"}
---
name: a list is replaced where the patch says so
spec:
  provider:
    type: Kubernetes
    kubernetes:
      envoyDeployment:
        patch: {value: {spec: {template: {spec: {initContainers: [{$patch: replace}, {name: mine, image: "mine:1"}]}}}}}
also: [ConfigMap/web-portcullis, ServiceAccount/web-portcullis, Service/web-portcullis]
expect:
  Deployment/web-portcullis: {spec: {template: {spec: {initContainers: [{name: mine, image: "mine:1"}]}}}}
---
name: a JSON merge patch replaces lists
spec:
  provider:
    type: Kubernetes
    kubernetes:
      envoyDeployment:
        patch: {type: JSONMerge, value: {spec: {template: {spec: {initContainers: null, containers: [{name: mine, image: "mine:1"}]}}}}}
also: [ConfigMap/web-portcullis, ServiceAccount/web-portcullis, Service/web-portcullis]
expect:
  Deployment/web-portcullis: {spec: {template: {spec: {initContainers: null, containers: [{name: mine, command: null}]}}}}
---
name: a patch may be a string that contains JSON
spec: {provider: {type: Kubernetes, kubernetes: {envoyService: {patch: {value: '{"spec":{"sessionAffinity":"ClientIP"}}'}}}}}
also: [ConfigMap/web-portcullis, ServiceAccount/web-portcullis, Deployment/web-portcullis]
expect:
  Service/web-portcullis: {spec: {sessionAffinity: ClientIP, type: LoadBalancer}}
---
name: identifying fields cannot be patched
spec:
  provider:
    type: Kubernetes
    kubernetes:
      envoyService: {patch: {value: {spec: {selector: {app: mine}}}}}
      envoyDeployment: {patch: {value: {spec: {template: {metadata: {labels: {portcullis.dev/fleet: mine}}}}}}}
      envoyHpa: {maxReplicas: 2, patch: {value: {metadata: {name: other}}}}
problems:
  - "spec.provider.kubernetes.envoyService.patch.value: spec.selector cannot be changed: it identifies the object"
  - "spec.provider.kubernetes.envoyDeployment.patch.value: label portcullis.dev/fleet cannot be changed: it identifies the object"
  - "spec.provider.kubernetes.envoyHpa.patch.value: metadata.name cannot be changed: it identifies the object"
---
name: invalid patches are reported by field
spec:
  provider:
    type: Kubernetes
    kubernetes:
      envoyService: {patch: {type: JSONPatch, value: {}}}
      envoyDeployment: {patch: {value: {spec: {template: {spec: {containers: [{image: "nameless:1"}]}}}}}}
      envoyHpa: {maxReplicas: 2, patch: {value: {spec: {maxReplicas: many}}}}
      envoyPDB: {minAvailable: 1, patch: {value: {spec: {$setElementOrder/x: []}}}}
problems:
  - "spec.provider.kubernetes.envoyService.patch.type: \"JSONPatch\" is neither StrategicMerge nor JSONMerge"
  - "spec.provider.kubernetes.envoyDeployment.patch.value: an entry of containers has no name"
  - "spec.provider.kubernetes.envoyHpa.patch.value: the patched object is not a valid HorizontalPodAutoscaler: invalid type: string \"many\", expected i32"
  - "spec.provider.kubernetes.envoyPDB.patch.value: the directive $setElementOrder/x is not supported"
---
name: a string that is not JSON is rejected
spec: {provider: {type: Kubernetes, kubernetes: {envoyService: {patch: {value: "spec: {}"}}}}}
problems:
  - "spec.provider.kubernetes.envoyService.patch.value: the string is not valid JSON: expected value at line 1 column 1"
