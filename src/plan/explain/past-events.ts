// Decides what a controller keeps of the last 30 days, what of it matters to users, and what it deletes first. Pure.
// Guarantees: a node can't mark an event as a deployment, as the loss of a node, or as the reboot of another node.
import { isInternalJob } from '#plan/jobs/one-off.ts';
import type { AuditRecord, Event, Service } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { explain, type Explained, type ReasonCode } from '#model/explain/reasons.ts';
import type { ClusterProblem } from '#plan/explain/problems/problem.ts';
import { describeStatus, hasOutcome, type KeptDeployment } from '#model/stacks/deployments.ts';

export const keptMs = 30 * 86_400_000;

/** Why an event matters to users. `gap`: events of that time may be missing. */
export type Mark = 'deployment' | 'failed_deployment' | 'crash' | 'node_lost' | 'reboot' | 'failure' | 'change' | 'gap';

/** An event. Only those of a time range have `stack` and `mark`, and can be about a stack or a user. */
export interface ListedEvent extends Omit<Event, 'kind'> {
  kind: Event['kind'] | 'stack' | 'user';
  /** Only of an event from the store. */
  mod_revision?: number;
  stack?: string;
  mark?: Mark;
  /**
   * The mark counts only for its service and stack: the cluster's list has another event for it, or it is of an
   * internal job.
   */
  is_detail?: true;
}

/** One cause of a problem, as it was first seen, or when it became critical. Without `ended_at`, it still holds. */
export interface PastProblem extends Pick<ClusterProblem, 'subject' | 'stack' | 'severity' | 'reason' | 'message'> {
  since: string;
  ended_at?: string;
  /** Only with the reason `commit_failed`. */
  commit?: FailedCommit;
}

/** Says where a deployer finds why a commit has failed. */
export interface FailedCommit {
  id: string;
  /** It has begun a build, and has not become a deployment. `buildLog` reads the log. */
  has_build_log: boolean;
  /** `commitNotes` reads it. */
  notes_version?: string;
}

/** Selects what has happened or lasted between two times. */
export interface PastQuery {
  sinceMs: number;
  untilMs: number;
  /** Without `kind`: a service, an instance or a node. */
  subject?: { kind?: ListedEvent['kind']; id: string } | undefined;
  /** Selects only what belongs to these stacks. */
  stacks?: readonly string[] | undefined;
  notable?: boolean | undefined;
  grouped?: boolean | undefined;
  limit: number;
}

type Marks = Partial<Record<ReasonCode, Mark>>;

const agentMarks: Marks = {
  crashed: 'crash',
  out_of_memory: 'crash',
  process_killed: 'crash',
  start_failed: 'crash',
  restarting: 'crash',
  rebooted: 'reboot',
  node_rebooted: 'reboot',
};

const controllerMarks: Marks = {
  lost: 'node_lost',
  node_lost: 'node_lost',
  back: 'change',
  rollout_failed: 'failure',
  rollout_rolled_back: 'failure',
  run_failed: 'failure',
  data_backup_failed: 'failure',
  data_verify_failed: 'failure',
  move_failed: 'failure',
  restore_failed: 'failure',
  database_change_failed: 'failure',
  database_changed: 'change',
  data_lost: 'failure',
};

/** Checks whether a node may speak of the subject of an event: a node or a reboot must be its own. */
function isOwn({ details, id, kind, reason }: Event, node: string): boolean {
  if (kind === 'node') return id === node;
  return reason !== 'rebooted' && (reason !== 'node_rebooted' || details?.['node'] === node);
}

/**
 * Adds to an event of the store the mark that says why it matters to users, such as `crash`, if it has one. `is_detail`
 * keeps it out of the cluster's list. `node`: the one that has reported it; undefined for a controller. `service`: the
 * one that it names, if that exists.
 */
export function markEvent(event: Event, node: string | undefined, service: Service | undefined): ListedEvent {
  const marks = node === undefined ? controllerMarks : agentMarks;
  const isOfOtherNode = node !== undefined && !isOwn(event, node);
  const mark = !isOfOtherNode && Object.hasOwn(marks, event.reason) ? marks[event.reason as ReasonCode] : undefined;
  // An internal job may be deleted before its last event arrives.
  const isInternal = service ? isInternalJob(service) : event.kind === 'job-run';
  const isDetail =
    mark !== undefined && (isInternal || event.reason === 'node_lost' || event.reason === 'node_rebooted');
  return { ...event, ...(mark && { mark }), ...(isDetail && { is_detail: true }) };
}

function singleEvent(kind: ListedEvent['kind'], id: string, explained: Explained, at: string, mark: Mark): ListedEvent {
  return { kind, id, ...explained, count: 1, first_at: at, last_at: at, mark };
}

/** Returns the event for a time in which a controller could not record. */
export function gapEvent(clusterId: string, fromMs: number, toMs: number): ListedEvent {
  return {
    ...singleEvent('cluster', clusterId, explain('history_gap'), timestamp(fromMs), 'gap'),
    last_at: timestamp(toMs),
  };
}

/** The only problem that no record can show. */
export const storeOutage: ClusterProblem = {
  subject: 'store',
  severity: 'critical',
  reason: 'store_unreachable',
  message:
    "the controller could not reach the cluster's store, so it could change nothing, and may have missed other problems",
  advice: '',
};

