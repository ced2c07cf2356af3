why: >-
  An address in the status has to answer. Step 1: the owner configures the address, and the cloud refuses
  to assign it. Step 2: it is assigned. The control-plane Service of the cloud's own controller is in no group.
config: {vip_cloud_api_file: /etc/kube-vip-cloud/api.yaml}
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: kube-system
          name: cloud-provider-cherry-kubernetes-external
          annotations: {metallb.universe.tf/address-pool: disabled-metallb-do-not-use-any-address-pool}
        spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.40, ports: [{port: 6443}]}
      - {endpoints: {shop/web: [n1], kube-system/cloud-provider-cherry-kubernetes-external: [n1]}}
      - {owned: {eth0: {default: []}}}
      - {cloud: {192.0.2.10: status 403}}
    plan:
      vips: {}
      routedVips: {eth0: {default: [192.0.2.10]}}
      configured: {eth0: [192.0.2.10]}
      statuses: {}
      warnings: {shop/web: {reason: CloudAssignmentFailed, mentions: status 403}}
      conditions: {shop/web: False CloudAssignmentFailed}
      notAnnounced: {kube-system/cloud-provider-cherry-kubernetes-external: ignored, shop/web: notReady}
  - given:
      - {cloud: {192.0.2.10: assigned}}
    plan:
      statuses: {shop/web: {ingress: [192.0.2.10]}}
      warnings: {}
