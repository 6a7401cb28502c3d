// Decides what `stack deploy` does besides writing records: which records are left over, and which jobs must run.
// Guarantees: pure. Nothing of another stack is changed, and a service that stays as it is keeps its policies.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { machinePortsOf } from '#model/network/publish.ts';
import { dataVolumes } from '#model/volumes/mounts.ts';
import { hasSoleWriter, updateSettingsOf } from '#model/apps/defaults.ts';
import { revisionOf } from '#model/apps/revision.ts';
import type { JobRun, MTLSPolicy, Service } from '#model/core/generated.ts';
import { streamsOf } from '#model/ingress/routes.ts';
import { claimedPortsOf } from '#model/network/ports.ts';

/** The valid records of a stack. */
export interface Stack {
  services: readonly Service[];
  policies: readonly MTLSPolicy[];
}

/** What the compose files describe. */
export interface DesiredStack extends Stack {
  /** Services that the files have, but that were not asked for: they stay as they are. */
  inactive: readonly string[];
}

/** The records of a stack that its compose files no longer describe. */
export interface Leftovers {
  /** Services that the compose files no longer have. */
  services: Service[];
  /** Policies for databases that their service no longer has. */
  policies: MTLSPolicy[];
}

/** Returns the stack's records that its compose files no longer have. `prune`: the leftover services are deleted. */
export function leftoversOf(present: Stack, desired: DesiredStack, { prune }: { prune: boolean }): Leftovers {
  const names = new Set([...desired.services.map(({ name }) => name), ...desired.inactive]);
  const ids = new Set(desired.policies.map(({ policy_id: id }) => id));
  const services = present.services.filter(({ name }) => !names.has(name));
  const kept = new Set([...desired.inactive, ...(prune ? [] : services.map(({ name }) => name))]);
  const policies = present.policies.filter(
    ({ policy_id: id, source_service: source }) => !ids.has(id) && !kept.has(source),
  );
  return { services, policies };
}

/**
 * Returns what two services can't have at the same time. An HTTP route is not among it: the older service serves it
 * until it is deleted.
 */
function exclusiveClaimsOf(service: Service): (number | string)[] {
  return [
    ...claimedPortsOf(service),
    ...streamsOf(service).map(({ stream }) => stream.listen),
    ...(service.run?.network === 'host' ? ['host network'] : []),
    ...(service.run?.volumes ?? []).flatMap(({ read_only: isRead, source, target }) =>
      isRead ? [] : `${source}:${target}`,
    ),
  ];
}

/**
 * Returns the leftover services that can run until the desired ones are ready, because none of these takes over their
 * ports or data.
 */
export function droppedLater(present: readonly Service[], desired: DesiredStack): Service[] {
  const newClaims = desired.services.flatMap((service) => {
    const had = present.filter(({ name }) => name === service.name).flatMap(exclusiveClaimsOf);
    return exclusiveClaimsOf(service).filter((claim) => !had.includes(claim));
  });
  const { services } = leftoversOf({ services: present, policies: [] }, desired, { prune: true });
  return services.filter((service) => !exclusiveClaimsOf(service).some((claim) => newClaims.includes(claim)));
}

/**
 * Returns what a deployment waits for: the `instances` of a service, or the `run` of a job, both of which it starts.
 * For a cron job it starts nothing, and waits until its `schedule` can start a run.
 */
export function awaitedOf({ kind, schedule }: Service): 'instances' | 'run' | 'schedule' {
  return kind !== 'job' ? 'instances' : schedule ? 'schedule' : 'run';
}

/**
 * Returns the run that other services wait for; undefined if the deployment must start one, as the current revision has
 * not succeeded. `runs`: oldest first.
 */
export function currentRun(job: Service, runs: readonly JobRun[]): JobRun | undefined {
  const last = runs.at(-1);
  const isCurrent = last?.revision === undefined || last.revision === revisionOf(job);
  return isCurrent && last?.state !== 'failed' && last?.state !== 'stopped' ? last : undefined;
}

/**
 * Returns a warning if the routes of a service are down during each update, because its only instance must stop first.
 */
export function downtimeWarning(service: Service): Advice | undefined {
  const { mode, name, replicas = 1, routes = [], run } = service;
  if (routes.length === 0 || replicas !== 1 || mode === 'global') return undefined;
  const writesAlone = hasSoleWriter(service) && updateSettingsOf(service).order === 'stop-first';
  const hasData = writesAlone || dataVolumes(run).length > 0 || run?.volume_paths !== undefined;
  if (!hasData && machinePortsOf(run).length === 0) return undefined;
  const why = hasData ? 'write to its volume' : 'publish its port';
  return advise`${name} has a short downtime at each update, because only one instance can ${why}. See: ${commandFor('explainTopic', { topic: 'zero-downtime' })}`;
}
