{{- if semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version }}
{{- $name := printf "%s-%s-rights" (include "peerd.name" .) .Release.Namespace }}
{{- $metadata := dict "name" $name "labels" (include "peerd.labels" . | fromYaml) | toYaml }}
# A role says which objects peerd may write, but not what it may write into them. This policy does.
# All revisions share one account, so no rule depends on the revision or the mode.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  {{- $metadata | nindent 2 }}
spec:
  matchConstraints:
    resourceRules:
      - apiGroups: ["", coordination.k8s.io]
        apiVersions: ["*"]
        resources: [configmaps, secrets, services/status, leases]
        operations: [CREATE, UPDATE]
      - apiGroups: [gateway.networking.k8s.io]
        apiVersions: ["*"]
        resources: [gateways]
        operations: [CREATE, UPDATE, DELETE]
  matchConditions:
    - name: by-peerd
      expression: request.userInfo.username == "system:serviceaccount:{{ .Release.Namespace }}:peerd"
  variables:
    - name: kind
      expression: request.kind.kind
    # Only the role of mode addon may patch such a Secret. The right to create the CA's Secret must not be enough.
    - name: isMirrors
      expression: >-
        variables.kind == "Secret" && object.metadata.name.matches("^peerd-mirrors(-|$)") &&
        authorizer.requestResource.check("patch").allowed()
    - name: ownLabels
      expression: >-
        variables.isMirrors ? ["peerd.io/mirrors", "istio/multiCluster"] :
        object.metadata.name in ["istio-ca-root-cert", "istio-ca-crl"] ? ["peerd.io/generated", "istio.io/config"] :
        ["peerd.io/generated"]
    # The API server notes who wrote each field before it calls the mutating webhooks, so a webhook's key has no manager.
    # A writer cannot hide one key there. It can only clear all notes, and then each key counts as its own.
    - name: managed
      expression: >-
        object.metadata.?managedFields.orValue([]).map(each, each.?fieldsV1[?"f:metadata"].orValue({}))
    - name: refusedLabels
      expression: >-
        !(variables.kind in ["ConfigMap", "Secret"]) ? [] :
        object.metadata.?labels.orValue({}).filter(key, !(key in variables.ownLabels) &&
        (oldObject == null || oldObject.metadata.?labels[?key] != object.metadata.labels[?key]) &&
        (key.matches("(^|[.])istio([.]io)?/") || variables.managed.size() == 0 ||
        variables.managed.exists(each, each[?"f:labels"][?("f:" + key)].hasValue())))
    - name: refusedAnnotations
      expression: >-
        !(variables.kind in ["ConfigMap", "Secret"]) ? [] :
        object.metadata.?annotations.orValue({}).filter(key, !key.matches("(^|[.])peerd[.]io/") &&
        (oldObject == null || oldObject.metadata.?annotations[?key] != object.metadata.annotations[?key]) &&
        (variables.managed.size() == 0 ||
        variables.managed.exists(each, each[?"f:annotations"][?("f:" + key)].hasValue())))
  validations:
    # A label makes istiod take a Secret for a remote cluster, or a ConfigMap for the template of all waypoints.
    # So not even a webhook may add one of Istio's labels.
    - message: peerd may set only its own labels on a ConfigMap or Secret
      messageExpression: >-
        "peerd may set only its own labels on a ConfigMap or Secret, not " + variables.refusedLabels[0] +
        "; if a webhook adds that label, exempt the requests of " + request.userInfo.username + " from it"
      reason: Forbidden
      expression: variables.refusedLabels.size() == 0
    # An annotation can make other controllers copy another Secret into one that peerd may read.
    - message: peerd may set only its own annotations on a ConfigMap or Secret
      messageExpression: >-
        "peerd may set only its own annotations on a ConfigMap or Secret, not " + variables.refusedAnnotations[0] +
        "; if a webhook adds that annotation, exempt the requests of " + request.userInfo.username + " from it"
      reason: Forbidden
      expression: variables.refusedAnnotations.size() == 0
    # Kubernetes would fill a Secret of another type with the token of any account.
    - message: peerd may create only the Secrets of its mirrors and of its CA, with their usual types
      reason: Forbidden
      expression: >-
        variables.kind != "Secret" || oldObject != null || (variables.isMirrors ? object.type == "Opaque" :
        object.metadata.name == "istio-ca-secret" && object.type == "istio.io/ca-root")
    # For a Gateway of another class, istiod would run a Pod that one of peerd's ConfigMaps describes.
    - message: peerd may write only Gateways of the classes istio-remote and peerd-detour
      reason: Forbidden
      expression: >-
        variables.kind != "Gateway" ||
        [object, oldObject].all(each, each == null || each.spec.gatewayClassName in ["istio-remote", "peerd-detour"])
    # The API server also takes labels and annotations from a write to the status of a Service.
    - message: peerd may change only the conditions of a Service
      reason: Forbidden
      expression: >-
        variables.kind != "Service" || (object.status.?loadBalancer == oldObject.status.?loadBalancer &&
        object.metadata.?labels == oldObject.metadata.?labels &&
        object.metadata.?annotations == oldObject.metadata.?annotations &&
        object.metadata.?finalizers == oldObject.metadata.?finalizers &&
        object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences)
    # Whoever holds one of istiod's Leases stops that part of istiod.
    - message: peerd may write only its own Lease
      reason: Forbidden
      expression: variables.kind != "Lease" || object.metadata.name.matches("^peerd(-|$)")
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  {{- $metadata | nindent 2 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
