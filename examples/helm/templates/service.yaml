apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  {{- /* An empty annotation would be drift, because the cloud provider fills it. */}}
  {{- with .Values.address }}
  annotations:
    kube-vip.io/loadbalancerIPs: {{ quote . }}
  {{- end }}
spec:
  type: LoadBalancer
  selector:
    app: {{ .Release.Name }}
  ports:
  - port: 80
