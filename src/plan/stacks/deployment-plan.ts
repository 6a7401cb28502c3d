// Plans a deployment: which drift it keeps, what it deletes, which jobs it needs, and what it says about that. Pure.
// Guarantees: changes no record that belongs to another stack, or to none. An edit keeps what users have changed in the
// services; any other deployment of files replaces that, and names it.
import { advise, commandFor } from '#model/core/advice.ts';
import { count } from '#model/core/count.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Deployment, JobRun, MTLSPolicy, Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import type { AnyRecord } from '#model/core/kinds.ts';
import { listed } from '#model/core/phrases.ts';
import { isOfDatabase, serverOf } from '#plan/databases/records.ts';
import { isInternalJob } from '#plan/jobs/one-off.ts';
import { servicesWithData } from './automatic-rollback.ts';
import { awaitedOf, currentRun, droppedLater, leftoversOf } from './deploy.ts';
import { nameOfRecord, policiesIn, servicesIn } from './deployment-records.ts';
import {
  type DeploymentRequest,
  type FileFacts,
  inactiveServices,
  type Message,
  note,
  warning,
} from './deployment-request.ts';
import { keepsFiles, type StackState } from './deployments.ts';
import { driftedFields, driftOf, sameService, withChange } from './drift.ts';
import { openOverrideWarnings } from './overrides.ts';
import { describePublished } from './published.ts';

/** A service or a policy, compared with the store. */
export interface RecordChange<R = AnyRecord> {
  manifest: { kind: string; name: string };
  record: R;
  /** The stored record. Unless `isValid`, it has only the valid fields. */
  base: R | undefined;
  isValid: boolean;
  verdict: 'create' | 'update' | 'unchanged';
}

export const serviceChangesOf = (changes: readonly RecordChange[]) =>
  changes.filter(({ manifest }) => manifest.kind === 'service') as RecordChange<Service>[];

export const servicesOf = (changes: readonly RecordChange[]): Service[] =>
  serviceChangesOf(changes).map(({ record }) => record);

export const policiesOf = (changes: readonly RecordChange[]): MTLSPolicy[] =>
  changes.filter(({ manifest }) => manifest.kind === 'policy').map(({ record }) => record as MTLSPolicy);

/** Checks whether a service is a job without a schedule, which a deployment starts. */
export const needsRun = (service: Service): boolean => awaitedOf(service) === 'run';

/** All that `planDeployment` needs to know. */
export interface DeploymentFacts extends FileFacts {
  /** The records of the files, with the digests of their images and the versions of their secrets. */
  changes: readonly RecordChange[];
  /** By job. Only a rollback needs them. */
  runs: ReadonlyMap<string, readonly JobRun[]>;
}

/** What a deployment does besides writing its changes. */
export interface DeploymentPlan {
  /** The services that it has without a change. */
  unchanged: Service[];
  /** The services that keep their drift, as their files describe them. */
  conversions: Service[];
  /** `replaced` are deleted first, the others when the stack is ready. */
  deleted: { replaced: Service[]; dropped: Service[]; policies: MTLSPolicy[] };
  /** The names of the jobs that must have succeeded with their planned revision. */
  jobs: string[];
  /** The names of the services that an automatic rollback must not give an older image. */
  usesData: string[];
}

/** The plan for compose files. */
export interface FilesPlan extends DeploymentPlan {
  /** By name, the services that keep their drift. They replace the records of their changes. */
  withDrift: Map<string, Service>;
  /** These come before the user confirms anything. */
  warnings: Message[];
  /** These hold only if the deployment is stored. */
  effects: { openHosts: Message[]; leftovers: Message[]; published: Message[] };
}

/** Plans a deployment of compose files. Throws `invalid_argument` if a record is not the stack's. */
export function planDeployment(request: DeploymentRequest, facts: DeploymentFacts): FilesPlan {
  const { conversion, overrides } = facts;
  const { conversions, warnings, withDrift } = planDrift(request, facts);
  const changes = serviceChangesOf(facts.changes).map((change) => ({
    ...change,
    record: withDrift.get(change.record.name) ?? change.record,
  }));
  refuseForeign(request.stack, [...changes, ...facts.changes.filter(({ manifest }) => manifest.kind === 'policy')]);

  const services = changes.map(({ record }) => record);
  const jobs = services.filter(needsRun);
  const { deleted, orphans } = planDeletions(request, facts);

  return {
    unchanged: [],
    conversions,
    deleted,
    jobs: jobs.map(({ name }) => name),
    usesData: servicesWithData([...conversion.services, ...inactiveServices(facts)]),
    withDrift,
    warnings: [...warnings, ...warnAboutStarts(changes), ...warnAboutReruns(request, jobs, facts)],
    effects: {
      openHosts: openOverrideWarnings(overrides, conversion.services).map(warning),
      leftovers: describeLeftovers(deleted, orphans),
      published: describePorts(changes),
    },
  };
}

