// why KIND/ID, why SERVICE: explains the desired and the actual state, what blocks it, and what happens next. Uses the controller's
// planner.
// Guarantees: changes nothing in the cluster.
import { exitCodes, PhotonError } from '#model/errors.ts';
import type { Event, ServiceInstance } from '#model/generated.ts';
import { nearest } from '#model/validation/did-you-mean.ts';
import { parseTimestamp } from '#model/time.ts';
import { planCluster } from '#plan/cluster/cluster.ts';
import type { ClusterTables } from '#plan/cluster/state/snapshot.ts';
import { isKnown } from '#plan/doctor/finding.ts';
import { explain } from '#plan/why/why.ts';
import type { Explanation, Obstacle, Step, WhySubject } from '#plan/why/parts.ts';
import { ageOf } from '#cli/output/columns.ts';
import type { Context } from '#cli/context.ts';
import { age } from '#model/duration.ts';
import { known } from './doctor/collect.ts';
import { accessTo } from './doctor/store.ts';
import { hasFailed } from '#plan/logs/subjects.ts';
import { printLastOutput } from './logs/last-output.ts';
import { findKind, kindOf } from '#ops/records/kinds.ts';
import { renderData } from '#cli/output/result.ts';
import { readSnapshot } from '#ops/records/snapshot.ts';
import { paint, visible } from '#cli/output/table.ts';
import { checkExists } from '#ops/records/read.ts';

export async function why(context: Context, args: readonly string[]): Promise<number> {
  const { output, terminal } = context;
  const [{ snapshot, events, leader }, access] = await Promise.all([readSnapshot(context), known(() => accessTo(context))]);
  const storeFull = isKnown(access) && access.value.isFull;
  const { tables } = snapshot;
  const subject = subjectOf(tables, args);
  const explanation = explain({ snapshot, plan: planCluster(snapshot), events, leader, storeFull }, subject);
  if (!explanation) {
    await checkExists(context);
    throw missing(tables, subject);
  }
  if (output === 'json' || output === 'yaml') terminal.out(renderData(output, explanation));
  else {
    terminal.out(textOf(context, explanation));
    await printLastOutput(context, failedIn(tables, subject));
  }
  return exitCodes.done;
}

function failedIn({ instances }: ClusterTables, { ids: [service = '', id], kind }: WhySubject): ServiceInstance[] {
  if (kind !== 'service' && kind !== 'instance') return [];
  const records = [...(instances.get(service)?.values() ?? [])].map(({ record }) => record);
  return records.filter((record) => hasFailed(record) && (id === undefined || record.instance_id === id));
}

// ---------------------------------------------------------------- subject

/**
 * Parses `service/web`, `service web`, `web`; `instance/web-0-k3f9x2`, with or without its service; `node/node-1`;
 * `job-run/backup/nightly`.
 */
function subjectOf(tables: ClusterTables, args: readonly string[]): WhySubject {
  const [first = '', ...rest] = args.join('/').split('/');
  if (first === '' || rest.includes('')) throw unclear(args);
  if (rest.length === 0) return byName(tables, first);
  // `job NAME` means the service, and `job NAME RUN` one of its runs.
  const kind = first === 'job' && !findKind(first) ? (rest.length === 1 ? 'service' : 'job-run') : kindOf(first);
  if (kind === 'instance') return instanceSubject(tables, rest, args);
  if (kind === 'service' || kind === 'service-status' || kind === 'node' || kind === 'liveness') {
    if (rest.length !== 1) throw unclear(args);
    return { kind: kind === 'node' || kind === 'liveness' ? 'node' : 'service', ids: rest };
  }
  if (kind !== 'job-run' || rest.length !== 2) throw unclear(args);
  return { kind, ids: rest };
}

function unclear(args: readonly string[]): PhotonError {
  return new PhotonError('invalid_argument', `${JSON.stringify(args.join(' '))} can't be explained`, {
    expected: 'SERVICE, service/ID, instance/ID, node/ID or job-run/SERVICE/RUN',
  });
}

