#!/usr/bin/env bash
# certificates.sh: makes the unusual certificates for the tests of the Kubernetes client. It needs OpenSSL 3.0, which writes X.509
# version 1 where there are no extensions.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
scratch=$(mktemp -d)
trap 'rm -r "$scratch"' EXIT

cat >"$scratch/config" <<CONFIG
[ca]
default_ca = self
[self]
database = $scratch/index
new_certs_dir = $scratch
rand_serial = yes
default_md = sha256
policy = names
[names]
CN = supplied
[server]
subjectAltName = IP:127.0.0.1
CONFIG

# self_sign FILE KEY YEAR [OPTION...]: the certificate expires when YEAR begins.
self_sign() {
  : >"$scratch/index"
  openssl req -new -key "$2" -subj /CN=test -out "$scratch/request"
  openssl ca -batch -notext -selfsign -config "$scratch/config" -keyfile "$2" -in "$scratch/request" -out "$1" \
    -startdate 20200101000000Z -enddate "${3}0101000000Z" "${@:4}"
}

openssl ecparam -name secp521r1 -genkey -out p521-key.pem
openssl ecparam -name secp521r1 -genkey -out "$scratch/other-key.pem"
self_sign p521.pem p521-key.pem 2120 -extensions server
self_sign p521-other.pem "$scratch/other-key.pem" 2120 -extensions server
self_sign expired.pem server-key.pem 2021 -extensions server
self_sign expired-v1.pem server-key.pem 2021