/**
 * Plans a deployment that keeps the files: it has these changes of services, and all else as it runs. A changed job
 * runs again if a service waits for it. `services`: those that the stack has.
 */
export function planWithSameFiles(
  { lineage: [current] }: StackState,
  services: readonly Service[],
  changes: readonly RecordChange[],
): DeploymentPlan {
  const deployed = servicesIn(current?.services);
  const planned = servicesOf(changes).map(({ name }) => name);
  const changed = servicesOf(changes.filter(({ verdict }) => verdict !== 'unchanged'));
  const awaited = new Set(services.flatMap(({ after = [] }) => after));

  return {
    unchanged: services.filter(({ name }) => deployed.has(name) && !planned.includes(name)),
    conversions: [...driftOf(current, services).values()].map(({ converted }) => converted),
    deleted: { replaced: [], dropped: [], policies: [] },
    jobs: changed.filter((job) => needsRun(job) && awaited.has(job.name)).map(({ name }) => name),
    // Without a conversion, the environment is unknown.
    usesData: [...(current?.uses_data ?? []), ...planned.filter((name) => !deployed.has(name))],
  };
}

/**
 * Plans the deployment of services that were scaled; undefined unless the current deployment has them, and has
 * succeeded or only scales. A new one would end the pulls or the rollback of any other.
 */
export function planScaling(
  state: StackState,
  services: readonly Service[],
  changes: readonly RecordChange[],
): DeploymentPlan | undefined {
  const [current] = state.lineage;
  if (!current || state.record.deployments) return undefined;
  if (current.status?.state !== 'succeeded' && current.origin.type !== 'scale') return undefined;
  if (!servicesOf(changes).every(({ name }) => Object.hasOwn(current.services, name))) return undefined;
  return planWithSameFiles(state, services, changes);
}

/**
 * Decides what becomes of drift: the changes that users have made since the current deployment, such as with `scale`.
 * An edit keeps it, a rollback restores the replicas of its target, and replaced drift gets a warning. `withDrift` has
 * the records to write; `conversions` has the same services as their files describe them.
 */
function planDrift({ basis, origin }: DeploymentRequest, { changes, services, state }: DeploymentFacts) {
  const [current] = state.lineage;
  const drifts = driftOf(current, services);
  const withDrift = new Map<string, Service>();
  const conversions: Service[] = [];
  const warnings: Message[] = [];

  const restored = basis.type === 'rollback' ? state.history.find(({ number }) => number === origin?.to) : undefined;
  const scaled = scaledReplicas(restored);

  for (const converted of servicesOf(changes)) {
    const replicas = scaled.get(converted.name);
    const service = replicas === undefined ? converted : { ...converted, replicas };
    if (service !== converted) {
      withDrift.set(service.name, service);
      conversions.push(converted);
    }

    const drift = drifts.get(service.name);
    if (!drift) continue;

    const written = basis.type === 'edit' ? withChange(drift.running, drift.converted, service) : service;
    if (!sameService(written, service)) {
      withDrift.set(service.name, written);
      conversions.push(service);
    }

    const withAllDrift = withChange(service, drift.converted, drift.running);
    const differing = driftedFields({ converted: written, running: withAllDrift });
    const replaced = driftedFields(drift).filter((field) => differing.includes(field));
    if (replaced.length > 0)
      warnings.push(
        warning(
          `This replaces what was changed in ${service.name} since deployment ${current?.number}: ${listed(replaced)}`,
        ),
      );
  }
  return { withDrift, conversions, warnings };
}

/** Returns, by service, the number of replicas that a deployment had instead of that of its files. A stop is no scaling. */
function scaledReplicas(deployment: Deployment | undefined): Map<string, number> {
  const deployed = servicesIn(deployment?.services);
  const scaled = new Map<string, number>();
  for (const [name, converted] of servicesIn(deployment?.converted)) {
    const { replicas = 1 } = deployed.get(name) ?? converted;
    if (replicas !== (converted.replicas ?? 1)) scaled.set(name, replicas);
  }
  return scaled;
}

/** Throws if a change would overwrite a service or a policy that does not belong to the stack. */
function refuseForeign(stack: string, changes: readonly RecordChange[]): void {
  for (const change of changes.filter(({ verdict }) => verdict !== 'create')) {
    const reason = foreignReason(change as RecordChange<Service | MTLSPolicy>);
    if (reason === undefined) continue;

    const { name } = change.manifest;
    throw new PhotonError('invalid_argument', `${name} exists already and ${reason}; nothing was written`, {
      where: `stack ${stack}`,
      next: advise`If the stack replaces it, delete it first: ${commandFor('deleteRecords', { kind: name })}. Otherwise rename the service in the compose file`,
    });
  }
}

