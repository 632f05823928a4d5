kind: Backend
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  type: Endpoints
  appProtocols: [gateway.envoyproxy.io/h2c]
  fallback: true
  endpoints:
  - {hostname: one.example.com, zone: a, ip: {address: 192.0.2.1, port: 80}}
  - {unix: {path: /run/backend.sock}}
  tls: &tls
    alpnProtocols: [h2]
    autoSNIFromEndpointHostname: false
    caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]
    ciphers: [ECDHE-ECDSA-AES128-GCM-SHA256]
    clientCertificateRef: {group: "", kind: Secret, name: client, namespace: infra}
    ecdhCurves: [X25519]
    fingerprints: [JA3]
    insecureSkipVerify: false
    maxVersion: "1.3"
    minVersion: "1.2"
    signatureAlgorithms: [ecdsa_secp256r1_sha256]
    sni: backend.example.com
status:
  conditions:
  - {type: Accepted, status: "True", reason: Accepted, message: fine, observedGeneration: 1, lastTransitionTime: "2026-01-01T00:00:00Z"}
---
kind: Backend
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  endpoints:
  - {fqdn: {hostname: backend.example.com, port: 443}}
  tls: {wellKnownCACertificates: System}
---
kind: Backend
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  type: KubernetesService
  kubernetesService: {name: a, port: 80}
