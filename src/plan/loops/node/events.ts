// Creates the events of a node: from the results of the agent's actions, from changes between two snapshots, and from
// changed records.
// Guarantees: pure. A failure that may pass within seconds creates no event. The number of events per subject is
// limited by the number of codes.
import type { ErrorFacts } from '#model/core/errors.ts';
import { isLeaving, type LocalInstance } from '#plan/core/node/local-instance.ts';
import type { NodeReport, ServiceInstance } from '#model/core/generated.ts';
import {
  explain,
  type Explained,
  explainReason,
  reasonOfFailure,
  readReason,
  reasonOf,
  sentenceOf,
  withDetails,
} from '#model/explain/reasons.ts';
import { timestamp } from '#model/core/time.ts';
import { isTransientFailure } from '#plan/core/backoff.ts';
import { conditionEvents, type EventNote } from '#plan/core/event.ts';
import { isOutOfMemory, runKey } from '#plan/apps/health/readiness-and-crashes.ts';
import { lastOutputLine } from '#plan/apps/health/last-output.ts';
import { hookProblem } from '#plan/apps/health/pre-stop.ts';
import { agentConditions } from '#plan/apps/instances/report.ts';
import { type NodeAction, type NodeActionKind, type NodeSnapshot, type TrustLevel } from '#plan/core/node/snapshot.ts';

/** Result of an action. `failures`: how often it failed in a row, this time included. */
export type NodeOutcome =
  { ok: true } | { ok: false; code: string; message: string; facts?: ErrorFacts; failures: number };

type OfKind<K extends NodeActionKind> = Extract<NodeAction, { kind: K }>;

interface Row<A> {
  /** The event of a success, or the reason why there is none. */
  done: string | ((action: A) => Explained);
  /** The subject of the event of a failure, or the reason why there is none. */
  failed: 'instance' | 'node' | { none: string };
}

const intermediateStep = 'a step towards another action, which has an event';
const bookkeeping = 'bookkeeping: no operator waits for it';

const rows: { [K in NodeActionKind]: Row<OfKind<K>> } = {
  ensure_network: { done: intermediateStep, failed: 'node' },
  remove_network: { done: bookkeeping, failed: 'node' },
  ensure_image: { done: ({ image }) => explain('image_ready', { image }), failed: 'instance' },
  fetch_secrets: { done: intermediateStep, failed: 'instance' },
  write_secrets: { done: intermediateStep, failed: 'instance' },
  signal_unit: { done: ({ signals }) => explain('signalled', { signals }), failed: 'instance' },
  remove_secrets: { done: bookkeeping, failed: 'node' },
  create_unit: { done: intermediateStep, failed: 'instance' },
  try_unit: { done: intermediateStep, failed: 'instance' },
  start_unit: { done: ({ restart }) => explain(restart ? 'restarted' : 'started'), failed: 'instance' },
  pre_stop: { done: ({ target }) => explain('pre_stop', { path: target.path }), failed: 'instance' },
  stop_unit: { done: ({ signal }) => explain('stopped', { signal }), failed: 'instance' },
  remove_unit: { done: 'the event of its record reports its deletion', failed: 'instance' },
  remove_image: {
    done: ({ names: [image = ''], sizeBytes }) =>
      explain('image_removed', { image, megabytes: Math.ceil(sizeBytes / 1_000_000) }),
    failed: { none: 'the agent tries again later; a full disk is a condition of the node' },
  },
  write_packet_filter: { done: bookkeeping, failed: { none: 'it is a condition of the node' } },
  remove_packet_filter: { done: bookkeeping, failed: 'node' },
  restore_docker_chains: { done: () => explain('docker_flushed'), failed: 'node' },
  allow_local_calls: { done: bookkeeping, failed: 'node' },
  write_hosts: { done: bookkeeping, failed: 'node' },
  write_resolv_conf: { done: bookkeeping, failed: 'node' },
  trust_roots: { done: () => explain('roots_changed'), failed: 'node' },
  renew_identity: { done: () => explain('identity_renewed'), failed: 'node' },
  issue_certificate: {
    done: ({ first, service }) => explain(first ? 'certificate_issued' : 'certificate_renewed', { service }),
    failed: 'node',
  },
  write_mesh_config: { done: intermediateStep, failed: 'node' },
  remove_mesh_config: { done: bookkeeping, failed: 'node' },
  reload_sidecar: { done: bookkeeping, failed: { none: 'a sidecar that does not respond is a condition of the node' } },
  prune_certificates: { done: bookkeeping, failed: { none: 'the agent retries it; no operator waits for it' } },
  start_sidecar: {
    done: ({ process, restart }) => explain(restart ? 'sidecar_restarted' : 'sidecar_started', { process }),
    failed: 'node',
  },
  stop_sidecar: { done: bookkeeping, failed: 'node' },
  fetch_route_secret: { done: intermediateStep, failed: 'node' },
  issue_route_certificate: { done: bookkeeping, failed: 'node' },
  start_caddy: { done: ({ restart }) => explain(restart ? 'caddy_restarted' : 'caddy_started'), failed: 'node' },
  stop_caddy: { done: () => explain('caddy_stopped'), failed: 'node' },
  put_routes: { done: ({ revision }) => explain('routes_applied', { revision }), failed: 'node' },
  remove_routes: { done: () => explain('routes_removed'), failed: 'node' },
  start_keepalived: { done: () => explain('keepalived_started'), failed: { none: 'it is a condition of the node' } },
  reload_keepalived: { done: bookkeeping, failed: 'node' },
  stop_keepalived: { done: () => explain('keepalived_stopped'), failed: 'node' },
};

