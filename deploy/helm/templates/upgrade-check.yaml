{{- /*
Refuses an upgrade that would stop existing Gateways, or replace or expose their fleets, since that is usually a forgotten value.
It renders nothing. `lookup` finds nothing in `helm template`, or before the first installation.
*/}}
{{- $name := include "portcullis.name" . }}
{{- $running := lookup "apps/v1" "Deployment" .Release.Namespace $name }}
{{- if and .Release.IsUpgrade (not $running) (not .Values.allowDisruptiveUpgrade) }}
{{- range dig "items" list (lookup "apps/v1" "Deployment" .Release.Namespace "") }}
{{- $labels := dig "metadata" "labels" dict . }}
{{- $isOwnChart := regexMatch (printf "^%s-[0-9]" $.Chart.Name) (get $labels "helm.sh/chart") }}
{{- if and $isOwnChart (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) }}
{{- fail (printf "The release's objects would be renamed from %s to %s: check nameOverride and fullnameOverride. If this is intended, set allowDisruptiveUpgrade=true." .metadata.name $name) }}
{{- end }}
{{- end }}
{{- end }}
{{- if and $running (not .Values.allowDisruptiveUpgrade) }}
{{- $runningArguments := list }}
{{- range $running.spec.template.spec.containers }}
{{- if eq .name "portcullis" }}{{ $runningArguments = .args }}{{ end }}
{{- end }}
{{- $arguments := include "portcullis.arguments" . | fromYamlArray }}
{{- $runningDefaults := include "portcullis.defaultsIn" $runningArguments | fromJson }}
{{- $defaults := include "portcullis.defaultsIn" $arguments | fromJson }}
{{- range $field, $_ := pick $runningDefaults "envoyDaemonSet" "hostNetwork" }}
{{- if not (hasKey $defaults $field) }}
{{- fail "The fleets would be replaced: check fleet.kind and fleet.hostNetwork. If this is intended, set allowDisruptiveUpgrade=true." }}
{{- end }}
{{- end }}
{{- $service := dig "envoyService" dict $defaults }}
{{- range $field, $_ := pick (dig "envoyService" dict $runningDefaults) "type" "annotations" "loadBalancerClass" "loadBalancerSourceRanges" }}
{{- if not (hasKey $service $field) }}
{{- fail (printf "The fleets' Services would lose fleet.service.%s, which may expose them. If this is intended, set allowDisruptiveUpgrade=true." $field) }}
{{- end }}
{{- end }}
{{- with lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-ingress" $name) }}
{{- if or (not ($.Values.ingress).create) (and (get . "data") (not $.Values.ingress.config)) }}
{{- fail "The release's IngressClass would be deleted or lose its settings: check ingress.create and ingress.config. If this is intended, set allowDisruptiveUpgrade=true." }}
{{- end }}
{{- end }}
{{- if lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" "gateways.gateway.networking.k8s.io" }}
{{- $before := include "portcullis.controllerNames" $runningArguments | splitList " " }}
{{- $after := include "portcullis.controllerNames" $arguments | splitList " " }}
{{- $listedBefore := regexFind "--watch-namespaces=[^ ]+" (join " " $runningArguments) | trimPrefix "--watch-namespaces=" | splitList "," | compact }}
{{- $listedAfter := include "portcullis.grantedNamespaces" . | fromJsonArray }}
{{- $hadAll := or (not $listedBefore) (contains "--watch-namespace-selector" (join " " $runningArguments)) }}
{{- $unwatched := dict }}
{{- $used := dict }}
{{- range dig "items" list (lookup "gateway.networking.k8s.io/v1" "Gateway" "" "") }}
{{- $_ := set $used .spec.gatewayClassName true }}
{{- if and $listedAfter (not (has .metadata.namespace $listedAfter)) (or $hadAll (has .metadata.namespace $listedBefore)) }}
{{- $_ := set $unwatched .spec.gatewayClassName .metadata.namespace }}
{{- end }}
{{- end }}
{{- $classes := dig "items" list (lookup "gateway.networking.k8s.io/v1" "GatewayClass" "" "") }}
{{- $rendered := ternary (include "portcullis.class" .) "" .Values.gatewayClass.create }}
{{- $isNew := .Values.gatewayClass.create }}
{{- range $classes }}{{ if eq .metadata.name $rendered }}{{ $isNew = false }}{{ end }}{{ end }}
{{- range $classes }}
{{- if and (hasKey $used .metadata.name) (has .spec.controllerName $before) }}
{{- $annotations := dig "metadata" "annotations" dict . }}
{{- $isOwn := and (eq (get $annotations "meta.helm.sh/release-name") $.Release.Name) (eq (get $annotations "meta.helm.sh/release-namespace") $.Release.Namespace) }}
{{- $isKept := eq (get $annotations "helm.sh/resource-policy") "keep" }}
{{- $problem := "" }}
{{- if not (has .spec.controllerName $after) }}
{{- $problem = "would no longer be served: check dataPlane, fleet.engine, ownControllerName and controllerName" }}
{{- else if hasKey $unwatched .metadata.name }}
{{- $problem = printf "would no longer be served in the namespace %s: check watchNamespaces" (get $unwatched .metadata.name) }}
{{- else if and $isOwn (ne .metadata.name $rendered) (or $isNew (not $isKept)) }}
{{- $problem = "would be dropped from the release: check gatewayClass.name and gatewayClass.create" }}
{{- else if and $isOwn (eq .metadata.name $rendered) (hasKey .spec "parametersRef") (not $.Values.gatewayClass.parametersRef) }}
{{- $problem = "would lose its parameters: check gatewayClass.parametersRef" }}
{{- end }}
{{- if $problem }}
{{- fail (printf "The GatewayClass %s has Gateways and %s. If this is intended, set allowDisruptiveUpgrade=true." .metadata.name $problem) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- /* The API server rejects a change of a class's controller, but Helm would have changed the Deployment by then. */}}
{{- if and $running .Values.gatewayClass.create (lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" "gatewayclasses.gateway.networking.k8s.io") }}
{{- with lookup "gateway.networking.k8s.io/v1" "GatewayClass" "" (include "portcullis.class" .) }}
{{- if ne .spec.controllerName (include "portcullis.classController" $) }}
{{- fail (printf "The GatewayClass %s has the controllerName %s, which cannot change: check ownControllerName and fleet.engine, or choose another gatewayClass.name." .metadata.name .spec.controllerName) }}
{{- end }}
{{- end }}
{{- end }}
{{- if and $running (.Values.ingress).create }}
{{- with lookup "networking.k8s.io/v1" "IngressClass" "" (include "portcullis.ingressClass" .) }}
{{- if ne .spec.controller (include "portcullis.ingressController" $) }}
{{- fail (printf "The IngressClass %s has the controller %s, which cannot change: check ownControllerName, or delete the class first." .metadata.name .spec.controller) }}
{{- end }}
{{- end }}
{{- end }}
