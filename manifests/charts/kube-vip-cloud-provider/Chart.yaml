apiVersion: v2
name: kube-vip-cloud-provider
description: Gives LoadBalancer Services their addresses on bare-metal clusters
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.24.0-0"
