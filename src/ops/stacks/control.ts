// Stops, starts and restarts the services and cron jobs of a stack, or a single one. Other jobs stay as they are.
// Guarantees: checks all services before the first write. Each operation throws `not_found` for an unknown stack or
// service.
import { advise, commandFor } from '#model/core/advice.ts';
import { updateSettingsOf } from '#model/apps/defaults.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { checkGranted } from '#ops/write/grants.ts';
import { type Changed, changeRecord, readValid } from '#ops/store/change.ts';
import { readRecords } from '#ops/store/read.ts';
import { pausedError, restartService } from '#ops/apps/rollouts.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { showSecret } from '#ops/secrets/secrets.ts';
import { revealVariables } from '#ops/secrets/variables.ts';
import { inDependencyOrder } from '#plan/apps/services/dependencies.ts';
import { serversInUse } from '#plan/databases/guards.ts';
import { isOneOff } from '#model/jobs/one-off.ts';
import { awaitedOf } from '#plan/stacks/deploy.ts';
import { servicesNamed } from '#plan/stacks/short-names.ts';
import { withStoppedDependencies } from '#plan/stacks/start.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { findStack } from './records.ts';
import { recordsIn } from '#plan/core/entries.ts';

/** A stack, or some of its services. */
export interface StackPart {
  stack: string;
  /** Whole or short names. Default: all. */
  services?: readonly string[];
}

/** Returns the records of these services and jobs. @role viewer for stacks */
export async function* selectServices(
  context: OpContext,
  { services = [], stack }: StackPart,
): AsyncGenerator<MessageEvent, Service[]> {
  const all = recordsIn((yield* findStack(context, stack)).services);
  const named = services.flatMap((name) => {
    const found = servicesNamed(all, name);
    if (found.length > 0) return found;
    throw new PhotonError('not_found', `the stack ${stack} has no service ${name}`, {
      expected: `one of ${all.map((service) => service.name.slice(stack.length + 1)).join(', ')}`,
    });
  });
  return services.length === 0 ? all.filter((service) => !isOneOff(service)) : [...new Set(named)];
}

/** Returns the variables of these services and jobs. Throws as `revealVariables`. @role deployer for stacks, secret */
export async function* stackVariables(
  context: SecretsContext,
  part: StackPart,
): AsyncGenerator<MessageEvent, { service: string; variables: Record<string, string> }[]> {
  const services = yield* selectServices(context, part);
  return await inOrder(services, async ({ name, run = {}, stack }) => {
    const { env = {}, secrets = [] } = await revealVariables(run, async (use) =>
      Buffer.from((await showSecret(context, { name: use.name, stack, version: use.version })).value, 'base64'),
    );
    const all = [env, ...secrets.map(({ variables = {} }) => variables)];
    return { service: name, variables: Object.fromEntries(all.flatMap((environment) => Object.entries(environment))) };
  });
}

/**
 * Selects the long-running services and the cron jobs. Other jobs, and services without `run`, are skipped; if the user
 * has named one, it throws `invalid_argument`.
 */
async function* selectPermanent(context: OpContext, part: StackPart): AsyncGenerator<MessageEvent, Service[]> {
  const selected = yield* selectServices(context, part);
  const others = selected.filter((service) => !isPermanent(service));
  const [other] = others;
  if (!other || !part.services?.length) return selected.filter((service) => !others.includes(service));
  throw notPermanent(other);
}

const isPermanent = (service: Service): boolean => service.run !== undefined && awaitedOf(service) !== 'run';

/** Reads a long-running service or a cron job. Throws `invalid_argument` for any other. */
async function readPermanent(context: OpContext, name: string): Promise<Service> {
  const { record } = await readValid(context, 'service', [name]);
  if (!isPermanent(record)) throw notPermanent(record);
  return record;
}

function notPermanent(other: Service): PhotonError {
  return new PhotonError('invalid_argument', other.run ? 'is a job' : 'has no run', {
    where: `service/${other.name}`,
    ...(other.run && { next: advise`To run it: ${commandFor('runJob', { job: other.name })}` }),
  });
}

async function inOrder<T, R>(items: readonly T[], change: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = [];
  for (const item of items) results.push(await change(item));
  return results;
}

/**
 * Stops the instances of a stack, and the scheduled runs of its cron jobs. The services keep their `replicas` and their
 * data. Throws `conflict` if other apps use a database server of the stack, unless the user has named that server.
 * @role deployer for stacks, changes
 */
