# The keys that no ready file has, in a file for Vultr.
url: https://api.vultr.com/v2
allowHTTP: true
timeout: 5s
maxRetryDelay: 10s
moveTimeout: 1m
recheckInterval: 1h
headers: {Authorization: "Bearer {secret:token}"}
prepare:
- name: find instance
  method: GET
  url: "/instances?label={node}"
  select: {list: /instances, where: {/label: ["{node}", another]}}
  save: {instance: /id}
look:
  name: list reserved IPs
  url: /reserved-ips?per_page=500
  headers: {X-Address: "{address}"}
  select: {list: /reserved_ips, where: {/subnet: "{address}"}}
  moving: {/instance_id: [pending, moving]}
  done: {/instance_id: "{instance}"}
  save: {id: /id}
move:
- {name: detach, method: POST, url: "/reserved-ips/{id}/detach", when: {/subnet: "{address}"}, accept: [400, 404]}
- {name: attach, method: POST, url: "/reserved-ips/{id}/attach", body: {instance_id: "{instance}"}}
