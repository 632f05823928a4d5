# GatewaySpec.addresses, GatewayStatus.addresses, GEP-5093; what the engine reports of its binds.
name: a Gateway that asks for no address gets the default one
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/gw: {addresses: [10.0.0.1], AddressesAssigned: absent}
---
name: an entry without value is assigned an address (GatewayAddressEmpty)
given:
  - {Gateway: gw, addresses: [{type: IPAddress}], listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/gw: {Accepted: True/Accepted, Programmed: True/Programmed, addresses: [10.0.0.1]}
---
name: a type other than IPAddress is UnsupportedAddress and nothing is served
given:
  - {Gateway: gw, addresses: [{type: test/fake-invalid-type, value: fake}, {value: 10.0.0.2}], listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: name, addresses: [{type: Hostname, value: a.test}], listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/gw: {Accepted: False/UnsupportedAddress ~ test/fake-invalid-type, Programmed: False/Invalid, addresses: []}
  Gateway/name: {Accepted: False/UnsupportedAddress}
  model: {ports: {}}
---
name: a static address that this machine lacks is AddressNotUsable; the Gateway stays accepted and serves on the others
given:
  - {Gateway: gw, addresses: [{value: 198.51.100.1}, {value: 10.0.0.2}], listeners: [{name: web, port: 80, protocol: HTTP}]}
reports: {"198.51.100.1:80": not local, "10.0.0.2:80": bound}
expect:
  Gateway/gw:
    Accepted: True/Accepted
    Programmed: False/AddressNotUsable ~ 198.51.100.1
    addresses: [10.0.0.2]
    listeners: {web: {Accepted: True/Accepted, Programmed: True/Programmed}}
then:
  - given: [{Gateway: gw, addresses: [{value: 10.0.0.2}], listeners: [{name: web, port: 80, protocol: HTTP}]}]
    expect:
      Gateway/gw: {Accepted: True/Accepted, Programmed: True/Programmed, addresses: [10.0.0.2]}
      model: {ports: {"10.0.0.2:80": [gw/web]}}
---
name: a Gateway of only such addresses is AddressNotUsable and its listeners stay accepted, never PortUnavailable
given:
  - {Gateway: gw, addresses: [{value: 198.51.100.1}], listeners: [{name: web, port: 80, protocol: HTTP}]}
reports: {"198.51.100.1:80": not local}
expect:
  Gateway/gw:
    Accepted: True/Accepted
    Programmed: False/AddressNotUsable
    addresses: []
    listeners: {web: {Accepted: True/Accepted, Programmed: False/Invalid}}
---
name: a Gateway without an available address is accepted and AddressNotAssigned
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: x, port: 81, protocol: HTTP}]}
reports: {addresses: []}
expect:
  Gateway/gw:
    Accepted: True/Accepted
    Programmed: False/AddressNotAssigned
    addresses: []
    listeners: {web: {Accepted: True/Accepted, Programmed: False/Invalid ~ address}}
  ListenerSet/set: {Programmed: False/ParentNotProgrammed, Accepted: True/Accepted, listeners: {x: {Accepted: True/Accepted, Programmed: False/Invalid ~ address}}}
  model: {ports: {}}
then:
  - reports: {addresses: [10.0.0.1]}
    expect:
      Gateway/gw: {Programmed: True/Programmed, addresses: [10.0.0.1]}
      ListenerSet/set: {Programmed: True/Programmed}
---
name: a port in use is PortUnavailable on that listener, on both conditions, not Conflicted; its siblings serve and it stays in the model
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}, {name: alt, port: 8080, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}]}
reports: {"10.0.0.1:80": in use}
expect:
  Gateway/gw:
    Accepted: True/ListenersNotValid ~ web ~ alt
    Programmed: True/Programmed
    listeners:
      web: {Accepted: False/PortUnavailable, Programmed: False/PortUnavailable, Conflicted: absent, ResolvedRefs: True/ResolvedRefs, attachedRoutes: 1}
      alt: {Accepted: True/Accepted, Programmed: True/Programmed, attachedRoutes: 1}
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted}]}
  model: {ports: {"10.0.0.1:80": [gw/web], "10.0.0.1:8080": [gw/alt]}}
then:
  - reports: {"10.0.0.1:80": bound}
    expect: {Gateway/gw: {Accepted: True/Accepted, listeners: {web: {Accepted: True/Accepted, Programmed: True/Programmed}}}}
