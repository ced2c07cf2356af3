# Keeps Services from taking a port of the nodes, such as 22 or 6443. Needs Kubernetes 1.30 or later. It refuses such a port:
# - when it is added to a Service that has the control-plane address or the addresses of nodes. kube-proxy would serve it until the
#   status of the Service is emptied;
# - together with spec.externalIPs, in a Service of any type, unless the address is in allowedExternalIPs. kube-proxy would serve it for
#   good. A policy cannot see whose address that is or will be, so other ports need the admission plugin DenyServiceExternalIPs.
#
# If your API servers or sshd listen on other ports, add these to the list.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kubevip-ports
spec:
  # Otherwise lists that are too long to compare would pass.
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [services]
  matchConditions:
  - name: it-has-such-addresses
    expression: >-
      has(object.spec.ports) && (has(object.spec.externalIPs)
      || object.spec.type == 'LoadBalancer' && oldObject != null && has(oldObject.status.conditions)
      && oldObject.status.conditions.exists(it, it.type in ['kube-vip.io/ControlPlaneAddress', 'kube-vip.io/NodeAddresses']))
  variables:
  # Addresses that no node and no control plane has, such as ['192.168.0.200']. Any Service may use all their ports.
  - name: allowedExternalIPs
    expression: >-
      []
  - name: reserved
    expression: >-
      ['22/TCP', '179/TCP', '2112/TCP', '2113/TCP', '2379/TCP', '2380/TCP', '2381/TCP', '6443/TCP', '9345/TCP', '10248/TCP', '10249/TCP',
      '10250/TCP', '10255/TCP', '10256/TCP', '10257/TCP', '10259/TCP', '50000/TCP', '50001/TCP',
      '2119/UDP', '3784/UDP', '4784/UDP', '4789/UDP', '6081/UDP', '8472/UDP']
  # kube-proxy serves nothing of an ExternalName, so a change of that type is like a new Service.
  - name: hasNewAddress
    expression: >-
      oldObject == null || oldObject.spec.type == 'ExternalName' && object.spec.type != 'ExternalName'
      || object.spec.?externalIPs.orValue([]).exists(address, !(address in oldObject.spec.?externalIPs.orValue([])))
  - name: before
    expression: >-
      variables.hasNewAddress ? [] : oldObject.spec.?ports.orValue([]).map(it, string(it.port) + '/' + it.protocol)
  - name: added
    expression: >-
      object.spec.ports.map(it, string(it.port) + '/' + it.protocol).filter(it, it in variables.reserved && !(it in variables.before))
  - name: isOnNodes
    expression: >-
      oldObject != null
      && oldObject.status.?conditions.orValue([]).exists(it, it.type in ['kube-vip.io/ControlPlaneAddress', 'kube-vip.io/NodeAddresses'])
  validations:
  - expression: size(variables.added) == 0 || !variables.isOnNodes
    messageExpression: >-
      'the nodes need port ' + variables.added.join(', ') + ' on the addresses of this Service: use another port, or another Service'
  - expression: >-
      size(variables.added) == 0
      || object.spec.?externalIPs.orValue([]).all(it, it in variables.allowedExternalIPs)
    messageExpression: >-
      'the nodes need port ' + variables.added.join(', ') + ', and spec.externalIPs may have one of their addresses. If the address is
      for this Service, ask for it in the annotation kube-vip.io/loadbalancerIPs instead, or have
      an administrator add it to allowedExternalIPs in this policy'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kubevip-ports
spec:
  policyName: kubevip-ports
  validationActions: [Deny]
