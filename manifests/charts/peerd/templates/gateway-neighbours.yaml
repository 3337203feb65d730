{{- if include "peerd.guardsGateways" . }}
{{- $generated := "peerd.io/generated" }}
{{- $gateway := "gateway.networking.k8s.io/gateway-name" }}
# A gateway's Service, PodDisruptionBudget and autoscaler concern only the Pods of a gateway.
{{ include "peerd.policy" (list . "gateway-objects") }}
  matchConstraints:
    resourceRules:
      - apiGroups: ["", policy, autoscaling]
        apiVersions: ["*"]
        resources: [services, poddisruptionbudgets, horizontalpodautoscalers]
        operations: [CREATE, UPDATE]
  validations:
    - message: a gateway's Service selects only that gateway, and has no externalIPs and no external name; remove them
      reason: Forbidden
      expression: >-
        request.kind.kind != "Service" || (object.spec.?selector.orValue({}).map(key, key) == ["{{ $gateway }}"] &&
        object.spec.type != "ExternalName" && object.spec.?externalIPs == oldObject.?spec.?externalIPs)
    - message: a gateway's PodDisruptionBudget selects only that gateway
      reason: Forbidden
      expression: >-
        request.kind.kind != "PodDisruptionBudget" ||
        object.spec.?selector.orValue({}) == {"matchLabels": {"{{ $gateway }}": object.metadata.name}}
    - message: a gateway's autoscaler scales only that gateway
      reason: Forbidden
      expression: >-
        request.kind.kind != "HorizontalPodAutoscaler" ||
        (object.spec.scaleTargetRef.kind == "Deployment" && object.spec.scaleTargetRef.name == object.metadata.name)
---
{{ include "peerd.binding" (list . "gateway-objects") }}
---
# A policy cannot look objects up, but it runs once for each parameter: here for each account of the namespace that is not
# peerd's. The object selector keeps that work away from the requests of other programs.
{{ include "peerd.policy" (list . "gateway-accounts") }}
  paramKind: {apiVersion: v1, kind: ServiceAccount}
  matchConstraints:
    objectSelector: {matchLabels: { {{- $generated }}: "true"}}
    resourceRules:
      - apiGroups: [apps, autoscaling]
        apiVersions: ["*"]
        resources: [deployments, horizontalpodautoscalers]
        operations: [CREATE, UPDATE]
  validations:
    - message: a gateway needs an account of its own
      messageExpression: >-
        "a gateway needs an account of its own, but peerd has not made " + params.metadata.name +
        "; name a new one in the Gateway's annotation gateway.istio.io/service-account"
      reason: Forbidden
      expression: >-
        request.kind.kind != "Deployment" || object.spec.template.spec.?serviceAccountName.orValue("") != params.metadata.name ||
        (oldObject != null && oldObject.spec.template.spec.?serviceAccountName.orValue("") == params.metadata.name)
    # Other Deployments are known by an account or a Service of their name.
    - message: a gateway with an autoscaler may not have the name of another program's account; rename the Gateway
      reason: Forbidden
      expression: request.kind.kind == "Deployment" || oldObject != null || object.metadata.name != params.metadata.name
---
{{ include "peerd.binding" (list . "gateway-accounts") }}
  {{- include "peerd.forEachOfOthers" . | nindent 2 }}
---
# The same for each Service that is not peerd's: a gateway takes none of its calls, and leads no calls to its Pods.
{{ include "peerd.policy" (list . "gateway-selectors") }}
  paramKind: {apiVersion: v1, kind: Service}
  matchConstraints:
    objectSelector: {matchLabels: { {{- $generated }}: "true"}}
    resourceRules:
      - apiGroups: ["", apps, policy, autoscaling]
        apiVersions: ["*"]
        resources: [deployments, services, poddisruptionbudgets, horizontalpodautoscalers]
        operations: [CREATE, UPDATE]
  variables:
    - name: selector
      expression: params.spec.?selector.orValue({})
    # Whether the Service selects the Pods of the new object, and those of the stored one.
    - name: selects
      expression: >-
        [object, oldObject].map(each, each != null && variables.selector.size() > 0 &&
        [request.kind.kind == "Deployment" ? each.spec.template.metadata.?labels.orValue({}) :
        request.kind.kind == "Service" ? each.spec.?selector.orValue({}) : each.spec.?selector.?matchLabels.orValue({})]
        .all(labels, variables.selector.all(key, key in labels && labels[key] == variables.selector[key])))
    # Users may write further Services for a gateway. Those of Istio's gateways and waypoints have an owner.
    - name: isForGateway
      expression: '"{{ $gateway }}" in variables.selector && !has(params.metadata.ownerReferences)'
  validations:
    - message: a gateway may not have the labels that another program's Service selects
      messageExpression: >-
        "a gateway may not have the labels that Service " + params.metadata.name + " selects; change the Gateway's" +
        " name or labels, or if that Service is meant for the gateway, add {{ $gateway }} to its selector"
      reason: Forbidden
      expression: '!variables.selects[0] || variables.selects[1] || variables.isForGateway'
    - message: a gateway with an autoscaler may not have the name of another program's Service; rename the Gateway
      reason: Forbidden
      expression: >-
        request.kind.kind != "HorizontalPodAutoscaler" || oldObject != null || object.metadata.name != params.metadata.name
---
{{ include "peerd.binding" (list . "gateway-selectors") }}
  {{- include "peerd.forEachOfOthers" . | nindent 2 }}
{{- end }}
