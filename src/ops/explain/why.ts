// Explains the desired and the actual state of a record, what blocks it, and what happens next. Uses the controller's
// planner.
// Guarantees: changes nothing in the cluster.
import { PhotonError } from '#model/core/errors.ts';
import type { Kind } from '#model/core/kinds.ts';
import { nearest } from '#model/validation/did-you-mean.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { indexFacts } from '#plan/explain/findings/facts.ts';
import type { Explanation, WhySubject } from '#plan/explain/why/parts.ts';
import { explainStack } from '#plan/explain/why/stack.ts';
import { explain, whyInputOf } from '#plan/explain/why/why.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { kindOf, parseIds } from '#ops/store/kinds.ts';
import { checkExists } from '#ops/store/read.ts';
import { snapshotOf } from '#ops/store/snapshot.ts';
import { readFacts } from './facts.ts';

/**
 * Explains a stack, or any subject of events, such as `web` or `node/node-1`. Throws `not_found`, and `invalid_argument` for a
 * malformed subject or if the cluster does not exist.
 * @role viewer for stacks
 */
export async function explainSubject(context: OpContext, input: { subject: string }): Promise<Explanation> {
  const rawFacts = await readFacts(context);
  const facts = await compute(context, () => indexFacts(rawFacts));
  const snapshot = snapshotOf(context, { ...facts, revision: rawFacts.revision });
  const stack = stackIn(snapshot.tables, input.subject);
  const stackExplanation = stack && (await compute(context, () => explainStack(whyInputOf(facts, snapshot), stack)));
  if (stackExplanation) return stackExplanation;

  const subject = subjectOf(snapshot.tables, input.subject);
  const explanation = await compute(context, () => explain(whyInputOf(facts, snapshot), subject));
  if (explanation) return explanation;
  await checkExists(context);
  throw missing(snapshot.tables, subject);
}

/**
 * Returns the stack that a subject means: `stack/NAME`, or the bare name of a stack if no service has it too. Undefined
 * for any other subject. Throws `not_found` if `stack/NAME` does not exist.
 */
function stackIn({ clusterId, services, stacks }: ClusterTables, text: string): string | undefined {
  const name = text.replace(/^stack\//, '');
  const exists = stacks.has(name) || [...services.values()].some(({ record }) => record.stack === name);
  if (name === text) return exists && !services.has(name) ? name : undefined;
  if (exists) return name;
  throw new PhotonError('not_found', `there is no stack/${name} in cluster ${clusterId}`);
}

/**
 * Parses `service/web`, `web`; `instance/web-0-k3f9x2`, with or without its service; `node/node-1`;
 * `job-run/backup/nightly`; and each subject as `events` prints it.
 */
function subjectOf(tables: ClusterTables, text: string): WhySubject {
  const [first = '', ...rest] = text.split('/');
  if (first === '' || rest.includes('')) throw unclear(text);
  if (rest.length === 0) return byName(tables, first);
  // `job/NAME` means the service, and `job/NAME/RUN` one of its runs.
  const recordKind = first === 'job' && rest.length > 1 ? 'job-run' : kindOf(first);
  if (recordKind === 'instance') return instanceSubject(tables, rest, text);
  const kind = subjectKinds[recordKind];
  const ids = recordKind === 'job-run' ? parseIds(recordKind, rest.join('/')) : rest;
  if (!kind || ids.length !== (kind === 'job-run' ? 2 : 1)) throw unclear(text);
  return { kind, ids };
}

const subjectKinds: Partial<Record<Kind, WhySubject['kind']>> = {
  service: 'service',
  'service-status': 'service',
  grant: 'service',
  node: 'node',
  liveness: 'node',
  'job-run': 'job-run',
  policy: 'policy',
  cluster: 'cluster',
};

function unclear(text: string): PhotonError {
  return new PhotonError('invalid_argument', `${JSON.stringify(text)} can't be explained`, {
    expected:
      'SERVICE, STACK, service/ID, stack/ID, instance/ID, node/ID, job-run/SERVICE/RUN, policy/ID or cluster/ID',
  });
}

/** Resolves a name without a kind: a service, else an instance, else a node. An unknown name counts as a service. */
function byName(tables: ClusterTables, name: string): WhySubject {
  const known = (table: ReadonlyMap<string, unknown>, kind: string, field: string): boolean =>
    table.has(name) ||
    [...tables.invalid.values()].some((invalid) => invalid.kind === kind && invalid.ids[field] === name);
  if (known(tables.services, 'service', 'name')) return { kind: 'service', ids: [name] };
  const service = serviceOfInstance(tables, name);
  if (service !== undefined) return { kind: 'instance', ids: [service, name] };
  return known(tables.nodes, 'node', 'node_id') ? { kind: 'node', ids: [name] } : { kind: 'service', ids: [name] };
}

function instanceSubject(tables: ClusterTables, ids: readonly string[], text: string): WhySubject {
  if (ids.length === 2) return { kind: 'instance', ids };
  if (ids.length > 2) throw unclear(text);
  const [id = ''] = ids;
  return { kind: 'instance', ids: [serviceOfInstance(tables, id) ?? '', id] };
}

/** Finds the service of an instance by its record, its assignment, or the key of its invalid record. */
function serviceOfInstance(tables: ClusterTables, id: string): string | undefined {
  for (const [service, row] of tables.instances) if (row.has(id)) return service;
  for (const [service, row] of tables.assignments)
    for (const { record } of row.values()) if (record.instance_id === id) return service;
  return [...tables.invalid.values()].find(
    (invalid) => invalid.kind === 'instance' && invalid.ids['instance_id'] === id,
  )?.ids['service'];
}

/** Returns the error for a subject that does not exist, and suggests a similar name. */
function missing(tables: ClusterTables, { kind, ids }: WhySubject): PhotonError {
  const names: Record<WhySubject['kind'], () => Iterable<string>> = {
    service: () => tables.services.keys(),
    cluster: () => [tables.clusterId],
    policy: () => tables.policies.keys(),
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
