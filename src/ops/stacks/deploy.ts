// Deploys compose files as a stack: plans the deployment, authorizes it, and stores it. The controller then carries it
// out (carry-out.ts), and the user follows it (wait.ts).
// Guarantees: checks everything before the first write, and changes no service itself.
import { count } from '#model/core/count.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { type ImagesContext, sendBuiltImages } from '#ops/images/push.ts';
import { type Change, grantSubject, isService, plannedOf } from '#ops/write/change.ts';
import { type Preview, previewChanges } from '#ops/write/preview.ts';
import { withValues } from '#ops/secrets/changed-values.ts';
import { confirmedGrants, type GrantChange, type GrantOptions } from '#ops/write/grants.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import type { Written } from '#ops/store/written.ts';
import { builtImagesOf, grantsUnseenImage } from '#plan/stacks/built-images.ts';
import { backupAfter } from '#plan/stacks/deployments.ts';
import type { Overrides } from '#plan/stacks/overrides.ts';
import { describePublished } from '#plan/stacks/published.ts';
import { readArchives, refuseUnsent, sendDirectories, type StackContext, withArchives } from './directories.ts';
import type { StackEvent } from './events.ts';
import { type Content, largestPlainContent } from './record.ts';
import { type Basis, type DeployInput, isKept, stageVariables } from './stored-input.ts';

import {
  hasForeignFiles,
  needsRun,
  overridesAfter,
  planStack,
  servicesOf,
  type StackPlan,
  unbuiltImages,
} from './plan.ts';
import { plannedInStack } from './planned.ts';
import { storeDeployment, refuseOldFormat } from './store.ts';

/**
 * Deploys a compose file as a stack. Returns the stored deployment, which a controller carries out; `waitDeployed`
 * follows it. If the stack already runs all that, returns its unchanged services instead. Throws `invalid_record` after the findings if a key is refused,
 * `invalid_argument` if a record belongs to another stack or to none, `GrantNeeded`, and as `findExisting`,
 * `protectValues`, `planPulls`, `refuseRenames`, `refuseSecondWriters`, `checkLeftData` and `findOldProject`. For a
 * bundle with built images, it throws as `sendBuiltImages`.
 * `takeOver` needs the role `operator` for the cluster; `waitTakeover` then shows its progress. Throws `conflict` if
 * another deployment of the stack has begun meanwhile, and as `refuseBeyondStack`.
 * @role deployer for stacks, changes
 */
export async function* deployStack(
  context: StackContext | (StackContext & ImagesContext),
  input: DeployInput,
): AsyncGenerator<StackEvent, Written[]> {
  return yield* deployBundle(context, input, { type: 'own' });
}

/** Deploys as `deployStack` does, also a bundle that its user has not written. */
export async function* deployBundle(
  given: StackContext | (StackContext & ImagesContext),
  input: DeployInput,
  basis: Basis,
): AsyncGenerator<StackEvent, Written[]> {
  const context = { ...given, directories: withArchives(given.directories, input.bundle) };
  await refuseOldFormat(context);
  const plan = yield* planStack(context, input, basis);
  const grants = await authorize(context, input, basis, plan);
  yield { type: 'planned', changes: plannedInStack(plan.changes, plan.converted.project.services) };

  yield* sendToNodes(context, input, basis, plan);
  const { changes, converted, state, takeover } = plan;
  const overrides = overridesAfter(state.record, basis);
  const deployed = yield* storeDeployment(context, {
    ...plan,
    origin: input.origin ?? { type: 'files' },
    jobs: servicesOf(changes.filter(needsRun)),
    grants,
    laterRevisions: input.laterRevisions,
    files: {
      content: await contentOf(context, input, plan, overrides),
      variables: plan.variables,
      isForeign: hasForeignFiles(input, basis),
      source: input.source,
      backup: converted.backup,
      overrides,
      secrets: plan.secrets,
      writeShared: plan.writeShared,
      takeover,
    },
  });

  for (const message of [...plan.openHosts, ...describeLeftovers(plan)]) yield { type: 'warning', message };
  for (const { name, run } of servicesOf(changes))
    if (run?.publish) yield { type: 'note', message: `${name} publishes ${describePublished(run).join(', ')}` };
  return deployed;
}

