// Problems of nodes, services and jobs, from what controllers and agents have recorded.
import { isRouteReport } from '#plan/core/route-reports.ts';
import { desiredOf, replicasOf, updateSettingsOf } from '#model/apps/defaults.ts';
import { nodeStateOf } from '#model/nodes/defaults.ts';
import { lastFailedRuns } from '#model/jobs/failed-runs.ts';
import type { Archive, Backup, Condition, Service, ServiceInstance, Stack } from '#model/core/generated.ts';
import { explain, type ReasonCode } from '#model/explain/reasons.ts';
import type { About } from '#model/core/reason-row.ts';
import { editCommand, outputPlace } from '#model/core/commands.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { type ExplainedReason, reasonIn } from '#plan/core/explained-reason.ts';
import { archiveFindings } from '#plan/backups/archives.ts';
import { areAllDamaged } from '#plan/backups/damage.ts';
import { backupFindings } from '#plan/backups/findings.ts';
import { settingsTablesOf } from '#plan/backups/settings.ts';
import { unsavedData } from '#plan/backups/unsaved.ts';
import { replicatedVolumeOf } from '#model/volumes/mounts.ts';
import { silentNodes } from '#plan/nodes/silent.ts';
import { faultsOf } from '#plan/nodes/unfit.ts';
import { aboutRollback } from '#plan/apps/rollouts/progress.ts';
import { failedUpdateOf } from '#plan/apps/rollouts/requested-revision.ts';
import { isOneOff } from '#plan/jobs/one-off.ts';
import { explainMove, failedMoves } from '#plan/volumes/move-record.ts';
import { deniedCalls } from '#plan/explain/why/denied-calls.ts';
import { byId, validRecordsOf } from '#plan/core/entries.ts';
import { leftNodesOf } from '#plan/core/cluster/status.ts';
import { localNameStates } from '#plan/explain/why/local-names.ts';
import { runFailure } from '#plan/explain/why/run.ts';
import { type ClusterProblem, type ProblemFacts, clusterProblemOf } from './problem.ts';
import { changeFailure } from '#plan/databases/change.ts';
import { commitsWaitNote } from '#plan/databases/members.ts';
import { serverOf } from '#plan/databases/records.ts';
import { hasOutdatedScripts } from '#plan/databases/replicas.ts';
import { imageReference } from '#model/apps/startable.ts';
import { shortNameOf } from '#model/databases/requests.ts';
import { subsetOf } from '#plan/core/observed-instance.ts';
import { describeStatus, hasOutcome, type KeptDeployment, withStatuses } from '#model/stacks/deployments.ts';
import { followingObstacles } from '#plan/stacks/following.ts';
import { takeoverFailure } from '#plan/stacks/takeover-steps.ts';
import { rebootFailure } from '#plan/reboots/advance.ts';

/**
 * Returns a function that turns a condition into problems. It skips invalid records, which have their own problem, and
 * reports mass loss as one problem of the cluster.
 */
function conditionReader({
  all,
  stacks,
}: ProblemFacts): (subject: string, condition: Condition, about: Partial<About>) => ClusterProblem[] {
  const broken = new Set(all.flatMap((entry) => (entry.ok ? [] : [entry.invalid.key])));
  return (subject, { type, key = '', ...rest }, about) =>
    broken.has(key)
      ? []
      : [clusterProblemOf(type === 'mass_loss' && !stacks ? 'cluster' : subject, { ...rest, reason: type }, about)];
}

/** Finds lost nodes, and the conditions of all nodes. */
export function nodeProblems(facts: ProblemFacts): ClusterProblem[] {
  const liveness = byId(facts.all, 'liveness');
  const ofCondition = conditionReader(facts);
  // No agent reports to a frozen cluster, which is a problem of its own.
  const isFrozen = validRecordsOf(facts.all, 'cluster')[0]?.restore?.confirmed === false;
  return validRecordsOf(facts.all, 'node').flatMap((record) => {
    const { conditions = [], node_id: node } = record;
    const subject = `node/${node}`;
    const about = { node, edit: editCommand('node', node) };
    const state = nodeStateOf(record);
    const lost = conditions.find(({ type }) => type === 'node_lost');
    const absence = explain(state === 'failed' ? 'node_failed' : lost ? 'node_lost' : 'node_doubt', { node });
    const closing = new Set(faultsOf(record).flatMap(({ closes, condition }) => (closes ? condition : [])));
    return [
      ...(liveness.has(node) || isFrozen || state === 'pending'
        ? []
        : [clusterProblemOf(subject, { ...absence, since: lost?.since }, about)]),
      ...conditions
        .filter((condition) => condition !== lost && !isRouteReport(condition))
        .flatMap((condition) =>
          ofCondition(subject, condition, about).map((found) =>
            closing.has(condition) ? { ...found, severity: 'critical' as const } : found,
          ),
        ),
    ];
  });
}

