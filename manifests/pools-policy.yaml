# Refuses a malformed ConfigMap kube-system/kubevip at `kubectl apply`, by the rules that the cloud provider reads it by.
# An edit is judged by the keys that it changes, and nothing else in the cluster is looked at. What the API server cannot
# judge it lets through: the cloud provider names what is wrong all the same.
#
# With KUBEVIP_NAMESPACE or KUBEVIP_CONFIG_MAP: the two names stand in matchConstraints, of both policies.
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
  # CEL has no YAML parser. So a named pool or a peer is split into its fields by a regular expression, and is judged only if
  # these add up to its whole text. First its key, and its text without comments and empty lines.
  - name: texts
    expression: >-
      variables.changed.filter(key, key.matches('^(pool|peer)-.') && size(object.data[key]) <= 65536 && !object.data[key].contains('\x00'))
      .map(key, [string(key), string(object.data[key]).replace('\ufeff', '').replace('\u00a0', ' ').replace('\t', ' ').replace('\r', '\n')
      .split('\n').map(line, line.find('^( *[^ #][^ ]*)*')).filter(line, line != '' && line != '---').join('\n') + '\n'])
  # In flow style and JSON a field is a name, one value or list, and a comma or the last brace. In block style it begins in the
  # first column and includes the indented lines and list items after it; no quote or list may be open at the next field.
  - name: documents
    expression: >-
      variables.texts.map(it, {'key': [it[0]], 'text': [it[1]], 'fields': it[1].startsWith('{')
      ? it[1].findAll(r"""\s*([A-Za-z][\w-]* *:\s|"[\w-]+" *:|'[\w-]+' *:)\s*("[^"\\]*"|'[^']*'|\[([^][{}"']|"[^"\\]*"|'[^']*')*\]|[^][{}"',]+)\s*(,\s*\}\n|,|\}\n)""")
      : it[1].findAll(r"""([A-Za-z][\w -]*|"[\w-]+" *|'[\w-]+' *):((\n-?)? ([^][{}"'\n]|"[^"\\\n]*"|'[^'\n]*'|\[([^][{}"'\n]|\n |"[^"\\\n]*"|'[^'\n]*')*\n?\])*)*\n""")})
      .filter(it, (it.text[0].startsWith('{') ? '{' : '') + it.fields.join('') == it.text[0])
  # For each document its fields: key, name as the programs compare it, name as written, value.
  - name: fields
    expression: >-
      variables.documents.map(document, document.fields.map(field, [field.find(r'[\w-][\w -]*').trim(), field.split(':', 2)[1]])
      .map(it, [document.key[0], it[0].lowerAscii().replace('-', '').replace('_', ''), it[0], it[1]]))
  # The values that are judged: key, name, and the items joined by commas. Left out are those with an anchor, a tag, an escape
  # or a block scalar, and those in which a range or a CIDR may go on in the next line.
  - name: values
    expression: >-
      variables.fields.map(fields, fields.filter(it, it[1] in ['addresses', 'address', 'announce', 'gateway', 'kubeproxymode']
      && !it[3].matches(r'[&!|>#\\]|[^ -~\n]|[-/] *\n|\n */'))
      .map(it, [it[0], it[1], it[3].findAll(r"""[^][{}"',\s-][^][{}"',\n]*""").map(item, item.trim()).join(',')]))
  # For each key that names a pool: itself, and its elements without blanks. A value of 100,000 letters takes a second or
  # two; a longer one is not judged.
  - name: pools
    expression: >-
      (variables.changed.filter(key, key.startsWith('cidr-') && key != 'cidr-' || key.startsWith('range-') && key != 'range-')
      .filter(key, size(object.data[key]) <= 100000).map(key, [string(key), string(object.data[key])])
      + variables.values.map(values, values.filter(it, it[1] == 'addresses' && it[2].lowerAscii() != 'nodes')).filter(found, size(found) > 0)
      .map(found, [found[0][0], found[0][2]]))
      .map(pool, {'key': [pool[0]], 'elements': pool[1].split(',')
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
  # These two also hold for values that are not among the documents. An escape or an explicit key may spell any name.
  - name: withoutAddresses
    expression: >-
      variables.changed.filter(key, key.startsWith('pool-') && key != 'pool-' && !object.data[key]
      .replace('-', '').replace('_', '').replace('\ufeff', '').matches(r'(?i)addresses\W*:|[\\?]'))
  - name: peersWithoutAddress
    expression: >-
      variables.changed.filter(key, key.startsWith('peer-') && key != 'peer-' && !object.data[key]
      .replace('-', '').replace('_', '').replace('\ufeff', '').matches(r'(?i)(address|interface)\W*:|[\\?]'))
  - name: poolFields
    expression: >-
      ['addresses', 'auto-assign', 'namespaces', 'services', 'priority', 'announce', 'nodes', 'preferred-nodes', 'interface',
      'vlan', 'gateway', 'peers', 'communities', 'local-preference', 'aggregation', 'aggregation-v6', 'ports', 'kube-proxy-mode']
  - name: peerFields
    expression: >-
      ['address', 'interface', 'local-as', 'nodes', 'source', 'router-id', 'hold-time', 'keepalive', 'password-file', 'next-hop',
      'as', 'port', 'multihop', 'ttl-security', 'graceful-notification', 'role', 'communities',
      'local-preference', 'med', 'prepend', 'bfd', 'bfd-receive-interval', 'bfd-transmit-interval', 'bfd-detect-multiplier']
  - name: knownNames
    expression: >-
      {'pool-': variables.poolFields.map(name, name.replace('-', '')), 'peer-': variables.peerFields.map(name, name.replace('-', ''))}
  - name: unknownFields   # key, name as written
    expression: >-
      variables.fields.map(fields, fields.filter(it, !(it[1] in variables.knownNames[it[0].substring(0, 5)])))
      .filter(fields, size(fields) > 0).map(fields, [fields[0][0], fields[0][2]])
  - name: unknownModes
    expression: >-
      variables.values.map(values, values.filter(it, it[1] == 'announce' && !(it[2].lowerAscii() in ['layer2', 'bgp', 'both', 'none']))
      .map(it, it[0] + ': announce: ' + strings.quote(it[2])).join(', ')).filter(said, said != '')
  - name: unsafeNodePools   # the field may be there with a value that is not judged
    expression: >-
      variables.values.filter(values, values.exists(it, it[1] == 'addresses' && it[2].lowerAscii() == 'nodes')
      && (values.exists(it, it[1] == 'kubeproxymode' && !(it[2].lowerAscii() in ['iptables', 'nftables', 'none']))
      || !object.data[values[0][0]].matches('(?i)mode'))).map(values, values[0][0])
  - name: malformedGateways
    expression: >-
      variables.values.map(values, values.filter(it, it[1] == 'gateway' && !it[2].matches(r'^([ ,]*[0-9a-fA-F.:]+/[0-9]+)+$'))
      .map(it, it[0] + ': gateway: ' + strings.quote(it[2])).join(', ')).filter(said, said != '')
  - name: malformedPeerAddresses   # the programs read IPv4 written as IPv6 here, and isIP does not
    expression: >-
      variables.values.map(values, values.filter(it, it[1] == 'address' && !isIP(it[2]) && !it[2].matches('(?i)^gateway$|:ffff:'))
      .map(it, it[0] + ': address: ' + strings.quote(it[2])).join(', ')).filter(said, said != '')
  - name: peersWithoutAs   # an unnumbered peer needs none
    expression: >-
      variables.fields.filter(fields, fields.exists(it, it[1] == 'address') && !fields.exists(it, it[1] == 'as'))
      .map(fields, fields[0][0])
  validations:
  - expression: size(variables.unknownFields) == 0
    message: a named pool or a peer has an unknown field; correct or remove it
    messageExpression: >-
      variables.unknownFields[0][0] + ': unknown field ' + strings.quote(variables.unknownFields[0][1]) + '; remove it, or use one of '
      + (variables.unknownFields[0][0].startsWith('pool-') ? variables.poolFields : variables.peerFields).join(', ')
  - expression: size(variables.unknownModes) == 0
    message: a pool has an unknown mode in announce; write layer2, bgp, both or none
    messageExpression: >-
      variables.unknownModes.join(', ') + ' is not one of layer2, bgp, both, none'
  - expression: size(variables.unsafeNodePools) == 0
    messageExpression: >-
      variables.unsafeNodePools.join(', ') + ' has the addresses of nodes, and needs kube-proxy-mode: iptables, nftables or none'
  - expression: size(variables.malformedGateways) == 0
    message: the gateway of a pool cannot be read; write for example 192.0.2.1/24
    messageExpression: >-
      variables.malformedGateways.join(', ') + ' is not an address with the prefix length of its subnet; write for example 192.0.2.1/24'
  - expression: size(variables.malformedPeerAddresses) == 0
    message: the address of a peer cannot be read; write an IP address, or gateway
    messageExpression: >-
      variables.malformedPeerAddresses.join(', ') + ' is neither an IP address nor the word gateway'
  - expression: size(variables.peersWithoutAs) == 0
    message: a peer has no field as; add its AS number
    messageExpression: >-
      variables.peersWithoutAs.join(', ') + ' has no field as; write for example as: 64501'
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
---
# Warns of keys that the programs ignore. A binding either denies or warns, so this is a policy of its own.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kubevip-unknown-keys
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
  - name: unknown
    expression: >-
      object.data.filter(key, oldObject == null || !has(oldObject.data) || !(key in oldObject.data)
      || oldObject.data[key] != object.data[key])
      .filter(key, !(key in ['search-order', 'skip-end-ips-in-cidr']) && !key.matches('^(pool|peer)-.')
      && !key.matches('^(cidr|range|allow-share|allow-features|interface)-[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$'))
  validations:
  - expression: size(variables.unknown) == 0
    message: the ConfigMap has unknown keys, which are ignored; kube-vip-cloud-provider check names them
    messageExpression: >-
      'unknown key, which is ignored: ' + variables.unknown.join(', ') + '; valid keys are pool-<name>, peer-<name>, cidr-<namespace>, '
      + 'range-<namespace>, allow-share-<namespace>, allow-features-<namespace>, interface-<namespace>, search-order and skip-end-ips-in-cidr'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kubevip-unknown-keys
spec:
  policyName: kubevip-unknown-keys
  validationActions: [Warn]