/**
 * Returns the event for the success or failure of an agent's action, as its row in `rows` defines it. A row without an
 * event has a text there that says why. A transient failure has no event either.
 */
export function eventsOfOutcome(nodeId: string, action: NodeAction, outcome: NodeOutcome): EventNote[] {
  const row = rows[action.kind] as Row<NodeAction>;
  const service = 'service' in action ? action.service : undefined;
  const nodeSubject = {
    kind: 'node' as const,
    id: nodeId,
    ...(service !== undefined && service !== '' && { service }),
  };
  const actionSubject =
    'instance' in action ? { kind: 'instance' as const, id: action.instance, service: action.service } : nodeSubject;
  if (outcome.ok) {
    if (typeof row.done === 'string') return [];
    return [{ ...actionSubject, ...row.done(action), cause: action.reason }];
  }
  if (typeof row.failed !== 'string' || isTransientFailure(outcome)) return [];
  const failure =
    action.kind === 'issue_certificate'
      ? reasonOf('certificate_failed', { problem: outcome.message })
      : reasonOfFailure(outcome);
  return [
    {
      ...(row.failed === 'node' ? nodeSubject : actionSubject),
      ...explainReason(failure),
      cause: `${action.kind}: ${action.reason}`,
    },
  ];
}

// ---------------------------------------------------------------- changes between two snapshots

/** The parts of a snapshot that are compared with the next one. */
export interface LastPass {
  trustLevel: TrustLevel;
  /** Whether the store was ever trusted: before that, it can't be lost. */
  followed: boolean;
  /** `service/instance` → unit run that crashed last. */
  crashes: ReadonlyMap<string, string>;
  /** `service/instance` → unit run whose `pre_stop` call has ended. */
  called: ReadonlyMap<string, string>;
  /** `service/instance` → its kills for lack of memory. Absent until its engine has answered once. */
  kills: ReadonlyMap<string, Kills>;
}

/** `run`: undefined if the instance has no unit. */
interface Kills {
  run: string | undefined;
  count: number;
}

/** Returns the out-of-memory kills of an instance's current run; undefined if the state of its unit is unknown. */
function killsOf({ unit }: LocalInstance): Kills | undefined {
  return unit.known ? { run: unit.value && runKey(unit.value), count: unit.value?.oomKills ?? 0 } : undefined;
}