/** Returns the failure of the last rolling reboot. */
export function rebootProblems({ all, nowMs }: ProblemFacts): ClusterProblem[] {
  return validRecordsOf(all, 'reboot').flatMap((run) => {
    const failure = rebootFailure(run, nowMs);
    return failure
      ? clusterProblemOf(`node/${String(failure.details?.['node'])}`, { ...failure, since: run.since })
      : [];
  });
}

/** What a normal rollout waits for. */
const rolloutWaits: ReadonlySet<string> = new Set<ReasonCode>([
  'image_pulling',
  'verify_previous',
  'waiting_for_dependency',
  'waiting_for_drain',
  'ungranted_writer',
]);

const leftShownMs = 86_400_000;

/** Finds the conditions of services, what blocks them, failed rollouts, and bound slots that have recently moved. */
export function statusProblems(facts: ProblemFacts): ClusterProblem[] {
  const ofCondition = conditionReader(facts);
  const services = byId(facts.all, 'service');
  return [...byId(facts.all, 'service-status')].flatMap(([service, status]) => {
    if (!status) return [];
    const { blocked, conditions, rollout } = status;
    const subject = `service/${service}`;
    const about = { service, edit: editCommand('service', service) };
    const found = conditions.flatMap((condition) => ofCondition(subject, condition, about));
    for (const node of leftNodesOf(status))
      if (facts.nowMs - (parseTimestamp(node.since) ?? 0) < leftShownMs)
        found.push(clusterProblemOf(`${subject} slot ${node.slot}`, node, about));
    const isBuilding = [...conditions.map(({ type }) => type), ...blocked.map(({ reason }) => reason)].includes(
      'image_building',
    );
    for (const obstacle of blocked.filter(({ reason }) => !isBuilding || reason !== 'member_waits'))
      if (
        obstacle.reason !== 'image_pending' &&
        (rollout?.state !== 'progressing' || !rolloutWaits.has(obstacle.reason))
      )
        found.push(
          clusterProblemOf(obstacle.slot === undefined ? subject : `${subject} slot ${obstacle.slot}`, obstacle, about),
        );
    if (rollout?.state !== 'failed' && rollout?.state !== 'rolled_back') return found;
    if (failedUpdateOf(status)) return found;
    const failure = {
      reason: `rollout_${rollout.state}`,
      message: rollout.message ?? rollout.revision,
      since: rollout.deadline,
    };
    return [
      ...found,
      clusterProblemOf(subject, failure, { ...about, ...aboutRollback(services.get(service)?.stack, status) }),
    ];
  });
}

/** Returns why a replicated service accepts no writes; undefined if it does, if it only starts, or if that is unknown. */
function whyNotWritable(
  { subsets }: Service,
  instances: readonly ServiceInstance[],
  silent: ReadonlySet<string>,
): string | undefined {
  const running = instances.filter(({ state }) => state !== 'gone');
  const known = running.filter(({ node_id: id }) => !silent.has(id));
  const ready = known.filter(({ state }) => state === 'ready');
  const isPrimary = (instance: ServiceInstance): boolean => subsetOf(instance) === subsets?.[0]?.name;
  const primary = ready.find(isPrimary) ?? known.find(isPrimary);

  // The note may be older than the readiness of a standby.
  if (primary?.state === 'ready' && ready.length === 1 && primary.health_note?.startsWith(commitsWaitNote))
    return `the commits of ${primary.instance_id} wait for a standby`;
  if (primary) return primary.state === 'unhealthy' ? `${primary.instance_id} fails its health check` : undefined;
  // The primary may run without its agent.
  if (known.length < running.length && ready.length > 0) return undefined;
  return known.some(({ state }) => state === 'ready' || state === 'unhealthy') ? 'no member is the primary' : undefined;
}

/** Finds a database server whose members an upgrade of PhotonCloud has left alone, because a change restarts them. */
function outdatedMembers(service: Service): ClusterProblem[] {
  const server = serverOf(service);
  // The advice quotes the image in a command.
  if (!server || !hasOutdatedScripts(server) || !imageReference.test(server.image)) return [];

  const details = {
    image: server.image,
    name: shortNameOf(service),
    stack: service.stack,
    members: replicasOf(service),
  };
  return [clusterProblemOf(`service/${service.name}`, explain('members_outdated', details))];
}

