apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: rich, namespace: default}
spec:
  provider:
    type: Kubernetes
    host: {envoyVersion: "1"}
    kubernetes:
      envoyDeployment:
        container:
          env:
          - name: a
            value: a
            valueFrom:
              configMapKeyRef: {key: a, name: a, optional: true}
              fieldRef: {apiVersion: a, fieldPath: a}
              fileKeyRef: {key: a, optional: true, path: a, volumeName: a}
              resourceFieldRef: {containerName: a, divisor: "10", resource: a}
              secretKeyRef: {key: a, name: a, optional: true}
          image: "a.test/b:c"
          resources: {claims: [{name: a, request: a}], limits: {key: "10"}, requests: {key: "10"}}
          securityContext:
            allowPrivilegeEscalation: true
            appArmorProfile: {localhostProfile: a, type: a}
            capabilities: {add: [a], drop: [a]}
            privileged: true
            procMount: a
            readOnlyRootFilesystem: true
            runAsGroup: 1
            runAsNonRoot: true
            runAsUser: 1
            seLinuxOptions: {level: a, role: a, type: a, user: a}
            seccompProfile: {localhostProfile: a, type: a}
            windowsOptions:
              gmsaCredentialSpec: a
              gmsaCredentialSpecName: a
              hostProcess: true
              runAsUserName: a
          volumeMounts:
          - bindMountOptions: [a]
            mountPath: a
            mountPropagation: a
            name: a
            readOnly: true
            recursiveReadOnly: a
            subPath: a
            subPathExpr: a
        initContainers:
        - args: [a]
          command: [a]
          env:
          - name: a
            value: a
            valueFrom:
              configMapKeyRef: {key: a, name: a, optional: true}
              fieldRef: {apiVersion: a, fieldPath: a}
              fileKeyRef: {key: a, optional: true, path: a, volumeName: a}
              resourceFieldRef: {containerName: a, divisor: "10", resource: a}
              secretKeyRef: {key: a, name: a, optional: true}
          envFrom:
          - {configMapRef: {name: a, optional: true}, prefix: a, secretRef: {name: a, optional: true}}
          image: a
          imagePullPolicy: a
          lifecycle:
            postStart:
              exec: {command: [a]}
              httpGet: {host: a, httpHeaders: [{name: a, value: a}], path: a, port: "10", protocol: a, scheme: a}
              sleep: {seconds: 1}
              tcpSocket: {host: a, port: "10"}
            preStop:
              exec: {command: [a]}
              httpGet: {host: a, httpHeaders: [{name: a, value: a}], path: a, port: "10", protocol: a, scheme: a}
              sleep: {seconds: 1}
              tcpSocket: {host: a, port: "10"}
            stopSignal: a
          livenessProbe:
            exec: {command: [a]}
            failureThreshold: 1
            grpc: {mode: a, port: 1, service: a}
            httpGet: {host: a, httpHeaders: [{name: a, value: a}], path: a, port: "10", protocol: a, scheme: a}
            initialDelaySeconds: 1
            periodSeconds: 1
            successThreshold: 1
            tcpSocket: {host: a, port: "10"}
            terminationGracePeriodSeconds: 1
            timeoutSeconds: 1
          name: a
          ports: [{containerPort: 1, hostIP: a, hostPort: 1, name: a, protocol: TCP}]
          readinessProbe:
            exec: {command: [a]}
            failureThreshold: 1
            grpc: {mode: a, port: 1, service: a}
            httpGet: {host: a, httpHeaders: [{name: a, value: a}], path: a, port: "10", protocol: a, scheme: a}
            initialDelaySeconds: 1
            periodSeconds: 1
            successThreshold: 1
            tcpSocket: {host: a, port: "10"}
            terminationGracePeriodSeconds: 1
            timeoutSeconds: 1
          resizePolicy: [{resourceName: a, restartPolicy: a}]
          resources: {claims: [{name: a, request: a}], limits: {key: "10"}, requests: {key: "10"}}
          restartPolicy: a
          restartPolicyRules: [{action: a, exitCodes: {operator: a, values: [1]}}]
          securityContext:
            allowPrivilegeEscalation: true
            appArmorProfile: {localhostProfile: a, type: a}
            capabilities: {add: [a], drop: [a]}
            privileged: true
            procMount: a
            readOnlyRootFilesystem: true
            runAsGroup: 1
            runAsNonRoot: true
            runAsUser: 1
            seLinuxOptions: {level: a, role: a, type: a, user: a}
            seccompProfile: {localhostProfile: a, type: a}
            windowsOptions:
              gmsaCredentialSpec: a
              gmsaCredentialSpecName: a
              hostProcess: true
              runAsUserName: a
          startupProbe:
            exec: {command: [a]}
            failureThreshold: 1
            grpc: {mode: a, port: 1, service: a}
            httpGet: {host: a, httpHeaders: [{name: a, value: a}], path: a, port: "10", protocol: a, scheme: a}
            initialDelaySeconds: 1
            periodSeconds: 1
            successThreshold: 1
            tcpSocket: {host: a, port: "10"}
            terminationGracePeriodSeconds: 1
            timeoutSeconds: 1
          stdin: true
          stdinOnce: true
          terminationMessagePath: a
          terminationMessagePolicy: a
          tty: true
          volumeDevices: [{devicePath: a, name: a}]
          volumeMounts:
          - bindMountOptions: [a]
            mountPath: a
            mountPropagation: a
            name: a
            readOnly: true
            recursiveReadOnly: a
            subPath: a
            subPathExpr: a
          workingDir: a
        name: a
        patch: {type: a, value: {a: 1}}
        pod:
          affinity:
            nodeAffinity:
              preferredDuringSchedulingIgnoredDuringExecution:
              - preference:
                  matchExpressions: [{key: a, operator: a, values: [a]}]
                  matchFields: [{key: a, operator: a, values: [a]}]
                weight: 1
              requiredDuringSchedulingIgnoredDuringExecution:
                nodeSelectorTerms:
                - matchExpressions: [{key: a, operator: a, values: [a]}]
                  matchFields: [{key: a, operator: a, values: [a]}]
            podAffinity:
              preferredDuringSchedulingIgnoredDuringExecution:
              - podAffinityTerm:
                  labelSelector:
                    matchExpressions: [{key: a, operator: a, values: [a]}]
                    matchLabels: {key: a}
                  matchLabelKeys: [a]
                  mismatchLabelKeys: [a]
                  namespaceSelector:
                    matchExpressions: [{key: a, operator: a, values: [a]}]
                    matchLabels: {key: a}
                  namespaces: [a]
                  topologyKey: a
                weight: 1
              requiredDuringSchedulingIgnoredDuringExecution:
              - labelSelector: {matchExpressions: [{key: a, operator: a, values: [a]}], matchLabels: {key: a}}
                matchLabelKeys: [a]
                mismatchLabelKeys: [a]
                namespaceSelector:
                  matchExpressions: [{key: a, operator: a, values: [a]}]
                  matchLabels: {key: a}
                namespaces: [a]
                topologyKey: a
            podAntiAffinity:
              preferredDuringSchedulingIgnoredDuringExecution:
              - podAffinityTerm:
                  labelSelector:
                    matchExpressions: [{key: a, operator: a, values: [a]}]
                    matchLabels: {key: a}
                  matchLabelKeys: [a]
                  mismatchLabelKeys: [a]
                  namespaceSelector:
                    matchExpressions: [{key: a, operator: a, values: [a]}]
                    matchLabels: {key: a}
                  namespaces: [a]
                  topologyKey: a
                weight: 1
              requiredDuringSchedulingIgnoredDuringExecution:
              - labelSelector: {matchExpressions: [{key: a, operator: a, values: [a]}], matchLabels: {key: a}}
                matchLabelKeys: [a]
                mismatchLabelKeys: [a]
                namespaceSelector:
                  matchExpressions: [{key: a, operator: a, values: [a]}]
                  matchLabels: {key: a}
                namespaces: [a]
                topologyKey: a
          annotations: {key: a}
          imagePullSecrets: [{name: a}]
          labels: {key: a}
          nodeSelector: {key: a}
          priorityClassName: a
          securityContext:
            appArmorProfile: {localhostProfile: a, type: a}
            fsGroup: 1
            fsGroupChangePolicy: a
            runAsGroup: 1
            runAsNonRoot: true
            runAsUser: 1
            seLinuxChangePolicy: a
            seLinuxOptions: {level: a, role: a, type: a, user: a}
            seccompProfile: {localhostProfile: a, type: a}
            supplementalGroups: [1]
            supplementalGroupsPolicy: a
            sysctls: [{name: a, value: a}]
            windowsOptions:
              gmsaCredentialSpec: a
              gmsaCredentialSpecName: a
              hostProcess: true
              runAsUserName: a
          tolerations: [{effect: a, key: a, operator: a, tolerationSeconds: 1, value: a}]
          topologySpreadConstraints:
          - labelSelector: {matchExpressions: [{key: a, operator: a, values: [a]}], matchLabels: {key: a}}
            matchLabelKeys: [a]
            maxSkew: 1
            minDomains: 1
            nodeAffinityPolicy: a
            nodeTaintsPolicy: a
            topologyKey: a
            whenUnsatisfiable: a
          volumes:
          - awsElasticBlockStore: {fsType: a, partition: 1, readOnly: true, volumeID: a}
            azureDisk: {cachingMode: a, diskName: a, diskURI: a, fsType: ext4, kind: a, readOnly: true}
            azureFile: {readOnly: true, secretName: a, shareName: a}
            cephfs: {monitors: [a], path: a, readOnly: true, secretFile: a, secretRef: {name: a}, user: a}
            cinder: {fsType: a, readOnly: true, secretRef: {name: a}, volumeID: a}
            configMap: {defaultMode: 1, defaultUser: 1, items: [{key: a, mode: 1, path: a, user: 1}], name: a, optional: true}
            csi:
              driver: a
              fsType: a
              nodePublishSecretRef: {name: a}
              readOnly: true
              volumeAttributes: {key: a}
            downwardAPI:
              defaultMode: 1
              defaultUser: 1
              items:
              - fieldRef: {apiVersion: a, fieldPath: a}
                user: 1
                mode: 1
                path: a
                resourceFieldRef: {containerName: a, divisor: "10", resource: a}
            emptyDir: {medium: a, mode: 1, sizeLimit: "10"}
            ephemeral:
              volumeClaimTemplate:
                metadata: {}
                spec:
                  accessModes: [a]
                  dataSource: {apiGroup: a, kind: a, name: a}
                  dataSourceRef: {apiGroup: a, kind: a, name: a, namespace: a}
                  resources: {limits: {key: "10"}, requests: {key: "10"}}
                  selector: {matchExpressions: [{key: a, operator: a, values: [a]}], matchLabels: {key: a}}
                  storageClassName: a
                  volumeAttributesClassName: a
                  volumeMode: a
                  volumeName: a
            fc: {fsType: a, lun: 1, readOnly: true, targetWWNs: [a], wwids: [a]}
            flexVolume: {driver: a, fsType: a, options: {key: a}, readOnly: true, secretRef: {name: a}}
            flocker: {datasetName: a, datasetUUID: a}
            gcePersistentDisk: {fsType: a, partition: 1, pdName: a, readOnly: true}
            gitRepo: {directory: a, repository: a, revision: a}
            glusterfs: {endpoints: a, path: a, readOnly: true}
            hostPath: {path: a, type: a}
            image: {pullPolicy: a, reference: a}
            iscsi:
              chapAuthDiscovery: true
              chapAuthSession: true
              fsType: a
              initiatorName: a
              iqn: a
              iscsiInterface: default
              lun: 1
              portals: [a]
              readOnly: true
              secretRef: {name: a}
              targetPortal: a
            name: a
            nfs: {path: a, readOnly: true, server: a}
            persistentVolumeClaim: {claimName: a, readOnly: true}
            photonPersistentDisk: {fsType: a, pdID: a}
            portworxVolume: {fsType: a, readOnly: true, volumeID: a}
            projected:
              defaultMode: 1
              defaultUser: 1
              sources:
              - clusterTrustBundle:
                  labelSelector:
                    matchExpressions: [{key: a, operator: a, values: [a]}]
                    matchLabels: {key: a}
                  name: a
                  optional: true
                  path: a
                  signerName: a
                  user: 1
                configMap: {items: [{key: a, mode: 1, path: a, user: 1}], name: a, optional: true}
                downwardAPI:
                  items:
                  - fieldRef: {apiVersion: a, fieldPath: a}
                    user: 1
                    mode: 1
                    path: a
                    resourceFieldRef: {containerName: a, divisor: "10", resource: a}
                podCertificate:
                  certificateChainPath: a
                  credentialBundlePath: a
                  keyPath: a
                  keyType: a
                  maxExpirationSeconds: 1
                  signerName: a
                  user: 1
                  userAnnotations: {key: a}
                secret: {items: [{key: a, mode: 1, path: a, user: 1}], name: a, optional: true}
                serviceAccountToken: {audience: a, expirationSeconds: 1, path: a, user: 1}
            quobyte: {group: a, readOnly: true, registry: a, tenant: a, user: a, volume: a}
            rbd:
              fsType: a
              image: a
              keyring: /etc/ceph/keyring
              monitors: [a]
              pool: rbd
              readOnly: true
              secretRef: {name: a}
              user: admin
            scaleIO:
              fsType: xfs
              gateway: a
              protectionDomain: a
              readOnly: true
              secretRef: {name: a}
              sslEnabled: true
              storageMode: ThinProvisioned
              storagePool: a
              system: a
              volumeName: a
            secret: {defaultMode: 1, defaultUser: 1, items: [{key: a, mode: 1, path: a, user: 1}], optional: true, secretName: a}
            storageos: {fsType: a, readOnly: true, secretRef: {name: a}, volumeName: a, volumeNamespace: a}
            vsphereVolume: {fsType: a, storagePolicyID: a, storagePolicyName: a, volumePath: a}
        replicas: 1
        strategy: {rollingUpdate: {maxSurge: "10", maxUnavailable: "10"}, type: a}
      envoyHpa:
        behavior:
          scaleDown:
            policies: [{periodSeconds: 1, type: a, value: 1}]
            selectPolicy: a
            stabilizationWindowSeconds: 1
            tolerance: "10"
          scaleUp:
            policies: [{periodSeconds: 1, type: a, value: 1}]
            selectPolicy: a
            stabilizationWindowSeconds: 1
            tolerance: "10"
        maxReplicas: 2
        metrics:
        - containerResource:
            container: a
            name: a
            target: {averageUtilization: 1, averageValue: "10", type: a, value: "10"}
          external:
            metric:
              name: a
              selector: {matchExpressions: [{key: a, operator: a, values: [a]}], matchLabels: {key: a}}
            target: {averageUtilization: 1, averageValue: "10", type: a, value: "10"}
          object:
            describedObject: {apiVersion: a, kind: a, name: a}
            metric:
              name: a
              selector: {matchExpressions: [{key: a, operator: a, values: [a]}], matchLabels: {key: a}}
            target: {averageUtilization: 1, averageValue: "10", type: a, value: "10"}
          pods:
            metric:
              name: a
              selector: {matchExpressions: [{key: a, operator: a, values: [a]}], matchLabels: {key: a}}
            target: {averageUtilization: 1, averageValue: "10", type: a, value: "10"}
          resource: {name: a, target: {averageUtilization: 1, averageValue: "10", type: a, value: "10"}}
          type: a
        minReplicas: 1
        name: a
        patch: {type: a, value: {a: 1}}
      envoyService:
        allocateLoadBalancerNodePorts: true
        annotations: {key: a}
        externalTrafficPolicy: Local
        labels: {key: a}
        loadBalancerClass: a
        loadBalancerIP: "192.0.2.1"
        loadBalancerSourceRanges: [192.0.2.0/24]
        name: a
        patch: {type: a, value: {a: 1}}
        type: LoadBalancer
      envoyPDB: {minAvailable: "10", name: a, patch: {type: a, value: {a: 1}}}
      envoyServiceAccount: {name: a}
      useListenerPortAsContainerPort: true
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: rich, namespace: default}
spec:
  provider:
    type: Kubernetes
    kubernetes:
      envoyDaemonSet:
        container:
          env:
          - name: a
            value: a
            valueFrom:
              configMapKeyRef: {key: a, name: a, optional: true}
              fieldRef: {apiVersion: a, fieldPath: a}
              fileKeyRef: {key: a, optional: true, path: a, volumeName: a}
              resourceFieldRef: {containerName: a, divisor: "10", resource: a}
              secretKeyRef: {key: a, name: a, optional: true}
          imageRepository: a.test/b
          resources: {claims: [{name: a, request: a}], limits: {key: "10"}, requests: {key: "10"}}
          securityContext:
            allowPrivilegeEscalation: true
            appArmorProfile: {localhostProfile: a, type: a}
            capabilities: {add: [a], drop: [a]}
            privileged: true
            procMount: a
            readOnlyRootFilesystem: true
            runAsGroup: 1
            runAsNonRoot: true
            runAsUser: 1
            seLinuxOptions: {level: a, role: a, type: a, user: a}
            seccompProfile: {localhostProfile: a, type: a}
            windowsOptions:
              gmsaCredentialSpec: a
              gmsaCredentialSpecName: a
              hostProcess: true
              runAsUserName: a
          volumeMounts:
          - bindMountOptions: [a]
            mountPath: a
            mountPropagation: a
            name: a
            readOnly: true
            recursiveReadOnly: a
            subPath: a
            subPathExpr: a
        name: a
        patch: {type: a, value: {a: 1}}
        pod:
          affinity:
            nodeAffinity:
              preferredDuringSchedulingIgnoredDuringExecution:
              - preference:
                  matchExpressions: [{key: a, operator: a, values: [a]}]
                  matchFields: [{key: a, operator: a, values: [a]}]
                weight: 1
              requiredDuringSchedulingIgnoredDuringExecution:
                nodeSelectorTerms:
                - matchExpressions: [{key: a, operator: a, values: [a]}]
                  matchFields: [{key: a, operator: a, values: [a]}]
            podAffinity:
              preferredDuringSchedulingIgnoredDuringExecution:
              - podAffinityTerm:
                  labelSelector:
                    matchExpressions: [{key: a, operator: a, values: [a]}]
                    matchLabels: {key: a}
                  matchLabelKeys: [a]
                  mismatchLabelKeys: [a]
                  namespaceSelector:
                    matchExpressions: [{key: a, operator: a, values: [a]}]
                    matchLabels: {key: a}
                  namespaces: [a]
                  topologyKey: a
                weight: 1
              requiredDuringSchedulingIgnoredDuringExecution:
              - labelSelector: {matchExpressions: [{key: a, operator: a, values: [a]}], matchLabels: {key: a}}
                matchLabelKeys: [a]
                mismatchLabelKeys: [a]
                namespaceSelector:
                  matchExpressions: [{key: a, operator: a, values: [a]}]
                  matchLabels: {key: a}
                namespaces: [a]
                topologyKey: a
            podAntiAffinity:
              preferredDuringSchedulingIgnoredDuringExecution:
              - podAffinityTerm:
                  labelSelector:
                    matchExpressions: [{key: a, operator: a, values: [a]}]
                    matchLabels: {key: a}
                  matchLabelKeys: [a]
                  mismatchLabelKeys: [a]
                  namespaceSelector:
                    matchExpressions: [{key: a, operator: a, values: [a]}]
                    matchLabels: {key: a}
                  namespaces: [a]
                  topologyKey: a
                weight: 1
              requiredDuringSchedulingIgnoredDuringExecution:
              - labelSelector: {matchExpressions: [{key: a, operator: a, values: [a]}], matchLabels: {key: a}}
                matchLabelKeys: [a]
                mismatchLabelKeys: [a]
                namespaceSelector:
                  matchExpressions: [{key: a, operator: a, values: [a]}]
                  matchLabels: {key: a}
                namespaces: [a]
                topologyKey: a
          annotations: {key: a}
          imagePullSecrets: [{name: a}]
          labels: {key: a}
          nodeSelector: {key: a}
          priorityClassName: a
          securityContext:
            appArmorProfile: {localhostProfile: a, type: a}
            fsGroup: 1
            fsGroupChangePolicy: a
            runAsGroup: 1
            runAsNonRoot: true
            runAsUser: 1
            seLinuxChangePolicy: a
            seLinuxOptions: {level: a, role: a, type: a, user: a}
            seccompProfile: {localhostProfile: a, type: a}
            supplementalGroups: [1]
            supplementalGroupsPolicy: a
            sysctls: [{name: a, value: a}]
            windowsOptions:
              gmsaCredentialSpec: a
              gmsaCredentialSpecName: a
              hostProcess: true
              runAsUserName: a
          tolerations: [{effect: a, key: a, operator: a, tolerationSeconds: 1, value: a}]
          topologySpreadConstraints:
          - labelSelector: {matchExpressions: [{key: a, operator: a, values: [a]}], matchLabels: {key: a}}
            matchLabelKeys: [a]
            maxSkew: 1
            minDomains: 1
            nodeAffinityPolicy: a
            nodeTaintsPolicy: a
            topologyKey: a
            whenUnsatisfiable: a
          volumes:
          - awsElasticBlockStore: {fsType: a, partition: 1, readOnly: true, volumeID: a}
            azureDisk: {cachingMode: a, diskName: a, diskURI: a, fsType: ext4, kind: a, readOnly: true}
            azureFile: {readOnly: true, secretName: a, shareName: a}
            cephfs: {monitors: [a], path: a, readOnly: true, secretFile: a, secretRef: {name: a}, user: a}
            cinder: {fsType: a, readOnly: true, secretRef: {name: a}, volumeID: a}
            configMap: {defaultMode: 1, defaultUser: 1, items: [{key: a, mode: 1, path: a, user: 1}], name: a, optional: true}
            csi:
              driver: a
              fsType: a
              nodePublishSecretRef: {name: a}
              readOnly: true
              volumeAttributes: {key: a}
            downwardAPI:
              defaultMode: 1
              defaultUser: 1
              items:
              - fieldRef: {apiVersion: a, fieldPath: a}
                user: 1
                mode: 1
                path: a
                resourceFieldRef: {containerName: a, divisor: "10", resource: a}
            emptyDir: {medium: a, mode: 1, sizeLimit: "10"}
            ephemeral:
              volumeClaimTemplate:
                metadata: {}
                spec:
                  accessModes: [a]
                  dataSource: {apiGroup: a, kind: a, name: a}
                  dataSourceRef: {apiGroup: a, kind: a, name: a, namespace: a}
                  resources: {limits: {key: "10"}, requests: {key: "10"}}
                  selector: {matchExpressions: [{key: a, operator: a, values: [a]}], matchLabels: {key: a}}
                  storageClassName: a
                  volumeAttributesClassName: a
                  volumeMode: a
                  volumeName: a
            fc: {fsType: a, lun: 1, readOnly: true, targetWWNs: [a], wwids: [a]}
            flexVolume: {driver: a, fsType: a, options: {key: a}, readOnly: true, secretRef: {name: a}}
            flocker: {datasetName: a, datasetUUID: a}
            gcePersistentDisk: {fsType: a, partition: 1, pdName: a, readOnly: true}
            gitRepo: {directory: a, repository: a, revision: a}
            glusterfs: {endpoints: a, path: a, readOnly: true}
            hostPath: {path: a, type: a}
            image: {pullPolicy: a, reference: a}
            iscsi:
              chapAuthDiscovery: true
              chapAuthSession: true
              fsType: a
              initiatorName: a
              iqn: a
              iscsiInterface: default
              lun: 1
              portals: [a]
              readOnly: true
              secretRef: {name: a}
              targetPortal: a
            name: a
            nfs: {path: a, readOnly: true, server: a}
            persistentVolumeClaim: {claimName: a, readOnly: true}
            photonPersistentDisk: {fsType: a, pdID: a}
            portworxVolume: {fsType: a, readOnly: true, volumeID: a}
            projected:
              defaultMode: 1
              defaultUser: 1
              sources:
              - clusterTrustBundle:
                  labelSelector:
                    matchExpressions: [{key: a, operator: a, values: [a]}]
                    matchLabels: {key: a}
                  name: a
                  optional: true
                  path: a
                  signerName: a
                  user: 1
                configMap: {items: [{key: a, mode: 1, path: a, user: 1}], name: a, optional: true}
                downwardAPI:
                  items:
                  - fieldRef: {apiVersion: a, fieldPath: a}
                    user: 1
                    mode: 1
                    path: a
                    resourceFieldRef: {containerName: a, divisor: "10", resource: a}
                podCertificate:
                  certificateChainPath: a
                  credentialBundlePath: a
                  keyPath: a
                  keyType: a
                  maxExpirationSeconds: 1
                  signerName: a
                  user: 1
                  userAnnotations: {key: a}
                secret: {items: [{key: a, mode: 1, path: a, user: 1}], name: a, optional: true}
                serviceAccountToken: {audience: a, expirationSeconds: 1, path: a, user: 1}
            quobyte: {group: a, readOnly: true, registry: a, tenant: a, user: a, volume: a}
            rbd:
              fsType: a
              image: a
              keyring: /etc/ceph/keyring
              monitors: [a]
              pool: rbd
              readOnly: true
              secretRef: {name: a}
              user: admin
            scaleIO:
              fsType: xfs
              gateway: a
              protectionDomain: a
              readOnly: true
              secretRef: {name: a}
              sslEnabled: true
              storageMode: ThinProvisioned
              storagePool: a
              system: a
              volumeName: a
            secret: {defaultMode: 1, defaultUser: 1, items: [{key: a, mode: 1, path: a, user: 1}], optional: true, secretName: a}
            storageos: {fsType: a, readOnly: true, secretRef: {name: a}, volumeName: a, volumeNamespace: a}
            vsphereVolume: {fsType: a, storagePolicyID: a, storagePolicyName: a, volumePath: a}
        strategy: {rollingUpdate: {maxSurge: "10", maxUnavailable: "10"}, type: a}
      envoyPDB: {maxUnavailable: "10", name: a, patch: {type: a, value: {a: 1}}}
