name: Feature or question
description: Something that you need to do and cannot, or cannot find in the manual.
labels: [enhancement]
body:
  - type: textarea
    id: need
    attributes:
      label: What do you need to do?
      description: Describe the task, and how you work around it today.
    validations:
      required: true
  - type: textarea
    id: proposal
    attributes:
      label: How would you configure it?
      description: >
        Portcullis defines no CRDs. Name the field of the Gateway API or of Envoy Gateway, or the annotation of
        ingress-nginx, if there is one.
