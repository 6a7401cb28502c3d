// Deploys kept content again: with an edited file, with other variables, or as it was. None of this needs the machine with the files.
// Each operation returns as `deployStack`, and throws as it and `readContent`.
import { PhotonError } from '#model/core/errors.ts';
import type { Stack } from '#model/core/generated.ts';
import { isWithin, normalizePath, relativePath } from '#model/core/path.ts';
import { listed } from '#model/core/phrases.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { checkExists } from '#ops/store/read.ts';
import { isComplete, type Written } from '#ops/store/written.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { parse } from '#ops/write/parsers.ts';
import { imagesAfter, rollbackTarget } from '#plan/stacks/deployments.ts';
import { followerOf } from '#plan/stacks/following.ts';
import { refuseChanged, refuseOthers } from './claim.ts';
import { deployBundle, type DeployInput, type Kept } from './deploy.ts';
import { keptDirectories } from './directories.ts';
import type { StackEvent } from './events.ts';
import { changeStackRecord, type Content, readContent, readStackRecord, readVariables } from './record.ts';
import { findStack, readStack } from './records.ts';
import { planVariables, putVariables } from './variables.ts';

type RedeployContext = AgentsContext & SecretsContext;
type Redeployed = AsyncGenerator<StackEvent, Written[]>;

/** Deploys a bundle that is made of kept content. Each service keeps the image of its tag, unless `kept.images` has another. */
export function redeploy(context: RedeployContext, { directories }: Content, input: DeployInput, kept?: Partial<Kept>): Redeployed {
  return deployBundle(
    { ...context, directories: keptDirectories(directories) },
    { keepImages: true, ...input },
    { images: undefined, ...kept },
  );
}

async function findRecord(context: SecretsContext, stack: string): Promise<Stack> {
  await checkExists(context);
  return (await readStackRecord(context, stack)) ?? { stack };
}

/** A file of the latest deployment. */
export interface StackFile {
  /** Of the deployment: `basedOn` of `editStack`. */
  number: number;
  /** From the directory of the first compose file. */
  file: string;
  /** Absent if the deployment has no such file. */
  text?: string;
  /** All files that can be edited. */
  files: string[];
}

/** Looks up a file, by default the first compose file. Throws `invalid_argument` if an edit of it could have no effect. */
function fileIn({ bundle, directories }: Content, stack: string, name: string | undefined) {
  const resolve = (from: string, path: string): string => normalizePath(path.startsWith('/') ? path : `${from}/${path}`);
  const first = resolve(bundle.directory, bundle.names[0] ?? '');
  const directory = resolve(first, '..');
  const path = name === undefined ? first : resolve(directory, name);
  const found = Object.hasOwn(bundle.files, path) ? bundle.files[path] : undefined;
  const file = relativePath(directory, path);
  if (found ? found.text === undefined : Object.keys(directories).some((one) => one !== directory && isWithin(path, one)))
    throw new PhotonError('invalid_argument', `${file} is no text file of the deployment, or is in a mounted directory`, {
      next: `Change it on the machine with the files, and deploy them. To get those that are kept: photoncloud-ctl stack export ${stack}`,
    });
  const files = Object.entries(bundle.files).flatMap(([one, { text }]) => (text === undefined ? [] : relativePath(directory, one)));
  return { path, found, file, files };
}

/**
 * Returns a file of the latest deployment, by default its first compose file. The read is audited.
 * @role deployer for stacks, secret
 */
export async function readStackFile(context: SecretsContext, input: { stack: string; file?: string | undefined }): Promise<StackFile> {
  const { content, deployment } = await readContent(context, await findRecord(context, input.stack));
  const { file, files, found } = fileIn(content, input.stack, input.file);
  return { number: deployment.number, file, files, ...(found?.text !== undefined && { text: found.text }) };
}

/**
 * Deploys the latest deployment with another text of one file, or with one more file. Throws `conflict` unless `basedOn` is its number.
 * @role deployer for stacks, changes, secret
 */
export async function* editStack(
  context: RedeployContext,
  { file: name, text, ...input }: { stack: string; basedOn: number; file: string; text: string; prune?: boolean } & Consent,
): Redeployed {
  const record = await findRecord(context, input.stack);
  refuseOthers(context, record, input.basedOn);
  yield* findStack(context, input.stack);
  const { content } = await readContent(context, record);
  const { file, found: { base64: _previous, ...found } = { kind: 'file', mode: '0644' }, path } = fileIn(content, input.stack, name);
  const seen = { [path]: { ...found, text } };
  const bundle = { ...content.bundle, files: { ...content.bundle.files, ...seen } };
  const written = yield* redeploy(context, content, { ...input, bundle, origin: { type: 'edit', subject: subjectOf([file]) } }, { seen });
  if (isUnchanged(written)) yield { type: 'warning', message: `The edit of ${file} has changed no service` };
  return written;
}

