apiVersion: v2
name: peerd
description: The control plane of one Istio ambient cluster that peers with others, or that does so beside istiod
type: application
version: 0.13.0
appVersion: 0.13.0
kubeVersion: ">=1.28.0-0"
