// Updates the images of a stack, in a deployment that starts from the services as they run.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { grantSubject } from '#ops/write/change.ts';
import { manifestOf } from '#ops/write/manifest.ts';
import { planChanges } from '#ops/write/write.ts';
import { confirmedGrants } from '#ops/write/grants.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { readValid } from '#ops/store/change.ts';
import type { Written } from '#ops/store/written.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { isOfDatabase } from '#plan/databases/records.ts';
import { isRolledOut } from '#plan/stacks/deployments.ts';
import { registryTagOf } from '#plan/databases/kept-image.ts';
import { selectServices, type StackPart } from './control.ts';
import type { StackEvent } from './events.ts';
import { plannedInStack } from './planned.ts';
import { planPulls } from './pulls.ts';
import { readStackState } from './record.ts';
import { readStack } from './records.ts';
import { recordsIn } from '#plan/core/entries.ts';
import { hasOutcome } from '#model/stacks/deployments.ts';
import { planWithSameFiles } from '#plan/stacks/deployment-plan.ts';
import { refuseOldFormat, storeDeployment } from './store.ts';

/**
 * Updates services to the images that their tags name now, also databases and services with a grant. A changed job runs
 * again if a service waits for it. Returns as `deployStack`. Throws `GrantNeeded`, and as `selectServices` and
 * `planPulls`.
 * @role deployer for stacks, changes
 */
export async function* pullStack(
  context: SecretsContext,
  { services = [], stack, ...consent }: StackPart & Consent,
): AsyncGenerator<StackEvent, Written[]> {
  await refuseOldFormat(context);
  const state = await readStackState(context, stack);
  const [current] = state.lineage;
  // Until the current deployment has written its services, a pull would start from outdated ones.
  if (current && !hasOutcome(current.status) && !isRolledOut(current))
    throw new PhotonError('conflict', `deployment ${current.number} is under way; nothing was written`, {
      where: `stack ${stack}`,
      next: advise`Run the command again when it has ended. To see its progress: ${commandFor('stackStatus', { stack })}`,
    });

  const selected = yield* selectServices(context, { stack, services });
  const present = recordsIn((yield* readStack(context, stack)).services);
  for (const { name } of selected.filter((service) => registryTagOf(service) === undefined && !isOfDatabase(service)))
    yield { type: 'note', message: `service/${name} stays as it is: its image is not the tag of a registry` };
  const tagged = selected.filter((service) => registryTagOf(service) !== undefined);
  const found = await Promise.all(tagged.map(({ name }) => readValid(context, 'service', [name])));
  const changes = yield* planPulls(context, {
    stack,
    manifests: found.map(({ modRevision: readAt, record }) => ({
      ...manifestOf(context, record, `stack ${stack}`),
      readAt,
      isUnreviewed: true,
    })),
    plan: (manifests) => planChanges(context, manifests, { whole: true }),
    policyOf: () => 'always',
    otherwise: advise`To update only other services, name them: ${commandFor('pullStack', { stack, services: ['SERVICE'] })}`,
  });
  const grants = await confirmedGrants(context, changes.map(grantSubject), consent);
  yield { type: 'planned', changes: plannedInStack(changes) };

  const plan = planWithSameFiles(state, present, changes);
  const { laterRevisions } = consent;
  return yield* storeDeployment(context, { state, origin: { type: 'pull' }, changes, plan, grants, laterRevisions });
}
