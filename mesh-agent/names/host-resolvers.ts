// The DNS servers of this machine, from its resolv.conf.
// Guarantees: a change takes effect within a second; an unreadable file changes nothing; never includes our own DNS
// server, which would ask itself.
import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import type { Clock } from '#platform/ports.ts';

export interface HostResolversOptions {
  file: string;
  isOwn: (address: string) => boolean;
  clock: Clock;
}

const readAgainMs = 1000;
/** As many as the C library uses. */
const maxServers = 3;
/** What the C library uses without any entry. */
const defaultServers = ['127.0.0.1'];

export class HostResolvers {
  readonly #options: HostResolversOptions;
  #readAt = Number.NEGATIVE_INFINITY;
  #current: readonly string[] = defaultServers;

  constructor(options: HostResolversOptions) {
    this.#options = options;
  }

  /**
   * Returns the machine's DNS servers, without this sidecar's own. Reads the file at most once in `readAgainMs`, and
   * keeps the previous list if it is unreadable.
   */
  current(): readonly string[] {
    const now = this.#options.clock.monotonic();
    if (now - this.#readAt >= readAgainMs) {
      this.#readAt = now;
      // Synchronous, because while a disk hangs, all threads of the pool may wait for their writes.
      const text = unlessThrown(() => readFileSync(this.#options.file, 'utf8'));
      if (text !== undefined) this.#current = serversIn(text).filter((server) => !this.#options.isOwn(server));
    }
    return this.#current;
  }
}

function serversIn(text: string): readonly string[] {
  const found = [...text.matchAll(/^[ \t]*nameserver[ \t]+(\S+)/gm)]
    .map(([, server = '']) => server)
    .filter((server) => isIP(server) > 0);
  return found.length === 0 ? defaultServers : found.slice(0, maxServers);
}
