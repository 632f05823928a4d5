# The credentials for DNS-01 challenges.
apiVersion: v1
kind: Secret
metadata:
  name: "acme-dns-2"
type: Opaque
data:
  api-key: a2V5