/** A name without a kind: a service, else an instance, else a node. */
function byName(tables: ClusterTables, name: string): WhySubject {
  const known = (table: ReadonlyMap<string, unknown>, kind: string, field: string): boolean =>
    table.has(name) || [...tables.invalid.values()].some((one) => one.kind === kind && one.ids[field] === name);
  if (known(tables.services, 'service', 'name')) return { kind: 'service', ids: [name] };
  const service = serviceOfInstance(tables, name);
  if (service !== undefined) return { kind: 'instance', ids: [service, name] };
  return known(tables.nodes, 'node', 'node_id') ? { kind: 'node', ids: [name] } : { kind: 'service', ids: [name] };
}

function instanceSubject(tables: ClusterTables, ids: readonly string[], args: readonly string[]): WhySubject {
  if (ids.length === 2) return { kind: 'instance', ids };
  if (ids.length > 2) throw unclear(args);
  const [id = ''] = ids;
  return { kind: 'instance', ids: [serviceOfInstance(tables, id) ?? '', id] };
}

function serviceOfInstance(tables: ClusterTables, id: string): string | undefined {
  for (const [service, row] of tables.instances) if (row.has(id)) return service;
  for (const [service, row] of tables.assignments) for (const { record } of row.values()) if (record.instance_id === id) return service;
  return [...tables.invalid.values()].find((one) => one.kind === 'instance' && one.ids['instance_id'] === id)?.ids['service'];
}

function missing(tables: ClusterTables, { kind, ids }: WhySubject): PhotonError {
  const names: Record<WhySubject['kind'], () => Iterable<string>> = {
    service: () => tables.services.keys(),
    node: () => tables.nodes.keys(),
    instance: () => [...tables.instances.values()].flatMap((row) => [...row.keys()]),
    'job-run': () => [...tables.jobRuns].flatMap(([service, row]) => [...row.keys()].map((id) => `${service}/${id}`)),
  };
  const name = kind === 'job-run' ? ids.join('/') : (ids.at(-1) ?? '');
  const near = nearest(name, names[kind]());
  return new PhotonError(
    'not_found',
    `there is no ${kind}/${name} in cluster ${tables.clusterId}${near === undefined ? '' : `; did you mean ${near}?`}`,
  );
}

// ---------------------------------------------------------------- output

const margin = 10;

function textOf(context: Context, { kind, id, desired, actual, blocked, next, history }: Explanation): string {
  const { colour } = context.terminal;
  const nowMs = context.clock.now();
  const lines = [`${kind}/${id}`];
  const section = (title: string, texts: readonly string[]): void => {
    for (const [at, text] of texts.entries()) lines.push(`${(at === 0 ? title : '').padEnd(margin)}${text}`);
  };
  section('desired', desired.map(visible));
  section('actual', actual.map(visible));
  section(
    'blocked',
    blocked.flatMap((one) => obstacleLines(one, nowMs, colour)),
  );
  section(
    'next',
    next.map((step) => visible(stepText(step, nowMs))),
  );
  section(
    'history',
    history.map((event) => visible(eventText(event, kind, id, nowMs))),
  );
  return `${lines.join('\n')}\n`;
}

function obstacleLines({ what, reason, why: text, since, retry_at: retryAt, advice }: Obstacle, nowMs: number, colour: boolean): string[] {
  const sinceText = since === undefined ? '' : `, for ${ageOf(since, nowMs)}`;
  const retryText = retryAt === undefined ? '' : `; retried ${whenText(retryAt, nowMs)}`;
  return [
    `${visible(what)}: ${paint(visible(reason), 'bad', colour)}${sinceText}: ${visible(text)}${retryText}`,
    `  do: ${visible(advice)}`,
  ];
}

function stepText({ what, when }: Step, nowMs: number): string {
  return `${whenText(when, nowMs)}: ${what}`;
}

/** `in 12s` for a timestamp; other texts are returned unchanged. */
function whenText(when: string, nowMs: number): string {
  const at = parseTimestamp(when);
  if (at === undefined) return when;
  return at > nowMs ? `in ${age(at - nowMs)}` : 'now';
}

function eventText(event: Event, kind: string, id: string, nowMs: number): string {
  const own = event.kind === kind && id.endsWith(event.id);
  // The count covers all events with this reason; the message is that of the latest one.
  const count = event.count > 1 ? ` (${event.count} times), the last` : '';
  const cause = event.cause === undefined ? '' : ` [${event.cause}]`;
  return `${ageOf(event.last_at, nowMs)} ago  ${own ? '' : `${event.kind}/${event.id} `}${event.reason}${count}: ${event.message}${cause}`;
}
