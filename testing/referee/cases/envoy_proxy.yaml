sites:
  EnvoyProxy:
  - spec
cases:
- rule: mergeGateways and mergeBackends cannot both be enabled
  bad: {mergeGateways: true, mergeBackends: {}}
  good: {mergeGateways: false, mergeBackends: {}}
- rule: only one of luaValidation or lua may be set
  bad: {luaValidation: Strict, lua: {}}
  good: {lua: {}}
- rule: strictValidation can only be set when validationType is Strict
  at: .lua
  bad: {validationType: Disabled, strictValidation: {}}
  good: {strictValidation: {}}
- rule: allowedEnvVars entries must not be blank or whitespace-only
  at: .lua
  cause: .strictValidation.allowedEnvVars
  bad: {strictValidation: {allowedEnvVars: [" "]}}
  good: {strictValidation: {allowedEnvVars: [" A"]}}
- rule: allowedPaths entries must not be blank or whitespace-only
  at: .lua
  cause: .strictValidation.allowedPaths
  bad: {strictValidation: {allowedPaths: ["\t"]}}
  good: {strictValidation: {allowedPaths: [a]}}
- rule: allowedPaths entries must not be the filesystem root
  at: .lua
  cause: .strictValidation.allowedPaths
  bad: {strictValidation: {allowedPaths: [//]}}
  good: {strictValidation: {allowedPaths: [/.]}}
- limit: MinLength(1)
  at: .lua
  cause: .strictValidation.allowedEnvVars[0]
  besides: [.strictValidation.allowedEnvVars]
  bad: {strictValidation: {allowedEnvVars: [""]}}
  good: {strictValidation: {allowedEnvVars: [A]}}
- limit: MinLength(1)
  at: .lua
  cause: .strictValidation.allowedPaths[0]
  besides: [.strictValidation.allowedPaths]
  bad: {strictValidation: {allowedPaths: [""]}}
  good: {strictValidation: {allowedPaths: [a]}}
- rule: setting ciphers has no effect if the minimum possible TLS version is 1.3
  at: .backendTLS
  bad: {minVersion: "1.3", ciphers: []}
  good: {minVersion: "1.2", ciphers: []}
- rule: minVersion must be smaller or equal to maxVersion
  at: .backendTLS
  bad: {minVersion: "1.3", maxVersion: "1.2"}
  good: {minVersion: Auto, maxVersion: "1.0"}
- rule: minVersion must be smaller or equal to maxVersion
  at: .backendTLS
  bad: {maxVersion: "1.1"}
  good: {maxVersion: "1.2"}
- rule: provided bootstrap patch doesn't match the configured patch type
  at: .bootstrap
  bad: {type: JSONPatch, jsonPatches: [], value: a}
  good: {type: JSONPatch, jsonPatches: [{op: remove, path: /a}]}
- rule: provided bootstrap patch doesn't match the configured patch type
  at: .bootstrap
  bad: {jsonPatches: [{op: remove}]}
  good: {value: ""}
- rule: If type is Remote, remote field needs to be set.
  at: .dynamicModules
  cause: "[0].source"
  bad: [{name: a, source: {type: Remote}}]
  good: [{name: a, source: &remote {type: Remote, remote: &so {url: "https://a.test", sha256: &sha aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}}}]
- rule: If type is Remote, remote field needs to be set.
  at: .dynamicModules
  cause: "[0].source"
  bad: [{name: a, source: {local: {path: /a}, remote: *so}}]
  good: [{name: a, source: {local: {path: /a}}}]
- rule: If type is Local, local field needs to be set.
  at: .dynamicModules
  cause: "[0].source"
  bad: [{name: a, source: {}}]
  good: [{name: a, source: *remote}]
- rule: If type is Local, local field needs to be set.
  at: .wasmModules
  cause: "[0].source"
  bad: [{name: a, source: {}}]
  good: [{name: a, source: {local: {path: /a}}}]
- rule: If type is Remote, local field must not be set.
  at: .dynamicModules
  cause: "[0].source"
  bad: [{name: a, source: {type: Remote, remote: *so, local: {path: /a}}}]
  good: [{name: a, source: *remote}]
- rule: one of before or after must be specified
  at: .filterOrder
  cause: "[0]"
  # The sibling rule requires exactly one, so it also rejects none.
  besides: ["[0]"]
  bad: [{name: envoy.filters.http.cors}]
  good: [{name: envoy.filters.http.cors, after: envoy.filters.http.fault}]
- rule: only one of before or after can be specified
  at: .filterOrder
  cause: "[0]"
  bad: [{name: envoy.filters.http.cors, before: envoy.filters.http.lua, after: envoy.filters.http.fault}]
  good: [{name: envoy.filters.http.cors, before: envoy.filters.http.fault}]
- rule: maxMind must be set when type is MaxMind
  at: .geoIP.provider
  bad: {type: MaxMind}
  good: {type: MaxMind, maxMind: {cityDbSource: {local: {path: a.mmdb}}}}
- rule: at least one MaxMind database source must be specified
  at: .geoIP.provider
  cause: .maxMind
  bad: {type: MaxMind, maxMind: {}}
  good: {type: MaxMind, maxMind: {anonymousIpDbSource: {local: {path: a.mmdb}}}}
- rule: only one of envoyDeployment or envoyDaemonSet can be specified
  at: .provider
  cause: .kubernetes
  bad: {type: Kubernetes, kubernetes: {envoyDeployment: {}, envoyDaemonSet: {}}}
  good: {type: Kubernetes, kubernetes: {envoyDeployment: {}}}
- rule: cannot use envoyHpa if envoyDaemonSet is used
  at: .provider
  cause: .kubernetes
  bad: {type: Kubernetes, kubernetes: {envoyDaemonSet: {}, envoyHpa: {maxReplicas: 1}}}
  good: {type: Kubernetes, kubernetes: {envoyHpa: {maxReplicas: 1}}}
- rule: Either image or imageRepository can be set.
  at: .provider
  cause: .kubernetes.envoyDeployment.container
  bad: {type: Kubernetes, kubernetes: {envoyDeployment: {container: &two-images {image: a, imageRepository: b1}}}}
  good: {type: Kubernetes, kubernetes: {envoyDeployment: {container: {imageRepository: b1}}}}
- rule: Either image or imageRepository can be set.
  at: .provider
  cause: .kubernetes.envoyDaemonSet.container
  bad: {type: Kubernetes, kubernetes: {envoyDaemonSet: {container: *two-images}}}
  good: {type: Kubernetes, kubernetes: {envoyDaemonSet: {container: {image: a}}}}
- rule: &image Image must include a tag and allowed characters only (e.g., 'repo:tag').
  at: .provider
  cause: .kubernetes.envoyDeployment.container.image
  bad: {type: Kubernetes, kubernetes: {envoyDeployment: {container: {image: "a b"}}}}
  good: {type: Kubernetes, kubernetes: {envoyDeployment: {container: {image: "a.test:5000/b/c:v1@sha256:0a"}}}}
- rule: *image
  at: .provider
  cause: .kubernetes.envoyDaemonSet.container.image
  bad: {type: Kubernetes, kubernetes: {envoyDaemonSet: {container: {image: "a:b:c"}}}}
  good: {type: Kubernetes, kubernetes: {envoyDaemonSet: {container: {image: "a:b"}}}}
- rule: &repository ImageRepository must contain only allowed characters and must not include a tag.
  at: .provider
  cause: .kubernetes.envoyDeployment.container.imageRepository
  bad: {type: Kubernetes, kubernetes: {envoyDeployment: {container: {imageRepository: "a.test/b:c"}}}}
  good: {type: Kubernetes, kubernetes: {envoyDeployment: {container: {imageRepository: "a.test:5000/b"}}}}
- rule: *repository
  at: .provider
  cause: .kubernetes.envoyDaemonSet.container.imageRepository
  bad: {type: Kubernetes, kubernetes: {envoyDaemonSet: {container: {imageRepository: "a"}}}}
  good: {type: Kubernetes, kubernetes: {envoyDaemonSet: {container: {imageRepository: "ab"}}}}
- rule: maxReplicas cannot be less than minReplicas
  at: .provider.kubernetes.envoyHpa
  bad: {minReplicas: 3, maxReplicas: 2}
  good: {minReplicas: 2, maxReplicas: 2}
- rule: maxReplicas must be greater than 0
  at: .provider.kubernetes.envoyHpa
  cause: .maxReplicas
  bad: {maxReplicas: 0}
  good: {maxReplicas: 1}
- rule: minReplicas must be greater than 0
  at: .provider.kubernetes.envoyHpa
  cause: .minReplicas
  bad: {minReplicas: 0, maxReplicas: 1}
  good: {minReplicas: 1, maxReplicas: 1}
- rule: only one of minAvailable or maxUnavailable can be specified
  at: .provider.kubernetes.envoyPDB
  bad: {minAvailable: 1, maxUnavailable: 50%}
  good: {minAvailable: 50%}
- rule: only one of minAvailable or maxUnavailable can be specified
  at: .provider.kubernetes.envoyPDB
  bad: {}
  good: {maxUnavailable: 1}
- rule: allocateLoadBalancerNodePorts can only be set for LoadBalancer type
  at: .provider.kubernetes.envoyService
  bad: {type: NodePort, allocateLoadBalancerNodePorts: false}
  good: {allocateLoadBalancerNodePorts: false}
- rule: loadBalancerSourceRanges can only be set for LoadBalancer type
  at: .provider.kubernetes.envoyService
  bad: {type: ClusterIP, loadBalancerSourceRanges: []}
  good: {type: LoadBalancer, loadBalancerSourceRanges: []}
- rule: loadBalancerIP can only be set for LoadBalancer type
  at: .provider.kubernetes.envoyService
  bad: {type: ClusterIP, loadBalancerIP: 192.0.2.1}
  good: {type: LoadBalancer, loadBalancerIP: 192.0.2.1}
- rule: loadBalancerIP must be a valid IPv4 address
  at: .provider.kubernetes.envoyService
  cause: .loadBalancerIP
  bad: {loadBalancerIP: "2001:db8::1"}
  good: {loadBalancerIP: 192.0.2.255}
- rule: loadBalancerIP must be a valid IPv4 address
  at: .provider.kubernetes.envoyService
  cause: .loadBalancerIP
  bad: {loadBalancerIP: 192.0.2.01}
  good: {loadBalancerIP: 192.0.2.0}
