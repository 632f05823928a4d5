name: a stalled rollout is reported on its own Gateway, which stays programmed
engine: [fleets]
given:
  - {Gateway: a, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: b, listeners: [{name: web, port: 80, protocol: HTTP}]}
reports: {Gateway/a reached: [192.0.2.1], Gateway/b reached: [192.0.2.2]}
expect:
  Gateway/a: {Programmed: True/Programmed, portcullis.dev/FleetProgressing: absent}
then:
  - reports: {Gateway/a rollout: exceeded quota}
    expect:
      Gateway/a:
        Programmed: True/Programmed
        portcullis.dev/FleetProgressing: False/RolloutStalled = exceeded quota
        portcullis.dev/FleetNotUpdated: absent
        findings: [PC0372]
      Gateway/b: {portcullis.dev/FleetProgressing: absent}
