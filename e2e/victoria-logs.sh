#!/usr/bin/env bash
# Prints the path of VictoriaLogs, and builds it first if it is missing. Needs root. Only one real test needs it.
# Neither Debian nor conda-forge has this program or Loki, but Debian 13 has its source, and Go.
# Guarantees: installs no package. A file with this name is complete.
set -euo pipefail

packages=(golang-1.24-{go,src} golang-golang-x-sys-dev golang-gopkg-yaml.v2-dev
  golang-github-victoriametrics-{victoriametrics,easyproto,fastcache,metrics,metricsql}-dev
  golang-github-{cespare-xxhash,golang-snappy,klauspost-compress}-dev
  golang-github-valyala-{bytebufferpool,fastjson,fastrand,fasttemplate,histogram,quicktemplate}-dev)

cache=/var/cache/photoncloud-programs
result=$cache/victoria-logs-$(sha256sum <"$0" | cut -c1-16)

build() {
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  cd "$work"
  mkdir -p lists/partial
  echo "deb $mirror trixie main" >sources.list
  apt=(apt-get -qq -o "Dir::State::lists=$work/lists" -o "Dir::Cache=$work" -o "Dir::Etc::sourcelist=$work/sources.list"
    -o Dir::Etc::sourceparts=- -o Dir::State::status=/dev/null -o Acquire::Check-Valid-Until=false -o APT::Sandbox::User=root)
  "${apt[@]}" update
  "${apt[@]}" download "${packages[@]}"
  for file in *.deb; do dpkg-deb --extract "$file" .; done
  GOROOT=$work/usr/lib/go-1.24 GOPATH=$work/usr/share/gocode GOCACHE=$work/built GO111MODULE=off CGO_ENABLED=0 \
    usr/lib/go-1.24/bin/go build -o "$result.partial" github.com/VictoriaMetrics/VictoriaMetrics/app/victoria-logs
  mv "$result.partial" "$result"
}

if [[ ! -e $result ]]; then
  mkdir -p "$cache"
  exec 9>"$cache/victoria-logs.lock"
  flock 9
  echo "building $result: this takes a minute or two, once" >&2
  [[ -e $result ]] || build >&2
fi
echo "$result"
