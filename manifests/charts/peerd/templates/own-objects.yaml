{{- if semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version }}
# A role cannot say whose objects peerd may write. This policy keeps it to those that it has made.
{{ include "peerd.policy" (list . "own-objects") }}
  matchConstraints:
    resourceRules:
      - apiGroups: ["", apps, policy, autoscaling, networking.istio.io, multicluster.x-k8s.io]
        apiVersions: ["*"]
        resources:
          - deployments
          - services
          - serviceaccounts
          - poddisruptionbudgets
          - horizontalpodautoscalers
          - serviceentries
          - serviceentries/status
          - workloadentries
          - serviceimports
          - serviceimports/status
        operations: [CREATE, UPDATE, DELETE]
  variables:
    - name: isEntry
      expression: request.resource.group == "networking.istio.io"
    # The stored object decides, so peerd cannot take one over by adding its label.
    - name: metadata
      expression: '(oldObject == null ? object : oldObject).metadata'
    - name: hasLabel
      expression: >-
        variables.metadata.?labels[?"peerd.io/generated"].orValue("") == "true" &&
        (!variables.isEntry || variables.metadata.name.startsWith("autogen"))
    # peerd puts back a label that somebody has removed. A write to the status cannot add such a note.
    - name: wasWritten
      expression: >-
        oldObject != null &&
        oldObject.metadata.?managedFields.orValue([]).exists(each, each.?manager.orValue("") == "peerd" && !has(each.subresource))
    # Only the Role of an inventory has the verb update.
    - name: isOfInventory
      expression: >-
        variables.isEntry && variables.metadata.?labels[?"peerd.io/inventory"].hasValue() &&
        authorizer.requestResource.check("update").allowed()
  validations:
    - message: peerd may write only objects that it has generated; rename or delete the other object
      reason: Forbidden
      expression: variables.hasLabel || variables.wasWritten || variables.isOfInventory
    # Two of the policies for gateways look only at objects with this label.
    - message: peerd must keep its label peerd.io/generated on an object
      reason: Forbidden
      expression: >-
        variables.isEntry || object == null || object.metadata.?labels[?"peerd.io/generated"].orValue("") == "true"
---
{{ include "peerd.binding" (list . "own-objects") }}
{{- end }}