/** Returns the grants that the deployment needs. Throws `GrantNeeded` unless an operator has confirmed them. */
async function authorize(
  context: StackContext,
  input: DeployInput,
  basis: Basis,
  plan: StackPlan,
): Promise<GrantChange[]> {
  const { changes, placed, takeover } = plan;
  const grants = await confirmedGrants(context, changes.map(grantSubject), grantOptionsOf(input, plan)).catch(
    async (thrown: unknown) => {
      if (thrown instanceof GrantNeeded && thrown.mayGrant && plan.isStored)
        await stageVariables(context, plan.secrets, thrown.requests);
      throw thrown;
    },
  );

  // An operator who grants a rollback accepts the images and files of that deployment; with an edit, only the edit.
  refuseUnseenImages(changes, grants, [
    ...(basis.type === 'edit' ? [] : Object.values(input.bundle.built ?? {})),
    ...(takeover?.record.containers.flatMap(({ image }) => image ?? []) ?? []),
  ]);
  await refuseUnsent(input.stack, grants, placed, basis);
  if (grants.length === 0) refuseOnlyPause(input, basis, plan);
  return grants;
}

/** Sends the built images and the directories, which only the user's machine may have. No service uses them yet. */
async function* sendToNodes(
  context: StackContext | (StackContext & ImagesContext),
  { bundle: { built = {} }, stack }: DeployInput,
  basis: Basis,
  { changes, placed, present }: StackPlan,
): AsyncGenerator<StackEvent> {
  const findImage = 'findImage' in context && basis.type === 'own' ? context.findImage : undefined;
  const running = builtImagesOf(present);
  const toSend = Object.fromEntries(
    Object.entries(built).filter(([name, id]) => !isKept(basis) || running.get(name) !== id),
  );
  if (Object.keys(toSend).length > 0)
    yield* sendBuiltImages(context, { built: toSend, findImage, stack }, servicesOf(changes));

  const mounted = present.flatMap(({ run }) => run?.volumes?.map(({ source }) => source) ?? []);
  const unkept = placed.transfers.filter(({ archive }) => archive.bytes === 0 && !mounted.includes(archive.volume));
  for (const { name } of unkept)
    yield {
      type: 'warning',
      message: `${name} was too large to keep. An instance waits if its node no longer has these files`,
    };
  yield* sendDirectories(context, placed.transfers, basis.type === 'commit');
}

async function contentOf(
  context: StackContext,
  { bundle, source }: DeployInput,
  plan: StackPlan,
  overrides: Overrides,
): Promise<Content> {
  const { converted, placed, state, variables } = plan;
  const isOwn = ([name]: [string, string]): boolean => !converted.usedVariables.includes(name);
  const archives = {
    ...bundle.archives,
    ...(await readArchives(context.directories, placed.transfers, largestPlainContent / 2)),
  };
  const from = source ?? state.record.source;
  return {
    bundle: {
      ...bundle,
      variables: Object.fromEntries(Object.entries(bundle.variables).filter(isOwn)),
      built: Object.fromEntries(builtImagesOf(converted.services)),
      archives,
    },
    variables: Object.fromEntries(converted.usedVariables.map((name) => [name, variables.values[name] ?? ''])),
    directories: Object.fromEntries(
      [...placed.places].flatMap(([path, { content }]) => (content === undefined ? [] : [[path, content]])),
    ),
    ...(Object.keys(overrides).length > 0 && { overrides }),
    ...(from && !Object.hasOwn(from, 'git') && { source: from }),
  };
}

function grantOptionsOf(input: DeployInput, { deleted: { dropped, replaced }, isStored }: StackPlan): GrantOptions {
  return { ...input, isUndo: isStored, deleted: [...replaced, ...dropped].map(({ name }) => name) };
}

