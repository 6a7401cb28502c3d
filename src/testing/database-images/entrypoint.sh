# What the entrypoints of the official images have in common.
# shellcheck shell=sh
fail() {
  echo "Error: $1" >&2
  exit 1
}

# NAME [DEFAULT]: exports NAME, from the file that NAME_FILE names if that is set.
file_env() {
  eval "text=\${$1:-} file=\${$1_FILE:-}"
  [ -z "$text" ] || [ -z "$file" ] || fail "both $1 and $1_FILE are set (but are exclusive)"
  [ -z "$file" ] || text=$(cat "$file")
  export "$1=${text:-${2:-}}"
  unset "$1_FILE"
}

# USER DIRECTORY COMMAND…: as root, gives the directory to the user, and starts the entrypoint again as that user.
become() {
  [ "$(id -u)" = 0 ] || return 0
  user=$1
  find "$2" ! -user "$user" -exec chown -h "$user" {} +
  shift 2
  exec gosu "$user" docker-entrypoint.sh "$@"
}

init_files() {
  for file in /docker-entrypoint-initdb.d/*; do
    # shellcheck source=/dev/null
    case $file in *.sh) . "$file" ;; *.sql) sql <"$file" ;; esac
  done
}