---
name: a port that may not be bound is PortUnavailable too
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
reports: {"10.0.0.1:80": not permitted}
expect:
  Gateway/gw: {Accepted: False/ListenersNotValid, Programmed: False/Invalid, listeners: {web: {Accepted: False/PortUnavailable, Programmed: False/PortUnavailable}}}
---
name: a listener is programmed when bound on all usable addresses
given:
  - {Gateway: gw, addresses: [{value: 10.0.0.2}, {value: 10.0.0.3}], listeners: [{name: web, port: 80, protocol: HTTP}]}
reports: {"10.0.0.2:80": bound, "10.0.0.3:80": in use}
expect:
  Gateway/gw: {addresses: [10.0.0.2, 10.0.0.3], listeners: {web: {Accepted: False/PortUnavailable, Programmed: False/PortUnavailable}}}
---
name: an unsupported routability skips that entry, is reported, and does not affect Programmed
given:
  - {Gateway: gw, addresses: [{value: 10.0.0.2}, {value: 10.0.0.3, routability: Cluster}], listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/gw:
    Accepted: True/Accepted
    Programmed: True/Programmed
    AddressesAssigned: False/PartiallyAssigned ~ spec.addresses[1]
    addresses: [10.0.0.2]
---
name: if no entry is satisfied the reason is NotAssigned, with Programmed=False/AddressNotAssigned
given:
  - {Gateway: gw, addresses: [{value: 10.0.0.3, routability: Cluster}], listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/gw: {Accepted: True/Accepted, Programmed: False/AddressNotAssigned, AddressesAssigned: False/NotAssigned, addresses: []}
---
name: an empty routability is met by any address
given:
  - {Gateway: gw, addresses: [{value: 10.0.0.3, routability: ""}], listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/gw: {Accepted: True/Accepted, Programmed: True/Programmed, addresses: [10.0.0.3]}
---
name: until the engine has confirmed a bind, Programmed is Unknown/Pending on listener, Gateway and set
engine: [serving]
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: x, port: 81, protocol: HTTP}]}
expect:
  Gateway/gw:
    Accepted: True/Accepted
    Programmed: Unknown/Pending
    ResolvedRefs: True/ResolvedRefs
    attachedListenerSets: 1
    listeners: {web: {Accepted: True/Accepted, Programmed: Unknown/Pending, ResolvedRefs: True/ResolvedRefs}}
  ListenerSet/set: {Accepted: True/Accepted, Programmed: Unknown/Pending, listeners: {x: {Accepted: True/Accepted, Programmed: Unknown/Pending}}}
  model: {ports: {"10.0.0.1:80": [gw/web], "10.0.0.1:81": [set/x]}}
then:
  - reports: {"10.0.0.1:80": bound}
    expect:
      Gateway/gw: {Programmed: True/Programmed, listeners: {web: {Programmed: True/Programmed}}}
      ListenerSet/set: {Programmed: Unknown/Pending}
  - reports: {"10.0.0.1:81": bound}
    expect: {ListenerSet/set: {Programmed: True/Programmed, listeners: {x: {Programmed: True/Programmed}}}}
---
name: one listener bound makes the Gateway programmed while another waits
engine: [serving]
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}, {name: alt, port: 81, protocol: HTTP}]}
reports: {"10.0.0.1:80": bound}
expect:
  Gateway/gw: {Programmed: True/Programmed, listeners: {web: {Programmed: True/Programmed}, alt: {Programmed: Unknown/Pending}}}
---
name: a ListenerSet of a Gateway with unusable addresses stays accepted and is counted
given:
  - {Gateway: gw, addresses: [{value: 198.51.100.1}], allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: x, port: 80, protocol: HTTP, hostname: a.test}]}
reports: {"198.51.100.1:80": not local}
expect:
  Gateway/gw: {Accepted: True/Accepted, Programmed: False/AddressNotUsable, attachedListenerSets: 1}
  ListenerSet/set: {Accepted: True/Accepted, Programmed: False/ParentNotProgrammed, listeners: {x: {Accepted: True/Accepted, Programmed: False/Invalid}}}
---
name: a default address that cannot be bound is no static address - listeners keep Accepted and are not programmed
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: x, port: 80, protocol: HTTP, hostname: a.test}]}
reports: {"10.0.0.1:80": not local}
expect:
  ListenerSet/set: {Programmed: False/ParentNotProgrammed}
  Gateway/gw: {Accepted: True/Accepted, Programmed: False/Invalid, addresses: [], listeners: {web: {Accepted: True/Accepted, Programmed: False/Invalid}}}
