# shellcheck shell=sh
# Lets lego order a certificate for the controller's request, and prints it after lego's log.
# Guarantees: has no key of the certificate. Viewers read the output, so it has no value of the named variables.
# Arguments: the names of the environment variables for the DNS provider.
set -eu
: "${CERTIFICATE_REQUEST:?the controller has not prepared an order yet}" "${DNS_PROVIDER:?}"
secret_names=$*

# lego's own image has the program at /lego.
PATH=$PATH:/
cd "$(mktemp -d)"
printf '%s\n' "$CERTIFICATE_REQUEST" >request.pem

set -- --accept-tos --path lego --csr request.pem --dns "$DNS_PROVIDER"
if [ -n "${ACME_DIRECTORY:-}" ]; then set -- "$@" --server "$ACME_DIRECTORY"; fi
if [ -n "${ACME_EMAIL:-}" ]; then set -- "$@" --email "$ACME_EMAIL"; fi
if [ -n "${ACME_ROOTS:-}" ]; then
  printf '%s\n' "$ACME_ROOTS" >roots.pem
  export LEGO_CA_CERTIFICATES="$PWD/roots.pem"
fi

# Errors of some providers quote a URL, whose query has the credentials in an encoding. A short value is a setting, such
# as a timeout, and would match too much.
lego "$@" run 2>&1 | awk -v names="$secret_names" '
  BEGIN {
    for (at = split(names, name, " "); at > 0; at--)
      for (line = split(ENVIRON[name[at]], lines, "\n"); line > 0; line--)
        if (length(lines[line]) >= 6) secrets[lines[line]] = name[at]
  }
  {
    for (secret in secrets) {
      rest = $0
      shown = ""
      while ((at = index(rest, secret)) > 0) {
        shown = shown substr(rest, 1, at - 1) "$" secrets[secret]
        rest = substr(rest, at + length(secret))
      }
      $0 = shown rest
    }
    gsub(/\?[^ "]+/, "?...")
    print
    fflush()
  }'

for file in lego/certificates/*.crt; do
  case $file in
    *.issuer.crt) ;;
    *) if [ -f "$file" ]; then exec cat "$file"; fi ;;
  esac
done
exit 1
