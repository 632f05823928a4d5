# The client secret for single sign-on.
apiVersion: v1
kind: Secret
metadata:
  name: "wiki-example-com-oidc"
type: Opaque
data:
  client-secret: Y2xpZW50LXNlY3JldA==
