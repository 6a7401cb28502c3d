// Problems of the store, the controllers and certificates. `doctor` and `why` decide them with the same functions.
import { explain, explainReason, reasonOf } from '#model/explain/reasons.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { expiryTroubles } from '#plan/explain/doctor/authorities.ts';
import { renewalTroubles } from '#plan/explain/doctor/certificates.ts';
import type { Trouble } from '#plan/core/finding.ts';
import { spaceTroubles } from '#plan/explain/doctor/store.ts';
import { backupProblems, isOnlyLocal } from '#plan/install/recovery/cluster-backups.ts';
import { isRemote } from '#plan/backups/repository.ts';
import { floatingProblemOf, floatingStateOf } from '#plan/ingress/floating-address.ts';
import { silentNodes } from '#plan/nodes/silent.ts';
import { keyProblems } from '#plan/secrets/master-keys.ts';
import { parseStoreMemory, trustStore } from '#plan/store/store-trust.ts';
import { byId, validRecordsOf } from '#plan/core/entries.ts';
import type { ExplainedReason } from '#plan/core/explained-reason.ts';
import { hostCertificates } from '#plan/explain/why/https.ts';
import { type ClusterProblem, type ProblemFacts, clusterProblemOf } from './problem.ts';

function ofTroubles(subject: string, troubles: readonly Trouble[]): ClusterProblem[] {
  return troubles.flatMap(({ advice, cause, result }) =>
    cause
      ? {
          ...clusterProblemOf(subject, explainReason(cause)),
          severity: result === 'fail' ? 'critical' : 'warning',
          advice,
        }
      : [],
  );
}

/**
 * Finds the store's problems: lack of space, members that are down, and why it is not trusted, according to controllers
 * and the previous meta record.
 */
export function storeProblems({ access, all, previousMeta }: ProblemFacts): ClusterProblem[] {
  const [meta] = validRecordsOf(all, 'cluster');
  const controllers = validRecordsOf(all, 'controller');
  const down = controllers
    .flatMap(({ down_members: hosts = [] }) => hosts)
    .map((host) => clusterProblemOf('store', explain('store_member_down', { host })));
  const reported: ExplainedReason[] = controllers.flatMap(({ distrust }) => distrust ?? []);
  const view = { revision: 0, meta: meta ?? ('invalid' as const), history: 'invalid' as const };
  const trust = trustStore(parseStoreMemory({ epoch: 0, revision: 0, ...previousMeta }), view);
  if (!trust.trusted) reported.push(explainReason(trust.refusal));
  // Critical even if only a newer controller knows the reason.
  const frozen = new Map(
    reported.map((reason) => [reason.reason, { ...clusterProblemOf('store', reason), severity: 'critical' as const }]),
  );
  return [...ofTroubles('store', access ? spaceTroubles(access) : []), ...frozen.values(), ...down];
}

/** Finds missing controllers, problems with their master keys and backups, and machines that wait for them. */
export function controllerProblems(facts: ProblemFacts): ClusterProblem[] {
  const { all, leader, nowMs, waiting } = facts;
  const controllers = validRecordsOf(all, 'controller');
  return [
    ...(leader === undefined ? [reasonOf('no_leader')] : []),
    ...withoutController(facts).map((node) => reasonOf('controller_missing', { node })),
    ...keyProblems(validRecordsOf(all, 'master-keys')[0], controllers),
    ...backupProblems(controllers, nowMs),
    ...(waiting > 0 ? [reasonOf('machine_waiting', { machines: waiting })] : []),
  ].map((reason) => clusterProblemOf('cluster', explainReason(reason)));
}

/**
 * Finds a cluster whose only targets are directories: its backups seem complete, but their key would be lost with the
 * controllers. Without a target, `unsavedProblems` reports the data. A remote target gets the backup within a minute,
 * or that fails as `backup_failed`.
 */
export function uncopiedProblems({ all, nowMs }: ProblemFacts): ClusterProblem[] {
  const controllers = validRecordsOf(all, 'controller');
  const targets = validRecordsOf(all, 'backup-target');
  if (
    targets.length === 0 ||
    targets.some(isRemote) ||
    !isOnlyLocal(controllers) ||
    backupProblems(controllers, nowMs).length > 0
  )
    return [];
  // A notice sends no alert: the operator may copy the files in another way.
  return [{ ...clusterProblemOf('cluster', explain('backup_not_copied')), severity: 'notice' }];
}

