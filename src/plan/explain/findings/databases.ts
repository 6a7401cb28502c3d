// Findings of database servers and other replicated services: their members, and changes that have failed.
import { replicasOf } from '#model/apps/defaults.ts';
import { imageReference } from '#model/apps/startable.ts';
import type { Service, ServiceInstance } from '#model/core/generated.ts';
import { shortNameOf } from '#model/databases/requests.ts';
import { explain } from '#model/explain/reasons.ts';
import { replicatedVolumeOf } from '#model/volumes/mounts.ts';
import { subsetOf } from '#plan/core/observed-instance.ts';
import { changeFailure } from '#plan/databases/change.ts';
import { commitsWaitNote } from '#plan/databases/members.ts';
import { serverOf } from '#plan/databases/records.ts';
import { hasOutdatedScripts } from '#plan/databases/replicas.ts';
import { earliest, type IndexedFacts, recordsOf } from './facts.ts';
import { type ClusterFinding, findingOf, serviceSubject } from './finding.ts';

export function databaseFindings(facts: IndexedFacts): ClusterFinding[] {
  const replicated = recordsOf(facts.tables.services).filter(
    (service) => replicatedVolumeOf(service.run) && replicasOf(service) > 0,
  );
  const memberFindings = replicated.flatMap((service) => [
    ...outdatedScriptFindings(service),
    ...primaryFindings(facts, service),
    ...absentMemberFindings(facts, service),
  ]);
  return [...memberFindings, ...changeFindings(facts)];
}

/** Finds a database server whose members an upgrade of PhotonCloud has left alone, because a change restarts them. */
function outdatedScriptFindings(service: Service): ClusterFinding[] {
  const server = serverOf(service);
  // The advice quotes the image in a command.
  if (!server || !hasOutdatedScripts(server) || !imageReference.test(server.image)) return [];

  const details = {
    image: server.image,
    name: shortNameOf(service),
    stack: service.stack,
    members: replicasOf(service),
  };
  return [findingOf(serviceSubject(service.name), explain('members_outdated', details), { service: service.name })];
}

function primaryFindings({ silent, tables }: IndexedFacts, record: Service): ClusterFinding[] {
  const { name: service } = record;
  const problem = whyNotWritable(record, recordsOf(tables.instances.get(service)), silent);
  if (problem === undefined) return [];
  return [findingOf(serviceSubject(service), explain('no_writable_primary', { problem }), { service })];
}

/**
 * Returns why a replicated service accepts no writes; undefined if it does, if it is still starting, or if that is
 * unknown. Its primary is the instance in its first subset. `silent`: the nodes whose agents do not report.
 */
function whyNotWritable(
  { subsets }: Service,
  instances: readonly ServiceInstance[],
  silent: ReadonlySet<string>,
): string | undefined {
  const running = instances.filter(({ state }) => state !== 'gone');
  const reporting = running.filter(({ node_id: id }) => !silent.has(id));
  const ready = reporting.filter(({ state }) => state === 'ready');
  const isPrimary = (instance: ServiceInstance): boolean => subsetOf(instance) === subsets?.[0]?.name;
  const primary = ready.find(isPrimary) ?? reporting.find(isPrimary);

  // The note may be outdated, so it counts only while no standby is ready.
  if (primary?.state === 'ready' && ready.length === 1 && primary.health_note?.startsWith(commitsWaitNote))
    return `the commits of ${primary.instance_id} wait for a standby`;
  if (primary) return primary.state === 'unhealthy' ? `${primary.instance_id} fails its health check` : undefined;
  // The primary may run without its agent.
  if (reporting.length < running.length && ready.length > 0) return undefined;
  return reporting.some(({ state }) => state === 'ready' || state === 'unhealthy')
    ? 'no member is the primary'
    : undefined;
}

/**
 * Finds the effects of lost or unplaced members on a replicated service: one more failure would cost its majority, or
 * its dump cannot run. A member that restarts in a rollout is not absent.
 */
function absentMemberFindings({ silent: nodesWithoutAgent, tables }: IndexedFacts, record: Service): ClusterFinding[] {
  const { name: service, stack } = record;
  const instances = recordsOf(tables.instances.get(service));
  const ready = instances.filter(({ node_id: id, state }) => state === 'ready' && !nodesWithoutAgent.has(id));
  const lost = instances
    .filter(({ node_id: id, reason_code: code }) => nodesWithoutAgent.has(id) || code === 'node_lost')
    .map(({ node_id: id, slot }) => {
      const conditions = tables.nodes.get(id)?.record.conditions;
      return { slot, since: conditions?.find(({ type }) => type === 'node_lost')?.since };
    });
  const unplaced =
    tables.statuses.get(service)?.record.blocked.filter(({ reason }) => reason === 'member_absent') ?? [];
  const absent = [...lost, ...unplaced].filter(({ slot }) => !ready.some((instance) => instance.slot === slot));

  const findings: ClusterFinding[] = [];
  const members = replicasOf(record);
  if (absent.length > 0 && ready.length > 0 && ready.length - 1 <= members / 2) {
    const reason = explain('no_spare_member', { ready: ready.length, members });
    const since = earliest(absent.map((member) => member.since));
    findings.push(findingOf(serviceSubject(service), reason, { service, since }));
  }

  // The member in slot 0 writes the dumps.
  const backup = tables.backups.get(service)?.get('0')?.record;
  const absentDumper = absent.find(({ slot }) => slot === 0);
  if (backup?.due_at !== undefined && absentDumper) {
    const reason = explain('dump_member_absent', { service, node: backup.node_id });
    findings.push(findingOf(`backup/${service}/0`, reason, { service, stack, since: absentDumper.since }));
  }
  return findings;
}

/** Finds the upgrades, rotations and restores that have failed. */
function changeFindings({ nowMs, tables }: IndexedFacts): ClusterFinding[] {
  return recordsOf(tables.databaseChanges).flatMap((change) => {
    const { service, since } = change;
    const failure = changeFailure(change, nowMs);
    return failure ? findingOf(serviceSubject(service), failure, { service, since }) : [];
  });
}
