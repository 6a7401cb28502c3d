// Deploys kept content again: with an edited file, with other variables, or as it was. None of this needs the machine
// with the files. Each operation returns as `deployStack`, and throws as it and `readContent`.
import { advise, commandFor, messageFields } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Stack } from '#model/core/generated.ts';
import { isWithin, normalizePath, relativePath } from '#model/core/path.ts';
import { listed } from '#model/core/phrases.ts';
import { defaultIn } from '#model/stacks/defaults.ts';
import { hasOutcome } from '#model/stacks/deployments.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import type { Written } from '#ops/store/written.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { parse } from '#ops/write/parsers.ts';
import {
  currentNumber,
  imagesAfter,
  lastChange,
  onlyVariablesSince,
  rollbackTarget,
  type StackState,
} from '#plan/stacks/deployments.ts';
import { setBuildVariables } from './build-arguments.ts';
import { deployBundle, diffBundle } from './deploy.ts';
import { keptDirectories } from './directories.ts';
import type { ChangeEvent, DryRun } from './events.ts';
import {
  changeStackRecord,
  type Content,
  readContent,
  readStackState,
  readVariables,
  recordOrEmpty,
  refuseChanged,
  refuseOtherBase,
} from './record.ts';
import { findStack, readStack } from './records.ts';
import type { Basis, DeployInput } from './stored-input.ts';
import { planVariables, putVariables } from './variables.ts';

type RedeployContext = AgentsContext & SecretsContext;
type Redeployed = AsyncGenerator<ChangeEvent, Written[]>;

/**
 * Deploys a bundle that is made of kept content. Each service keeps the image of its tag, unless a rollback has
 * another.
 */
export async function* redeploy(
  baseContext: RedeployContext,
  content: Content,
  { dryRun, ...rest }: DeployInput & DryRun,
  basis: Basis,
): Redeployed {
  const context = { ...baseContext, directories: keptDirectories(content.directories) };
  const input = { keepImages: true, ...rest };
  if (dryRun !== true) return yield* deployBundle(context, input, basis);
  yield { type: 'preview', preview: yield* diffBundle(context, input, basis) };
  return [];
}

/** A file of the current deployment. */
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

/**
 * Looks up a file in a deployment's content, by default the first compose file. Returns its absolute `path`, its entry
 * (`found`), its relative name (`file`), and the names of all text `files`. Throws `invalid_argument` if it is no text
 * file, or is in a mounted directory: an edit would have no effect.
 */
function fileIn({ bundle, directories }: Content, stack: string, name: string | undefined) {
  const resolve = (from: string, path: string): string =>
    normalizePath(path.startsWith('/') ? path : `${from}/${path}`);
  const first = resolve(bundle.directory, bundle.names[0] ?? '');
  const directory = resolve(first, '..');
  const path = name === undefined ? first : resolve(directory, name);
  const found = Object.hasOwn(bundle.files, path) ? bundle.files[path] : undefined;
  const file = relativePath(directory, path);
  const isInMountedDirectory = () => Object.keys(directories).some((key) => key !== directory && isWithin(path, key));
  if (found ? found.text === undefined : isInMountedDirectory())
    throw new PhotonError(
      'invalid_argument',
      `${file} is no text file of the deployment, or is in a mounted directory`,
      {
        next: advise`Change it on the machine with the files, and deploy them. To get those that are kept: ${commandFor('exportStack', { stack })}`,
      },
    );
  const files = Object.entries(bundle.files).flatMap(([key, { text }]) =>
    text === undefined ? [] : relativePath(directory, key),
  );
  return { path, found, file, files };
}

/**
 * Returns a file of the current deployment, by default its first compose file. The read is audited.
 * @role deployer for stacks, secret
 */
export async function readStackFile(
  context: SecretsContext,
  input: { stack: string; file?: string | undefined },
): Promise<StackFile> {
  const { content, deployment } = await readContent(context, await recordOrEmpty(context, input.stack));
  const { file, files, found } = fileIn(content, input.stack, input.file);
  return { number: deployment.number, file, files, ...(found?.text !== undefined && { text: found.text }) };
}