/** Returns why the stack may not replace a stored record; undefined if it may. */
function foreignReason({ base, manifest, record }: RecordChange<Service | MTLSPolicy>): string | undefined {
  // An invalid record may belong to any stack.
  if (base === undefined) return record.stack === undefined ? undefined : 'is invalid';

  const isApp = manifest.kind === 'service' && (record as Service).kind !== 'job';
  if (isApp && serverOf(base as Service) !== undefined) return 'is a database server';
  if (base.stack === record.stack) return undefined;
  return base.stack === undefined ? 'belongs to no stack' : `belongs to the stack ${base.stack}`;
}

/**
 * Decides which records the deployment deletes, and when. `orphans`: the services that the files lack, but stay.
 * `replaced` are deleted first, because other services need their ports or data; `dropped` when the stack is ready.
 */
function planDeletions({ origin, prune }: DeploymentRequest, facts: DeploymentFacts) {
  const { changes, conversion, state } = facts;
  const [current] = state.lineage;
  const present = withComingRecords(facts);
  const { services } = present;
  const desired = { services: servicesOf(changes), policies: policiesOf(changes) };
  // No compose file has the database servers of the stack.
  const inactive = [...conversion.inactive, ...services.filter(isOfDatabase).map(({ name }) => name)];
  const { services: missing } = leftoversOf(present, { ...desired, inactive }, { prune: true });

  // A change of a variable may replace a deployment that has not deleted its services yet.
  const isContinued = origin !== undefined && keepsFiles(origin) && current?.status?.state !== 'succeeded';
  const pendingDeletions = isContinued ? (current?.dropped ?? []) : [];
  const orphans = prune === true ? [] : missing.filter(({ name }) => !pendingDeletions.includes(name));

  const desiredWithOrphans = { ...desired, inactive: [...inactive, ...orphans.map(({ name }) => name)] };
  const leftovers = leftoversOf(present, desiredWithOrphans, { prune: true });
  const dropped = droppedLater(services, desiredWithOrphans);
  const replaced = leftovers.services.filter((service) => !dropped.includes(service));
  return { deleted: { replaced, dropped, policies: leftovers.policies }, orphans };
}

/** Returns the records of the stack, with those that a deployment may create before the planned one begins. */
function withComingRecords({ policies, services, state }: DeploymentFacts) {
  const coming = state.history.flatMap((deployment): Pick<Deployment, 'policies' | 'services'> | [] => {
    const { baseline, state: step = 'preparing' } = deployment.status ?? {};
    if (['preparing', 'rehearsing', 'backing_up', 'rolling_out'].includes(step)) return deployment;
    return step === 'rolling_back' && baseline ? baseline : [];
  });
  const byName = <R extends MTLSPolicy | Service>(records: readonly R[]): R[] => [
    ...new Map(records.map((record) => [nameOfRecord(record), record])).values(),
  ];
  return {
    services: byName([...coming.flatMap((texts) => [...servicesIn(texts.services).values()]), ...services]),
    policies: byName([...coming.flatMap((texts) => [...policiesIn(texts.policies).values()]), ...policies]),
  };
}

function warnAboutStarts(changes: readonly RecordChange<Service>[]): Message[] {
  return changes
    .filter(({ base, record }) => base?.stopped && !record.stopped)
    .map(({ record }) => warning(`${record.name} is stopped, and this deployment starts it again`));
}

/** Warns of the jobs that a rollback runs again. */
function warnAboutReruns(
  { basis, origin }: DeploymentRequest,
  jobs: readonly Service[],
  { runs }: DeploymentFacts,
): Message[] {
  if (basis.type !== 'rollback' || origin?.type === 'clone') return [];

  return jobs
    .filter((job) => !isInternalJob(job) && !currentRun(job, runs.get(job.name) ?? []))
    .map(({ name }) =>
      warning(
        `${name} runs again, with the settings of the restored deployment. A rollback does not undo a schema migration`,
      ),
    );
}

/** Says what happens to the services that the compose files no longer have. */
function describeLeftovers({ dropped, replaced }: DeploymentPlan['deleted'], orphans: readonly Service[]): Message[] {
  const describe = (services: readonly Service[], next: string): Message[] => {
    if (services.length === 0) return [];

    const names = services.map(({ name }) => name).join(', ');
    const subject = `${count(services.length, 'service')} of the stack ${services.length === 1 ? 'is' : 'are'}`;
    return [warning(`${subject} not in the compose files any more: ${names}; ${next}`)];
  };
  return [
    ...describe(orphans, 'to delete them, add --prune'),
    ...describe(replaced, 'the deployment deletes them first, because other services need their ports or their data'),
    ...describe(dropped, 'the deployment deletes them when the others are ready'),
  ];
}

/** Names the published ports of the services that get other ones. */
function describePorts(changes: readonly { base: Service | undefined; record: Service }[]): Message[] {
  return changes.flatMap(({ base, record: { name, run } }) =>
    run?.publish && !sameJson(run.publish, base?.run?.publish)
      ? note(`${name} publishes ${describePublished(run).join(', ')}`)
      : [],
  );
}
