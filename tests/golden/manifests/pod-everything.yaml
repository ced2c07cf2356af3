# kube-vip manifest pod --image registry.example.com/kube-vip:v1 -n other --interface eth0 --serviceInterface auto --address 192.0.2.75 --controlplane --services --servicesElection --servicesLeaseName svcs --leaseName cp --leaseDuration 15 --leaseRenewDuration 10 --leaseRetry 2 --prometheusHTTPServer 127.0.0.1:9000 --helloInterval 10ms --helloPort 2120 --instanceName one --lbClassName own --lbClassOnly --disableServiceUpdates --enableNodeLabeling --onlyAllowTrafficServicePorts --preserveVipOnLeadershipLoss --loseLeadership --loseLeadershiptTimeoutSeconds 5 --allowInterfaceNotUp --autodetectcp --nodeName n1 --log 4
apiVersion: v1
kind: Pod
metadata:
  name: kube-vip
  namespace: "other"
  labels:
    app.kubernetes.io/name: kube-vip
    app.kubernetes.io/component: announcer
    app.kubernetes.io/part-of: kube-vip
    app.kubernetes.io/version: "0.9.0"
spec:
  automountServiceAccountToken: false
  hostNetwork: true
  priorityClassName: system-node-critical
  terminationGracePeriodSeconds: 10
  priority: 2000001000
  containers:
  - name: kube-vip
    image: "registry.example.com/kube-vip:v1"
    imagePullPolicy: IfNotPresent
    terminationMessagePolicy: FallbackToLogsOnError
    args: [manager]
    env:
    - name: vip_arp
      value: "true"
    - name: port
      value: "6443"
    - name: vip_interface
      value: "eth0"
    - name: cp_enable
      value: "true"
    - name: cp_namespace
      value: "other"
    - name: address
      value: "192.0.2.75"
    - name: svc_enable
      value: "true"
    - name: svc_leasename
      value: "svcs"
    - name: vip_leaderelection
      value: "true"
    - name: vip_leasename
      value: "cp"
    - name: vip_leaseduration
      value: "15"
    - name: vip_renewdeadline
      value: "10"
    - name: vip_retryperiod
      value: "2"
    - name: prometheus_server
      value: "127.0.0.1:9000"
    - name: vip_nodename
      value: "n1"
    - name: vip_loglevel
      value: "4"
    - name: cp_detect
      value: "true"
    - name: vip_servicesinterface
      value: "auto"
    - name: vip_allow_interface_not_up
      value: "true"
    - name: svc_election
      value: "true"
    - name: vip_loseleadership
      value: "true"
    - name: vip_loseleadership_timeout_seconds
      value: "5"
    - name: vip_hello_interval
      value: "10ms"
    - name: vip_hello_port
      value: "2120"
    - name: instance_name
      value: "one"
    - name: vip_preserve_on_leadership_loss
      value: "true"
    - name: lb_class_name
      value: "own"
    - name: lb_class_only
      value: "true"
    - name: disable_service_updates
      value: "true"
    - name: enable_node_labeling
      value: "true"
    - name: enable_service_security
      value: "true"
    livenessProbe:
      httpGet: {path: /livez, port: 9000, host: "127.0.0.1"}
      initialDelaySeconds: 5
      periodSeconds: 10
      timeoutSeconds: 3
    resources:
      requests: {cpu: 100m, memory: 32Mi}
      limits: {memory: 128Mi}
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities:
        drop: [ALL]
        add: [NET_ADMIN, NET_RAW, IPC_LOCK]
      seccompProfile: {type: RuntimeDefault}
    volumeMounts:
    - name: kubernetes
      mountPath: "/etc/kubernetes"
      readOnly: true
    - name: hide-pki
      mountPath: "/etc/kubernetes/pki"
      subPath: kube-vip-empty
      readOnly: true
    - name: hide-tmp
      mountPath: "/etc/kubernetes/tmp"
      subPath: kube-vip-empty
      readOnly: true
  volumes:
  - name: kubernetes
    hostPath:
      path: "/etc/kubernetes"
      type: Directory
  - name: hide-pki
    hostPath:
      path: "/etc/kubernetes/pki"
      type: DirectoryOrCreate
  - name: hide-tmp
    hostPath:
      path: "/etc/kubernetes/tmp"
      type: DirectoryOrCreate