---
name: a non-local static address and a port in use on another address are each reported in their own place
given:
  - {Gateway: gw, addresses: [{value: 198.51.100.1}, {value: 10.0.0.2}], listeners: [{name: web, port: 80, protocol: HTTP}, {name: alt, port: 81, protocol: HTTP}]}
reports: {"198.51.100.1:80": not local, "198.51.100.1:81": not local, "10.0.0.2:80": in use, "10.0.0.2:81": bound}
expect:
  Gateway/gw:
    Accepted: True/ListenersNotValid
    Programmed: False/AddressNotUsable
    addresses: [10.0.0.2]
    listeners:
      web: {Accepted: False/PortUnavailable, Programmed: False/PortUnavailable}
      alt: {Accepted: True/Accepted, Programmed: True/Programmed}
---
name: an address named twice is bound and shown once
given:
  - {Gateway: gw, addresses: [{value: 10.0.0.2}, {type: IPAddress}, {type: IPAddress}], listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/gw: {addresses: [10.0.0.2, 10.0.0.1]}
  model: {ports: {"10.0.0.1:80": [gw/web], "10.0.0.2:80": [gw/web]}}
---
name: a Gateway uses the address assigned to it, and one without any waits
given:
  - {Gateway: a, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: b, listeners: [{name: web, port: 80, protocol: HTTP}]}
reports: {addresses: [], a allotted: [10.0.0.7]}
expect:
  Gateway/a: {Programmed: True/Programmed, addresses: [10.0.0.7]}
  Gateway/b: {Accepted: True/Accepted, Programmed: False/AddressNotAssigned, addresses: []}
  model: {ports: {"10.0.0.7:80": [a/web]}}
---
name: a static address assigned to another Gateway is AddressNotUsable; the Gateway stays accepted and serves on the others
given:
  - {Gateway: first, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: gw, addresses: [{value: 10.0.0.7}, {value: 10.0.0.2}], listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: only, addresses: [{value: 10.0.0.7}], listeners: [{name: web, port: 80, protocol: HTTP}]}
reports: {first allotted: [10.0.0.7], gw taken: [10.0.0.7], only taken: [10.0.0.7]}
expect:
  Gateway/first: {Programmed: True/Programmed, addresses: [10.0.0.7]}
  Gateway/gw:
    Accepted: True/Accepted
    Programmed: False/AddressNotUsable ~ 10.0.0.7
    addresses: [10.0.0.2]
    listeners: {web: {Accepted: True/Accepted, Programmed: True/Programmed}}
  Gateway/only: {Accepted: True/Accepted, Programmed: False/AddressNotUsable ~ 10.0.0.7, addresses: [], listeners: {web: {Accepted: True/Accepted, Programmed: False/Invalid}}}
  model: {ports: {"10.0.0.7:80": [first/web], "10.0.0.2:80": [gw/web]}}
---
name: a published Service changes the addresses in the status but not the bound ones
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
reports: {published: [203.0.113.1, lb.example.com]}
expect:
  Gateway/gw: {Programmed: True/Programmed, addresses: [203.0.113.1, lb.example.com]}
  model: {ports: {"10.0.0.1:80": [gw/web]}}
then:
  - reports: {published: []}
    expect:
      Gateway/gw: {Accepted: True/Accepted, Programmed: False/AddressNotAssigned, addresses: []}
      model: {ports: {"10.0.0.1:80": [gw/web]}}
---
name: a published address or hostname may be requested by value, and other addresses are bound directly
given:
  - {Gateway: ip, addresses: [{value: 203.0.113.1}], listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: name, addresses: [{type: Hostname, value: lb.example.com}], listeners: [{name: web, port: 81, protocol: HTTP}]}
  - {Gateway: other, addresses: [{type: Hostname, value: other.example.com}], listeners: [{name: web, port: 82, protocol: HTTP}]}
  - {Gateway: static, addresses: [{value: 10.0.0.2}], listeners: [{name: web, port: 83, protocol: HTTP}]}
reports: {published: [203.0.113.1, lb.example.com]}
expect:
  Gateway/ip: {Programmed: True/Programmed, addresses: [203.0.113.1]}
  Gateway/name: {Accepted: True/Accepted, Programmed: True/Programmed, addresses: [lb.example.com]}
  Gateway/other: {Accepted: False/UnsupportedAddress, addresses: []}
  Gateway/static: {Programmed: True/Programmed, addresses: [10.0.0.2]}
  model: {ports: {"10.0.0.1:80": [ip/web], "10.0.0.1:81": [name/web], "10.0.0.2:83": [static/web]}}
---
name: a Gateway without an accepted listener is Invalid, whatever its addresses are
given:
  - {Gateway: gw, addresses: [{type: IPAddress, value: 198.51.100.1}], listeners: [{name: web, port: 80, protocol: example.com/gopher}]}
reports: {"198.51.100.1:80": not local}
expect:
  Gateway/gw: {Programmed: False/Invalid}
---
name: cluster routability gives the cluster IP of the Gateway's own Service, and the default addresses are bound
given:
  - {Gateway: gw, addresses: [{routability: Cluster}, {}], listeners: [{name: web, port: 80, protocol: HTTP}]}
reports: {"gw services": [10.96.0.7]}
expect:
  Gateway/gw:
    Programmed: True/Programmed
    AddressesAssigned: True/AddressesAssigned
    addresses: [10.96.0.7 for Cluster, 10.0.0.1]
---
name: a cluster IP requested by value is assigned once a Service has it, and each entry is evaluated independently
given:
  - {Gateway: gw, addresses: [{routability: Cluster}, {routability: Cluster, value: 10.96.0.9}, {routability: Cluster, value: 10.96.0.8}], listeners: [{name: web, port: 80, protocol: HTTP}]}
reports: {"gw services": [10.96.0.9, 10.96.0.7]}
expect:
  Gateway/gw:
    Programmed: True/Programmed
    AddressesAssigned: False/PartiallyAssigned ~ spec.addresses[2]
    addresses: [10.96.0.7 for Cluster, 10.96.0.9 for Cluster]
---
name: an entry without routability accepts any, and the status shows which
given:
  - {Gateway: gw, addresses: [{value: 10.96.0.9}, {value: 10.0.0.1, routability: ""}], listeners: [{name: web, port: 80, protocol: HTTP}]}
reports: {"gw services": [10.96.0.9]}
expect:
  Gateway/gw: {AddressesAssigned: True/AddressesAssigned, addresses: [10.96.0.9 for Cluster, 10.0.0.1]}
---
name: the conformance suite's sentinel is the only supported prefixed routability
given:
  - {Gateway: gw, addresses: [{routability: testing.x-k8s.io/sentinel}, {routability: testing.x-k8s.io/other}, {routability: example.com/private}], listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/gw:
    Programmed: True/Programmed
    AddressesAssigned: False/PartiallyAssigned ~ example.com/private
    addresses: [10.0.0.1 for testing.x-k8s.io/sentinel]
---
name: a listener whose port goes and comes back is programmed again, without any change of an object
engine: [serving]
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: more, port: 80, protocol: HTTP, hostname: a.test}]}
reports: {"10.0.0.1:80": bound}
expect:
  Gateway/gw: {Programmed: True/Programmed, listeners: {web: {Programmed: True/Programmed}}}
  ListenerSet/set: {Programmed: True/Programmed, listeners: {more: {Programmed: True/Programmed}}}
then:
  - reports: {"10.0.0.1:80": in use}
    expect:
      Gateway/gw: {Accepted: False/ListenersNotValid, Programmed: False/Invalid, listeners: {web: {Accepted: False/PortUnavailable, Programmed: False/PortUnavailable}}}
      ListenerSet/set: {Accepted: False/ListenersNotValid, Programmed: False/ListenersNotValid, listeners: {more: {Programmed: False/PortUnavailable}}}
  - reports: {"10.0.0.1:80": not permitted}
    expect: {Gateway/gw: {Programmed: False/Invalid, listeners: {web: {Programmed: False/PortUnavailable}}}}
  - reports: {"10.0.0.1:80": bound}
    expect:
      Gateway/gw: {Accepted: True/Accepted, Programmed: True/Programmed, listeners: {web: {Accepted: True/Accepted, Programmed: True/Programmed}}}
      ListenerSet/set: {Accepted: True/Accepted, Programmed: True/Programmed, listeners: {more: {Accepted: True/Accepted, Programmed: True/Programmed}}}
