# The credentials for DNS-01 challenges.
apiVersion: v1
kind: Secret
metadata:
  name: "acme-dns"
type: Opaque
data:
  server: MTI3LjAuMC4xOjE0MDUz
  key-name: YWNtZQ==
  algorithm: aG1hYy1zaGEyNTY=
  key: YzJWamNtVjBMWE5sWTNKbGRDMXpaV055WlhRdGMyVmpjbVYwTFRBeE1qTT0=
