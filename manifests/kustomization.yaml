# kubectl apply -k manifests: both programs. pools-policy.yaml needs Kubernetes 1.31, and is applied by itself.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- cloud-provider.yaml
- announcer.yaml
