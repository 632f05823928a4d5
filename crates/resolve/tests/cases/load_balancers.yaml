name: a load balancer's error says why a Gateway has no address, and stays visible once it has one
engine: [fleets]
given:
  - {Gateway: a, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: b, listeners: [{name: web, port: 80, protocol: HTTP}]}
reports: {Gateway/a reached: [], Gateway/a load balancer: mixed protocols, Gateway/b reached: [192.0.2.2]}
expect:
  Gateway/a:
    Programmed: False/AddressNotAssigned = mixed protocols
    portcullis.dev/LoadBalancerError: True/LoadBalancerFailed = mixed protocols
    addresses: []
  Gateway/b: {Programmed: True/Programmed, portcullis.dev/LoadBalancerError: absent}
then:
  - reports: {Gateway/a reached: [192.0.2.1]}
    expect:
      Gateway/a:
        Programmed: True/Programmed
        portcullis.dev/LoadBalancerError: True/LoadBalancerFailed = mixed protocols
        findings: [PC0370]
  - reports: {Gateway/b update: exceeded quota}
    expect:
      Gateway/b:
        Programmed: True/Programmed
        portcullis.dev/FleetNotUpdated: True/UpdateFailed = exceeded quota
        findings: [PC0371]