/** Returns the event of a deployment, with its outcome if it has one. */
export function deploymentEvent(deployment: KeptDeployment): ListedEvent {
  const { created_at: at, created_by: user, number, origin, stack, status } = deployment;
  const ended = hasOutcome(status) ? describeStatus(status) : undefined;
  const outcome = ended?.replace(/^(superseded|cancelled)/, 'was $1') ?? 'has begun';
  const details = { number, user, origin: origin.type, commit: origin.commit, to: origin.to, outcome };
  const hasFailed = status?.state === 'failed' || status?.state === 'rolled_back';
  const explained = explain(hasFailed ? 'deployment_failed' : 'deployed', details);
  return { ...singleEvent('stack', stack, explained, at, hasFailed ? 'failed_deployment' : 'deployment'), stack };
}

/**
 * Returns the paths of the changed fields. Those of the secret with the environment variables of a stack's service
 * become `run.env`, and the end of `stopped` becomes `started`.
 */
function fieldsOf(changes: NonNullable<AuditRecord['changes']>): string[] {
  const secretOf = (path: string): string | undefined => /^\$\.run\.secrets(\[\d+\])?/.exec(path)?.[0];
  const variableSecrets = changes.flatMap(({ path, before, after }) =>
    path.includes('].variables') || (before ?? after)?.includes('"variables":') ? (secretOf(path) ?? []) : [],
  );
  // A restart that keeps the image pins it.
  const isRestart = changes.some(({ path }) => path === '$.restart');
  const shown = changes.filter(
    ({ before, path }) => !(isRestart && path === '$.run.pinned_image' && before === undefined),
  );
  return shown.map(({ after, path }) => {
    if (path === '$.stopped' && after !== 'true') return 'started';
    return variableSecrets.includes(secretOf(path) ?? '') ? 'run.env' : path.slice('$.'.length);
  });
}

/**
 * Converts an audit record into the event of a change to a user or a service; undefined for other or failed actions,
 * and for internal jobs. A change within a deployment is only a detail. `service` and `history`, the deployments of its
 * stack, are as they are now.
 */
export function eventOfAct(
  act: AuditRecord,
  service: Service | undefined,
  history: readonly KeptDeployment[],
): ListedEvent | undefined {
  const { action, actor: user, at, changes = [], result, subject } = act;
  const [kind, id = ''] = subject.split('/');
  const verb = /^(?:record|user)_(.+)/.exec(action)?.[1];
  if (verb === undefined || result !== 'done') return undefined;
  if (kind === 'user') return singleEvent(kind, id, explain('changed_by', { verb, user }), at, 'change');
  // The record of a deleted job no longer says whether it was internal.
  const isInternal = service ? isInternalJob(service) : changes.some(({ path }) => path === '$.kind');
  if (kind !== 'service' || isInternal) return undefined;
  const fields = verb === 'updated' ? fieldsOf(changes) : [];
  const isRollout = verb === 'created' || fields.some((field) => /^(run|restart)\b/.test(field));
  const deployment = history.find(({ changed, created_by: author, status }) => {
    const isDuring = status !== undefined && at >= status.started_at && (!hasOutcome(status) || at <= status.since);
    return author === user && changed?.includes(id) && isDuring;
  });
  // Scaling, a restart or a new version of a secret may come during a rollback, and is no deployment.
  const isRollback =
    deployment?.origin.type === 'rollback' &&
    fields.some((field) => !/^(replicas|stopped|started|restart|run\.secrets)\b/.test(field));
  const explained = explain('changed_by', { verb: isRollback ? 'rolled_back' : verb, user, fields });
  const event = singleEvent(kind, id, explained, at, isRollout ? 'deployment' : 'change');
  return deployment ? { ...event, is_detail: true } : event;
}

/** The size of what one writer has reported about one stack, or about one service without a stack. */
export interface Share {
  writer: string;
  owner: string;
  bytes: number;
}

const sum = (sizes: readonly number[]): number => sizes.reduce((all, size) => all + size, 0);

/** Returns the size to which the largest ones must shrink, so that all together lose `surplus`. */
function sizeCapFor(sizes: readonly number[], surplus: number): number {
  const sorted = sizes.toSorted((a, b) => b - a);
  let kept = -surplus;
  for (const [at, size] of sorted.entries()) {
    kept += size;
    if (kept / (at + 1) >= (sorted[at + 1] ?? 0)) return kept / (at + 1);
  }
  return 0;
}

/**
 * Plans how to free a tenth of the history's bytes, and returns the fraction (`part`) that each affected share must
 * lose. It cuts the writers with the most bytes, and of those their largest shares, so that a node gains nothing by
 * naming many stacks.
 */
export function planTrim<S extends Share>(shares: readonly S[]): { share: S; part: number }[] {
  const sizesOf = (group: readonly S[]): number[] => group.map(({ bytes }) => bytes);
  const writers = [...Map.groupBy(shares, ({ writer }) => writer).values()];
  const totals = writers.map((writerShares) => sum(sizesOf(writerShares)));
  const capPerWriter = sizeCapFor(totals, sum(totals) / 10);
  return writers.flatMap((writerShares) => {
    const capPerShare = sizeCapFor(sizesOf(writerShares), sum(sizesOf(writerShares)) - capPerWriter);
    return writerShares.flatMap((share) =>
      share.bytes > capPerShare ? { share, part: 1 - capPerShare / share.bytes } : [],
    );
  });
}
