// Dumps and loads Redis and Valkey, as one RDB file. `directory` is that of its data.
import type { Scripts } from './scripts.ts';

export const redis: Scripts = {
  port: [6379, /--port/],
  programs: ['valkey-cli', 'redis-cli'],
  login: `client=$(command -v valkey-cli || command -v redis-cli)
    ask() { "$client" -p "$port" "$@"; }
    passwords() {
      value REDIS_PASSWORD; echo; value VALKEY_PASSWORD; echo; value REDISCLI_AUTH; echo
      for word; do
        [ "\${previous:-}" != --requirepass ] || printf '%s\\n' "$word"; previous=$word
        case $word in *.conf) cat "$word" 2>/dev/null || true ;; *) printf '%s\\n' "$word" ;; esac |
          sed -nE 's/^(.*--)?requirepass +"?([^" ]+).*/\\2/p'
      done
    }
    known=$(passwords "$@"); unset REDISCLI_AUTH
    answers() { [ "$(ask ping 2>&1 </dev/null)" = PONG ]; }
    log_in() {
      unset REDISCLI_AUTH; answers && return
      while IFS= read -r REDISCLI_AUTH; do export REDISCLI_AUTH; [ "$REDISCLI_AUTH" ] && answers && return; done <<END
$known
END
      unset REDISCLI_AUTH; ask ping >&2; return 1
    }`,
  dump: 'log_in; ask --rdb "$dump/dump" >&2',
  ready: 'log_in',
  // With appendonly, the server reads only the base of its log, which has the same format.
  load: `setting() { ask config get "$1" </dev/null | sed -n 2p; }
    place=$(setting dir) file=$(setting dbfilename); place=\${place:-$directory} file=\${file:-dump.rdb}
    stop; cat "$dump/dump" >"$place/$file"
    for base in "$place"/*/*.base.* "$place"/*.aof; do [ ! -f "$base" ] || cat "$place/$file" >"$base"; done
    start "$@"`,
};
