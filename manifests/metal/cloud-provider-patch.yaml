# Patch for the StatefulSet kube-vip-cloud-provider: reserves addresses with the settings in the Secret metal-cloud-config.
spec:
  template:
    spec:
      securityContext:
        fsGroup: 65532
      containers:
      - name: kube-vip-cloud-provider
        env:
        - {name: KUBEVIP_PROVIDER_CONFIG, value: /etc/cloud-sa/cloud-sa.json}
        - {name: KUBEVIP_FREE_UNUSED_RESERVATIONS, value: "false"}
        volumeMounts:
        - {name: cloud-sa, mountPath: /etc/cloud-sa, readOnly: true}
      volumes:
      - name: cloud-sa
        secret:
          secretName: metal-cloud-config
          defaultMode: 0440
