// Runs between a foreign daemon and its log file, because Caddy and keepalived wait for each line that they log.
// Guarantees: the daemon keeps its pid, and never waits for the disk. Until the disk works, a pipe holds 64 KiB.
// Further lines are dropped, and the next written line says how many. Long lines are shortened. The relay ends after
// the daemon's last line.

/** bash reads only about 1 MB a second, and a visitor can fill a line of Caddy with as much. */
const maxLineBytes = 4000;

/** `dd` makes the pipe to `cat` non-blocking, so that a write to it fails while it is full. */
const relay = `stdbuf -oL cut -b -${maxLineBytes} 2>/dev/null | {
  dd oflag=nonblock count=0 status=none </dev/null
  dropped=0
  while IFS= read -r line || [[ $line ]]; do
    ((dropped > 0)) && echo "dropped $dropped log lines, because the log file did not take them" && dropped=0
    printf '%s\\n' "$line" || ((++dropped))
  done
} 2>/dev/null | while ! cat 2>/dev/null; do sleep 1; done`;

/**
 * In a session of its own and without the daemon's token, the relay is not killed with the daemon. `setsid --fork`
 * returns before its child has left the group, so the first `setsid` leaves it beforehand.
 */
const start = 'exec > >(exec env -i PATH="$PATH" setsid setsid --fork bash -c "$0") 2>&1; wait $!; exec "$@"';

/** The arguments of bash that run the command after them with such a relay. */
export const withLogRelay = ['-c', start, relay];
