// Deploys compose files as a stack: plans the deployment, authorizes it, and stores it. The controller then carries it
// out (carry-out.ts), and the user follows it (wait.ts).
// Guarantees: checks everything before the first write, and changes no service itself.
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { type ImagesContext, sendBuiltImages } from '#ops/images/push.ts';
import { type Change, grantSubject, isService } from '#ops/write/change.ts';
import { type Preview, previewChanges } from '#ops/write/preview.ts';
import { withValues } from '#ops/secrets/changed-values.ts';
import { confirmedGrants, type GrantChange, type GrantOptions } from '#ops/write/grants.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import type { Written } from '#ops/store/written.ts';
import { builtImagesOf, grantsUnseenImage } from '#plan/stacks/built-images.ts';
import { servicesOf } from '#plan/stacks/deployment-plan.ts';
import { isKept, unbuiltImages } from '#plan/stacks/deployment-request.ts';
import { backupAfter } from '#plan/stacks/deployments.ts';
import { sendChangedFiles } from './changed-files.ts';
import { readArchives, refuseUnsent, sendDirectories, type StackContext, withArchives } from './directories.ts';
import type { StackEvent } from './events.ts';
import type { Facts } from './facts.ts';
import { type Content, maxPlainContentBytes } from './record.ts';
import { type PlannedStack, planStack } from './plan.ts';
import { plannedInStack } from './planned.ts';
import { refuseOldFormat, storeDeployment } from './store.ts';
import { type Basis, type DeployInput, type StackRequest, stageVariables } from './stored-input.ts';

/**
 * Deploys a compose file as a stack. Returns the stored deployment, which a controller carries out; `waitDeployed`
 * follows it. If the stack already runs all that, returns its unchanged services instead. Throws `invalid_record` after the findings if a key is refused,
 * `invalid_argument` if a record belongs to another stack or to none, `GrantNeeded`, and as `findExisting`,
 * `protectValues`, `planPulls`, `refuseRenames`, `refuseSecondWriters`, `checkLeftData` and `findOldProject`. For a
 * bundle with built images, it throws as `sendBuiltImages`.
 * `takeOver` needs the role `operator` for the cluster; it starts the activity `takeover`. Throws `conflict` if
 * another deployment of the stack has begun meanwhile, and as `refuseBeyondStack`.
 * @role deployer for stacks, changes
 */
export async function* deployStack(
  context: StackContext | (StackContext & ImagesContext),
  input: DeployInput,
): AsyncGenerator<StackEvent, Written[]> {
  return yield* deployBundle(context, input, { type: 'own' });
}

/**
 * Plans a deployment, checks its grants, sends its images and directories to the nodes, and stores it for the
 * controller. `basis` says where the files come from, such as the user, a commit or a template, and so how far they are
 * trusted. Returns and throws as `deployStack`.
 */
export async function* deployBundle(
  caller: StackContext | (StackContext & ImagesContext),
  input: DeployInput,
  basis: Basis,
): AsyncGenerator<StackEvent, Written[]> {
  const context = { ...caller, directories: withArchives(caller.directories, input.bundle) };
  const request = { ...input, basis, isPreview: false };
  await refuseOldFormat(context);

  const planned = yield* planStack(context, request);
  const { changes, facts, plan } = planned;
  const grants = await authorize(context, request, planned);
  yield { type: 'planned', changes: plannedInStack(changes, facts.conversion.project.services) };

  yield* sendToNodes(context, request, planned);

  const { laterRevisions, noBackup, origin = { type: 'files' }, rehearse } = request;
  const files = await readFiles(context, request, planned);
  const draft = { state: facts.state, origin, changes, plan, grants, laterRevisions, noBackup, rehearse, files };
  const deployed = yield* storeDeployment(context, draft);

  yield* [...plan.effects.openHosts, ...plan.effects.leftovers, ...plan.effects.published];
  return deployed;
}

/**
 * Returns the grants that the deployment needs. Throws `GrantNeeded` unless an operator has confirmed them, and
 * `invalid_argument` if they would cover images or files that the operator has not seen.
 */
