// Updates the images of a stack, or replaces its instances, in a deployment that starts from the services as they run.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { DeploymentOrigin, Service } from '#model/core/generated.ts';
import { updateSettingsOf } from '#model/apps/defaults.ts';
import type { Entry } from '#model/store/entry.ts';
import { pausedError } from '#ops/apps/rollouts.ts';
import { grantSubject } from '#ops/write/change.ts';
import { manifestOf } from '#ops/write/manifest.ts';
import { planChanges } from '#ops/write/write.ts';
import { confirmedGrants } from '#ops/write/grants.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { readValid } from '#ops/store/change.ts';
import { readRecord, readRecords } from '#ops/store/read.ts';
import type { Written } from '#ops/store/written.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { isOfDatabase } from '#plan/databases/records.ts';
import { massLossRefusal } from '#plan/nodes/refusal-in-mass-loss.ts';
import { isOutdated } from '#plan/stacks/defaults.ts';
import { awaitedOf } from '#plan/stacks/deploy.ts';
import type { StackState } from '#plan/stacks/deployments.ts';
import { nextRestart } from '#plan/stacks/local-tags.ts';
import type { PullPolicy } from '#plan/stacks/pulls.ts';
import { registryTagOf } from '#plan/databases/kept-image.ts';
import { selectServices, type StackPart } from './control.ts';
import { deployBundle } from './deploy.ts';
import { keptDirectories } from './directories.ts';
import type { StackEvent } from './events.ts';
import { plannedInStack } from './planned.ts';
import { planPulls } from './pulls.ts';
import { readContent, readInherited, readStackState } from './record.ts';
import { readStack } from './records.ts';
import { recordsIn } from '#plan/core/entries.ts';
import { isRolledOut, hasOutcome } from '#model/stacks/deployments.ts';
import { planWithSameFiles } from '#plan/stacks/deployment-plan.ts';
import { refuseOldFormat, storeDeployment } from './store.ts';
import type { DeployInput } from './stored-input.ts';

/**
 * Updates services to the images that their tags name now, also databases and services with a grant. A changed job runs
 * again if a service waits for it. Returns as `deployStack`. Throws `GrantNeeded`, and as `selectServices` and
 * `planPulls`.
 * @role deployer for stacks, changes
 */
export async function* pullStack(
  context: SecretsContext,
  { noBackup, services = [], stack, ...consent }: StackPart & Consent & Pick<DeployInput, 'noBackup'>,
): AsyncGenerator<StackEvent, Written[]> {
  const state = await readSettledState(context, stack);
  const selected = yield* selectServices(context, { stack, services });
  for (const { name } of selected.filter((service) => registryTagOf(service) === undefined && !isOfDatabase(service)))
    yield { type: 'note', message: `service/${name} stays as it is: its image is not the tag of a registry` };

  const tagged = selected.filter((service) => registryTagOf(service) !== undefined);
  const entries = await Promise.all(tagged.map(({ name }) => readValid(context, 'service', [name])));
  return yield* deployServices(context, {
    state,
    entries,
    policy: 'always',
    origin: { type: 'pull' },
    consent,
    noBackup,
  });
}

/**
 * Replaces all instances of a stack with new ones of the same images and settings, and with the current defaults that it
 * inherits. Unlike `restartStack`, this is a deployment: it is verified, and is in the history. Jobs, stopped services
 * and the servers of `db create` are not restarted. Returns as `deployStack`. Throws `conflict` if nothing runs or a
 * rollout is paused, and as `pullStack` and `deployDefaults`.
 * @role deployer for stacks, changes
 */
export async function* redeployStack(
  context: AgentsContext & SecretsContext,
  { stack, ...consent }: { stack: string } & Consent,
): AsyncGenerator<StackEvent, Written[]> {
  const state = await readSettledState(context, stack);
  const started = (yield* selectServices(context, { stack })).filter(
    (service) => service.run && awaitedOf(service) === 'instances' && !service.stopped,
  );
  const running = started.filter((service) => !isOfDatabase(service));
  if (running.length === 0) throw nothingToRedeploy(stack, started[0]);

  const entries: ServiceEntry[] = [];
  for (const { name } of running) {
    const { modRevision, record } = await readValid(context, 'service', [name]);
    if (updateSettingsOf(record).paused) throw pausedError(name);
    const status = await readRecord(context, 'service-status', [name]);
    const refusal = massLossRefusal(`redeploy ${stack}`, [status ?? {}]);
    if (refusal) throw refusal;

    const restart = nextRestart(record, await readRecords(context, 'revision', [name]));
    entries.push({ modRevision, record: { ...record, restart } });
  }
  if (await needsDefaults(context, state)) return yield* deployWithDefaults(context, { state, entries, consent });
  return yield* deployServices(context, { state, entries, policy: 'never', origin: { type: 'redeploy' }, consent });
}

