# The first node. Values in @ come from bed.sh.
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
bootstrapTokens:
- token: abcdef.0123456789abcdef # a test cluster has no secrets
certificateKey: 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
localAPIEndpoint: {advertiseAddress: "@ADDRESS@", bindPort: 6443}
patches: {directory: /etc/kubernetes/patches}
nodeRegistration:
  name: "@NODE@"
  criSocket: unix:///run/containerd/containerd.sock
  imagePullPolicy: Never
  taints: [] # the control plane takes pods too
  kubeletExtraArgs:
  - {name: node-ip, value: "@ADDRESSES@"}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v@KUBERNETES@
imageRepository: registry.k8s.io
controlPlaneEndpoint: "@ENDPOINT@"
networking: {podSubnet: "@PODS@", serviceSubnet: "@SERVICES@"}
# Memory for processor time: they collect garbage less often.
etcd: {local: {imageTag: "@ETCD@", extraEnvs: [{name: GOGC, value: "400"}]}}
apiServer:
  extraEnvs: [{name: GOGC, value: "400"}]
  certSANs: ["@VIP4@", "@VIP6@"]
  extraArgs:
  - {name: audit-policy-file, value: /etc/kubernetes/audit/policy.yaml}
  - {name: audit-log-path, value: /var/log/kubernetes/audit.log}
  extraVolumes:
  - name: audit-policy
    hostPath: /etc/kubernetes/audit
    mountPath: /etc/kubernetes/audit
    readOnly: true
    pathType: Directory
  - name: audit-log
    hostPath: /var/log/kubernetes
    mountPath: /var/log/kubernetes
    pathType: Directory
scheduler:
  extraEnvs: [{name: GOGC, value: "400"}]
  extraArgs:
  - {name: leader-elect, value: "@LEADER_ELECT@"}
controllerManager:
  extraEnvs: [{name: GOGC, value: "400"}]
  extraArgs:
  - {name: leader-elect, value: "@LEADER_ELECT@"}
  - {name: allocate-node-cidrs, value: "false"} # the nodes' pod networks are fixed
  # with its defaults (20 and 30) the EndpointSlices of 500 Services take 22 s
  - {name: kube-api-qps, value: "200"}
  - {name: kube-api-burst, value: "400"}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
syncFrequency: 5s # the status of a static pod may reach the API server only with the next sync
enforceNodeAllocatable: []
localStorageCapacityIsolation: false
# the machine's disk may be as full as it likes
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 1Mi}
# a container that a test kills again and again comes back soon: not after 10 s, 20 s, 40 s
featureGates: {KubeletCrashLoopBackOffMax: true}
crashLoopBackOff: {maxContainerRestartPeriod: 2s}