/**
 * Deploys the current deployment with another text of one file, or with one more file. Throws `conflict` unless
 * `basedOn` is its number.
 * @role deployer for stacks, changes, secret
 */
export async function* editStack(
  context: RedeployContext,
  {
    file: name,
    text,
    ...input
  }: { stack: string; basedOn: number; file: string; text: string; prune?: boolean } & Pick<
    DeployInput,
    'noBackup' | 'rehearse'
  > &
    Consent &
    DryRun,
): Redeployed {
  const state = await readStackState(context, input.stack);
  refuseOtherBase(state, input.basedOn);
  yield* findStack(context, input.stack);
  const { content } = await readContent(context, state.record);
  const {
    file,
    found: { base64: _previous, ...found } = { kind: 'file', mode: '0644' },
    path,
  } = fileIn(content, input.stack, name);
  const seen = { [path]: { ...found, text } };
  const bundle = { ...content.bundle, files: { ...content.bundle.files, ...seen } };
  const origin = { type: 'edit', subject: subjectOf([file]) } as const;
  const basis: Basis = { type: 'edit', seen, changed: [path] };
  const editing = redeploy(context, content, { ...input, bundle, origin }, basis);
  return yield* warnIfUnchanged(editing, `The edit of ${file} changes no service`);
}

/** Passes a deployment on, with a warning if its plan changes no service. */
async function* warnIfUnchanged(deploying: Redeployed, message: string): Redeployed {
  for (let step = await deploying.next(); ; step = await deploying.next()) {
    if (step.done) return step.value;
    const event = step.value;
    yield event;
    if (
      event.type === 'planned' &&
      event.changes.every(({ action, kind }) => kind !== 'service' || action === 'unchanged')
    )
      yield { type: 'warning', message };
  }
}

export const subjectOf = (names: readonly string[]): string => names.join(', ').slice(0, 200).toWellFormed();

/**
 * Sets variables in the cluster, or with null removes them, and deploys the current deployment with them. If the stack
 * has no service, or its files were not kept, it only stores them. Throws `not_found` for the removal of one that is
 * not set.
 * @role deployer for stacks, changes, secret
 */
export async function* setStackVariables(
  context: RedeployContext,
  input: { stack: string; setVariables: Record<string, string | null> } & Pick<DeployInput, 'noBackup'> &
    Consent &
    DryRun,
): Redeployed {
  const { setVariables, stack } = input;
  const state = await readStackState(context, stack);
  const names = Object.keys(setVariables);
  const { names: storedNames = [] } = state.record.variables ?? {};
  if (names.some((name) => setVariables[name] === null && !storedNames.includes(name)))
    throw new PhotonError('not_found', 'that variable is not set in the cluster; nothing was written', {
      where: `stack ${stack}`,
      next: advise`It has ${storedNames.join(', ') || 'none'}. To change those of .env: ${commandFor('editStackFile', { stack, file: '.env' })}`,
    });
  return yield* deployVariables(context, state, input, names);
}

/**
 * Deploys the current deployment with the defaults of the cluster that the stack inherits now. If the stack has no
 * service, or its files were not kept, it only says so. Throws `not_found`.
 * @role deployer for stacks, changes, secret
 */
export async function* deployDefaults(
  context: RedeployContext,
  input: { stack: string } & Consent & DryRun,
): Redeployed {
  const state = await readStackState(context, input.stack);
  if (!state.record.inherits)
    throw new PhotonError('not_found', 'no default of the cluster was shared with it; nothing was written', {
      where: `stack ${input.stack}`,
      next: advise`To list the defaults with their stacks: ${commandFor('listDefaults')}`,
    });
  return yield* deployVariables(context, state, { ...input, setVariables: {} }, ['the inherited defaults']);
}

