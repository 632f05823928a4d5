{{- define "portcullis.fleetRules" }}
  - apiGroups: [apps]
    resources: [daemonsets, deployments]
    verbs: [create, delete, get, list, patch, watch]
  - apiGroups: [autoscaling]
    resources: [horizontalpodautoscalers]
    verbs: [create, delete, get, list, patch, watch]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [create, delete, get, list, patch, watch]
  - apiGroups: [""]
    resources: [serviceaccounts]
    verbs: [create, delete, get, list, patch, watch]
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create, delete, patch]
  # The client certificates of fleets; proxies read no Secrets themselves. Controllers also share the proxies'
  # rejections in a Secret.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create, update]
  # Node addresses, for NodePort Services.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list, watch]
  # The addresses of the fleets' pods, from which the dashboard reads their traffic.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
  # Events about Services, in which load balancers report errors.
  - apiGroups: [""]
    resources: [events]
    verbs: [list, watch]
{{- end }}
{{- if include "portcullis.isFleet" . }}
# Additional permissions for fleets: creating their objects in the Gateways' namespaces.
{{- $name := printf "%s-fleets" (include "portcullis.clusterName" .) }}
{{ include "portcullis.grant" (dict "root" . "name" $name "rules" (include "portcullis.fleetRules" .)) }}
{{- end }}
