{{- if (.Values.mesh).enabled }}
{{- if or (not (include "portcullis.isFleet" .)) (include "portcullis.isEnvoy" .) }}
{{- fail "mesh.enabled needs fleets of native proxies: set dataPlane=fleet and fleet.engine=native." }}
{{- end }}
{{- if or .Values.watchNamespaces .Values.watchNamespaceSelector }}
{{- fail "mesh.enabled needs all namespaces: remove watchNamespaces and watchNamespaceSelector." }}
{{- end }}
{{- $name := include "portcullis.name" . }}
{{- $xds := .Values.fleet.xdsAddress | default (printf "%s-xds.%s.svc:%d" $name .Release.Namespace (int .Values.fleet.xdsPort)) }}
# It has no permissions. Grant the agent's privileges to it alone, for example with an SCC of OpenShift.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-mesh
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "portcullis.labels" . | nindent 4 }}
automountServiceAccountToken: false
---
# On each node, a proxy for the routes whose parent is a Service, and an agent that redirects the pods' connections to it.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ $name }}-mesh
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "portcullis.meshSelector" . | nindent 4 }}
    {{- include "portcullis.labels" . | nindent 4 }}
spec:
  # The new agent takes over the old one's sockets, so both must run at once.
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      {{- include "portcullis.meshSelector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "portcullis.meshSelector" . | nindent 8 }}
        portcullis.dev/mesh: disabled
        # `portcullis status --mesh` finds the pods by it.
        portcullis.dev/component: mesh-proxy
        {{- with .Values.commonLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/path: /metrics
        prometheus.io/port: "19001"
    spec:
      serviceAccountName: {{ $name }}-mesh
      # The API server copies the name to this older field. Unless Helm owns both, a rollback would leave them set.
      serviceAccount: {{ $name }}-mesh
      # The agent finds a pod's network namespace through the pod's processes.
      hostPID: true
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The proxy's drain, and a margin.
      terminationGracePeriodSeconds: 90
      securityContext:
        {{- if not .Values.platformUIDs }}
        fsGroup: 65532
        {{- end }}
        {{- with .Values.mesh.seLinuxOptions }}
        seLinuxOptions:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        seccompProfile:
          type: RuntimeDefault
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.mesh.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.mesh.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.mesh.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: agent
          image: {{ include "portcullis.image" . }}
          {{- with .Values.image.pullPolicy }}
          imagePullPolicy: {{ . }}
          {{- end }}
          args:
            - mesh-agent
            - --socket=/run/portcullis-mesh/agent.sock
            - --handover-dir=/var/run/portcullis-mesh-handover
          terminationMessagePolicy: FallbackToLogsOnError
          {{- with .Values.mesh.agentResources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            runAsUser: 0
            # The runtimes' default profile denies access to the namespaces of processes that have another profile.
            appArmorProfile: {type: Unconfined}
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              # To enter a pod's network namespace, to add rules there, and to open it through /proc.
              add: [SYS_ADMIN, NET_ADMIN, SYS_PTRACE]
          volumeMounts:
            - {name: socket, mountPath: /run/portcullis-mesh}
            - {name: handover, mountPath: /var/run/portcullis-mesh-handover}
        - name: proxy
          image: {{ include "portcullis.image" . }}
          {{- with .Values.image.pullPolicy }}
          imagePullPolicy: {{ . }}
          {{- end }}
          args:
            - proxy
            - {{ printf "--controller=%s" $xds | quote }}
            - --certificates=/etc/portcullis/xds
            - --node-id=$(NODE_NAME)
            - --cluster=mesh/
            - --state-dir=/var/lib/portcullis
            - --admin=[::]:19001
            - --node=$(NODE_NAME)
            - --mesh-agent=/run/portcullis-mesh/agent.sock
            - --drain-delay=10s
            - --drain-timeout=50s
            {{- with .Values.mesh.extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          ports:
            - {name: observed, containerPort: 19001}
          startupProbe:
            httpGet: {path: /livez, port: observed}
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 120
          # The agent keeps redirecting to a proxy that hangs.
          livenessProbe:
            httpGet: {path: /livez, port: observed}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          readinessProbe:
            httpGet: {path: /readyz, port: observed}
            periodSeconds: 5
            timeoutSeconds: 2
            failureThreshold: 2
          terminationMessagePolicy: FallbackToLogsOnError
          {{- with .Values.mesh.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            runAsNonRoot: true
            {{- if not .Values.platformUIDs }}
            # Not the 65532 of many images: with hostPID, it could read the processes of other pods that have its UID.
            runAsUser: 61580
            runAsGroup: 65532
            {{- end }}
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: socket, mountPath: /run/portcullis-mesh}
            - {name: xds, mountPath: /etc/portcullis/xds, readOnly: true}
            - {name: state, mountPath: /var/lib/portcullis}
      volumes:
        - name: socket
          emptyDir: {}
        - name: handover
          hostPath: {path: /var/run/portcullis-mesh-handover, type: DirectoryOrCreate}
        # The controller writes this Secret. Its mode is 0440, or 0444 for a pod that may have no fsGroup.
        - name: xds
          secret: {secretName: {{ $name }}-xds-mesh, defaultMode: {{ if .Values.platformUIDs }}292{{ else }}288{{ end }}}
        - name: state
          emptyDir: {medium: Memory}
{{- end }}
