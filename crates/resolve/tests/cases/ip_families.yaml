# A Gateway lists only addresses of the IP families that its listeners serve.
name: without ipFamily, a fleet binds the families of its Service
engine: [fleets]
given:
  - {Gateway: a, listeners: [{name: web, port: 80, protocol: HTTP}]}
reports: {Gateway/a reached: [192.0.2.1, "2001:db8::1", lb.example], Gateway/a binds: [0.0.0.0, "::"]}
expect:
  Gateway/a: {Programmed: True/Programmed, addresses: [192.0.2.1, "2001:db8::1", lb.example]}
  model: {fleets: {Gateway/a: {"0.0.0.0:80": [a/web], "[::]:80": [a/web]}}}
then:
  - reports: {Gateway/a binds: ["::"]}
    expect:
      Gateway/a: {Programmed: True/Programmed, addresses: ["2001:db8::1", lb.example]}
      model: {fleets: {Gateway/a: {"[::]:80": [a/web]}}}
  - reports: {Gateway/a binds: [0.0.0.0]}
    expect:
      Gateway/a: {Programmed: True/Programmed, addresses: [192.0.2.1, lb.example]}
      model: {fleets: {Gateway/a: {"0.0.0.0:80": [a/web]}}}
---
name: ipFamily takes precedence over the families of a fleet's Service
engine: [fleets]
given:
  - {EnvoyProxy: p, ipFamily: IPv6}
  - {Gateway: a, infrastructure: {parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: p}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
reports: {Gateway/a reached: [192.0.2.1, "2001:db8::1"], Gateway/a binds: [0.0.0.0, "::"]}
expect:
  Gateway/a: {Programmed: True/Programmed, addresses: ["2001:db8::1"]}
  model: {fleets: {Gateway/a: {"[::]:80": [a/web]}}}
then:
  - reports: {Gateway/a reached: [192.0.2.1]}
    expect:
      Gateway/a: {Programmed: "False/AddressNotAssigned = addresses of an IP family that the listeners do not serve: 192.0.2.1", addresses: []}
---
name: a requested address of a family that the fleet does not bind is not usable
engine: [fleets]
given:
  - {Gateway: a, addresses: [{value: "2001:db8::1"}], listeners: [{name: web, port: 80, protocol: HTTP}]}
reports: {Gateway/a reached: [192.0.2.1, "2001:db8::1"], Gateway/a binds: [0.0.0.0]}
expect:
  Gateway/a: {Programmed: "False/AddressNotUsable = addresses of an IP family that the listeners do not serve: 2001:db8::1", addresses: []}
---
name: a published address is listed only while the node serves its family
engine: [cluster]
given:
  - {Gateway: a, listeners: [{name: web, port: 80, protocol: HTTP}]}
reports: {addresses: [10.0.0.1], published: [192.0.2.1, "2001:db8::1"]}
expect:
  Gateway/a: {Programmed: True/Programmed, addresses: [192.0.2.1]}
then:
  - reports: {addresses: [10.0.0.1, "fd00::1"]}
    expect:
      Gateway/a: {Programmed: True/Programmed, addresses: [192.0.2.1, "2001:db8::1"]}
  - reports: {"[fd00::1]:80": not local}
    expect:
      Gateway/a: {Programmed: True/Programmed, addresses: [192.0.2.1]}
---
name: a cluster IP is listed only if the node serves its family
engine: [cluster]
given:
  - {Gateway: a, addresses: [{routability: Cluster}], listeners: [{name: web, port: 80, protocol: HTTP}]}
reports: {addresses: ["fd00::1"], a services: [10.96.0.7, "fd00:96::7"]}
expect:
  Gateway/a: {Programmed: True/Programmed, addresses: ["fd00:96::7 for Cluster"]}