/** Deploys the current deployment with other variables, or else stores them. `names`: what changes, for messages. */
async function* deployVariables(
  context: RedeployContext,
  { lineage, record: stackRecord }: StackState,
  input: Parameters<typeof setStackVariables>[1],
  names: readonly string[],
): Redeployed {
  const { setVariables, stack } = input;
  const { services } = yield* readStack(context, stack);
  const isDeployed = services.length > 0 || (lineage.length > 0 && !hasOutcome(lineage[0]?.status));
  if (isDeployed && lineage[0]?.version !== undefined) {
    const { content, deployment } = await readContent(context, stackRecord);
    if (yield* setBuildVariables(context, stackRecord, content, input)) return [];
    const origin = { type: 'variables', subject: subjectOf(names) } as const;
    const deployInput = { ...input, bundle: content.bundle, basedOn: deployment.number, origin };
    return yield* redeploy(context, content, deployInput, { type: 'edit', seen: {}, changed: [] });
  }
  if (input.dryRun) await planVariables(context, stackRecord, setVariables, true);
  else await storeVariables(context, stackRecord, setVariables);
  const isNew = !stackRecord.source && !stackRecord.variables && !stackRecord.inherits && lineage.length === 0;
  const why =
    services.length > 0 ? 'has no kept files' : `${isNew ? 'did not exist until now, and ' : ''}has no services yet`;
  const next = advise`its next deployment${stackRecord.source?.git ? advise`. To start that: ${commandFor('resumeStack', { stack })}` : ''}`;
  yield {
    type: 'warning',
    ...messageFields(advise`The stack ${stack} ${why}, so the change of ${listed(names)} takes effect with ${next}`),
  };
  return [];
}

/**
 * Deploys the current deployment with the routes of its labels for Traefik, or with `off` without them. Later
 * deployments keep that choice. Throws `invalid_argument` if no label becomes a route.
 * @role deployer for stacks, changes, secret
 */
export async function* setTraefikRoutes(
  context: RedeployContext,
  { off = false, ...input }: { off?: boolean } & Pick<DeployInput, 'stack' | 'basedOn'> & Consent & DryRun,
): Redeployed {
  yield* findStack(context, input.stack);
  const { content, deployment } = await readContent(context, await recordOrEmpty(context, input.stack));
  const origin = { type: 'overrides', subject: `${off ? 'removed' : 'new'} routes of Traefik's labels` } as const;
  const deployInput = { ...input, bundle: content.bundle, basedOn: input.basedOn ?? deployment.number, origin };
  const basis: Basis = { type: 'edit', seen: {}, changed: [], traefikRoutes: off ? 'off' : 'on' };
  return yield* redeploy(context, content, deployInput, basis);
}

/** Stores variables without a deployment. Throws as `planVariables` and `refuseChanged`. */
export async function storeVariables(
  context: SecretsContext,
  stackRecord: Stack,
  changes: Record<string, string | null>,
): Promise<void> {
  const variables = await putVariables(context, stackRecord, await planVariables(context, stackRecord, changes, true));
  await changeStackRecord(context, stackRecord.stack, (record) => {
    refuseChanged(record, stackRecord);
    return { ...record, variables };
  });
}

/** The input of `rollbackStack`. */
export interface RollbackInput extends Consent, DryRun, Pick<DeployInput, 'stack' | 'prune' | 'basedOn' | 'noBackup'> {
  /** The number of a kept deployment. Default: the last one that has succeeded before the last change of a service. */
  to?: number | undefined;
  /**
   * The variables of the cluster that get the value of that deployment, or are removed if it had none. All others stay
   * as they are.
   */
  restoreEnv?: readonly string[] | undefined;
  /** Instead of `restoreEnv`: all that it uses, and that have changed since. */
  restoreAllEnv?: boolean | undefined;
}

/**
 * Deploys the files and images of a kept deployment, and ends pauses of the changed rollouts. Throws `not_found`, and
 * `invalid_argument` if the last change was that of a variable, and the input has neither `to` nor `restoreEnv`.
 * @role deployer for stacks, changes
 */
