name: Bug
description: Something does not work as the manual says. Not for vulnerabilities.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: >
        Issues are public. If this may be a vulnerability, follow [SECURITY.md](../security/policy) instead.
        Remove private keys, passwords and tokens from what you paste.
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
    validations:
      required: true
  - type: textarea
    id: reproduction
    attributes:
      label: How to reproduce it
      description: The smallest manifests, command and request that show the problem.
    validations:
      required: true
  - type: textarea
    id: version
    attributes:
      label: Version
      description: The output of `portcullis version`, and the version of Kubernetes if you use it.
      render: text
    validations:
      required: true
  - type: dropdown
    id: engine
    attributes:
      label: Engine
      multiple: true
      options: [Native proxy, Envoy]
  - type: dropdown
    id: mode
    attributes:
      label: Deployment mode
      options: [Standalone (from files), Embedded, Fleet, Mesh]
  - type: textarea
    id: output
    attributes:
      label: Logs and diagnostics
      description: The log, and what `portcullis check` or `portcullis explain` prints.
      render: text
