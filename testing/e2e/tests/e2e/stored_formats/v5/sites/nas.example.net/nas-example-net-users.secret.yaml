# Users and their hashed passwords. Change them with `portcullis site`.
apiVersion: v1
kind: Secret
metadata:
  name: "nas-example-net-users"
type: Opaque
data:
  ".htpasswd": Y3k6e1NIQX1HcEhXTDN5bWM1bGlXa05vcHF0ZFNqdXFZSE09Cg==
