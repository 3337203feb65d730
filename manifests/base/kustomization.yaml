# peerd and its rights. Its CustomResourceDefinition is in ../crds, so that deleting peerd keeps the users'
# Segments.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: istio-system
resources:
  - serviceaccount.yaml
  - clusterrole.yaml
  - clusterrolebinding.yaml
  - role.yaml
  - rolebinding.yaml
  - gateways-role.yaml
  - gateways-rolebinding.yaml
  - rights.yaml  # these policies name peerd's namespace, and the images of gateways
  - mesh-config.yaml
  - succession.yaml
  - resource-quota.yaml
  - deployment.yaml
  - service.yaml
  - pod-disruption-budget.yaml
  - network-policy.yaml
  - gateway-classes.yaml