async function authorize(context: StackContext, request: StackRequest, planned: PlannedStack): Promise<GrantChange[]> {
  const { basis, bundle, stack } = request;
  const { changes, facts, takeover } = planned;
  const grants = await confirmedGrants(context, changes.map(grantSubject), grantOptionsOf(request, planned)).catch(
    async (thrown: unknown) => {
      if (thrown instanceof GrantNeeded && thrown.mayGrant && facts.trust.hasUntrustedInput)
        await stageVariables(context, facts.secrets, thrown.requests);
      throw thrown;
    },
  );

  // An operator who grants a rollback accepts the images and files of that deployment; with an edit, only the edit.
  refuseUnseenImages(changes, grants, [
    ...(basis.type === 'edit' ? [] : Object.values(bundle.built ?? {})),
    ...(takeover?.record.containers.flatMap(({ image }) => image ?? []) ?? []),
  ]);
  await refuseUnsent(stack, grants, facts.placed, basis);
  if (grants.length === 0) refuseOnlyPause(request, planned);
  return grants;
}

/** Sends the built images and the directories, which only the user's machine may have. No service uses them yet. */
async function* sendToNodes(
  context: StackContext | (StackContext & ImagesContext),
  { basis, bundle: { built = {} }, origin, stack }: StackRequest,
  { changes, facts: { placed, services, state } }: PlannedStack,
): AsyncGenerator<StackEvent> {
  yield* sendChangedFiles(context, state.record, placed.changes, basis);

  const findImage = 'findImage' in context && basis.type === 'own' ? context.findImage : undefined;
  const runningImages = builtImagesOf(services);
  const toSend = Object.fromEntries(
    Object.entries(built).filter(([name, id]) => !isKept(basis) || runningImages.get(name) !== id),
  );
  const builtFor = origin?.type === 'clone' ? state.record.clone?.of : undefined;
  if (Object.keys(toSend).length > 0)
    yield* sendBuiltImages(context, { built: toSend, builtFor, findImage, stack }, servicesOf(changes));

  const mounted = services.flatMap(({ run }) => run?.volumes?.map(({ source }) => source) ?? []);
  // An archive of 0 bytes is one of which an earlier deployment has kept only the hash.
  const missingArchives = placed.transfers.filter(
    ({ archive }) => archive.bytes === 0 && !mounted.includes(archive.volume),
  );
  for (const { name } of missingArchives)
    yield {
      type: 'warning',
      message: `${name} was too large to keep. An instance waits if its node no longer has these files`,
    };
  yield* sendDirectories(context, placed.transfers, basis.type === 'commit');
}

/** Returns what is stored of the files, their settings and their secrets. */
async function readFiles(context: StackContext, request: StackRequest, { facts, takeover }: PlannedStack) {
  const { conversion, overrides, secrets, variables, writeShared } = facts;
  const content = await readContentToKeep(context, request, facts);
  return {
    content,
    builtImages: Object.values(content.bundle.built ?? {}),
    isForeign: facts.trust.isByDeployer,
    source: request.source,
    backup: conversion.backup,
    backupOverrides: facts.backupOverrides,
    overrides,
    traefikRoutes: facts.labels.setting,
    variables,
    secrets,
    writeShared,
    takeover,
  };
}

/** Returns what a deployment saves for later rollbacks: its files, the variables that it uses, and its directories. */
async function readContentToKeep(context: StackContext, request: StackRequest, facts: Facts): Promise<Content> {
  const { bundle } = request;
  const { conversion, overrides, placed, state, variables } = facts;
  const archives = await readArchives(
    context.directories,
    [...placed.transfers, ...placed.changes],
    maxPlainContentBytes / 2,
  );
  const isNotFromCluster = ([name]: [string, string]): boolean => !conversion.usedVariables.includes(name);
  const content: Content = {
    bundle: {
      ...bundle,
      variables: Object.fromEntries(Object.entries(bundle.variables).filter(isNotFromCluster)),
      built: Object.fromEntries(builtImagesOf(conversion.services)),
      archives: { ...bundle.archives, ...archives },
    },
    variables: Object.fromEntries(conversion.usedVariables.map((name) => [name, variables.values[name] ?? ''])),
    directories: Object.fromEntries(
      [...placed.places].flatMap(([path, place]) => (place.content === undefined ? [] : [[path, place.content]])),
    ),
  };

  const source = request.source ?? state.record.source;
  if (Object.keys(overrides).length > 0) content.overrides = overrides;
  if (source && !Object.hasOwn(source, 'git')) content.source = source;
  return content;
}