function nothingToRedeploy(stack: string, server: Service | undefined): PhotonError {
  const where = `stack ${stack}`;
  if (!server)
    return new PhotonError('conflict', 'none of its services runs; nothing was written', {
      where,
      next: advise`To start stopped services: ${commandFor('startStack', { stack })}`,
    });
  return new PhotonError('conflict', 'only a database server runs, which is not redeployed; nothing was written', {
    where,
    next: advise`To restart it: ${commandFor('restartService', { service: server.name, keepsPin: true })}`,
  });
}

/** Checks whether a stack has kept files, and runs with other defaults than it inherits. Throws as `readInherited`. */
async function needsDefaults(context: SecretsContext, state: StackState): Promise<boolean> {
  if (state.lineage[0]?.version === undefined) return false;
  return isOutdated(state, (await readInherited(context, state.record)).versions);
}

/** Converts the kept files again, as only that gives services a default, and restarts the services of `entries`. */
async function* deployWithDefaults(
  context: AgentsContext & SecretsContext,
  { consent, entries, state }: Omit<ServicesDeployment, 'origin' | 'policy'>,
): AsyncGenerator<StackEvent, Written[]> {
  const { content, deployment } = await readContent(context, state.record);
  const restarts = new Map(entries.map(({ record }) => [record.name, record.restart]));
  const origin = { type: 'variables', subject: 'the inherited defaults' } as const;
  const { stack } = state.record;
  return yield* deployBundle(
    { ...context, directories: keptDirectories(content.directories) },
    { ...consent, stack, bundle: content.bundle, basedOn: deployment.number, origin, keepImages: true },
    { type: 'edit', seen: {}, changed: [], restarts },
  );
}

/** Reads a stack. Throws `conflict` until its current deployment has written its services, which are outdated then. */
async function readSettledState(context: SecretsContext, stack: string): Promise<StackState> {
  await refuseOldFormat(context);
  const state = await readStackState(context, stack);
  const [current] = state.lineage;
  if (!current || hasOutcome(current.status) || isRolledOut(current)) return state;
  throw new PhotonError('conflict', `deployment ${current.number} is under way; nothing was written`, {
    where: `stack ${stack}`,
    next: advise`Run the command again when it has ended. To see its progress: ${commandFor('stackStatus', { stack })}`,
  });
}

type ServiceEntry = Pick<Entry<Service>, 'modRevision' | 'record'>;

interface ServicesDeployment {
  state: StackState;
  entries: readonly ServiceEntry[];
  policy: PullPolicy;
  origin: DeploymentOrigin;
  consent: Consent;
  noBackup?: boolean | undefined;
}

/** Stores a deployment that has these records, and the other services of the stack as they run. */
async function* deployServices(
  context: SecretsContext,
  { consent, entries, noBackup, origin, policy, state }: ServicesDeployment,
): AsyncGenerator<StackEvent, Written[]> {
  const { stack } = state.record;
  const present = recordsIn((yield* readStack(context, stack)).services);
  const changes = yield* planPulls(context, {
    stack,
    manifests: entries.map(({ modRevision: readAt, record }) => ({
      ...manifestOf(context, record, `stack ${stack}`),
      readAt,
      isUnreviewed: true,
    })),
    plan: (manifests) => planChanges(context, manifests, { whole: true }),
    policyOf: () => policy,
    otherwise: advise`To update only other services, name them: ${commandFor('pullStack', { stack, services: ['SERVICE'] })}`,
  });
  const grants = await confirmedGrants(context, changes.map(grantSubject), consent);
  yield { type: 'planned', changes: plannedInStack(changes) };

  const plan = planWithSameFiles(state, present, changes);
  const { laterRevisions } = consent;
  return yield* storeDeployment(context, { state, origin, changes, plan, grants, laterRevisions, noBackup });
}
