#!/bin/sh -e
# Starts a rootless Docker, builds one image, and leaves its files in /work/image. Runs under `sh -e`.
# Guarantees: no process has a login or a secret as an argument. `printf` and `export` are part of the shell.

# Input: the files to write, as lines `PATH BASE64`, and the number of the last context in /work/NUMBER.tar.
: "${files:?}" "${last_context:?}"
# Input, as words of a shell: the daemon's environment variables, those of `docker build`, and its arguments.
: "${daemon_variables:?}" "${build_variables?}" "${build_arguments:?}"
# Input: whether to remove the images of previous builds, and how many bytes of the cache stay.
: "${removes_images?}" "${kept_bytes:?}"
# Input: the exit codes for a build that has failed, and for a machine that lacks a program.
: "${failed_code:?}" "${no_program_code:?}"

export HOME=/run/home XDG_RUNTIME_DIR=/run/home DOCKER_HOST=unix:///run/docker.sock DOCKER_BUILDKIT=1

has_programs() {
  command -v dockerd >/dev/null && command -v perl >/dev/null && docker build --help 2>/dev/null | grep -q -e --secret
}

write_files() {
  mkdir -p "$HOME/.docker" /run/build/file
  printf '%s\n' "$files" | while read -r path content; do printf %s "$content" | base64 -d >"$path"; done

  # Old versions of BuildKit drop a name server on loopback, but not in this spelling.
  {
    cat /etc/resolv.conf
    echo nameserver ::ffff:127.0.0.11
  } >/run/resolv.conf
  mount -n --bind /run/resolv.conf /etc/resolv.conf
}

# A rootless daemon expects RootlessKit, for the ports of containers. It publishes none, so this replaces it: Docker 28
# asks its API for a port driver, and older versions look for its proxy. Under the real one, without a network of its own,
# Docker 26 and 28 fail each build (ADR 59).
imitate_rootlesskit() {
  ln -s /bin/false "$HOME/rootlesskit-docker-proxy"
  perl -e "$(cat ./rootlesskit-api.pl)"
}

run_daemon() {
  export ROOTLESSKIT_STATE_DIR="$HOME" PATH="$PATH:$HOME" XDG_CONFIG_HOME=/etc
  eval "export $daemon_variables"
  exec dockerd --rootless --config-file=/etc/docker/daemon.json --host="$DOCKER_HOST"
}

# BuildKit takes a file with the same size and time for an unchanged one, so each file gets a new time.
extract_contexts() {
  for at in $(seq 0 "$last_context"); do
    mkdir "/work/$at"
    tar --extract --touch --no-same-owner --file="/work/$at.tar" --directory="/work/$at" || exit "$failed_code"
    rm "/work/$at.tar"
  done
}

await_daemon() {
  tries=0
  until docker version >/dev/null 2>&1; do
    kill -0 "$daemon" 2>/dev/null && [ $((tries += 1)) -lt 600 ] || {
      tail -n 5 /run/daemon.log
      exit 1
    }
    sleep 0.2
  done
}

build() (
  eval "set -- $build_arguments"
  set -- "$(command -v docker)" build "$@"
  # shellcheck disable=SC2123 # Without a PATH, the client finds no `git` to run in the context.
  PATH=/nonexistent
  [ -z "$build_variables" ] || eval "export $build_variables" || exit
  exec "$@"
)

has_programs || exit "$no_program_code"
ln -s /run /var/run
write_files

imitate_rootlesskit
run_daemon >/run/daemon.log 2>&1 &
daemon=$!
extract_contexts
await_daemon
[ -z "$removes_images" ] || docker image prune --all --force >/dev/null

code=0
mkdir /work/image
build && docker save "$(cat /run/build/id)" | tar --extract --directory=/work/image || code=$failed_code

{
  docker builder prune --all --force --keep-storage="$kept_bytes" || true
  kill "$daemon" && wait "$daemon" || true
} >/dev/null 2>&1
exit "$code"
