# Names and defaults are those of the original kube-vip's chart; only the image is another one.

image:
  repository: localhost/kube-vip
  pullPolicy: IfNotPresent
  # Default: v and the version of the chart.
  # tag: v0.9.0

# Address of the control plane, used with env.cp_enable: "true".
config:
  address: ""

# Settings of the program, as environment variables: docs/reference/kube-vip.md lists all. An empty one counts as unset.
# The defaults of lb_enable, lb_port and vip_leaderelection reach the pod only where they have an effect.
env:
  vip_interface: ""
  vip_arp: "true"
  lb_enable: "true"
  lb_port: "6443"
  vip_subnet: "32"
  cp_enable: "false"
  svc_enable: "true"
  svc_election: "false"
  vip_leaderelection: "false"
  prometheus_server: ":2112"

# Flags of the program without their dashes. A flag wins over a variable; null stands for a flag without a value.
#   helloInterval: 20ms
extraArgs: {}

# Variables whose value comes from the pod or from one key of a Secret or ConfigMap. They win over env.
#   bgp_peerpass:
#     secretKeyRef: {name: kube-vip-bgp, key: bgp_peerpass}
envValueFrom: {}

# Secrets and ConfigMaps of which each key is a variable.
#   - secretRef: {name: kube-vip-bgp}
envFrom: []

# Labels of all objects.
# commonLabels: {}

# Labels of the pods, under either name.
# podLabels: {}
extraLabels: {}

# Annotations of the DaemonSet.
annotations: {}

imagePullSecrets: []

# Name of all objects, instead of the name of the chart.
nameOverride: ""
# No effect.
fullnameOverride: ""
# Namespace of all objects, instead of that of the release.
namespaceOverride: ""

# The ServiceAccount is always created, with the name of all objects: create and name have no effect.
serviceAccount:
  create: true
  annotations: {}
  name: ""

podAnnotations: {}

podSecurityContext: {}

# What is not set here is restricted further: read-only root file system, no privilege escalation, default seccomp profile.
# NET_BIND_SERVICE is added for bgp_listen, and for a load balancer on a port below 1024.
# IPC_LOCK keeps the program in memory, and is optional.
securityContext:
  capabilities:
    add:
      - NET_ADMIN
      - NET_RAW
      - IPC_LOCK
    drop:
      - ALL

updateStrategy:
  type: RollingUpdate
  rollingUpdate:
    maxUnavailable: 1

# A CPU limit would delay announcements.
resources: {}

volumes: []

volumeMounts: []

hostAliases: []

# kubernetes.io/os: linux is added.
nodeSelector: {}

tolerations:
  - effect: NoSchedule
    key: node-role.kubernetes.io/control-plane
    operator: Exists

affinity: {}

# A PodMonitor for the Prometheus Operator.
podMonitor:
  enabled: false
  labels: {}
  annotations: {}

# The alerts of this program, for the Prometheus Operator.
# prometheusRule:
#   enabled: false
#   labels: {}
#   annotations: {}

# A ConfigMap with the dashboard for both programs, and the label grafana_dashboard: "1".
# dashboard:
#   enabled: false
#   labels: {}
#   annotations: {}

# With system-node-critical, pods are not evicted where memory is short.
priorityClassName: ""
