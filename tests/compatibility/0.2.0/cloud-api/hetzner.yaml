# Hetzner Cloud: Floating IPs. Guide: docs/guides/cloud-api.md
# Source: Hetzner's Go client, github.com/hetznercloud/hcloud-go v2.54.0; reference at https://docs.hetzner.cloud
# Tested against a double, not against Hetzner Cloud.
#
# The file "token" beside this one has an API token of the project, with read and write permission.
url: https://api.hetzner.cloud/v1
headers:
  Authorization: "Bearer {secret:token}"
prepare:
- name: find server
  url: "/servers?name={node}"
  select:
    list: /servers
    where: {/name: "{node}"}
  save: {server: /id}
look:
  name: list floating IPs
  url: "/floating_ips?per_page=50&page={page}"
  select:
    list: /floating_ips
    where: {/ip: "{address}"}
    pageSize: 50
  done: {/server: "{server}"}
  save: {id: /id}
move:
- name: assign
  method: POST
  url: "/floating_ips/{id}/actions/assign"
  body: {server: "{server:number}"}
