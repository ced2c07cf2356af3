disableVIP: true
loadBalancers: [{port: 8443, backends: [{address: 192.0.2.1, port: 6443}]}]
