# A Service from Git. Set url to your copy of this repository.
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: kube-vip
  namespace: flux-system
spec:
  interval: 1m
  url: https://git.example.com/kube-vip.git
  ref: {branch: main}
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: web
  namespace: flux-system
spec:
  interval: 10m
  sourceRef: {kind: GitRepository, name: kube-vip}
  path: examples/kustomize
  prune: true
  wait: true
