#!/bin/sh
# addresses SERVICE=ADDRESS...: calls the services in REACH and the addresses in FIXED, resolves the names in LOOKUP,
# and asks Docker's API if it can. It prints NAME=VALUE lines, with services instead of their addresses, except for
# fixed ones.
known=$(printf '%s\n' "$@")

named() {
  case $1 in
    172.23.0.* | 192.0.2.*) echo "$1" ;;
    [0-9]*) echo "$known" | sed -n "s/=$1\$//p" | grep . || echo another address ;;
    *) echo fails ;;
  esac
}
reach() {
  for protocol in tcp udp; do echo "$protocol to $1=$(named "$(peer $protocol "$2" 6000)")"; done
}

for service in $REACH; do
  address=$(echo "$known" | sed -n "s/^$service=//p")
  reach "$service" "$service"
  reach "the address of $service" "$address"
  echo "ping to the address of $service=$(ping -c 1 -W 3 "$address" >/dev/null 2>&1 && echo answers || echo fails)"
done
for address in $FIXED; do reach "$address" "$address"; done
for name in $LOOKUP; do echo "address of $name=$(named "$(nslookup -type=a "$name." | sed -n 's/^Address: \([0-9.]*\)$/\1/p' | head -n 1)")"; done
echo "fixed address on the interface=$(ip address | grep -c 'inet 172.23.0.[89]/')"

[ -S /var/run/docker.sock ] || exit 0
show() { docker inspect --format "$2" "$1"; }
echo "own role=$(show "$(sed -n 's|.*/containers/\([0-9a-f]*\)/hostname .*|\1|p' /proc/self/mountinfo)" '{{.Config.Labels.role}}')"
for id in $(docker ps --quiet --filter label=role); do
  role=$(show "$id" '{{.Config.Labels.role}}')
  address=$(show "$id" '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}')
  echo "listed address of $role=$(named "$address")"
  echo "call of $role=$(named "$(peer tcp "$address" 6000)")"
  echo "state of $role=$(show "$id" '{{.State.Status}} {{.Config.Image}}')"
  echo "ports of $role=$(show "$id" '{{range $port, $_ := .Config.ExposedPorts}}{{$port}} {{end}}')"
  echo "names of $role=$(show "$id" '{{.Name}}')"
  echo "networks of $role=$(show "$id" '{{range $name, $_ := .NetworkSettings.Networks}}{{$name}}{{end}}')"
  echo "project of $role=$(show "$id" '{{index .Config.Labels "com.docker.compose.project"}}')"
done