/**
 * Returns the nodes with a store member but no controller. Empty if no member has a controller: then the store is the
 * operator's own.
 */
function withoutController({ access, all }: ProblemFacts): string[] {
  const hostOf = (url: string): string | undefined => /^https?:\/\/\[?([^/]*?)\]?(?::\d+)?$/.exec(url)?.[1];
  const served = new Set(validRecordsOf(all, 'controller').flatMap(({ api }) => api.map(hostOf)));
  const members = new Set(access?.peerUrls.map(hostOf));
  if (members.isDisjointFrom(served)) return [];
  // A machine that is off has a problem of its own.
  const silent = silentNodes(all);
  return validRecordsOf(all, 'node').flatMap(({ ip, node_id: id }) =>
    members.has(ip) && !served.has(ip) && !silent.has(id) ? id : [],
  );
}

/** Finds the problems of the CA, and of the certificates of live nodes and their services. */
export function certificateProblems({ all, nowMs }: ProblemFacts): ClusterProblem[] {
  const records = {
    alive: { value: new Set(byId(all, 'liveness').keys()) },
    assigned: {
      value: new Set(validRecordsOf(all, 'assignment').map(({ node_id: node, service }) => `${node}/${service}`)),
    },
    issued: { value: validRecordsOf(all, 'issued-certificate') },
    nodeCertificates: { value: validRecordsOf(all, 'node-certificate') },
  };
  return ofTroubles('cluster', [
    ...expiryTroubles(validRecordsOf(all, 'ca')[0], nowMs),
    ...renewalTroubles(records, nowMs),
  ]);
}

/** The operator needs this long to get a certificate that nothing renews. */
const replaceBeforeMs = 14 * 86_400_000;

/** Finds the problems of the HTTPS certificates of host names. */
export function hostProblems({ all, nowMs }: ProblemFacts): ClusterProblem[] {
  const stacks = new Map(
    validRecordsOf(all, 'service-status').flatMap(({ hosts }) => hosts?.names.map((name) => [name, hosts.stack]) ?? []),
  );
  return hostCertificates(all, nowMs).flatMap(({ expires_at: at = '', host, node_id: node, problems, state, tls }) => {
    const isDue = tls === 'secret' && state === 'valid' && (parseTimestamp(at) ?? 0) - nowMs < replaceBeforeMs;
    const stack = stacks.get(host);
    return [...problems, ...(isDue ? [explain('https_expires', { host, expires_at: at })] : [])].map((explained) => ({
      ...clusterProblemOf(
        explained.reason === 'host_elsewhere' || explained.reason === 'https_expires' ? 'cluster' : `node/${node}`,
        explained,
        { node },
      ),
      ...(stack !== undefined && { stack }),
    }));
  });
}

/** Finds the channels to which alerts could not be sent. */
export function channelProblems({ all }: ProblemFacts): ClusterProblem[] {
  const channels = byId(all, 'alert-channel');
  return validRecordsOf(all, 'alert-state').flatMap(({ failure, name: channel }) =>
    failure && channels.has(channel)
      ? clusterProblemOf(`alert-channel/${channel}`, {
          ...explain('alert_failed', { channel, problem: failure.problem }),
          since: failure.since,
        })
      : [],
  );
}

export function dashboardProblems({ all }: ProblemFacts): ClusterProblem[] {
  const [host] = all.flatMap(
    (entry) => (entry.ok && entry.kind === 'cluster' && entry.entry.record.dashboard_host) || [],
  );
  const isServed = all.some((entry) => entry.ok && entry.kind === 'ingress' && entry.entry.record.dashboard);
  return host === undefined || isServed ? [] : [clusterProblemOf('cluster', explain('dashboard_unserved', { host }))];
}

/** Finds a floating address without a holder, or with several. */
export function floatingProblems({ all, nowMs }: ProblemFacts): ClusterProblem[] {
  const nodes = validRecordsOf(all, 'node');
  const alive = byId(all, 'liveness');
  const state = floatingStateOf(validRecordsOf(all, 'cluster')[0], nodes, alive, nowMs);
  const problem = state && floatingProblemOf(state, nodes, alive);
  return problem ? [clusterProblemOf('cluster', explainReason(problem))] : [];
}
