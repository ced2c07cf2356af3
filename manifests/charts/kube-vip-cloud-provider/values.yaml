# Names and defaults are those of the original kube-vip's chart; only the image is another one.

# More than one: the others stand by.
replicasCount: 1

image:
  repository: localhost/kube-vip-cloud-provider
  pullPolicy: IfNotPresent
  # Default: v and the version of the chart.
  # tag: v0.9.0

imagePullSecrets: []

# Namespace of all objects, instead of that of the release.
namespaceOverride: ""

# Pools of addresses; docs/reference/address-pools.md lists all keys. They become a ConfigMap with the name of the chart.
#   data:
#     range-global: 192.168.0.200-192.168.0.220
#     cidr-shop: 192.168.0.232/29
#     pool-public:
#       addresses: [192.168.0.240/29]
#       auto-assign: false
cm:
  data: {}

# A ConfigMap of your own with the pools, instead of cm.data.
configMapName: ""

# Services without a pool get an address from Equinix Metal: docs/guides/equinix-metal.md. The Secret has the key cloud-sa.json.
# equinixMetal:
#   secretName: metal-cloud-config
#   freeUnusedReservations: false

# Environment variables. The address of the control plane is read from the Lease plndr-cp-lock in kube-system and in the namespace
# of this release; name others as KUBEVIP_CONTROL_PLANE_LEASES.
#   KUBEVIP_CUSTOM_LOADBALANCERCLASS_NAME: example.com/lan
extraEnv: {}

# Flags without their dashes; null stands for a flag without a value.
extraArgs: {}

# Annotations of the Deployment.
annotations: {}

# Labels of all objects.
# commonLabels: {}

# Labels and annotations of the pods.
# podLabels: {}
# podAnnotations: {}

# Each field replaces that of the defaults: user and group 65532, default seccomp profile; read-only root file system, no capabilities.
# podSecurityContext: {}
# securityContext: {}

# A PodMonitor for the Prometheus Operator.
# podMonitor:
#   enabled: false
#   labels: {}
#   annotations: {}

# The alerts of this program, for the Prometheus Operator.
# prometheusRule:
#   enabled: false
#   labels: {}
#   annotations: {}

resources:
  requests:
    cpu: 50m
    memory: 64Mi
  limits:
    cpu: 100m
    memory: 128Mi

# kubernetes.io/os: linux is added.
nodeSelector: {}

tolerations:
  - key: node-role.kubernetes.io/master
    effect: NoSchedule
  - key: node-role.kubernetes.io/control-plane
    effect: NoSchedule

affinity:
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 10
        preference:
          matchExpressions:
            - key: node-role.kubernetes.io/control-plane
              operator: Exists
      - weight: 10
        preference:
          matchExpressions:
            - key: node-role.kubernetes.io/master
              operator: Exists

priorityClassName: ""

# Serve Services with spec.loadBalancerClass: kube-vip.io/kube-vip-class, instead of those without a class.
enableloadbalancerClass: false
