# Keeps a wildcard certificate in the secret `wildcard`, for routes with `tls: secret` and `tls_secret: wildcard`.
# It needs Debian's package lego on its node, a token of your DNS provider, and an API token of a deployer:
#   photoncloud-ctl user token create --role deployer --ttl 365d --name lego | photoncloud-ctl secret create api-token
#   photoncloud-ctl cluster cert root | photoncloud-ctl secret create ca.crt
#   photoncloud-ctl secret create dns-token
#   photoncloud-ctl apply -f wildcard-certificate.yaml --allow-host-access && photoncloud-ctl job run wildcard-certificate
kind: Job
name: wildcard-certificate
schedule: { cron: "17 3 1,15 * *" }
job: { retries: 3, deadline_s: 3600 }
run:
  driver: process
  command:
    - /bin/sh
    - -euc
    - |
      export HOME="$(mktemp -d)" PHOTONCLOUD_URL="$CONTROLLER" PHOTONCLOUD_TOKEN="$API_TOKEN"
      export PHOTONCLOUD_CA_FILE="$PHOTONCLOUD_SECRETS/ca.crt"
      trap 'rm -rf "$HOME"' EXIT
      lego --path "$HOME" --accept-tos --pem $LEGO_FLAGS --domains "*.$DOMAIN" run
      photoncloud-ctl secret set wildcard --from-file "$HOME/certificates/_.$DOMAIN.pem"
  env:
    DOMAIN: example.org
    CONTROLLER: https://10.0.0.1:8443
    # `lego dnshelp` lists the providers and their variables.
    LEGO_FLAGS: --email ops@example.org --dns hetzner
  secrets:
    - { name: dns-token, env: HETZNER_API_KEY }
    - { name: api-token, env: API_TOKEN }
    - { name: ca.crt }
