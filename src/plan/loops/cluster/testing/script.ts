// Scripts of the cluster planner: a text with records and steps and, below each block, what the planner did.
// Guarantees: the same script gives the same text. Digests and times are numbered in the order of their appearance, so
// that the text changes only if a decision does.
import assert from 'node:assert/strict';
import { parse } from 'yaml';
import type { JobRun, Service, ServiceInstance, ServiceStatus } from '#model/core/generated.ts';
import { parseKey } from '#model/core/keys.ts';
import type { Kind } from '#model/core/kinds.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import type { ClusterAction, RecordWrite } from '#plan/core/cluster/actions.ts';
import { clusterId, ModelCluster, serviceOf } from './model-cluster.ts';

const separator = '----';
const maxRounds = 200;

/** Runs a script, and returns it with the planner's current output below each block. */
export function runScript(text: string): string {
  const run = new ScriptRun();
  const blocks = text.trim().split(/\n\n+/);
  return `${blocks.map((block) => run.block(block)).join('\n\n')}\n`;
}

interface Command {
  name: string;
  args: string[];
  fields: Record<string, unknown>;
}

/** Parses a line such as `service web {replicas: 3}`: a name, words, and fields as YAML. */
function commandOf(line: string): Command {
  const [, words = '', fields = '{}'] = /^([^{]*)(\{.*\})?$/.exec(line) ?? [];
  const [name = '', ...args] = words.trim().split(/\s+/);
  return { name, args, fields: parse(fields) as Record<string, unknown> };
}

class ScriptRun {
  readonly #cluster = new ModelCluster();
  readonly #startMs = this.#cluster.nowMs;
  readonly #names = new Map<string, string>();
  readonly #unready = new Set<string>();
  #exitCode: number | undefined = 0;

  constructor() {
    this.#cluster.becomesReady = (instance) => !this.#unready.has(this.#imageOf(instance));
    this.#cluster.endsWith = () => this.#exitCode;
  }

  /** Runs one block, and returns its comments and commands with their result. */
  block(text: string): string {
    const lines = text.split('\n');
    const end = lines.indexOf(separator);
    const input = end < 0 ? lines : lines.slice(0, end);
    const output = input.filter((line) => !line.startsWith('#')).flatMap((line) => this.#run(commandOf(line)));
    return [...input, ...(output.length > 0 ? [separator, ...output.map((line) => this.#named(line))] : [])].join('\n');
  }

  #run({ name, args, fields }: Command): string[] {
    const cluster = this.#cluster;
    const [first = '', second = ''] = args;
    switch (name) {
      case 'nodes':
        for (const id of args) cluster.addNode(id, { app_addr: '127.0.0.1', state: 'active', ...fields });
        return [];
      case 'edit-node':
        cluster.put('node', { ...cluster.node(first), ...fields } as never);
        return [];
      case 'node-lost':
        for (const id of args) cluster.die(id);
        return [];
      case 'node-back':
        for (const id of args) cluster.live(id);
        return [];
      case 'service':
        cluster.put('service', withoutNulls(serviceOf(first, fields)));
        return [];
      case 'job-run':
        cluster.put(
          'job-run',
          { service: first, run_id: second, trigger: 'operator', created_at: timestamp(cluster.nowMs) },
          first,
          second,
        );
        return [];
      case 'instance':
        this.#writeByHand(first, second, fields);
        return [];
      case 'delete':
        cluster.delete(cluster.key(first as Kind, ...args.slice(1).map((id) => this.#idOf(id))));
        return [];
      case 'never-ready':
        for (const image of args) this.#unready.add(image);
        return [];
      case 'tasks-exit':
        this.#exitCode = Number(first);
        return [];
      case 'wait':
        cluster.pass(Number(first));
        return [];
      case 'settle':
        return this.#settle();
      case 'show':
        return args.flatMap((service) => this.#instances(service));
      default:
        return assert.fail(`no command is called ${name}`);
    }
  }

  #writeByHand(service: string, id: string, fields: Record<string, unknown>): void {
    const record = { instance_id: id, service, ip: '10.0.0.1', state: 'starting', ...fields };
    this.#cluster.put('instance', record);
  }

  #imageOf({ instance_id: id, service }: ServiceInstance): string {
    return this.#cluster.assignments(service).find((assignment) => assignment.instance_id === id)?.run?.image ?? '';
  }

  /** Plans, applies and runs the agents until nothing changes and no retry is due soon. */
  #settle(): string[] {
    const cluster = this.#cluster;
    const output: string[] = [];
    for (let round = 0; round < maxRounds; round++) {
      const before = cluster.revision;
      const { actions, blocked } = cluster.plan();
      // Run specs only follow the assignments.
      const done = actions.filter((action) => action.kind !== 'spec_delete' && cluster.apply(action));
      if (done.length > 0)
        output.push(`${(cluster.nowMs - this.#startMs) / 1000}s`, ...done.flatMap((action) => this.#reported(action)));
      cluster.runAgents();
      const isSoon = blocked.some(({ retryAt = Number.POSITIVE_INFINITY }) => retryAt < cluster.nowMs + 5000);
      if (cluster.revision === before && !isSoon) return output.length > 0 ? output : ['nothing to do'];
      cluster.pass(1);
    }
    return assert.fail(`not settled after ${maxRounds} rounds:\n${output.slice(-20).join('\n')}`);
  }

  #reported({ key, kind, reason, writes }: ClusterAction): string[] {
    const own = writes.find((write) => write.key === key)?.record;
    const others = writes.filter((write) => write.key !== key && !isImplied(write)).map((write) => writeText(write));
    const more = others.length === 0 ? '' : ` [${others.join(', ')}]`;
    const status = kind === 'status_write' ? statusLines(own as ServiceStatus) : [];
    const run = kind === 'job_advance' && own ? runLines(own as JobRun) : [];
    return [`  ${kind} ${subjectOf(key)}: ${reason}${more}`, ...[...status, ...run].map((line) => `    ${line}`)];
  }

  #instances(service: string): string[] {
    const lines = this.#cluster.instances(service).map((record) => {
      const revision = record.revision === undefined ? '' : ` revision ${record.revision}`;
      return `${record.instance_id} on ${record.node_id}: ${record.state}${revision}${record.pinned ? ' pinned' : ''}`;
    });
    return lines.length > 0 ? lines : [`no instance of ${service}`];
  }

  /** Replaces digests and times by readable names. */
  #named(line: string): string {
    return line
      .replaceAll(/\b([a-z][a-z0-9-]*-\d+)-[0-9a-f]{6}\b/g, (id, slot: string) => this.#nameOf(id, `${slot}#`))
      .replaceAll(/\bpull-[0-9a-f]{16}\b/g, (order) => this.#nameOf(order, 'pull#'))
      .replaceAll(/\b[0-9a-f]{16}\b/g, (revision) => this.#nameOf(revision, 'r'))
      .replaceAll(/\b\d{4}-\d\d-\d\dT[\d:.]+Z/g, (time) => `${((parseTimestamp(time) ?? 0) - this.#startMs) / 1000}s`);
  }

  #nameOf(text: string, prefix: string): string {
    let name = this.#names.get(text);
    if (name === undefined) {
      const count = [...this.#names.values()].filter((other) => other.startsWith(prefix)).length;
      name = `${prefix}${count + 1}`;
      this.#names.set(text, name);
    }
    return name;
  }

  #idOf(name: string): string {
    return [...this.#names].find(([, other]) => other === name)?.[0] ?? name;
  }
}

function subjectOf(key: string): string {
  const { ids = {}, kind = '' } = parseKey(clusterId, key) ?? {};
  return Object.values(ids).join('/') || kind;
}

/**
 * Checks whether a write needs no line in the output: an instance and its assignment are always written and deleted
 * together.
 */
function isImplied({ key, record }: RecordWrite): boolean {
  const kind = parseKey(clusterId, key)?.kind;
  return kind === 'assignment' || (kind === 'instance' && record !== undefined);
}

function withoutNulls(service: Service): Service {
  return Object.fromEntries(Object.entries(service).filter(([, value]) => value !== null)) as unknown as Service;
}

function writeText({ key, record }: RecordWrite): string {
  const kind = parseKey(clusterId, key)?.kind ?? '';
  return `${record ? 'write' : 'delete'} ${kind} ${subjectOf(key)}`;
}

function runLines({ message, state, tasks = [] }: JobRun): string[] {
  return [
    `${state}${message === undefined ? '' : `: ${message}`}`,
    ...tasks.map(({ attempts, index, node_id: node, reason, state: of }) => {
      const where = of === 'running' ? ` on ${node}` : '';
      return `task ${index}, attempt ${attempts}: ${of}${where}${reason === undefined ? '' : ` (${reason})`}`;
    }),
  ];
}

function statusLines({ blocked, conditions, desired, ready, rollout, updated }: ServiceStatus): string[] {
  const from = rollout?.from_revision === undefined ? '' : `${rollout.from_revision} to `;
  const message = rollout?.message === undefined ? '' : `: ${rollout.message}`;
  return [
    `${ready} of ${desired} ready, ${updated} updated${rollout ? `, rollout ${from}${rollout.revision} ${rollout.state}${message}` : ''}`,
    ...blocked.map(({ message, reason, retry_at: retryAt, slot }) => {
      const retry = retryAt === undefined ? '' : ` (again at ${retryAt})`;
      return `blocked${slot === undefined ? '' : ` slot ${slot}`}: ${reason}: ${message}${retry}`;
    }),
    ...conditions.map(({ message, reason }) => `condition ${reason}: ${message}`),
  ];
}
