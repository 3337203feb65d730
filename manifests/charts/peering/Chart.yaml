apiVersion: v2
name: peering
description: The east-west gateway of one cluster, and the clusters that it is linked to
type: application
version: 0.13.0
appVersion: 0.13.0
kubeVersion: ">=1.28.0-0"
