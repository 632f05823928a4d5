# A fleet's defaults, without an EnvoyProxy.
name: an Envoy runs with least privilege
labels: {team: edge}
annotations: {example.com/note: "1"}
ports: ["80", "443", "53/UDP"]
also: [ConfigMap/web-portcullis]
expect:
  ServiceAccount/web-portcullis:
    automountServiceAccountToken: false
    metadata:
      namespace: edge
      ownerReferences: [{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, name: web, uid: "1234", controller: true}]
      labels:
        team: edge
        app.kubernetes.io/managed-by: portcullis
        gateway.networking.k8s.io/gateway-name: web
        gateway.networking.k8s.io/gateway-class-name: portcullis
        portcullis.dev/fleet: gateway.web
      annotations: {example.com/note: "1"}
  Service/web-portcullis:
    metadata: {labels: {team: edge}, annotations: {example.com/note: "1"}}
    spec:
      type: LoadBalancer
      externalTrafficPolicy: Local
      ipFamilyPolicy: PreferDualStack
      ipFamilies: null
      loadBalancerIP: null
      selector: {portcullis.dev/fleet: gateway.web}
      ports:
        - {name: udp-53, port: 53, protocol: UDP, targetPort: 53}
        - {name: tcp-80, port: 80, protocol: TCP, targetPort: 80}
        - {name: tcp-443, port: 443, protocol: TCP, targetPort: 443}
  Deployment/web-portcullis:
    spec:
      replicas: null
      strategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 0, maxSurge: 25%}}
      selector: {matchLabels: {portcullis.dev/fleet: gateway.web}}
      template:
        metadata:
          labels: {team: edge, portcullis.dev/fleet: gateway.web, gateway.networking.k8s.io/gateway-name: web}
          annotations:
            example.com/note: "1"
            prometheus.io/scrape: "true"
            prometheus.io/path: /metrics
            prometheus.io/port: "19001"
            portcullis.dev/bootstrap: 44136fa355b3678a
        spec:
          serviceAccountName: web-portcullis
          automountServiceAccountToken: false
          enableServiceLinks: false
          terminationGracePeriodSeconds: 90
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            seccompProfile: {type: RuntimeDefault}
            sysctls: [{name: net.ipv4.ip_unprivileged_port_start, value: "0"}]
          volumes:
            - {name: portcullis-xds, secret: {secretName: web-xds, defaultMode: 288}}
            - {name: portcullis-bootstrap, configMap: {name: web-portcullis, defaultMode: 288}}
            - {name: portcullis-program, emptyDir: {}}
            - {name: portcullis-run, emptyDir: {medium: Memory}}
          topologySpreadConstraints:
            - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway, matchLabelKeys: [pod-template-hash]}
            - {topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway, matchLabelKeys: [pod-template-hash]}
          initContainers:
            - {name: portcullis-drain, image: "portcullis:1", args: [install, /opt/portcullis]}
          containers:
            - name: envoy
              image: docker.io/envoyproxy/envoy:distroless-v1.40.2
              command: [envoy]
              args:
                - --config-path
                - /etc/portcullis/bootstrap/bootstrap.json
                - --service-cluster
                - edge/web
                - --service-node
                - $(POD_NAMESPACE)/$(POD_NAME)
                - --log-level
                - warn
                - --component-log-level
                - misc:error,oauth2:critical
                - --drain-time-s
                - "60"
                - --cpuset-threads
                - --disable-hot-restart
                - --ignore-unknown-dynamic-fields
              lifecycle:
                preStop:
                  exec:
                    command: [/opt/portcullis/portcullis, drain, --admin, /run/portcullis/admin.sock, --delay, 0s, --at-least, 10s, --at-most, 60s]
              ports: [{name: observed, containerPort: 19001, protocol: TCP}]
              startupProbe: {httpGet: {path: /livez, port: 19001}, periodSeconds: 1, failureThreshold: 120}
              readinessProbe: {httpGet: {path: /readyz, port: 19001}, periodSeconds: 5, failureThreshold: 2}
              livenessProbe: {httpGet: {path: /livez, port: 19001}, periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 6}
              resources: {requests: {cpu: 100m, memory: 512Mi}}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                runAsNonRoot: true
                privileged: null
                capabilities: {drop: [ALL], add: null}
                seccompProfile: {type: RuntimeDefault}
              volumeMounts:
                - {name: portcullis-xds, mountPath: /etc/portcullis/xds, readOnly: true}
                - {name: portcullis-bootstrap, mountPath: /etc/portcullis/bootstrap, readOnly: true}
                - {name: portcullis-program, mountPath: /opt/portcullis, readOnly: true}
                - {name: portcullis-run, mountPath: /run/portcullis}
---
name: the native proxy needs no bootstrap and drains itself
native: true
also: [ServiceAccount/web-portcullis, Service/web-portcullis]
expect:
  Deployment/web-portcullis:
    spec:
      template:
        metadata: {annotations: {portcullis.dev/bootstrap: null}}
        spec:
          initContainers: null
          volumes: [{name: portcullis-xds}, {name: portcullis-state, emptyDir: {medium: Memory}}, {name: portcullis-spool, emptyDir: {sizeLimit: 5Gi}}]
          containers:
            - name: portcullis
              image: portcullis:1
              command: null
              args: [proxy, --drain-delay, 10s, --drain-timeout, 50s]
              lifecycle: null
              resources: {requests: {cpu: 100m, memory: 128Mi}}
              volumeMounts: [{mountPath: /etc/portcullis/xds}, {mountPath: /var/lib/portcullis}, {mountPath: /var/tmp}]
---
name: a class that merges its Gateways owns their fleet
merged: true
also: [ConfigMap/gateways-portcullis, ServiceAccount/gateways-portcullis, Deployment/gateways-portcullis]
expect:
  Service/gateways-portcullis:
    metadata:
      namespace: portcullis
      ownerReferences: [{kind: GatewayClass, name: portcullis}]
      labels: {gateway.networking.k8s.io/gateway-name: null, portcullis.dev/fleet: class.portcullis}
    spec: {selector: {portcullis.dev/fleet: class.portcullis}}
---
name: a Gateway without listeners has no Service, which would need a port
ports: []
also: [ConfigMap/web-portcullis, ServiceAccount/web-portcullis, Deployment/web-portcullis]
---
name: the health port avoids listener ports
ports: ["19001", "19002/UDP"]
also: [ConfigMap/web-portcullis, ServiceAccount/web-portcullis, Service/web-portcullis]
expect:
  Deployment/web-portcullis:
    spec: {template: {spec: {containers: [{readinessProbe: {httpGet: {port: 19003}}}]}}}
---
name: long names are truncated and hashed, in labels as well
gateway: a23456789b23456789c23456789d23456789e23456789f23456789
also:
  - ConfigMap/a23456789b23456789c23456789d23456789e23456789f23456789-602f2a31
  - ServiceAccount/a23456789b23456789c23456789d23456789e23456789f23456789-602f2a31
  - Deployment/a23456789b23456789c23456789d23456789e23456789f23456789-602f2a31
expect:
  Service/a23456789b23456789c23456789d23456789e23456789f23456789-602f2a31:
    metadata: {labels: {gateway.networking.k8s.io/gateway-name: a23456789b23456789c23456789d23456789e23456789f23456789}}
---
name: a Gateway that asks for one address asks the load balancer for it
addresses: [192.0.2.7]
also: [ConfigMap/web-portcullis, ServiceAccount/web-portcullis, Deployment/web-portcullis]
expect:
  Service/web-portcullis: {spec: {loadBalancerIP: 192.0.2.7}}
