# Vultr: Reserved IPs (IPv4). Guide: docs/guides/cloud-api.md
# Source: Vultr's Go client, github.com/vultr/govultr v3.35.1; reference at https://www.vultr.com/api/#tag/reserved-ip
# Tested against a double, not against Vultr. Try a failover first: users report attached addresses that did not work
# before a restart of the instance. Bare-metal servers are not found.
#
# The file "token" beside this one has an API key whose access control allows the addresses of all nodes.
url: https://api.vultr.com/v2
headers:
  Authorization: "Bearer {secret:token}"
prepare:
- name: find instance
  url: "/instances?label={node}"
  select:
    list: /instances
    where: {/label: "{node}"}
  save: {instance: /id, region: /region}
look:
  name: list reserved IPs
  url: /reserved-ips?per_page=500
  select:
    list: /reserved_ips
    where: {/subnet: "{address}"}
  done: {/instance_id: "{instance}"}
  possible: {/region: "{region}"}
  save: {id: /id}
move:
- name: detach
  unless: {/instance_id: ""}
  method: POST
  url: "/reserved-ips/{id}/detach"
- name: attach
  method: POST
  url: "/reserved-ips/{id}/attach"
  body: {instance_id: "{instance}"}