/**
 * Checks for a new out-of-memory kill that the app survived. If the kill ended the app, the event of the crash reports
 * it.
 */
function hasNewKill(before: Kills | undefined, { unit }: LocalInstance): boolean {
  const found = unit.known ? unit.value : undefined;
  if (!before || !found || isOutOfMemory(found)) return false;
  // The count starts again with each run.
  const previousCount = before.run === runKey(found) ? before.count : 0;
  return (found.oomKills ?? 0) > previousCount;
}

/** Returns the state of this pass that the next pass needs to find its events. */
export function lastPassOf(
  before: LastPass | undefined,
  snapshot: NodeSnapshot,
  work: readonly LocalInstance[],
): LastPass {
  const crashes = new Map<string, string>();
  for (const { name, memory } of work) if (memory.crash) crashes.set(name, memory.crash.unit);
  const called = new Map<string, string>();
  for (const [name, { unit, over }] of snapshot.hooks) if (over) called.set(name, unit);
  const kills = new Map<string, Kills>();
  for (const instance of work) {
    const found = killsOf(instance) ?? before?.kills.get(instance.name);
    if (found) kills.set(instance.name, found);
  }
  const followed = (before?.followed ?? false) || snapshot.trustLevel === 'trusted';
  return { trustLevel: snapshot.trustLevel, followed, crashes, called, kills };
}

/**
 * Returns the events for the changes since the agent's previous pass: its first contact with a trusted store, the loss
 * or return of that store, out-of-memory kills that an app survived, and failed `pre_stop` calls. `before` is undefined
 * in the first pass.
 */
export function eventsOfPass(
  before: LastPass | undefined,
  snapshot: NodeSnapshot,
  work: readonly LocalInstance[],
): EventNote[] {
  const node = { kind: 'node' as const, id: snapshot.nodeId };
  const notes: EventNote[] = [];
  if (snapshot.trustLevel === 'trusted' && !before?.followed) {
    const adopted = work.filter((instance) => instance.unit.known && instance.unit.value?.state === 'running').length;
    notes.push({ ...node, ...explain('agent_started', { adopted }) });
  } else if (before?.followed && before.trustLevel === 'trusted' && snapshot.trustLevel !== 'trusted') {
    notes.push({ ...node, ...explain('store_lost', { problem: snapshot.distrustReason ?? 'the reason is unknown' }) });
  } else if (before?.followed && before.trustLevel !== 'trusted' && snapshot.trustLevel === 'trusted') {
    notes.push({ ...node, ...explain('store_back') });
  }
  for (const instance of work) {
    if (hasNewKill(before?.kills.get(instance.name), instance))
      notes.push({
        ...subjectOf(instance),
        ...explain('process_killed', { limit: instance.assignment.resources?.memory_bytes }),
      });
    const problem = hookProblem(snapshot, instance.name);
    // The previous agent has reported the calls that ended before this agent started.
    if (problem && before && before.called.get(instance.name) !== snapshot.hooks.get(instance.name)?.unit)
      notes.push({ ...subjectOf(instance), ...explainReason(problem) });
  }
  return notes;
}

/** Returns the instances that crashed since the previous snapshot. */
export function newCrashes(before: LastPass | undefined, work: readonly LocalInstance[]): LocalInstance[] {
  return work.filter(
    (instance) =>
      instance.memory.crash &&
      !isLeaving(instance) &&
      before?.crashes.get(instance.name) !== instance.memory.crash.unit,
  );
}

function subjectOf({ assignment }: LocalInstance): Pick<EventNote, 'kind' | 'id' | 'service'> {
  return { kind: 'instance', id: assignment.instance_id, service: assignment.service };
}

/**
 * Returns the event of a crash. It has the last lines of the app's output (`printed`), which is deleted with a replaced
 * instance.
 */
