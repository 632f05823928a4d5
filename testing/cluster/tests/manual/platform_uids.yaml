# What OpenShift's SCC restricted-v2 does about IDs, for namespaces with the label `first-uid`. A pod gets that ID
# unless it names its own, and no `runAsGroup`, so its group is 0. `$VERSION` is that of MutatingAdmissionPolicy.
apiVersion: admissionregistration.k8s.io/$VERSION
kind: MutatingAdmissionPolicy
metadata: {name: restricted-v2}
spec:
  reinvocationPolicy: Never
  matchConstraints:
    namespaceSelector: {matchExpressions: [{key: first-uid, operator: Exists}]}
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  variables:
    - {name: first, expression: "int(namespaceObject.metadata.labels['first-uid'])"}
  mutations:
    - patchType: ApplyConfiguration
      applyConfiguration:
        expression: >
          Object{spec: Object.spec{securityContext: Object.spec.securityContext{
            runAsUser: object.spec.?securityContext.?runAsUser.orValue(variables.first),
            fsGroup: object.spec.?securityContext.?fsGroup.orValue(variables.first)}}}
---
apiVersion: admissionregistration.k8s.io/$VERSION
kind: MutatingAdmissionPolicyBinding
metadata: {name: restricted-v2}
spec: {policyName: restricted-v2}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: restricted-v2}
spec:
  matchConstraints:
    namespaceSelector: {matchExpressions: [{key: first-uid, operator: Exists}]}
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  variables:
    - {name: first, expression: "int(namespaceObject.metadata.labels['first-uid'])"}
    - name: contexts
      expression: >
        (object.spec.containers + object.spec.?initContainers.orValue([]))
          .filter(c, has(c.securityContext)).map(c, c.securityContext) + [object.spec.securityContext]
  validations:
    - message: an ID is outside the namespace's range
      expression: >
        variables.contexts.all(c, [c.?runAsUser, c.?runAsGroup, c.?fsGroup].all(id,
          !id.hasValue() || (id.value() >= variables.first && id.value() < variables.first + 10000)))
    - message: a volume's type is not allowed
      expression: >
        object.spec.?volumes.orValue([]).all(v,
          has(v.configMap) || has(v.downwardAPI) || has(v.emptyDir) || has(v.projected) || has(v.secret))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: restricted-v2}
spec: {policyName: restricted-v2, validationActions: [Deny]}
---
apiVersion: v1
kind: Namespace
metadata: {name: portcullis, labels: {first-uid: "1000680000", pod-security.kubernetes.io/enforce: restricted}}