/**
 * Finds a replicated service that accepts no writes, and what its absent members cost it. One that restarts in a
 * rollout is not absent.
 */
export function memberProblems({ all }: ProblemFacts): ClusterProblem[] {
  const services = validRecordsOf(all, 'service').filter(
    (record) => replicatedVolumeOf(record.run) && replicasOf(record) > 0,
  );
  if (services.length === 0) return [];
  const silent = silentNodes(all);
  const statuses = byId(all, 'service-status');
  const backups = byId(all, 'backup');
  const instancesOf = Map.groupBy(validRecordsOf(all, 'instance'), ({ service }) => service);
  return services.flatMap((record) => {
    const { name: service, stack } = record;
    const members = replicasOf(record);
    const instances = instancesOf.get(service) ?? [];
    const ready = instances.filter(({ node_id: id, state }) => state === 'ready' && !silent.has(id));
    const absent = [
      ...instances.filter(({ node_id: id, reason_code: code }) => silent.has(id) || code === 'node_lost'),
      ...(statuses.get(service)?.blocked.filter(({ reason }) => reason === 'member_absent') ?? []),
    ].filter(({ slot }) => !ready.some((instance) => instance.slot === slot));
    const found = outdatedMembers(record);
    const problem = whyNotWritable(record, instances, silent);
    if (problem !== undefined)
      found.push(clusterProblemOf(`service/${service}`, explain('no_writable_primary', { problem }), { service }));
    if (absent.length > 0 && ready.length > 0 && ready.length - 1 <= members / 2)
      found.push(
        clusterProblemOf(`service/${service}`, explain('no_spare_member', { ready: ready.length, members }), {
          service,
        }),
      );
    const backup = backups.get(`${service}/0`);
    if (backup?.due_at !== undefined && absent.some(({ slot }) => slot === 0))
      found.push(
        clusterProblemOf(`backup/${service}/0`, explain('dump_member_absent', { service, node: backup.node_id })),
      );
    return found.map((problem) => ({ ...problem, ...(stack !== undefined && { stack }) }));
  });
}

/** Steps of each start. With the detail `problem`, the step has failed. */
const startSteps: ReadonlySet<string> = new Set<ReasonCode>([
  'certificate_pending',
  'network_pending',
  'secret_pending',
]);
/** Each start waits for these, whatever their details say. */
const startWaits: ReadonlySet<string> = new Set<ReasonCode>([
  'image_downloading',
  'join_waits',
  'probe_failed',
  'sidecar_pending',
  'verify_pending',
  'waiting',
]);

/**
 * Checks whether an instance is just starting, and not stuck. It may take until a rollout's deadline; a task has that
 * of its run.
 */
function startsNormally(record: ServiceInstance, service: Service | undefined, nowMs: number): boolean {
  const {
    reason,
    reason_code: code = '',
    reason_details: details,
    registered_at: registeredAt = '',
    slot,
    state,
  } = record;
  if (reason === undefined && (slot === undefined || state !== 'starting')) return true;
  const isWaiting =
    reason === undefined || startWaits.has(code) || (startSteps.has(code) && details?.['problem'] === undefined);
  if (state !== 'starting' || !isWaiting) return false;
  if (!service || record.job || desiredOf(record) !== 'running') return true;
  return nowMs - (parseTimestamp(registeredAt) ?? nowMs) < 1000 * updateSettingsOf(service).deadline_s;
}

/** Finds why instances are not ready, once for each service and reason. A lost node has a problem of its own. */
export function instanceProblems({ all, nowMs }: ProblemFacts): ClusterProblem[] {
  const services = byId(all, 'service');
  const statuses = byId(all, 'service-status');
  const stuck = validRecordsOf(all, 'instance').filter(
    (instance) =>
      ['starting', 'unhealthy'].includes(instance.state) &&
      instance.reason_code !== 'node_lost' &&
      !startsNormally(instance, services.get(instance.service), nowMs),
  );
  const events = Map.groupBy(stuck.length === 0 ? [] : validRecordsOf(all, 'event'), ({ kind, id }) => `${kind}/${id}`);
  const groups = Map.groupBy(stuck, ({ reason_code: code, service, state }) => `${service} ${code ?? state}`);
  return [...groups.values()].flatMap(([first, ...others]) => {
    if (!first) return [];
    const { service, node_id: node, instance_id: id, state } = first;
    const explained = first.reason === undefined ? explain('starting') : reasonIn(first, state);
    const failures = new Set([explained.reason, 'crashed', 'unhealthy']);
    const times = (events.get(`instance/${id}`) ?? []).flatMap(({ first_at: at, reason }) =>
      failures.has(reason) ? at : [],
    );
    const since = times.sort().at(-1) ?? (state === 'starting' ? first.registered_at : first.ended_at);
    const message = `${id}${others.length === 0 ? '' : ` and ${others.length} more`}: ${explained.message}`;
    const about = {
      service,
      node,
      instance: `${service}/${id}`,
      edit: editCommand('service', service),
      output: outputPlace(first),
    };
    const rollback = aboutRollback(services.get(service)?.stack, statuses.get(service));
    return clusterProblemOf(`service/${service}`, { ...explained, message, since }, { ...about, ...rollback });
  });
}

