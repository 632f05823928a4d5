sites:
  InferencePool:
  - spec
cases:
- rule: port number must be unique
  at: .targetPorts
  bad: [{number: 1}, {number: 2}, {number: 1}]
  good: [{number: 1}, {number: 2}]
- rule: port is required when kind is 'Service' or unspecified (defaults to 'Service')
  at: .endpointPickerRef
  bad: {name: a}
  good: {kind: Other, name: a}
