// The laws of deployments: a stack ends wholly on one deployment or has a problem, and an older image starts on data
// that a newer one has used only if a user has rolled back to it.
// Guarantees: the use of data is taken from the containers that start, never from what a controller has decided.
import { databaseVariable, stack, variable } from '#e2e/sim/world/deployer.ts';
import { migrateCommand } from '#e2e/sim/world/images.ts';
import { clusterId } from '#e2e/sim/world/world.ts';
import { desiredOf } from '#model/apps/defaults.ts';
import type { Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { decodeVariables, variablesSecret } from '#model/secrets/secrets.ts';
import { describeStatus, hasOutcome, type KeptDeployment, withStatuses } from '#model/stacks/deployments.ts';
import type { ClusterProblem } from '#plan/explain/problems/problem.ts';
import { findProblems } from '#plan/explain/problems/problems.ts';
import { servicesIn } from '#plan/stacks/deployment-records.ts';
import { sameService } from '#plan/stacks/drift.ts';
import type { UnitSpec, WatchEvent } from '#platform/ports.ts';
import type { Scene } from './operations/scene.ts';

type Observed = Pick<Scene, 'history' | 'world'>;

/** Returns the deployments of the stack, newest first. */
export function deploymentsOf({ history }: Observed): KeptDeployment[] {
  const deployments = [...history.records('deployment')].map(({ record }) => record);
  const statuses = [...history.records('deployment-status')].map(({ record }) => record);
  return withStatuses(deployments, statuses);
}

export function stackServicesOf({ history }: Observed): Service[] {
  return [...history.records('service')].flatMap(({ record }) => (record.stack === stack ? record : []));
}

/** Returns the running containers of the stack. */
export function containersOf({ world }: Observed): UnitSpec[] {
  const all = world.nodes.flatMap((node) => node.host.docker.runningSpecs().map((spec) => node.withVariables(spec)));
  return all.filter(({ image }) => world.images.versionOf(image) !== undefined);
}

/** Returns what `problems` shows for the stack, without notices. */
export function problemsOf({ history, world }: Observed): ClusterProblem[] {
  const all = [...history.stored.values()].flatMap(({ parsed }) => parsed ?? []);
  const unknown = { term: 0, strays: [], waiting: 0, previousMeta: undefined, access: undefined };
  const problems = findProblems({
    ...unknown,
    clusterId,
    all,
    leader: history.leader(),
    nowMs: world.clock.now(),
  });
  return problems.filter((problem) => problem.stack === stack && problem.severity !== 'notice');
}

/** Describes the deployments that have no outcome. */
export function openDeployments(scene: Observed): string[] {
  const open = deploymentsOf(scene).filter(({ status }) => !hasOutcome(status));
  return open.map(({ number, status }) => `deployment ${number}: ${describeStatus(status)}`);
}

/** Returns why the stack has not ended on one deployment or with a problem; empty if it has. */
export function unsettled(scene: Observed): string[] {
  const open = openDeployments(scene);
  if (open.length > 0) return open;

  const differences = missingOfStack(scene);
  if (differences.length === 0 || problemsOf(scene).length > 0) return [];
  return differences.map((difference) => `${difference}, and the stack has no problem`);
}

/** Returns how the records and the containers of the stack differ from its current deployment and its variables. */
export function missingOfStack(scene: Observed): string[] {
  const { history, world } = scene;
  const {
    cancelled = 0,
    deployment: number = 0,
    variables,
  } = history.record('stack', keyOf(clusterId, 'stack', stack)) ?? {};
  const current = deploymentsOf(scene).find((deployment) => deployment.number === number && number > cancelled);
  const title = current ? `deployment ${number}` : 'the deleted stack';
  const desired = servicesIn(current?.services);
  const stored = new Map(stackServicesOf(scene).map((service) => [service.name, service]));
  const secret = world.authority.secrets.find(
    ({ name, version }) => name === variablesSecret(stack).name && version === variables?.version,
  );
  const value = (secret && decodeVariables(secret.value)?.get(variable)) ?? '';

  const found: string[] = [];
  for (const name of new Set([...desired.keys(), ...stored.keys()])) {
    const service = desired.get(name);
    const record = stored.get(name);
    if (!service || !record || !sameService(service, record)) found.push(`the record of ${name} differs from ${title}`);
    const isReady = history.instancesOf(name).some((instance) => instance.record.state === 'ready');
    if (service && service.kind !== 'job' && !isReady) found.push(`${name} is not ready`);
  }
  for (const { env, image, labels } of containersOf(scene)) {
    if (world.images.versionOf(image) !== world.images.versionOf(desired.get(labels.service)?.run?.image))
      found.push(`${labels.instance} runs another image than ${title}`);
    if ((env[variable] ?? value) !== value) found.push(`${labels.instance} has another ${variable} than the stack`);
  }
  return found;
}

export class DataLaws {
  readonly violations: string[] = [];
  readonly #scene: Observed;
  /** The version that has used each volume last. The same for the database, by the service that uses it. */
  readonly #used = new Map<string, number>();
  /** The version whose migration has started last. */
  #migrated = 0;
  /** The version of each instance that has started with access to the database, by service. */
  readonly #clients = new Map<string, Map<string, number>>();
  /** The version in the record of each service. */
  readonly #written = new Map<string, number>();
  /** By version: the revision of the store at its first deployment, and at the last rollback of a user to it. */
  readonly #deployedAt = new Map<number, number>();
  readonly #restoredAt = new Map<number, number>();

  constructor(scene: Observed) {
    this.#scene = scene;
    scene.world.images.onStart = (spec, version) => this.#onStart(spec, version);
  }

  /** Must run after the history has applied the revision. */
  onRevision(events: readonly WatchEvent[]): void {
    const { history, world } = this.#scene;
    for (const { key, kv } of events) {
      const deployment = history.record('deployment', key);
      for (const { run } of servicesIn(deployment?.services).values()) {
        const version = world.images.versionOf(run?.image) ?? 0;
        if (!this.#deployedAt.has(version)) this.#deployedAt.set(version, kv.modRevision);
        if (deployment?.origin.type === 'rollback') this.#restoredAt.set(version, kv.modRevision);
      }

      const service = history.record('service', key);
      if (service) this.#onService(service);
    }
    this.#noteReplacements();
  }

  /** The old app keeps serving during a migration, so only its record shows a rollback. */
  #onService({ name, run }: Service): void {
    const version = this.#scene.world.images.versionOf(run?.image);
    if (version === undefined) return;

    // A migration belongs to the services that have its image.
    const isMigrated = this.#written.get(name) === this.#migrated;
    this.#written.set(name, version);
    if (isMigrated) this.#check(`${name} rolls back to`, version, 'the database', this.#migrated);
  }

  #onStart({ args, env, labels: { instance, service }, volumes }: UnitSpec, version: number): void {
    for (const { source } of volumes) {
      this.#check(`${instance} starts`, version, source, this.#used.get(source));
      this.#used.set(source, version);
    }
    if (env[databaseVariable] === undefined) return;

    const clients = this.#clients.get(service) ?? new Map<string, number>();
    if (!clients.has(instance)) this.#check(`${instance} starts`, version, 'the database', this.#used.get(service));
    this.#clients.set(service, clients.set(instance, version));
    if (args?.includes(migrateCommand)) {
      this.#migrated = version;
      this.#used.set(service, version);
    }
    this.#noteReplacements();
  }

  /** A new image counts as a consumer of the database once it has replaced all instances of the previous one. */
  #noteReplacements(): void {
    for (const [service, clients] of this.#clients) {
      const instances = this.#scene.history.instancesOf(service).map(({ record }) => record);
      const desired = instances.filter((instance) => desiredOf(instance) === 'running');
      const version = this.#written.get(service) ?? 0;
      const isReplaced = desired.length > 0 && desired.every(({ instance_id: id }) => clients.get(id) === version);
      if (isReplaced) this.#used.set(service, version);
    }
  }

  #check(action: string, version: number, data: string, usedBy = 0): void {
    const isRequested = (this.#restoredAt.get(version) ?? 0) > (this.#deployedAt.get(usedBy) ?? 0);
    if (version >= usedBy || isRequested) return;

    const text = `${action} version ${version}, although version ${usedBy} has used ${data}`;
    this.#scene.world.trace.add(`VIOLATION ${text}`);
    this.violations.push(text);
  }
}