/** Finds the jobs whose last completed run has failed. Skips one-off runs, whose operator sees the result. */
export function jobProblems({ all }: ProblemFacts): ClusterProblem[] {
  const services = byId(all, 'service');
  return [...lastFailedRuns(validRecordsOf(all, 'job-run'))].flatMap(([service, run]) => {
    const job = services.get(service);
    if (job?.kind !== 'job' || isOneOff(job)) return [];
    const failure = runFailure(run);
    const explained = { ...failure, message: `run ${run.run_id}: ${failure.message}`, since: run.ended_at };
    return clusterProblemOf(`service/${service}`, explained, { service, run: `${service}/${run.run_id}` });
  });
}

/** Returns the upgrades, rotations and restores of database servers that have failed. */
export function databaseProblems({ all, nowMs }: ProblemFacts): ClusterProblem[] {
  return validRecordsOf(all, 'database-change').flatMap((change) => {
    const failure = changeFailure(change, nowMs);
    return failure ? clusterProblemOf(`service/${change.service}`, { ...failure, since: change.since }) : [];
  });
}

/** Finds the takeovers and hand-backs that have failed. Their command may have been interrupted. */
export function takeoverProblems({ all, nowMs }: ProblemFacts): ClusterProblem[] {
  return validRecordsOf(all, 'takeover').flatMap((takeover) => {
    const { since, stack } = takeover;
    const failure = takeoverFailure(takeover, nowMs);
    return failure ? { ...clusterProblemOf(`takeover/${stack}`, { ...failure, since }), stack } : [];
  });
}

/** Finds the stacks that are not wholly on one deployment. Any other failure shows in its services. */
export function deploymentProblems({ all }: ProblemFacts): ClusterProblem[] {
  const deployments = Map.groupBy(validRecordsOf(all, 'deployment'), ({ stack }) => stack);
  const statuses = Map.groupBy(validRecordsOf(all, 'deployment-status'), ({ stack }) => stack);
  const services = Map.groupBy(validRecordsOf(all, 'service'), ({ stack }) => stack);
  return validRecordsOf(all, 'stack').flatMap((record) => {
    const { stack } = record;
    const history = withStatuses(deployments.get(stack) ?? [], statuses.get(stack) ?? []);
    const reason = whyNotWhole(record, history, services.get(stack) ?? []);
    return reason ? { ...clusterProblemOf(`stack/${stack}`, reason), stack } : [];
  });
}

/** `history`: newest first. `services`: those that the stack has now. */
function whyNotWhole(
  { cancelled = 0, deployment: number = 0, stack }: Stack,
  history: readonly KeptDeployment[],
  services: readonly Service[],
): ExplainedReason | undefined {
  const names = services.map(({ name }) => name);
  if (cancelled > 0 && number <= cancelled) {
    const left = names.filter((name) => history.some((deployment) => Object.hasOwn(deployment.services, name)));
    return left.length > 0 ? explain('deletion_partial', { stack, services: left }) : undefined;
  }

  const last = history.find(({ status }) => (status?.applied || status?.partial) && status.number > cancelled)?.status;
  if (last?.state === 'failed' && last.partial) {
    const details = { stack, number: last.number, problem: describeStatus(last) };
    return { ...explain('deployment_partial', details), since: last.since };
  }

  const { dropped = [], status } = history.find((deployment) => deployment.number === number) ?? {};
  const left = names.filter((name) => dropped.includes(name));
  if (!status || !hasOutcome(status) || status.state === 'succeeded' || left.length === 0) return undefined;
  return { ...explain('prune_pending', { number, services: left }), since: status.since };
}

