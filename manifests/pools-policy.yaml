# Refuses a malformed ConfigMap kube-system/kubevip at `kubectl apply`, by the rules that the cloud provider reads it by.
# An edit is judged by the keys that it changes, and nothing else in the cluster is looked at. What the API server cannot
# judge it lets through: the cloud provider names what is wrong all the same.
#
# With KUBEVIP_NAMESPACE or KUBEVIP_CONFIG_MAP: the two names stand in matchConstraints.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kubevip-pools
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [configmaps]
      resourceNames: [kubevip]
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: kube-system}
  matchConditions:
  - name: it-has-data
    expression: has(object.data)
  variables:
  - name: changed   # keys
    expression: >-
      object.data.filter(key, oldObject == null || !has(oldObject.data) || !(key in oldObject.data)
      || oldObject.data[key] != object.data[key])
  # For each key that names a pool: itself, and its elements without blanks. A value of 100,000 letters takes a second or
  # two; a longer one is not judged.
  - name: pools
    expression: >-
      variables.changed.filter(key, key.startsWith('cidr-') && key != 'cidr-' || key.startsWith('range-') && key != 'range-')
      .filter(key, size(object.data[key]) <= 100000).map(key, {'key': [string(key)], 'elements': string(object.data[key]).split(',')
      .map(element, element.split('-').map(part, part.split('/').map(word, word.trim()).join('/')).join('-'))
      .filter(element, element != '')})
  - name: empty
    expression: variables.pools.filter(pool, size(pool.elements) == 0).map(pool, pool.key[0])
  - name: unreadable
    expression: >-
      variables.pools.map(pool, pool.elements
      .filter(it, !(it.contains('/') ? isCIDR(it) : it.split('-').all(end, isIP(end)) && size(it.split('-')) <= 2))
      .map(it, pool.key[0] + ': ' + strings.quote(it)).join(', ')).filter(said, said != '')
  # Both ends of each range as texts of one length that sort like the addresses: 010000000009, or 32 hexadecimal digits.
  - name: ranges
    expression: >-
      variables.pools.map(pool, pool.elements
      .filter(it, it.contains('-') && size(it.split('-')) == 2 && it.split('-').all(end, isIP(end)))
      .map(it, [pool.key[0] + ': ' + strings.quote(it)] + it.split('-').map(end, ip(end).family() == 4
      ? string(ip(end)).split('.').map(byte, ('00' + byte).substring(size(byte) - 1)).join('')
      : [string(ip(end)).split('::').map(half, half.split(':').filter(group, group != '')
      .map(group, ('000' + group).substring(size(group) - 1)).join(''))]
      .map(halves, size(halves) == 1 ? halves[0] : halves[0]
      + '00000000000000000000000000000000'.substring(size(halves[0]) + size(halves[1])) + halves[1])[0])))
  - name: mixed
    expression: >-
      variables.ranges.map(ranges, ranges.filter(it, size(it[1]) != size(it[2])).map(it, it[0]).join(', '))
      .filter(said, said != '')
  - name: reversed
    expression: >-
      variables.ranges.map(ranges, ranges.filter(it, size(it[1]) == size(it[2]) && it[1] > it[2]).map(it, it[0]).join(', '))
      .filter(said, said != '')
  - name: unfitRanges   # 0.0.0.0-0.0.0.0 and ::-:: ask for DHCP
    expression: >-
      variables.ranges.map(ranges, ranges
      .filter(it, size(it[1]) == size(it[2]) && it[1] <= it[2] && !it[2].matches('^0*$') && (size(it[1]) == 12
      ? [['000000000000', '000000000000'], ['127000000000', '127255255255'], ['224000000000', '239255255255'],
      ['255255255255', '255255255255']]
      : [['00000000000000000000000000000000', '00000000000000000000000000000001'],
      ['00000000000000000000ffff00000000', '00000000000000000000ffffffffffff'],
      ['ff000000000000000000000000000000', 'ffffffffffffffffffffffffffffffff']])
      .exists(unfit, it[1] <= unfit[1] && unfit[0] <= it[2]))
      .map(it, it[0]).join(', ')).filter(said, said != '')
  - name: unfitNetworks   # 0.0.0.0/32 and ::/128 ask for DHCP; ::ffff:0:0 cannot be written here, its neighbour can
    expression: >-
      variables.pools.map(pool, pool.elements.filter(it, it.contains('/') && isCIDR(it))
      .filter(it, !(cidr(it).ip().isUnspecified() && cidr(it).prefixLength() == (cidr(it).ip().family() == 4 ? 32 : 128))
      && (['0.0.0.0', '127.0.0.0', '224.0.0.0', '255.255.255.255', '::', '::1', 'ff00::'].exists(unfit, cidr(it).containsIP(unfit))
      || ['127.0.0.0/8', '224.0.0.0/4', 'ff00::/8'].exists(unfit, cidr(unfit).containsIP(cidr(it).ip()))
      || cidr(it).prefixLength() < 96 && cidr(it).containsIP('::fffe:0:0')))
      .map(it, pool.key[0] + ': ' + strings.quote(it)).join(', ')).filter(said, said != '')
  - name: unfitAddresses   # 0.0.0.0 and :: ask for DHCP
    expression: >-
      variables.pools.map(pool, pool.elements.filter(it, isIP(it) && !ip(it).isUnspecified()
      && !ip(it).isGlobalUnicast() && !ip(it).isLinkLocalUnicast())
      .map(it, pool.key[0] + ': ' + strings.quote(it)).join(', ')).filter(said, said != '')
  - name: unfit
    expression: variables.unfitRanges + variables.unfitNetworks + variables.unfitAddresses
  - name: shares
    expression: >-
      variables.changed.filter(key, key.startsWith('allow-share-') && key != 'allow-share-' && !(object.data[key].trim()
      in ['1', 't', 'T', 'TRUE', 'true', 'True', '0', 'f', 'F', 'FALSE', 'false', 'False']))
  - name: features
    expression: >-
      variables.changed.filter(key, key.startsWith('allow-features-') && key != 'allow-features-' &&
      !object.data[key].matches(r'^\s*((dhcp|mac-address|interface|port-mapping|egress)\s*)?(,\s*((dhcp|mac-address|interface|port-mapping|egress)\s*)?)*$'))
  - name: withoutAddresses   # CEL has no YAML parser, so this is all that is checked of a named pool
    expression: >-
      variables.changed.filter(key, key.startsWith('pool-') && key != 'pool-' && !object.data[key].matches(r'(?i)addresses\W*:'))
  - name: peersWithoutAddress
    expression: >-
      variables.changed.filter(key, key.startsWith('peer-') && key != 'peer-' && !object.data[key].matches(r'(?i)(address|interface)\W*:'))
  validations:
  - expression: size(variables.peersWithoutAddress) == 0
    messageExpression: >-
      variables.peersWithoutAddress.join(', ') + ' has no field address; write for example address: 192.0.2.1'
  - expression: size(variables.withoutAddresses) == 0
    messageExpression: >-
      variables.withoutAddresses.join(', ') + ' has no field addresses; write for example addresses: 192.0.2.0/24'
  - expression: size(variables.empty) == 0
    message: a pool names no address; write some, or remove the key
    messageExpression: >-
      variables.empty.join(', ') + ' names no address; write some, for example 192.0.2.0/24, or remove the key'
  - expression: size(variables.unreadable) == 0
    message: a pool has elements that cannot be read; write addresses, CIDRs and ranges, and commas between
    messageExpression: >-
      variables.unreadable.join(', ') + ' cannot be read; write 192.0.2.5, 192.0.2.0/24 or 192.0.2.10-192.0.2.20, and commas between'
  - expression: size(variables.mixed) == 0
    message: a pool has ranges that start in one family and end in the other; write one range for each
    messageExpression: >-
      variables.mixed.join(', ') + ' starts in one family and ends in the other; write one range for each'
  - expression: size(variables.reversed) == 0
    message: a pool has ranges that end before they start; write the lower address first
    messageExpression: >-
      variables.reversed.join(', ') + ' ends before it starts; write the lower address first'
  - expression: size(variables.unfit) == 0
    message: a pool has addresses that cannot be given to a Service; leave them out
    messageExpression: >-
      variables.unfit.join(', ') + ' has unspecified, loopback, multicast or broadcast addresses, or IPv4 written as IPv6; leave them out'
  - expression: >-
      !('search-order' in variables.changed) || object.data['search-order'].trim() in ['asc', 'desc']
    messageExpression: >-
      'search-order: ' + strings.quote(object.data['search-order']) + ' is neither asc nor desc'
  - expression: >-
      !('skip-end-ips-in-cidr' in variables.changed) || object.data['skip-end-ips-in-cidr'].trim() in ['true', 'false']
    messageExpression: >-
      'skip-end-ips-in-cidr: ' + strings.quote(object.data['skip-end-ips-in-cidr']) + ' is neither true nor false'
  - expression: size(variables.shares) == 0
    messageExpression: >-
      variables.shares.map(key, key + ': ' + strings.quote(object.data[key])).join(', ') + ' is neither true nor false'
  - expression: size(variables.features) == 0
    messageExpression: >-
      variables.features.join(', ') + ' has an unknown feature; write any of dhcp, mac-address, interface, port-mapping and egress, separated by commas'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kubevip-pools
spec:
  policyName: kubevip-pools
  validationActions: [Deny]
