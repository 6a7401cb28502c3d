# Keeps a wildcard certificate in the secret `wildcard`, for routes with `tls: secret` and `tls_secret: wildcard`.
# It needs Debian's package lego on its node, a token of your DNS provider, and the credentials of a deployer. In the cluster prod:
#   photoncloud-ctl store credentials --name lego --role deployer --out lego
#   for file in lego/*; do photoncloud-ctl secret create "${file##*/}" --from-file "$file"; done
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
      export HOME="$(mktemp -d)" PHOTONCLOUD_CONFIG="$PHOTONCLOUD_SECRETS/config.toml"
      trap 'rm -rf "$HOME"' EXIT
      lego --path "$HOME" --accept-tos --pem $LEGO_FLAGS --domains "*.$DOMAIN" run
      photoncloud-ctl secret set wildcard --from-file "$HOME/certificates/_.$DOMAIN.pem"
  env:
    DOMAIN: example.org
    # `lego dnshelp` lists the providers and their variables.
    LEGO_FLAGS: --email ops@example.org --dns hetzner
  secrets:
    - { name: dns-token, env: HETZNER_API_KEY }
    - { name: config.toml }
    - { name: prod-ca.crt }
    - { name: prod.crt }
    - { name: prod.key }
