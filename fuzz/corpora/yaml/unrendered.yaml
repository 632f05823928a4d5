apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: r}
spec:
  hostnames: ['${A:=b}', '{{ .c }}']
---
apiVersion: v1
kind: Secret
metadata: {name: s}
data: {a: 'ENC[AES256_GCM,data:AA==]'}
sops: {}
---
name: a
patches: [{path: ../fuzz.yaml, target: {kind: .*Route}}]
replacements: [{targets: [{select: {group: a}}]}]
