{{- $fleet := include "portcullis.isFleet" . }}
{{- $mounts := .Values.extraVolumeMounts | default list }}
{{- $volumes := .Values.extraVolumes | default list }}
{{- $needsSpool := not $fleet }}
{{- range $mounts }}
{{- if eq .mountPath "/var/tmp" }}
{{- $needsSpool = false }}
{{- end }}
{{- end }}
{{- if $needsSpool }}
{{- $mounts = append $mounts (dict "name" "portcullis-spool" "mountPath" "/var/tmp") }}
{{- $volumes = append $volumes (dict "name" "portcullis-spool" "emptyDir" (dict "sizeLimit" "5Gi")) }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "portcullis.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "portcullis.selector" . | nindent 4 }}
    {{- include "portcullis.labels" . | nindent 4 }}
spec:
  {{- if $fleet }}
  replicas: {{ .Values.replicas }}
  {{- else }}
  replicas: 1
  # Two pods cannot bind the same host port.
  strategy:
    type: Recreate
  {{- end }}
  selector:
    matchLabels:
      {{- include "portcullis.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "portcullis.selector" . | nindent 8 }}
        {{- with merge (dict) (.Values.podLabels | default dict) (.Values.commonLabels | default dict) }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "portcullis.name" . }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- if not $fleet }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      terminationGracePeriodSeconds: 75
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: portcullis
          image: {{ include "portcullis.image" . }}
          {{- with .Values.image.pullPolicy }}
          imagePullPolicy: {{ . }}
          {{- end }}
          args:
            {{- include "portcullis.arguments" . | nindent 12 }}
          env:
            {{- if not $fleet }}
            - name: HOST_IPS
              valueFrom: {fieldRef: {fieldPath: status.hostIPs}}
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            {{- end }}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- if $fleet }}
          ports:
            - {name: xds, containerPort: {{ .Values.fleet.xdsPort }}}
            - {name: admin, containerPort: 9975}
          {{- else if (.Values.podMonitor).create }}
          ports:
            - {name: admin, containerPort: 9975}
          {{- end }}
          readinessProbe:
            httpGet: {{ if $fleet }}{path: "/readyz?exclude=cluster", port: admin}{{ else }}{host: 127.0.0.1, path: "/readyz?exclude=cluster", port: 9975}{{ end }}
            periodSeconds: 2
          livenessProbe:
            httpGet: {{ if $fleet }}{path: /livez, port: admin}{{ else }}{host: 127.0.0.1, path: /livez, port: 9975}{{ end }}
          {{- /* Helm would merge a default in values.yaml, and so put a request above a lower limit. */}}
          resources:
            {{- toYaml (.Values.resources | default (dict "requests" (dict "cpu" "100m" "memory" "128Mi"))) | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              {{- if not $fleet }}
              add: [NET_BIND_SERVICE]
              {{- end }}
            {{- if $fleet }}
            runAsNonRoot: true
            {{- if not .Values.platformUIDs }}
            runAsUser: 65532
            {{- end }}
            {{- end }}
            seccompProfile:
              type: RuntimeDefault
          {{- with $mounts }}
          volumeMounts:
            {{- toYaml . | nindent 12 }}
          {{- end }}
      {{- with $volumes }}
      volumes:
        {{- toYaml . | nindent 8 }}
      {{- end }}