export async function* stopStack(context: OpContext, part: StackPart): AsyncGenerator<MessageEvent, Changed[]> {
  const services = yield* selectPermanent(context, part);
  if (!part.services?.length) await refuseSharedServers(context, part.stack, services);
  else yield* warnOfConsumers(context, services);
  return await inOrder(services, ({ name }) => stop(context, name));
}

/**
 * Stops one service or cron job as `stopStack` does, also outside of a stack.
 * @role deployer for stacks, changes
 */
export async function* stopService(
  context: OpContext,
  { service }: { service: string },
): AsyncGenerator<MessageEvent, Changed[]> {
  yield* warnOfConsumers(context, [await readPermanent(context, service)]);
  return [await stop(context, service)];
}

async function findServersInUse(context: OpContext, stopped: readonly Service[]) {
  const services = await readRecords(context, 'service');
  return compute(context, () => serversInUse(stopped, services, context.stacks));
}

async function refuseSharedServers(context: OpContext, stack: string, services: readonly Service[]): Promise<void> {
  const shared = await findServersInUse(context, services);
  const [first] = shared;
  if (!first) return;

  const all = services.map(({ name }) => name);
  const others = all.filter((name) => !shared.some(({ server }) => server === name));
  const stopAll = advise`To stop the server anyway: ${commandFor('stopStack', { stack, services: all })}`;
  const stopOthers = advise`To keep it running: ${commandFor('stopStack', { stack, services: others })}`;
  const message = `could not stop the database server: it is in use by ${first.consumers}; nothing was stopped`;
  throw new PhotonError('conflict', message, {
    where: `service/${first.server}`,
    next: others.length > 0 ? advise`${stopOthers}. ${stopAll}` : stopAll,
  });
}

async function* warnOfConsumers(context: OpContext, stopped: readonly Service[]): AsyncGenerator<MessageEvent> {
  for (const { consumers, server } of await findServersInUse(context, stopped))
    yield { type: 'warning', message: `service/${server} has the database of ${consumers}, which is now unavailable` };
}

function stop(context: OpContext, name: string): Promise<Changed> {
  return changeRecord(context, 'service', [name], (service) => ({ ...service, stopped: true }));
}

function start(context: OpContext, name: string): Promise<Changed> {
  return changeRecord(context, 'service', [name], ({ stopped: _stopped, ...service }) => service);
}

/** Selects the services to start: all, or the named ones with their stopped dependencies. */
async function* selectToStart(context: OpContext, part: StackPart): AsyncGenerator<MessageEvent, Service[]> {
  const named = yield* selectPermanent(context, part);
  return part.services?.length
    ? withStoppedDependencies(named, yield* selectPermanent(context, { stack: part.stack }))
    : named;
}

/**
 * Starts stopped services of a stack, and their dependencies. Throws `GrantNeeded`.
 * @role deployer for stacks, changes
 */
export async function* startStack(context: OpContext, part: StackPart): AsyncGenerator<MessageEvent, Changed[]> {
  const services = yield* selectToStart(context, part);
  for (const service of services) await checkGranted(context, service);
  return await inOrder(services, ({ name }) => start(context, name));
}

/**
 * Starts one stopped service or cron job as `startStack` does, also outside of a stack.
 * @role deployer for stacks, changes
 */
export async function* startService(
  context: OpContext,
  { service }: { service: string },
): AsyncGenerator<MessageEvent, Changed[]> {
  const record = await readPermanent(context, service);
  if (record.stack !== undefined) return yield* startStack(context, { stack: record.stack, services: [service] });

  await checkGranted(context, record);
  return [await start(context, service)];
}

/**
 * Replaces all instances in rollouts, and starts stopped services. Throws as `restartService`.
 * @role deployer for stacks, changes
 */
export async function* restartStack(context: OpContext, part: StackPart): AsyncGenerator<MessageEvent, Changed[]> {
  const selected = yield* selectToStart(context, part);
  // A cron job has no instances to replace.
  const services = selected.filter((service) => awaitedOf(service) === 'instances' || service.stopped);
  const namedCronJob = part.services?.length ? selected.find((service) => !services.includes(service)) : undefined;
  if (namedCronJob) throw notPermanent(namedCronJob);
  for (const service of services) {
    if (updateSettingsOf(service).paused) throw pausedError(service.name);
    await checkGranted(context, service);
  }
  return await inOrder(inDependencyOrder(services, (service) => service).flat(), async (service) => {
    const { name, stopped } = service;
    if (awaitedOf(service) === 'schedule') return start(context, name);
    const restarted = await restartService(context, { service: name, keepsPin: true });
    return stopped ? start(context, name) : restarted;
  });
}