function grantOptionsOf(request: StackRequest, { facts, plan }: PlannedStack): GrantOptions {
  const deleted = [...plan.deleted.replaced, ...plan.deleted.dropped].map(({ name }) => name);
  const chosenPorts = chosenPortsOf(request, facts);
  return { ...request, hasUntrustedInput: facts.trust.hasUntrustedInput, chosenPorts, deleted };
}

/** Returns, by service, the ports to which the user asks for routes with an edit. */
function chosenPortsOf({ basis }: StackRequest, { conversion }: Facts): GrantOptions['chosenPorts'] {
  if (basis.type !== 'edit') return undefined;
  if (basis.traefikRoutes !== 'on') return basis.ports;
  return new Map([...conversion.traefik].map(([name, { routes }]) => [name, routes.flatMap(({ port }) => port ?? [])]));
}

/** Throws if a change would grant host access to the image of an earlier build, which the user has not seen. */
function refuseUnseenImages(
  changes: readonly Change[],
  grants: readonly GrantChange[],
  seenImages: readonly string[],
): void {
  for (const { base, manifest, record } of changes.filter(isService)) {
    const service = record as Service;
    const { after, before } = grants.find((grant) => grant.service === service.name) ?? {};
    const stored = { service: base as Service | undefined, grant: before };
    if (after && grantsUnseenImage({ before: stored, after: { service, grant: after } }, seenImages))
      throw new PhotonError('invalid_argument', 'no grant covers the image of its last build; nothing was written', {
        where: manifest.name,
        next: 'Add --build, so that the grant is for an image that you have built',
      });
  }
}

/**
 * Throws `invalid_argument` if local files without `--build` would change nothing in a stack that follows git. Such a
 * deployment would only pause the deployments from git, which the user hardly intends.
 */
function refuseOnlyPause(request: StackRequest, { changes, facts, plan: { deleted } }: PlannedStack): void {
  const { conversion, state } = facts;
  const { git } = state.record.source ?? {};
  if (!git || git.paused || unbuiltImages(request, facts).length === 0) return;
  if (changes.some(({ verdict }) => verdict !== 'unchanged')) return;
  if (deleted.replaced.length + deleted.dropped.length > 0) return;
  if (!sameJson(backupAfter(state.record, state.lineage[0], conversion.backup), state.record.backup)) return;

  throw new PhotonError('invalid_argument', 'without --build, these files change nothing; nothing was written', {
    where: `stack ${request.stack}`,
    next: `Push your changes to ${git.ref}, which the stack follows. Or add --build, which pauses deployments from git`,
  });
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
  const request = { ...input, basis, isPreview: true };
  const directories = withArchives(context.directories, input.bundle);
  const planned = yield* planStack({ ...context, directories }, request);
  const { facts, plan, takeover } = planned;
  yield* plan.effects.openHosts;

  const warnings = plan.effects.leftovers.map(({ message }) => message);
  if (basis.type === 'own' && !basis.isUnbuilt && Object.keys(input.bundle.built ?? {}).length > 0)
    warnings.push('The built images were not sent, so nodes may lack them in this preview');
  if (takeover) warnings.push('The containers were not stopped, and their node may lack their images in this preview');

  const changes = input.showValues
    ? await withValues(context, input.stack, planned.changes, facts.secrets)
    : planned.changes;
  const preview = await previewChanges(context, changes, grantOptionsOf(request, planned));
  const grants = preview.changes.filter(({ kind }) => kind === 'grant');
  return { ...preview, changes: [...plannedInStack(changes, facts.conversion.project.services), ...grants], warnings };
}