export function crashNote(
  work: LocalInstance,
  snapshot: Pick<NodeSnapshot, 'nowMs' | 'monotonicMs'>,
  printed: string,
): EventNote[] {
  const { crash } = work.memory;
  if (!crash) return [];
  const { failures, reason } = crash;
  // The agent has stopped this app itself, and does not start it again.
  if (reason.code === 'database_new') return [{ ...subjectOf(work), ...explainReason(reason) }];

  const output = lastOutputLine(printed);
  const retryAt = timestamp(snapshot.nowMs + Math.max(0, crash.retryAt - snapshot.monotonicMs));
  const reported = reason.code === 'exited' ? reasonOf('crashed', { problem: sentenceOf(reason) }) : reason;
  const details = { failures, retry_at: retryAt, ...(output !== '' && { output }) };
  return [
    {
      ...subjectOf(work),
      ...explainReason(withDetails(reported, details)),
      cause: `crashes in a row: ${failures}; next start at ${retryAt} or later`,
    },
  ];
}

// ---------------------------------------------------------------- reboots

/** What the previous run of an agent has left. `is_running`: it has neither stopped nor seen the machine shut down. */
export interface SavedBoot {
  boot_id: string;
  is_running: boolean;
}

/** Returns the events of a reboot since the agent's previous run: one of the node, and one for each service on it. */
export function rebootEvents(
  previous: SavedBoot | undefined,
  bootId: string,
  node: string,
  work: readonly LocalInstance[],
): EventNote[] {
  if (!previous || previous.boot_id === bootId) return [];
  const how = previous.is_running ? 'unexpected' : undefined;
  const subjects = new Map(work.map((instance) => [instance.assignment.service, subjectOf(instance)]));
  return [
    { kind: 'node', id: node, ...explain('rebooted', { how }) },
    ...[...subjects.values()].map((subject) => ({ ...subject, ...explain('node_rebooted', { node, how }) })),
  ];
}

// ---------------------------------------------------------------- changes of records

/** Returns the event for an instance whose state the agent has changed to ready, completed, gone or unhealthy. */
export function eventsOfInstance(before: ServiceInstance, after: ServiceInstance): EventNote[] {
  if (before.state === after.state) return [];
  const subject = { kind: 'instance' as const, id: after.instance_id, service: after.service };
  if (after.state === 'ready' || after.state === 'completed' || after.state === 'gone')
    return [{ ...subject, ...explain(after.state) }];
  if (after.state !== 'unhealthy') return [];
  const reason = readReason(after.reason_code, after.reason_details);
  const code = after.reason_code;
  // Each crash has its own event; see `crashNote`.
  if (code === 'exited' || code === 'out_of_memory' || code === 'start_failed') return [];
  const problem = reason ? sentenceOf(reason) : after.reason;
  return [{ ...subject, ...explain('unhealthy', { problem }), ...(code !== undefined && { cause: code }) }];
}

const agentConditionTypes: ReadonlySet<string> = new Set(agentConditions);

type Reported = Pick<NodeReport, 'conditions' | 'floating'>;

/**
 * Returns the events between two reports of a node's agent: changed conditions, and the takeover of the floating
 * address.
 */
export function eventsOfNode(nodeId: string, before: Reported, after: Reported): EventNote[] {
  const subject = { kind: 'node' as const, id: nodeId };
  const newlyHeld =
    after.floating?.state === 'holding' && after.floating.since !== before.floating?.since ? after.floating : undefined;
  // A failed certificate request has its own event; see `eventsOfOutcome`.
  const changedConditions = conditionEvents(
    subject,
    before.conditions ?? [],
    after.conditions ?? [],
    (type) => agentConditionTypes.has(type) && type !== 'certificate_failed',
  );
  return newlyHeld
    ? [...changedConditions, { ...subject, ...explain('floating_taken', { address: newlyHeld.address }) }]
    : changedConditions;
}
