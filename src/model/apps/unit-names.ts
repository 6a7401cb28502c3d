// Names of the containers and processes that agents run for instances. Operators find them on the node by these names.
import { sha256Hex } from '#model/core/digest.ts';
import type { Assignment } from '#model/core/generated.ts';

/** Longest host name in Linux. Docker does not limit container names, but uses them as host names. */
const maxHostNameLength = 63;

/** Shortens a name that is too long: its start, then its digest. */
export function shortened(name: string, limit: number): string {
  return name.length <= limit ? name : `${name.slice(0, limit - 17)}-${sha256Hex(name).slice(0, 16)}`;
}

export function containerName(cluster: string, instance: string): string {
  return shortened(`pc-${cluster}-${instance}`, maxHostNameLength);
}

/**
 * Returns the default host name of a container, `SERVICE-SLOT`. It survives updates, because apps such as RabbitMQ keep
 * their data under it. In a stack, slots after the first have Docker Compose's numbers, which count from 1, so that the
 * name resolves: `web-0`, `web-2`, `web-3`.
 */
export function defaultHostnameOf({
  service,
  slot = 0,
  stack,
}: Pick<Assignment, 'service' | 'slot' | 'stack'>): string {
  return shortened(`${service}-${stack === undefined || slot === 0 ? slot : slot + 1}`, maxHostNameLength);
}

/** Prefix of app processes, which distinguishes them from the agent, the sidecar and Caddy. */
export const appProcessPrefix = 'app-';
