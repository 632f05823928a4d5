apiVersion: v2
name: portcullis
description: The Kubernetes Gateway API, served by fleets of proxies or by the controller itself
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.31.0-0"
annotations:
  artifacthub.io/license: Apache-2.0