function refuseUnseenImages(
  changes: readonly Change[],
  grants: readonly GrantChange[],
  built: readonly string[],
): void {
  for (const { base, manifest, record } of changes.filter(isService)) {
    const service = record as Service;
    const { after, before } = grants.find((one) => one.service === service.name) ?? {};
    const stored = { service: base as Service | undefined, grant: before };
    if (after && grantsUnseenImage({ before: stored, after: { service, grant: after } }, built))
      throw new PhotonError('invalid_argument', 'no grant covers the image of its last build; nothing was written', {
        where: manifest.name,
        next: 'Add --build, so that the grant is for an image that you have built',
      });
  }
}

/** Throws `invalid_argument` if a deployment without a build would do nothing but pause the deployments from git. */
function refuseOnlyPause(input: DeployInput, basis: Basis, plan: StackPlan): void {
  const { changes, converted, deleted, present, state } = plan;
  const { git } = state.record.source ?? {};
  if (!git || git.paused || unbuiltImages(input, basis, converted, present).length === 0) return;
  if (changes.some(({ verdict }) => verdict !== 'unchanged')) return;
  if (deleted.replaced.length + deleted.dropped.length > 0) return;
  if (!sameJson(backupAfter(state.record, state.lineage[0], converted.backup), state.record.backup)) return;
  throw new PhotonError('invalid_argument', 'without --build, these files change nothing; nothing was written', {
    where: `stack ${input.stack}`,
    next: `Push your changes to ${git.ref}, which the stack follows. Or add --build, which pauses deployments from git`,
  });
}

/** Says what happens to the services that the compose files no longer have. */
function describeLeftovers({ deleted: { dropped, replaced }, orphans }: StackPlan): string[] {
  const describe = (services: readonly Service[], next: string): string[] => {
    const names = services.map(({ name }) => name).join(', ');
    const subject = `${count(services.length, 'service')} of the stack ${services.length === 1 ? 'is' : 'are'}`;
    return services.length === 0 ? [] : [`${subject} not in the compose files any more: ${names}; ${next}`];
  };
  return [
    ...describe(orphans, 'to delete them, add --prune'),
    ...describe(replaced, 'the deployment deletes them first, because other services need their ports or their data'),
    ...describe(dropped, 'the deployment deletes them when the others are ready'),
  ];
}

/**
 * Returns what `deployStack` would change, and the controller's next actions. Writes nothing, and throws as
 * `deployStack`.
 * @role viewer for stacks, secret
 */
export async function* diffStack(
  context: StackContext,
  input: DeployInput,
): AsyncGenerator<StackEvent, Preview & { warnings: string[] }> {
  return yield* diffBundle(context, input, { type: 'own' });
}

/** Returns what `deployBundle` would change. */
export async function* diffBundle(
  context: StackContext,
  input: DeployInput,
  basis: Basis,
): ReturnType<typeof diffStack> {
  const plan = yield* planStack(
    { ...context, directories: withArchives(context.directories, input.bundle) },
    input,
    basis,
    true,
  );
  const { openHosts, takeover } = plan;
  for (const message of openHosts) yield { type: 'warning', message };
  const changes = input.showValues ? await withValues(context, input.stack, plan.changes, plan.secrets) : plan.changes;
  const warnings = describeLeftovers(plan);
  if (basis.type === 'own' && Object.keys(input.bundle.built ?? {}).length > 0)
    warnings.push('The built images were not sent, so nodes may lack them in this preview');
  if (takeover) warnings.push('The containers were not stopped, and their node may lack their images in this preview');

  const preview = await previewChanges(context, changes, grantOptionsOf(input, plan));
  const grants = preview.changes.filter(({ kind }) => kind === 'grant');
  return { ...preview, changes: [...plannedInStack(changes, plan.converted.project.services), ...grants], warnings };
}
