# Both programs, with each namespace kept in its own pool.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../manifests
- shop.yaml
patches:
- patch: |
    apiVersion: apps/v1
    kind: DaemonSet
    metadata: {name: kube-vip-ds, namespace: kube-system}
    spec:
      template:
        spec:
          containers:
          - name: kube-vip
            env:
            - {name: tenant_isolation, value: "true"}
- patch: |
    apiVersion: apps/v1
    kind: StatefulSet
    metadata: {name: kube-vip-cloud-provider, namespace: kube-system}
    spec:
      template:
        spec:
          containers:
          - name: kube-vip-cloud-provider
            env:
            - {name: tenant_isolation, value: "true"}
