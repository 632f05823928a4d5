# The credentials for DNS-01 challenges.
apiVersion: v1
kind: Secret
metadata:
  name: "acme-dns-2"
type: Opaque
data:
  server: MTI3LjAuMC4xOjUzNTM=
  key-name: YWNtZQ==
  algorithm: aG1hYy1zaGE1MTI=
  key: YzJWamNtVjA=
