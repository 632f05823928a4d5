# Users and their hashed passwords. Change them with `portcullis site`.
apiVersion: v1
kind: Secret
metadata:
  name: "web-users-admin"
type: Opaque
data:
  ".htpasswd": YW5uOntTSEF9VzhyL2Z5TC9VenlnbWJOQWpxMkhiQTY3cWFjPQo=
