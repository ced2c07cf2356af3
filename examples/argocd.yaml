# Both charts and a Service. Set repoURL to your copy of this repository. To remove them, delete the Application web first.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: kube-vip-cloud-provider
  namespace: argocd
  finalizers: [resources-finalizer.argocd.argoproj.io]
spec:
  project: default
  source:
    repoURL: https://git.example.com/kube-vip.git
    targetRevision: main
    path: manifests/charts/kube-vip-cloud-provider
    helm:
      valuesObject:
        cm:
          data:
            range-global: 192.168.0.200-192.168.0.220
  destination: {server: "https://kubernetes.default.svc", namespace: kube-system}
  syncPolicy:
    automated: {prune: true, selfHeal: true}
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: kube-vip
  namespace: argocd
  finalizers: [resources-finalizer.argocd.argoproj.io]
spec:
  project: default
  source:
    repoURL: https://git.example.com/kube-vip.git
    targetRevision: main
    path: manifests/charts/kube-vip
  destination: {server: "https://kubernetes.default.svc", namespace: kube-system}
  syncPolicy:
    automated: {prune: true, selfHeal: true}
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: web
  namespace: argocd
  finalizers: [resources-finalizer.argocd.argoproj.io]
spec:
  project: default
  source:
    repoURL: https://git.example.com/kube-vip.git
    targetRevision: main
    path: examples/kustomize
  destination: {server: "https://kubernetes.default.svc", namespace: default}
  syncPolicy:
    automated: {prune: true, selfHeal: true}
