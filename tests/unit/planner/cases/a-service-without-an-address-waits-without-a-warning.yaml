why: The cloud provider has not assigned an address yet. This is not an error.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      vips: {eth0: {default: []}}
      warnings: {}
      problems: []
