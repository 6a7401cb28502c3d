// Limits size × instances: controllers and agents process the run spec of a service once for each of its instances.
// Pure.
// Guarantees: whatever the records request, no instance starts if its service or its stack would then have more than
// twice its limit.
import { backupCommandsOf } from '#model/backups/backups.ts';
import { jobSettingsOf } from '#model/jobs/defaults.ts';
import { resolveRun } from '#model/apps/run.ts';
import type { Assignment, Run, Service } from '#model/core/generated.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { oncePer } from '#model/core/once-per.ts';

const maxBytes = { service: 32 * 1024 * 1024, stack: 64 * 1024 * 1024 };
/** During a rollout, the instances of two revisions exist. */
const overlap = 2;

type Scope = keyof typeof maxBytes;
/** The fields of a service, a revision or an assignment that can be large. */
type Sized = Pick<Service, 'after' | 'after_started' | 'backup' | 'health' | 'pre_stop' | 'run' | 'upstreams'> &
  Partial<Pick<Assignment, 'mesh'>>;

interface Usage {
  instances: number;
  bytes: number;
}

const runBytes = oncePer((run: Run) => Buffer.byteLength(JSON.stringify(resolveRun(run))));

/**
 * Returns the size of the fields that can change without a new instance. The record of the instance has the upstreams
 * too.
 */
function inPlaceBytes({
  after,
  after_started,
  backup = {},
  health,
  mesh,
  pre_stop,
  upstreams = mesh?.upstreams,
}: Sized): number {
  const commands = [health?.command, health?.path, pre_stop, backupCommandsOf({ backup })];
  return Buffer.byteLength(JSON.stringify([commands, after, after_started, upstreams, upstreams]));
}

function instanceBytes(sized: Sized): number {
  return sized.run ? runBytes(sized.run) + inPlaceBytes(sized) : 0;
}

/**
 * Sums the instances and bytes of these services. A global one counts once, as does one without replicas, and a job
 * with one run.
 */
function requestedBy(services: readonly Service[]): Usage {
  const usage = { instances: 0, bytes: 0 };
  for (const service of services.filter(({ run }) => run)) {
    const instances = service.kind === 'job' ? jobSettingsOf(service).parallelism : Math.max(service.replicas ?? 1, 1);
    usage.instances += instances;
    usage.bytes += instances * instanceBytes(service);
  }
  return usage;
}

function excess(scope: Scope, name: string, usage: Usage, limitBytes = maxBytes[scope]): Explained | undefined {
  return usage.bytes > limitBytes ? explain('size_exceeded', { scope, name, ...usage, most: limitBytes }) : undefined;
}

/**
 * Returns why a change of a service, or of a stack's services, is too large. A change that needs no more than before is
 * accepted.
 */
export function changeBeyondSize(
  scope: Scope,
  name: string,
  before: readonly Service[],
  after: readonly Service[],
): Explained | undefined {
  const usage = requestedBy(after);
  return usage.bytes > requestedBy(before).bytes ? excess(scope, name, usage) : undefined;
}

/** Returns why a service is so large that nothing of its record may be applied; undefined if its size is acceptable. */
export function sizeWait({ assignments }: ClusterTables, service: Service): Explained | undefined {
  // A stopped job still runs on request.
  if (service.stopped && service.kind !== 'job') return undefined;
  const instances = assignments.get(service.name)?.size ?? 0;
  return (
    excess('service', service.name, requestedBy([service])) ??
    excess('service', service.name, { instances, bytes: instances * inPlaceBytes(service) }, overlap * maxBytes.service)
  );
}

/** An instance that is about to start. */
interface Start {
  service: Service;
  spec: Sized;
}

/**
 * The size of the instances during one plan. It also bounds what a record does not show: nodes, runs of a job, and a
 * previous revision.
 */
export class InstanceSizes {
  readonly #tables: ClusterTables;
  readonly #usages = new Map<string, Usage>();

  constructor(tables: ClusterTables) {
    this.#tables = tables;
  }

  /** Returns why the instance must not start; undefined if it may. */
  wait(start: Start): Explained | undefined {
    for (const [scope, name] of scopesOf(start.service)) {
      const { bytes, instances } = this.#usageOf(scope, name);
      const wait = excess(
        scope,
        name,
        { instances: instances + 1, bytes: bytes + startBytes(start) },
        overlap * maxBytes[scope],
      );
      if (wait) return wait;
    }
    return undefined;
  }

  /** Counts an instance that the plan starts. */
  add(start: Start): void {
    for (const [scope, name] of scopesOf(start.service)) count(this.#usageOf(scope, name), startBytes(start));
  }

  /** Returns the number and the size of the instances of a service or a stack. The result is cached. */
  #usageOf(scope: Scope, name: string): Usage {
    const known = this.#usages.get(`${scope} ${name}`);
    if (known) return known;
    const { assignments } = this.#tables;
    const usage = { instances: 0, bytes: 0 };
    for (const service of scope === 'service'
      ? [name]
      : [...assignments.keys()].filter((key) => key.startsWith(`${name}-`)))
      for (const { record } of assignments.get(service)?.values() ?? [])
        if (scope === 'service' || record.stack === name) count(usage, instanceBytes(record));
    this.#usages.set(`${scope} ${name}`, usage);
    return usage;
  }
}

function scopesOf({ name, stack }: Service): [Scope, string][] {
  const own: [Scope, string] = ['service', name];
  return stack === undefined ? [own] : [own, ['stack', stack]];
}

const startBytes = oncePer(({ service, spec }: Start) => instanceBytes({ ...service, ...spec }));

function count(usage: Usage, bytes: number): void {
  usage.instances++;
  usage.bytes += bytes;
}
