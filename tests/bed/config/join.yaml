# A worker. Values in @ come from bed.sh.
apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
discovery:
  bootstrapToken:
    token: abcdef.0123456789abcdef
    apiServerEndpoint: "@ENDPOINT@"
    unsafeSkipCAVerification: true
nodeRegistration:
  name: "@NODE@"
  criSocket: unix:///run/containerd/containerd.sock
  imagePullPolicy: Never
  kubeletExtraArgs:
  - {name: node-ip, value: "@ADDRESSES@"}