const isUnchanged = (written: readonly Written[]): boolean =>
  written.every(({ action, kind }) => kind !== 'service' || action === 'unchanged');
const subjectOf = (names: readonly string[]): string => names.join(', ').slice(0, 200).toWellFormed();

/**
 * Sets variables in the cluster, or with null removes them, and deploys the latest deployment with them. If the stack has no service, or
 * its files were not kept, it only stores them. Throws `not_found` for the removal of one that is not set.
 * @role deployer for stacks, changes, secret
 */
export async function* setStackVariables(
  context: RedeployContext,
  input: { stack: string; setVariables: Record<string, string | null> } & Consent,
): Redeployed {
  const { setVariables, stack } = input;
  const read = await findRecord(context, stack);
  const [names, { names: stored = [] } = {}] = [Object.keys(setVariables), read.variables];
  if (names.some((name) => setVariables[name] === null && !stored.includes(name)))
    throw new PhotonError('not_found', 'that variable is not set in the cluster; nothing was written', {
      where: `stack ${stack}`,
      next: `It has ${stored.join(', ') || 'none'}. To change those of .env: photoncloud-ctl stack edit ${stack} .env`,
    });
  const { services } = yield* readStack(context, stack);
  if (services.length > 0 && read.deployments?.[0]?.version !== undefined) {
    const { content, deployment } = await readContent(context, read);
    const origin = { type: 'variables', subject: subjectOf(names) } as const;
    return yield* redeploy(context, content, { ...input, bundle: content.bundle, basedOn: deployment.number, origin });
  }
  const variables = await putVariables(context, read, await planVariables(context, read, setVariables, true));
  await changeStackRecord(context, stack, (record) => {
    refuseChanged(context, record, read);
    return { ...record, variables };
  });
  const why = services.length === 0 ? 'has no services yet' : 'has no kept files';
  yield { type: 'warning', message: `The stack ${stack} ${why}, so the change of ${listed(names)} takes effect with its next deployment` };
  return [];
}

/** The input of `rollbackStack`. */
export interface RollbackInput extends Consent, Pick<DeployInput, 'stack' | 'prune' | 'basedOn'> {
  /** The number of a kept deployment. Default: the last one without a failure before the last change of a service. */
  to?: number | undefined;
}

/**
 * Deploys the files, variables and images of a kept deployment, and ends pauses of the changed rollouts. Throws `not_found`.
 * @role deployer for stacks, changes
 */
export async function* rollbackStack(context: RedeployContext, { to, ...input }: RollbackInput): Redeployed {
  const { stack } = input;
  const record = await findRecord(context, stack);
  const { deployments = [] } = record;
  if (to === undefined) yield* findStack(context, stack);
  const number = to ?? rollbackTarget(deployments)?.number;
  if (number === undefined)
    throw new PhotonError('not_found', `the stack ${stack} has no previous deployment that has succeeded`, {
      next: `Choose one of photoncloud-ctl stack history ${stack} with --to, or roll back one service: photoncloud-ctl rollout undo SERVICE`,
    });
  const { content, deployment } = await readContent(context, record, number);
  const { bundle, source, variables } = content;
  const isRepeated = to === undefined && deployment.origin.type === 'rollback';
  const restored = (isRepeated && deployment.origin.to) || number;
  const further = isRepeated ? ' again, because the last change was this rollback. For another deployment, add --to' : '';
  yield { type: 'note', message: `stack/${stack} rolls back to deployment ${restored}${further}` };
  const stored = await readVariables(context, record);
  const { usedVariables } = await parse(context, 'compose', bundle, { stack, clusterVariables: { ...stored, ...variables } });
  // The rollback of a failed commit must not undo what a user has set meanwhile.
  const isFollower = context.operator === followerOf(stack);
  const later = usedVariables.filter((name) => !Object.hasOwn(variables, name));
  if (later.length > 0 && !isFollower)
    yield {
      type: 'warning',
      message: `It runs without the cluster's ${listed(later)}, which the next deployment uses again. To remove one: photoncloud-ctl stack unset-env ${stack} NAME`,
    };
  const basedOn = input.basedOn ?? deployments[0]?.number;
  const origin = { type: 'rollback', to: restored, ...(deployment.origin.commit && { commit: deployment.origin.commit }) } as const;
  const ofTemplate = source && !Object.hasOwn(record.source ?? {}, 'git') && { source };
  const written = yield* redeploy(
    context,
    content,
    { ...input, bundle, basedOn, origin, ...(!isFollower && { setVariables: variables }), ...ofTemplate },
    { images: imagesAfter(deployments, number) },
  );
  if (isComplete(written) && isUnchanged(written) && !isRepeated) yield { type: 'warning', message: 'The rollback has changed no service' };
  return written;
}
