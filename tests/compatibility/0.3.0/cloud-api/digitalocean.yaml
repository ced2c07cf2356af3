# DigitalOcean: Reserved IPs (IPv4). Guide: docs/guides/cloud-api.md
# Source: DigitalOcean's OpenAPI document, github.com/digitalocean/openapi, and its Go client godo v1.258.0
# Tested against a double, not against DigitalOcean.
#
# The file "token" beside this one has a personal access token that may read Droplets, and read and update Reserved IPs.
url: https://api.digitalocean.com/v2
headers:
  Authorization: "Bearer {secret:token}"
prepare:
- name: find droplet
  url: "/droplets?name={node}"    # on GPU Droplets add &type=gpus
  select:
    list: /droplets
    where: {/name: "{node}"}
  save: {droplet: /id, region: /region/slug}
look:
  name: list reserved IPs
  url: "/reserved_ips?per_page=200&page={page}"
  select:
    list: /reserved_ips
    where: {/ip: "{address}"}
    pageSize: 200
  moving: {/locked: true}
  done: {/droplet/id: "{droplet}"}
  possible: {/region/slug: "{region}"}
move:
- name: assign
  method: POST
  url: "/reserved_ips/{address}/actions"
  body: {type: assign, droplet_id: "{droplet:number}"}
