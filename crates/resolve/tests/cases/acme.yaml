# Automatic certificates: the acme options of a listener, and the controller's reports.
name: the port is bound before the first certificate, and reports become status and model
engine: [serving]
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: HTTPS, hostname: "a.test", tls: {mode: Terminate, options: {portcullis.dev/acmeDirectory: "https://ca.test/"}}}
      - {name: other, port: 8080, protocol: HTTP, hostname: b.test}
reports: {"10.0.0.1:80": bound, "10.0.0.1:443": bound, "10.0.0.1:8080": bound, http-01 challenges: [a.test]}
expect:
  Gateway/gw:
    Accepted: True/Accepted
    findings: [PC0623]
    listeners: {tls: {Programmed: "False/Pending = ordering a certificate for a.test from https://ca.test/", ResolvedRefs: True/ResolvedRefs}, web: {attachedRoutes: 0}}
  model:
    ports: {"10.0.0.1:80": [gw/web], "10.0.0.1:443": [gw/tls], "10.0.0.1:8080": [gw/other]}
    routes: {gw/web: [a.test], gw/tls: [], gw/other: []}
then:
  - reports: {acme a.test http-01: {error: refused}, http-01 challenges: []}
    expect:
      Gateway/gw:
        findings: [PC0314, PC0624]
        listeners: {tls: {Programmed: False/Invalid, ResolvedRefs: "False/InvalidCertificateRef = cannot obtain a certificate for a.test: refused"}}
      model: {routes: {gw/web: [], gw/tls: [], gw/other: []}}
  - reports: {acme a.test http-01: {issued: true}}
    expect:
      Gateway/gw: {findings: [], listeners: {tls: {Programmed: True/Programmed = the listener is served}}}
  - reports: {acme a.test http-01: {issued: true, error: refused}}
    expect:
      Gateway/gw:
        findings: [PC0625]
        listeners: {tls: {Programmed: "True/Programmed = the listener is served; cannot renew the certificate for a.test: refused"}}
---
name: without an HTTP listener a stored certificate is served, and the lack is reported
given:
  - Gateway: gw
    listeners:
      - {name: tls, port: 443, protocol: HTTPS, hostname: "a.test", tls: {mode: Terminate, options: {portcullis.dev/acmeDirectory: "https://ca.test/"}}}
reports: {acme a.test none: {issued: true}}
expect:
  Gateway/gw: {findings: [PC0314, PC0622], listeners: {tls: {Programmed: True/Programmed, ResolvedRefs: False/InvalidCertificateRef ~ no HTTP listener}}}
---
name: tls-alpn-01 needs no HTTP listener
given:
  - Gateway: gw
    listeners:
      - {name: tls, port: 443, protocol: HTTPS, hostname: "a.test", tls: {mode: Terminate, options: {portcullis.dev/acmeDirectory: "https://ca.test/", portcullis.dev/acmeChallenge: tls-alpn-01}}}
reports: {acme a.test tls-alpn-01: {issued: true}}
expect:
  Gateway/gw: {findings: [], listeners: {tls: {Programmed: True/Programmed}}}
---
name: a ListenerSet's certificate is validated through its Gateway's HTTP listener
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: All}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - ListenerSet: set
    parentRef: {name: gw}
    listeners: [{name: tls, port: 443, protocol: HTTPS, hostname: a.test, tls: {options: {portcullis.dev/acmeDirectory: "https://ca.test/"}}}]
reports: {acme a.test http-01: {issued: true}}
expect:
  ListenerSet/set: {findings: [], listeners: {tls: {Programmed: True/Programmed}}}
---
name: a cluster is pointed to cert-manager
engine: [cluster]
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: HTTPS, hostname: "a.test", tls: {mode: Terminate, options: {portcullis.dev/acmeDirectory: "https://ca.test/"}}}
expect:
  Gateway/gw: {findings: [PC0314, PC0621], listeners: {tls: {ResolvedRefs: "False/InvalidCertificateRef ~ use cert-manager"}}}
---
name: a wildcard cannot be ordered
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: HTTPS, hostname: "*.a.test", tls: {mode: Terminate, options: {portcullis.dev/acmeDirectory: "https://ca.test/"}}}
expect:
  Gateway/gw: {findings: [PC0314, PC0620], listeners: {tls: {ResolvedRefs: "False/InvalidCertificateRef ~ dns-01"}}}
---
name: an order needs a hostname
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: HTTPS, tls: {mode: Terminate, options: {portcullis.dev/acmeDirectory: "https://ca.test/"}}}
expect:
  Gateway/gw: {findings: [PC0314, PC0620], listeners: {tls: {ResolvedRefs: "False/InvalidCertificateRef ~ needs the listener's hostname"}}}
---
name: certificateRefs take the place of ACME
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: HTTPS, hostname: "a.test", tls: {mode: Terminate, certificateRefs: [{name: cert}], options: {portcullis.dev/acmeDirectory: "https://ca.test/"}}}
expect:
  Gateway/gw: {findings: [PC0314, PC0620], listeners: {tls: {ResolvedRefs: "False/InvalidCertificateRef ~ only certificateRefs is used"}}}