export async function* rollbackStack(
  context: RedeployContext,
  { restoreAllEnv, restoreEnv: namedVariables = [], to, ...input }: RollbackInput,
): Redeployed {
  const { stack } = input;
  const { history: deployments, lineage, record } = await readStackState(context, stack);
  if (to === undefined) yield* findStack(context, stack);
  const number = to ?? rollbackTarget(deployments)?.number;
  if (number === undefined) throw noRollbackTarget(stack, lastChange(deployments)?.number);
  const { content, deployment } = await readContent(context, record, number);
  const { bundle, source, variables } = content;
  const isRepeated = to === undefined && number === lastChange(deployments)?.number;
  // If the default target was itself a rollback, name the deployment that it restored.
  const originalNumber = (to === undefined && deployment.origin.to) || number;
  const stored = await readVariables(context, record);
  const { usedVariables } = await parse(context, 'compose', bundle, {
    stack,
    clusterVariables: { ...stored, ...variables },
  });
  const valuesThen = new Map(Object.entries(variables));
  const valuesNow = new Map(Object.entries(stored));
  const changed = usedVariables.filter((name) => valuesThen.get(name) !== valuesNow.get(name));
  const differing = changed.filter((name) => defaultIn(name) === undefined);
  const laterDefaults = changed.flatMap((name) => defaultIn(name) ?? []);
  const restoreEnv = restoreAllEnv === true ? differing : namedVariables;
  if (restoreEnv.some((name) => !differing.includes(name)))
    throw new PhotonError(
      'invalid_argument',
      `that variable has not changed since deployment ${number}; nothing was written`,
      {
        next: `Of those that it uses, these have: ${differing.join(', ') || 'none'}. For another deployment, add --to`,
      },
    );
  const unrestored = differing.filter((name) => !restoreEnv.includes(name));
  const variable = unrestored.length === 1 ? unrestored.join() : 'NAME';
  const restoreAdvice = advise`To undo the change of a variable: ${commandFor('rollbackStack', { stack, to: number, restoreEnv: [variable] })}`;
  if (to === undefined && restoreEnv.length === 0 && unrestored.length > 0 && onlyVariablesSince(deployments, number))
    throw new PhotonError(
      'invalid_argument',
      `the last change was that of ${listed(unrestored)}, which a rollback keeps; nothing was written`,
      {
        next: advise`${restoreAdvice}. For older files with the current variables, choose one of ${commandFor('stackHistory', { stack })} with --to`,
      },
    );
  const repeatHint = isRepeated
    ? ' again, because the last change was this rollback. For another deployment, add --to'
    : '';
  yield { type: 'note', message: `stack/${stack} rolls back to deployment ${originalNumber}${repeatHint}` };
  if (unrestored.length > 0)
    yield {
      type: 'warning',
      ...messageFields(advise`It keeps the later change of ${listed(unrestored)} in the cluster. ${restoreAdvice}`),
    };
  if (laterDefaults.length > 0)
    yield {
      type: 'warning',
      message: `It keeps the later change of ${listed(laterDefaults)} in the defaults of the cluster, which only an operator undoes`,
    };
  const deployInput: DeployInput & DryRun = {
    ...input,
    bundle,
    basedOn: input.basedOn ?? currentNumber(record),
    origin: {
      type: 'rollback',
      to: originalNumber,
      ...(deployment.origin.commit && { commit: deployment.origin.commit }),
    },
    setVariables: Object.fromEntries(restoreEnv.map((name) => [name, valuesThen.get(name) ?? null])),
    ...(source && !record.source?.git && { source }),
  };
  const rollingBack = redeploy(context, content, deployInput, {
    type: 'rollback',
    images: imagesAfter(lineage, number),
  });
  return yield* isRepeated ? rollingBack : warnIfUnchanged(rollingBack, 'The rollback changes no service');
}

/** Returns the error for a rollback without a default target. `changeNumber`: the deployment that it would undo. */
function noRollbackTarget(stack: string, changeNumber: number | undefined): PhotonError {
  const why =
    changeNumber === undefined
      ? 'no kept deployment has changed its files, variables or images'
      : `deployment ${changeNumber} is the last change of its files, variables or images, and no kept deployment before it has succeeded`;
  return new PhotonError('not_found', `could not roll back the stack ${stack}: ${why}`, {
    next: advise`A scaling does not count as such a change. Choose one of ${commandFor('stackHistory', { stack })} with --to, or roll back one service: ${commandFor('undoRollout', { service: 'SERVICE' })}`,
  });
}
