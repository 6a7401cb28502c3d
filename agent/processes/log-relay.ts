// Runs between a foreign daemon and its log file, because Caddy and keepalived wait for each line that they log.
// Guarantees: the daemon keeps its pid, and never waits for the disk. Until the disk works, a pipe holds 64 KiB.
// Further lines are dropped, and the next written line says how many. Long lines are shortened. The relay ends after
// the daemon's last line.
import { embed } from '#model/core/embed.ts';

/** The arguments of bash that run the command after them with such a relay. */
export const withLogRelay = ['-c', embed(import.meta, './with-log-relay.sh'), 'bash'];