---
name: a missing CA bundle does not fall back to the system, and a stored certificate is served
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: HTTPS, hostname: "a.test", tls: {mode: Terminate, options: {portcullis.dev/acmeDirectory: "https://ca.test/", portcullis.dev/acmeCABundle: ca}}}
expect:
  Gateway/gw: {findings: [PC0314, PC0620], listeners: {tls: {ResolvedRefs: "False/InvalidCertificateRef ~ acmeCABundle ~ does not exist"}}}
then:
  - reports: {acme a.test untrusted: {issued: true}}
    expect:
      Gateway/gw:
        findings: [PC0314, PC0620]
        listeners: {tls: {Programmed: True/Programmed, ResolvedRefs: "False/InvalidCertificateRef ~ acmeCABundle ~ does not exist"}}
---
name: a TLS listener cannot respond to tls-alpn-01
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: TLS, hostname: "a.test", tls: {mode: Terminate, options: {portcullis.dev/acmeDirectory: "https://ca.test/", portcullis.dev/acmeChallenge: tls-alpn-01}}}
expect:
  Gateway/gw: {findings: [PC0314, PC0620], listeners: {tls: {ResolvedRefs: "False/InvalidCertificateRef ~ use http-01"}}}
---
name: the directory must be https
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: HTTPS, hostname: "a.test", tls: {mode: Terminate, options: {portcullis.dev/acmeDirectory: "http://ca.test/"}}}
expect:
  Gateway/gw: {listeners: {tls: {Accepted: "False/UnsupportedValue ~ must be an https URL"}}}
---
name: a password in the directory is not repeated
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: HTTPS, hostname: "a.test", tls: {mode: Terminate, options: {portcullis.dev/acmeDirectory: "https://me:hunter2@ca.test/"}}}
expect:
  Gateway/gw: {listeners: {tls: {Accepted: "False/UnsupportedValue = tls.options portcullis.dev/acmeDirectory: the URL must not have a user name or password"}}}
---
name: an email address alone does not choose a CA
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: HTTPS, hostname: "a.test", tls: {mode: Terminate, options: {portcullis.dev/acmeEmail: me@a.test}}}
expect:
  Gateway/gw: {listeners: {tls: {Accepted: "False/UnsupportedValue ~ needs acmeDirectory"}}}
---
name: the contact is one address
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: HTTPS, hostname: "a.test", tls: {mode: Terminate, options: {portcullis.dev/acmeDirectory: "https://ca.test/", portcullis.dev/acmeEmail: "a@a.test,b@a.test"}}}
expect:
  Gateway/gw: {listeners: {tls: {Accepted: "False/UnsupportedValue ~ is not one email address"}}}
---
name: dns-01 needs a provider
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: HTTPS, hostname: "a.test", tls: {mode: Terminate, options: {portcullis.dev/acmeDirectory: "https://ca.test/", portcullis.dev/acmeChallenge: dns-01}}}
expect:
  Gateway/gw: {listeners: {tls: {Accepted: "False/UnsupportedValue ~ dns-01 needs acmeDNSProvider"}}}
---
name: an unknown challenge is rejected
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: HTTPS, hostname: "b.a.test", tls: {mode: Terminate, options: {portcullis.dev/acmeDirectory: "https://ca.test/", portcullis.dev/acmeChallenge: dns}}}
expect:
  Gateway/gw: {listeners: {tls: {Accepted: "False/UnsupportedValue ~ is not one of http-01, tls-alpn-01, dns-01"}}}
---
name: a wildcard certificate needs dns-01
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: HTTPS, hostname: "b.a.test", tls: {mode: Terminate, options: {portcullis.dev/acmeDirectory: "https://ca.test/", portcullis.dev/acmeWildcard: "*.a.test"}}}
expect:
  Gateway/gw: {listeners: {tls: {Accepted: "False/UnsupportedValue ~ needs acmeChallenge: dns-01"}}}
---
name: a manifest cannot name a program
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: HTTPS, hostname: "b.a.test", tls: {mode: Terminate, options: {portcullis.dev/acmeDirectory: "https://ca.test/", portcullis.dev/acmeChallenge: dns-01, portcullis.dev/acmeDNSProvider: /bin/true}}}
expect:
  Gateway/gw: {listeners: {tls: {Accepted: "False/UnsupportedValue ~ is not one of cloudflare, rfc2136, program"}}}
---
name: a wildcard covers one label
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: HTTPS, hostname: "b.a.test", tls: {mode: Terminate, options: {portcullis.dev/acmeDirectory: "https://ca.test/", portcullis.dev/acmeChallenge: dns-01, portcullis.dev/acmeDNSProvider: program, portcullis.dev/acmeWildcard: "*.test"}}}
expect:
  Gateway/gw: {listeners: {tls: {ResolvedRefs: "False/InvalidCertificateRef ~ acmeWildcard must be"}}}
---
name: a provider needs its Secret
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: HTTPS, hostname: "b.a.test", tls: {mode: Terminate, options: {portcullis.dev/acmeDirectory: "https://ca.test/", portcullis.dev/acmeChallenge: dns-01, portcullis.dev/acmeDNSProvider: cloudflare, portcullis.dev/acmeDNSSecret: dns}}}
expect:
  Gateway/gw: {listeners: {tls: {ResolvedRefs: "False/InvalidCertificateRef ~ acmeDNSSecret: Secret/default/dns does not exist"}}}