/** Finds what keeps stacks from running the latest commit of their repository. */
export function followingProblems({ all }: ProblemFacts): ClusterProblem[] {
  const statuses = byId(all, 'stack-status');
  return validRecordsOf(all, 'stack').flatMap(({ source, stack }) => {
    const status = statuses.get(stack);
    const { notes_version: notes, retry, since } = status?.attempt ?? {};
    return (source?.git ? followingObstacles(stack, source.git, status) : []).map((reason) => {
      const hasNotes =
        notes !== undefined && reason.reason !== 'following_paused' && [since, retry?.since].includes(reason.since);
      const hint = hasNotes ? `; a deployer sees the details with: photoncloud-ctl stack status ${stack}` : '';
      return { ...clusterProblemOf(`stack/${stack}`, { ...reason, message: reason.message + hint }), stack };
    });
  });
}

/** Finds the moves of data that have failed. */
export function moveProblems({ all }: ProblemFacts): ClusterProblem[] {
  return failedMoves(validRecordsOf(all, 'move')).map((move) =>
    clusterProblemOf(`service/${move.service} slot ${move.slot}`, {
      ...explainMove({ orders: new Map() }, move),
      since: move.ended_at,
    }),
  );
}

/** Finds failed and overdue backups. They have their own subject, so that their alerts hide none about the service. */
export function dataProblems({ all, nowMs }: ProblemFacts): ClusterProblem[] {
  const about = (
    kind: string,
    { service, slot, stack }: Archive | Backup,
    reason: ExplainedReason,
  ): ClusterProblem => ({
    ...clusterProblemOf(`${kind}/${service}/${slot}`, reason),
    ...(stack !== undefined && { stack }),
  });
  const aboutBackup = (backup: Backup, finding: ExplainedReason): ClusterProblem => {
    const problem = about('backup', backup, finding);
    const isLost = finding.reason === 'backups_damaged' && areAllDamaged(backup);
    return isLost ? { ...problem, severity: 'critical' } : problem;
  };
  const archives = validRecordsOf(all, 'archive');
  return [
    ...validRecordsOf(all, 'backup').flatMap((backup) =>
      backupFindings(backup, nowMs).map((finding) => aboutBackup(backup, finding)),
    ),
    ...archives.flatMap((archive) =>
      archiveFindings(archive, archives, nowMs).map((finding) => about('archive', archive, finding)),
    ),
  ];
}

const maxNamed = 5;

/** Finds data without backups. A missing target is one problem of the cluster. */
export function unsavedProblems({ all, stacks }: ProblemFacts): ClusterProblem[] {
  if (all.some((entry) => !entry.ok && ['cluster', 'stack', 'backup-target'].includes(entry.invalid.kind))) return [];
  const services = byId(all, 'service');
  const found = [...unsavedData(validRecordsOf(all, 'service'), validRecordsOf(all, 'volume'), settingsTablesOf(all))];
  const { ofCluster = [], own = [] } = Object.groupBy(found, ([, [first]]) =>
    !stacks && first?.reason === 'no_backup_target' ? 'ofCluster' : 'own',
  );
  const names = ofCluster.map(([name]) => name).sort();
  const text = `${names.slice(0, maxNamed).join(', ')}${names.length > maxNamed ? ` and ${names.length - maxNamed} more` : ''}`;
  return [
    ...(names.length > 0 ? [clusterProblemOf('cluster', explain('no_backup_target', { services: text }))] : []),
    ...own.flatMap(([name, reasons]) => {
      const stack = services.get(name)?.stack;
      return reasons.map((reason) => ({
        ...clusterProblemOf(`backup/${name}`, reason),
        ...(stack !== undefined && { stack }),
      }));
    }),
  ];
}

/** Finds the `.local` names of routes that are not announced. */
export function localNameProblems({ all }: ProblemFacts): ClusterProblem[] {
  const liveness = byId(all, 'liveness');
  const nodes = validRecordsOf(all, 'node');
  if (!nodes.some(({ local_names: names, node_id: id }) => names && liveness.has(id))) return [];
  return [...byId(all, 'service-status')].flatMap(([service, status]) =>
    localNameStates(status?.hosts?.names ?? [], nodes, liveness).problems.map((problem) =>
      clusterProblemOf(`service/${service}`, problem, { service }),
    ),
  );
}

/** Finds the calls that nodes refuse. */
export function callProblems({ all, nowMs }: ProblemFacts): ClusterProblem[] {
  return deniedCalls(all, nowMs).map((call) => clusterProblemOf(`service/${call.source}`, call.reason));
}
