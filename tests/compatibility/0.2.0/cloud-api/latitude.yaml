# Latitude.sh: Elastic IPs in the mode "routed". Guide: docs/guides/cloud-api.md
# Source: Latitude.sh's Go SDK, github.com/latitudesh/latitudesh-go-sdk of 2026-08-03, which is generated from its API document
# Tested against a double, not against Latitude.sh.
#
# The file "token" beside this one has an API key with write permission. All nodes have to be in one project and one site.
url: https://api.latitude.sh
headers:
  Authorization: "Bearer {secret:token}"
  Accept: application/vnd.api+json
prepare:
- name: find server
  url: "/servers?filter[hostname]={node}"
  select:
    list: /data
    where: {/attributes/hostname: "{node}"}
  save: {server: /id}
look:
  name: list elastic IPs
  url: "/elastic_ips?page[size]=20&page[number]={page}"
  select:
    list: /data
    where: {/attributes/address: "{address}"}
    pageSize: 20
  moving: {/attributes/status: [pending, configuring, moving]}
  done: {/attributes/status: active, /attributes/server/id: "{server}"}
  save: {id: /id}
move:
- name: move
  method: PATCH
  url: "/elastic_ips/{id}"
  body:
    data:
      type: elastic_ips
      attributes: {server_id: "{server}"}
