{{/* The release's name, as the overrides change it. */}}
{{- define "portcullis.fullName" -}}
{{- if .Values.fullnameOverride }}{{ .Values.fullnameOverride }}
{{- else if contains (.Values.nameOverride | default "") .Release.Name }}{{ .Release.Name }}
{{- else }}{{ .Release.Name }}-{{ .Values.nameOverride }}
{{- end }}
{{- end }}

{{/* The name of the release's objects. */}}
{{- define "portcullis.name" -}}
{{ include "portcullis.fullName" . | trunc 40 | trimSuffix "-" }}
{{- end }}

{{/* The name of cluster-scoped objects. It differs between releases of the same name in different namespaces. */}}
{{- define "portcullis.clusterName" -}}
{{- if eq (include "portcullis.fullName" .) .Release.Namespace }}{{ include "portcullis.name" . }}{{ else }}{{ .Release.Namespace }}-{{ include "portcullis.name" . }}{{ end }}
{{- end }}

{{- define "portcullis.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ with .Values.image.digest }}@{{ . }}{{ end }}
{{- end }}

{{- define "portcullis.isFleet" -}}
{{- if eq .Values.dataPlane "fleet" }}true{{ end }}
{{- end }}

{{- define "portcullis.isEnvoy" -}}
{{- if and (eq .Values.dataPlane "fleet") (eq .Values.fleet.engine "envoy") }}true{{ end }}
{{- end }}

{{/* The GatewayClass. */}}
{{- define "portcullis.class" -}}
{{- $default := ternary "portcullis-envoy" "portcullis" (eq (include "portcullis.isEnvoy" .) "true") }}
{{- if .Values.ownControllerName }}{{ $default = include "portcullis.clusterName" . }}{{ end }}
{{- .Values.gatewayClass.name | default $default }}
{{- end }}

{{/* The controllerName of the GatewayClass. */}}
{{- define "portcullis.classController" -}}
{{- $builtIn := ternary "portcullis.dev/envoy-gateway-controller" "portcullis.dev/gateway-controller" (eq (include "portcullis.isEnvoy" .) "true") }}
{{- if has .Values.ownControllerName (list "portcullis.dev/gateway-controller" "portcullis.dev/envoy-gateway-controller" "portcullis.dev/ingress-controller" "k8s.io/ingress-nginx") }}
{{- fail "ownControllerName is a built-in name: choose one under a domain of yours, such as example.com/internal, or leave it empty." }}
{{- end }}
{{- .Values.ownControllerName | default $builtIn }}
{{- end }}

{{/* The IngressClass. */}}
{{- define "portcullis.ingressClass" -}}
{{ .Values.ingress.className | default (include "portcullis.clusterName" .) }}
{{- end }}

{{/* The controller of the IngressClass. */}}
{{- define "portcullis.ingressController" -}}
{{ .Values.ownControllerName | default "portcullis.dev/ingress-controller" }}
{{- end }}

{{/* Selector labels. */}}
{{- define "portcullis.selector" -}}
app.kubernetes.io/name: {{ include "portcullis.name" . }}
{{- end }}

{{/* The selector labels of the mesh's DaemonSet. They differ from the controller's, which the xDS Service selects. */}}
{{- define "portcullis.meshSelector" -}}
app.kubernetes.io/name: {{ include "portcullis.name" . }}-mesh
{{- end }}

{{/* A version as a label value. Flux appends "+" and a commit to the version of a chart. */}}
{{- define "portcullis.labelValue" -}}
{{ regexReplaceAll "[-_.]+$" (. | replace "+" "_" | trunc 63) "" }}
{{- end }}

{{/* Common labels. */}}
{{- define "portcullis.labels" -}}
helm.sh/chart: {{ include "portcullis.labelValue" (printf "%s-%s" .Chart.Name .Chart.Version) }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/version: {{ include "portcullis.labelValue" .Chart.AppVersion | quote }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The subject of role bindings. */}}
{{- define "portcullis.subjects" -}}
subjects:
  - kind: ServiceAccount
    name: {{ include "portcullis.name" . }}
    namespace: {{ .Release.Namespace }}
{{- end }}

{{/* The controller's arguments. Options at their default values are omitted. */}}
{{- define "portcullis.arguments" -}}
{{- $name := include "portcullis.name" . }}
{{- $arguments := list "controller" }}
{{- if include "portcullis.isFleet" . }}
{{- $arguments = concat $arguments (list "--data-plane=fleet") }}
{{- if not (include "portcullis.isEnvoy" .) }}{{ $arguments = append $arguments "--engine=native" }}{{ end }}
{{- $arguments = concat $arguments (list "--admin=[::]:9975" (printf "--image=%s" (include "portcullis.image" .))) }}
{{- if (.Values.mesh).enabled }}{{ $arguments = append $arguments "--mesh" }}{{ end }}
{{- if .Values.platformUIDs }}{{ $arguments = append $arguments "--platform-uids" }}{{ end }}
{{- with include "portcullis.fleetDefaults" . }}{{ $arguments = append $arguments (printf "--fleet-defaults=%s" .) }}{{ end }}
{{- with .Values.fleet.envoyImage }}{{ $arguments = append $arguments (printf "--envoy-image=%s" .) }}{{ end }}
{{- if ne (int .Values.fleet.xdsPort) 18000 }}{{ $arguments = append $arguments (printf "--xds-listen=[::]:%d" (int .Values.fleet.xdsPort)) }}{{ end }}
{{- if ne $name "portcullis" }}{{ $arguments = append $arguments (printf "--xds-secret=$(POD_NAMESPACE)/%s-xds" $name) }}{{ end }}
{{- if .Values.fleet.xdsAddress }}
{{- $arguments = append $arguments (printf "--xds-address=%s" .Values.fleet.xdsAddress) }}
{{- else if ne $name "portcullis" }}
{{- $arguments = append $arguments (printf "--xds-address=%s-xds.$(POD_NAMESPACE).svc:%d" $name (int .Values.fleet.xdsPort)) }}
{{- end }}
{{- else }}
{{- if include "portcullis.fleetDefaults" . }}{{ fail "The values for fleets' pods and Services need dataPlane=fleet." }}{{ end }}
{{- if .Values.embedded.addressPool }}
{{- $arguments = append $arguments (printf "--address-pool=%s" (join "," .Values.embedded.addressPool)) }}
{{- else }}
{{- $arguments = append $arguments "--node-address=$(HOST_IPS)" }}
{{- end }}
{{- $arguments = append $arguments "--node=$(NODE_NAME)" }}
{{- if (.Values.podMonitor).create }}{{ $arguments = append $arguments "--admin=[::]:9975" }}{{ end }}
{{- end }}
{{- if and (.Values.ingress).create (not (.Values.ingress).defaultCertificate) }}
{{- $arguments = append $arguments (printf "--self-signed-certificate=$(POD_NAMESPACE)/%s-ingress" $name) }}
{{- end }}
{{- if .Values.enableEnvoyPatchPolicy }}{{ $arguments = append $arguments "--enable-envoy-patch-policy" }}{{ end }}
{{- if .Values.disableLuaAndWasm }}{{ $arguments = append $arguments "--disable-lua-and-wasm" }}{{ end }}
{{- with .Values.admin }}
{{- with .allowFrom }}{{ $arguments = append $arguments (printf "--admin-allow-from=%s" (join "," .)) }}{{ end }}
{{- with .allowHosts }}{{ $arguments = append $arguments (printf "--admin-allow-host=%s" (join "," .)) }}{{ end }}
{{- end }}
{{- with .Values.rateLimit }}
{{- with .service }}{{ $arguments = append $arguments (printf "--rate-limit-service=%s" .) }}{{ end }}
{{- with .timeout }}{{ $arguments = append $arguments (printf "--rate-limit-timeout=%s" .) }}{{ end }}
{{- if .failClosed }}{{ $arguments = append $arguments "--rate-limit-fail-closed" }}{{ end }}
{{- with .xdsPort }}{{ $arguments = append $arguments (printf "--rate-limit-xds-listen=[::]:%d" (int .)) }}{{ end }}
{{- end }}
{{- if ne $name "portcullis" }}{{ $arguments = append $arguments (printf "--lease=$(POD_NAMESPACE)/%s" $name) }}{{ end }}
{{- /* The kubelet would expand $(NAME) and $$ in an argument. */}}
{{- with .Values.ownControllerName }}{{ $arguments = append $arguments (printf "--own-controller-name=%s" (replace "$" "$$" .)) }}{{ end }}
{{- with .Values.controllerName }}{{ $arguments = append $arguments (printf "--controller-name=%s" .) }}{{ end }}
{{- with .Values.watchNamespaces }}{{ $arguments = append $arguments (printf "--watch-namespaces=%s" (join "," .)) }}{{ end }}
{{- with .Values.watchNamespaceSelector }}{{ $arguments = append $arguments (printf "--watch-namespace-selector=%s" .) }}{{ end }}
{{- toYaml (concat $arguments .Values.extraArgs) }}
{{- end }}

{{/* The controllerNames that a controller with these arguments serves, separated by spaces. */}}
{{- define "portcullis.controllerNames" -}}
{{- $line := printf "%s " (join " " .) | replace "=" " " }}
{{- $isEnvoy := and (contains "--data-plane fleet " $line) (not (contains "--engine native " $line)) }}
{{- $builtIn := ternary "portcullis.dev/envoy-gateway-controller" "portcullis.dev/gateway-controller" $isEnvoy }}
{{- $own := regexFind "--own-controller-name[= ][^ ]+" (join " " .) }}
{{- regexReplaceAll "^--own-controller-name[= ]" $own "" | replace "$$" "$" | default $builtIn }}
{{- range regexFindAll "--controller-name [^ ]+" $line -1 }} {{ trimPrefix "--controller-name " . }}{{ end }}
{{- end }}
