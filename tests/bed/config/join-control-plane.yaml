# One more control plane. Values in @ come from bed.sh.
apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
discovery:
  bootstrapToken:
    token: abcdef.0123456789abcdef
    apiServerEndpoint: "@ENDPOINT@"
    unsafeSkipCAVerification: true
controlPlane:
  localAPIEndpoint: {advertiseAddress: "@ADDRESS@", bindPort: 6443}
  certificateKey: 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
patches: {directory: /etc/kubernetes/patches}
nodeRegistration:
  name: "@NODE@"
  criSocket: unix:///run/containerd/containerd.sock
  imagePullPolicy: Never
  taints: [] # the control plane takes pods too
  kubeletExtraArgs:
  - {name: node-ip, value: "@ADDRESSES@"}
