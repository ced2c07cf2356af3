apiVersion: v2
name: kube-vip
description: Makes the addresses of LoadBalancer Services and of the control plane reachable on bare-metal networks
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.24.0-0"
