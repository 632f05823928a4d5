{{/*
The controller's --fleet-defaults, or nothing if no value asks for any.
After `helm upgrade --reuse-values` from an older chart any of these values may be absent, so all are read with `dig`.
*/}}
{{- define "portcullis.fleetDefaults" -}}
{{- $fleet := .Values.fleet }}
{{- $defaults := dict }}
{{- $workload := include "portcullis.fleetWorkload" $fleet | fromJson }}
{{- if eq (dig "kind" "Deployment" $fleet) "DaemonSet" }}
{{- if or (dig "replicas" 0 $fleet) (dig "autoscaling" "enabled" false $fleet) (dig "podDisruptionBudget" "create" false $fleet) }}
{{- fail "fleet.replicas, fleet.autoscaling and fleet.podDisruptionBudget need fleet.kind=Deployment." }}
{{- end }}
{{- $_ := set $defaults "envoyDaemonSet" $workload }}
{{- else if $workload }}
{{- $_ := set $defaults "envoyDeployment" $workload }}
{{- end }}
{{- if dig "autoscaling" "enabled" false $fleet }}
{{- $_ := set $defaults "envoyHpa" (include "portcullis.fleetAutoscaler" $fleet.autoscaling | fromJson) }}
{{- end }}
{{- if dig "podDisruptionBudget" "create" false $fleet }}
{{- $_ := set $defaults "envoyPDB" (include "portcullis.budget" (list "fleet.podDisruptionBudget" $fleet.podDisruptionBudget) | fromJson) }}
{{- end }}
{{- with include "portcullis.fleetService" (dig "service" dict $fleet) | fromJson }}
{{- $_ := set $defaults "envoyService" . }}
{{- end }}
{{- if dig "hostNetwork" false $fleet }}{{ $_ := set $defaults "hostNetwork" true }}{{ end }}
{{- with dig "minReadySeconds" 0 $fleet }}{{ $_ := set $defaults "minReadySeconds" . }}{{ end }}
{{- with include "portcullis.fleetShutdown" $fleet | fromJson }}{{ $_ := set $defaults "shutdown" . }}{{ end }}
{{- /* The kubelet would expand $(NAME) and $$ in an argument. */}}
{{- with $defaults }}{{ toJson . | replace "$" "\\u0024" }}{{ end }}
{{- end }}

{{/* Of a list of values and a map from their names to field names: the fields whose values are not empty, as JSON. */}}
{{- define "portcullis.fields" -}}
{{- $values := first . }}
{{- $fields := dict }}
{{- range $name, $field := last . }}
{{- with get $values $name }}{{ $_ := set $fields $field . }}{{ end }}
{{- end }}
{{- toJson $fields }}
{{- end }}

{{/* An EnvoyProxy's envoyDeployment or envoyDaemonSet, from the values under `fleet`. */}}
{{- define "portcullis.fleetWorkload" -}}
{{- $workload := include "portcullis.fields" (list . (dict "replicas" "replicas" "strategy" "strategy")) | fromJson }}
{{- $pod := dict "podAnnotations" "annotations" "podLabels" "labels" "podSecurityContext" "securityContext" "extraVolumes" "volumes" }}
{{- range list "imagePullSecrets" "nodeSelector" "tolerations" "affinity" "topologySpreadConstraints" "priorityClassName" }}
{{- $_ := set $pod . . }}
{{- end }}
{{- with include "portcullis.fields" (list . $pod) | fromJson }}{{ $_ := set $workload "pod" . }}{{ end }}
{{- $container := dict "resources" "resources" "securityContext" "securityContext" "extraEnv" "env" "extraVolumeMounts" "volumeMounts" }}
{{- with include "portcullis.fields" (list . $container) | fromJson }}{{ $_ := set $workload "container" . }}{{ end }}
{{- /* An EnvoyProxy takes no fractional numbers, such as `cpu: 0.5`. */}}
{{- range list "requests" "limits" }}
{{- $quantities := dig "container" "resources" . dict $workload }}
{{- range $name, $quantity := $quantities }}
{{- if kindIs "float64" $quantity }}{{ $_ := set $quantities $name (toJson $quantity) }}{{ end }}
{{- end }}
{{- end }}
{{- toJson $workload }}
{{- end }}

{{/* An EnvoyProxy's shutdown, from the values under `fleet`. Adding a duration to a date is how a template parses it. */}}
{{- define "portcullis.fleetShutdown" -}}
{{- $shutdown := include "portcullis.fields" (list . (dict "minDrainDuration" "minDrainDuration" "drainTimeout" "drainTimeout")) | fromJson }}
{{- $start := toDate "2006" "2000" }}
{{- $minimum := mustDateModify (dig "minDrainDuration" "0s" $shutdown) $start }}
{{- if $minimum.After (mustDateModify (dig "drainTimeout" "60s" $shutdown) $start) }}
{{- fail "fleet.minDrainDuration must not exceed fleet.drainTimeout, which defaults to 60s." }}
{{- end }}
{{- toJson $shutdown }}
{{- end }}

{{/* An EnvoyProxy's envoyHpa, from `fleet.autoscaling`. */}}
{{- define "portcullis.fleetAutoscaler" -}}
{{- $autoscaler := include "portcullis.fields" (list . (dict "metrics" "metrics" "behavior" "behavior")) | fromJson }}
{{- $_ := set $autoscaler "minReplicas" (dig "minReplicas" 2 .) }}
{{- $_ := set $autoscaler "maxReplicas" (dig "maxReplicas" 10 .) }}
{{- if gt (int $autoscaler.minReplicas) (int $autoscaler.maxReplicas) }}
{{- fail "fleet.autoscaling.maxReplicas must not be below minReplicas." }}
{{- end }}
{{- toJson $autoscaler }}
{{- end }}

{{/* The bound of a disruption budget, from a list of the name and the content of its values. A bound may be 0. */}}
{{- define "portcullis.budget" -}}
{{- $budget := dict }}
{{- range $bound, $value := pick (last .) "minAvailable" "maxUnavailable" }}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $budget $bound $value }}{{ end }}
{{- end }}
{{- if gt (len $budget) 1 }}{{ fail (printf "%s takes minAvailable or maxUnavailable, not both." (first .)) }}{{ end }}
{{- toJson ($budget | default (dict "maxUnavailable" 1)) }}
{{- end }}

{{/* An EnvoyProxy's envoyService, from `fleet.service`. */}}
{{- define "portcullis.fleetService" -}}
{{- $service := dict }}
{{- range $field, $value := . }}{{ if $value }}{{ $_ := set $service $field $value }}{{ end }}{{ end }}
{{- if eq (get $service "externalTrafficPolicy") "Local" }}{{ $_ := unset $service "externalTrafficPolicy" }}{{ end }}
{{- if eq (dig "type" "LoadBalancer" $service) "LoadBalancer" }}
{{- $_ := unset $service "type" }}
{{- else if pick $service "loadBalancerSourceRanges" "loadBalancerClass" }}
{{- fail "fleet.service.loadBalancerSourceRanges and loadBalancerClass need fleet.service.type=LoadBalancer." }}
{{- end }}
{{- toJson $service }}
{{- end }}

{{/* The --fleet-defaults of a controller with these arguments. */}}
{{- define "portcullis.defaultsIn" -}}
{{- $defaults := "{}" }}
{{- range . }}
{{- if hasPrefix "--fleet-defaults=" . }}{{ $defaults = trimPrefix "--fleet-defaults=" . }}{{ end }}
{{- end }}
{{- $defaults }}
{{- end }}
