# helm upgrade --install web examples/helm --force-conflicts
#
# Empty: an address from the pool. Helm 4 needs --force-conflicts to give a running Service another one.
address: ""
