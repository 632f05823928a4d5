# Traefik's routing configuration. It adds `x-forwarded-*` by itself, and needs a plugin for a request ID.
http:
  routers:
    bench:
      entryPoints: [bench]
      rule: PathPrefix(`/`)
      service: backend
      #if tls
      tls: {}
      #end
    # Traefik listens before it has read this file.
    ready:
      entryPoints: [ready]
      rule: Path(`/readyz`)
      service: ping@internal
  services:
    backend:
      loadBalancer:
        serversTransport: pooled
        servers:
          #unless grpc
          - url: http://127.0.0.1:@BACKEND@
          #end
          #if grpc
          - url: h2c://127.0.0.1:@BACKEND@
          #end
  serversTransports:
    pooled:
      maxIdleConnsPerHost: 256
#if tls
tls:
  options:
    default:
      minVersion: VersionTLS13
      curvePreferences: [X25519]
  stores:
    default:
      defaultCertificate: {certFile: @FOLDER@/tls.crt, keyFile: @FOLDER@/tls.key}
#end
