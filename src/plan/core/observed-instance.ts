// The fields of an instance that its node observes. The agent reports exactly these, and the controller copies no
// others. Pure.
import type { InstanceReport, ServiceInstance } from '#model/core/generated.ts';

export type ObservedInstance = Omit<InstanceReport, 'reported_at'>;

/**
 * Checks whether an instance was ready until its app took too long to answer. On a busy machine, that can happen to all
 * instances of a service at the same time, and a slow answer is better than none.
 */
export function isSlow({
  reason_code: code,
  reason_details: details,
  state,
}: Pick<ObservedInstance, 'state' | 'reason_code' | 'reason_details'>): boolean {
  return state === 'unhealthy' && code === 'probe_failed' && details?.['timeout_ms'] !== undefined;
}

/** Checks whether an instance's app may still respond: it is unhealthy only because its node is lost or reboots. */
export function mayAnswer({ reason_code: code, state }: Pick<ObservedInstance, 'state' | 'reason_code'>): boolean {
  return state === 'unhealthy' && (code === 'node_lost' || code === 'rebooting');
}

/**
 * Returns the subset of its service that an instance is in, such as the primary of a database. Returns undefined if it
 * is in none, or if its last report may be outdated: it is gone, its node is lost or reboots, or its sidecar is down.
 */
export function subsetOf(instance: Pick<ObservedInstance, 'state' | 'reason_code' | 'subset'>): string | undefined {
  return instance.state === 'gone' || mayAnswer(instance) || instance.reason_code === 'sidecar_down'
    ? undefined
    : instance.subset;
}

const observedFields = [
  'state',
  'reason',
  'reason_code',
  'reason_details',
  'started',
  'restarts',
  'image_digest',
  'container_id',
  'container_address',
  'listening_ports',
  'subset',
  'exit_code',
  'ended_at',
  'secret_versions',
  'health_note',
  'verify',
  'fence_s',
  'has_image_volumes',
  'written_volumes',
  'unwritable_mounts',
  'copies',
  'databases',
] as const satisfies (keyof ObservedInstance)[];

/** Returns the observed fields of a record or report, without absent ones. */
export function observedPart(record: ServiceInstance | InstanceReport): ObservedInstance {
  const observed: Record<string, unknown> = {};
  for (const field of observedFields) if (record[field] !== undefined) observed[field] = record[field];
  return observed as ObservedInstance;
}

const maxListeningPorts = 64;

/**
 * Returns the known ports of an instance, followed by new ones. The list only grows, up to its limit: each change makes
 * all nodes rewrite their firewall, so neither an app nor a node may cause endless changes.
 */
export function withListeningPorts(
  { listening_ports: known = [] }: Pick<ObservedInstance, 'listening_ports'>,
  seen: readonly number[] = [],
): Pick<ObservedInstance, 'listening_ports'> {
  const ports = [...new Set([...known, ...seen])].slice(0, maxListeningPorts);
  return ports.length === 0 ? {} : { listening_ports: ports };
}
