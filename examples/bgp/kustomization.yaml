# Both programs in BGP mode: the nodes are AS 65001, the router 192.168.0.1 is AS 65000.
# Without leader election all nodes announce.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../manifests
- web.yaml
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
            - {name: vip_arp, value: "false"}
            - {name: vip_leaderelection, value: "false"}
            - {name: bgp_enable, value: "true"}
            - {name: bgp_as, value: "65001"}
            - {name: bgp_peers, value: "192.168.0.1:65000"}
