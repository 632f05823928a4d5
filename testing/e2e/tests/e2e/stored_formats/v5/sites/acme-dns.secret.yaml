# The credentials for DNS-01 challenges.
apiVersion: v1
kind: Secret
metadata:
  name: "acme-dns"
type: Opaque
data:
  api-token: dG9rZW4=
