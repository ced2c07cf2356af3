# Patch for the StatefulSet kube-vip-cloud-provider: reserves addresses with the settings in the Secret metal-cloud-config.
spec:
  template:
    spec:
      securityContext:
        fsGroup: 65532
      containers:
      - name: kube-vip-cloud-provider
        args:
        - --leader-elect-resource-name=kube-vip-cloud-controller
        - --provider-config=/etc/cloud-sa/cloud-sa.json
        volumeMounts:
        - {name: cloud-sa, mountPath: /etc/cloud-sa, readOnly: true}
      volumes:
      - name: cloud-sa
        secret:
          secretName: metal-cloud-config
          defaultMode: 0440
