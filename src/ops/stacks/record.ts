// The record of a stack, its deployments, and the two secrets whose versions they name: the variables that are set in the cluster, and
// the content of each deployment.
// Guarantees: content is checked when it is read, because any deployer of the stack may have written it.
import { gunzipSync, gzipSync } from 'node:zlib';
import type { ComposeBundle } from '#compose/bundle.ts';
import { advise, commandFor } from '#model/core/advice.ts';
import { bytesText } from '#model/core/bytes.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Stack } from '#model/core/generated.ts';
import { isObject, parseJson, sameJson } from '#model/core/json.ts';
import { keyOf } from '#model/core/keys.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { decodeVariables, deploymentsSecret, secretTitle, variablesSecret } from '#model/secrets/secrets.ts';
import { defaultIn, type InheritedDefault, inheritedName, inheritedSecret } from '#model/stacks/defaults.ts';
import { checkStackName } from '#model/stacks/rules.ts';
import { encodeRecord, validateRecord } from '#model/validation/validate.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { changeOf, commitAudited, type OwnAct, retryOnConflict } from '#ops/store/audited-commit.ts';
import { checkChange, validOf } from '#ops/store/change.ts';
import { checkExists, readOne, readRecords } from '#ops/store/read.ts';
import { modRevisionOf } from '#plan/core/entries.ts';
import { type KeptDeployment, withStatuses } from '#model/stacks/deployments.ts';
import { currentNumber, lineageOf, type StackState } from '#plan/stacks/deployments.ts';
import { convertHistory } from '#plan/stacks/format-3.ts';
import type { Write } from '#store/commit.ts';

/** What a deployment keeps, so that it can be repeated without the machine that had its files. */
export interface Content {
  /** Its `built` has all built images that the services ran. */
  bundle: ComposeBundle;
  /** Those of the cluster that the files used. */
  variables: Record<string, string>;
  /** SHA-256 of the archive of each directory that became a volume, by absolute path. */
  directories: Record<string, string>;
  /** Absent for a git repository, which a rollback does not change. */
  source?: Stack['source'];
  overrides?: Stack['overrides'];
}

/** So the history of a stack takes at most 5 MiB of the 128 MiB that all histories share. */
const maxContentBytes = 256 * 1024;
/** Before the compression, which blocks the event loop. */
export const maxPlainContentBytes = 4 * 1024 * 1024;

/**
 * Reads the record of a stack; undefined if it has none. Throws `invalid_argument` for an invalid name, and
 * `invalid_record`.
 */
export async function readStackRecord(context: OpContext, stack: string): Promise<Stack | undefined> {
  checkStackName(stack);
  const found = await readOne(context, 'stack', [stack]);
  return found && validOf(found, 'stack', [stack]).record;
}

/**
 * Reads the record of a stack, or returns an empty one. Throws as `readStackRecord`, and `invalid_argument` without a
 * cluster.
 */
export async function recordOrEmpty(context: OpContext, stack: string): Promise<Stack> {
  await checkExists(context);
  return (await readStackRecord(context, stack)) ?? { stack };
}

/** Returns the kept deployments of a stack with their statuses, newest first. */
export async function readHistory(context: OpContext, record: Stack): Promise<KeptDeployment[]> {
  if (record.deployments) return convertHistory(record);
  const [deployments, statuses] = await Promise.all([
    readRecords(context, 'deployment', [record.stack]),
    readRecords(context, 'deployment-status', [record.stack]),
  ]);
  return withStatuses(deployments, statuses);
}

/** Reads a stack that need not exist. Throws as `recordOrEmpty`. */
export async function readStackState(context: OpContext, stack: string): Promise<StackState> {
  const record = await recordOrEmpty(context, stack);
  const history = await readHistory(context, record);
  return { record, history, lineage: lineageOf(record, history) };
}

function conflictError(stack: string, problem: string): PhotonError {
  return new PhotonError('conflict', `${problem}; no service was changed`, {
    where: `stack ${stack}`,
    next: advise`See what has changed with ${commandFor('stackHistory', { stack })}, and run the command again`,
  });
}

/** Throws `conflict` unless the current deployment has the number `basedOn`, if that is given. */
export function refuseOtherBase({ lineage: [current], record }: StackState, basedOn: number | undefined): void {
  if (basedOn === undefined || basedOn === currentNumber(record)) return;
  if (!current) throw conflictError(record.stack, 'it was deleted meanwhile');
  if (current.number < basedOn) throw conflictError(record.stack, `deployment ${basedOn} was rolled back meanwhile`);
  throw conflictError(record.stack, `${current.created_by} has made deployment ${current.number} meanwhile`);
}

/** Throws `conflict` if the current deployment or a setting has changed since `asRead`. */
export function refuseChanged(record: Stack, asRead: Stack): void {
  if (currentNumber(record) !== currentNumber(asRead) || record.cancelled !== asRead.cancelled)
    throw conflictError(record.stack, 'it was deployed, rolled back or deleted meanwhile');
  const settings = ['variables', 'inherits', 'overrides', 'backup_overrides', 'traefik_routes'] as const;
  if (settings.some((name) => !sameJson(record[name], asRead[name])))
    throw conflictError(record.stack, 'its variables, domains or backup settings were changed meanwhile');
}

/**
 * Changes or creates the record, and returns it; may call `change` several times. Undefined fields are removed.
 * `together`: further writes of the same transaction. Throws `invalid_record`.
 */
export function changeStackRecord(
  context: OpContext,
  stack: string,
  change: (record: Stack) => Loose<Stack>,
  together: { writes: Write[]; acts: OwnAct[] } = { writes: [], acts: [] },
): Promise<Stack> {
  return retryOnConflict(async () => {
    const found = await readOne(context, 'stack', [stack]);
    const before = found && validOf(found, 'stack', [stack]).record;
    // The round trip through JSON drops the undefined fields.
    const after = JSON.parse(JSON.stringify(change(before ?? { stack }))) as Stack;
    if (sameJson(before ?? { stack }, after)) return after;
    checkChange('stack', [stack], after);
    const write = {
      key: keyOf(context.clusterId, 'stack', stack),
      expect: modRevisionOf(found),
      value: encodeRecord(after),
    };
    const act = changeOf(context, write, before && encodeRecord(before));
    await commitAudited(context, { writes: [write, ...together.writes] }, [act, ...together.acts]);
    return after;
  });
}

type Loose<T> = { [Field in keyof T]: T[Field] | undefined };

/**
 * Returns the variables that are set in the cluster for a stack, with the defaults that it inherits. Needs a controller
 * only if there are some. Throws as `readOwnVariables` and `readInherited`.
 */
export async function readVariables(
  context: SecretsContext,
  record: Stack | undefined,
): Promise<Record<string, string>> {
  return { ...(await readOwnVariables(context, record)), ...(await readInherited(context, record)).values };
}

/**
 * Returns the defaults that a stack inherits: their `values` by `inheritedName`, and their `versions`. Throws
 * `not_found` if one is missing, and as `Secrets.read`.
 */
export async function readInherited(context: SecretsContext, record: Stack | undefined) {
  if (!record?.inherits?.length) return { values: {}, versions: {} };
  const { inherits, stack } = record;
  const { value } = await withSecrets(context, (secrets) => secrets.read(inheritedSecret(stack)));
  const defaults = JSON.parse(String(value)) as InheritedDefault[];

  const missing = inherits.find((name) => !defaults.some((found) => found.name === name));
  if (missing !== undefined)
    throw new PhotonError('not_found', `the default ${missing} that it inherits is missing`, {
      where: `stack ${stack}`,
      next: advise`An operator can set it with ${commandFor('setDefault', { name: missing })}, or end that with ${commandFor('unshareDefaults', { stack, names: [missing] })}`,
    });
  return {
    values: Object.fromEntries(defaults.map(({ name, value }) => [inheritedName(name), value])),
    versions: Object.fromEntries(defaults.map(({ name, version }) => [name, version])),
  };
}

/** Returns the variables that were set for this stack. Throws `invalid_record`, and as `Secrets.read`. */
export async function readOwnVariables(
  context: SecretsContext,
  record: Stack | undefined,
): Promise<Record<string, string>> {
  if (!record?.variables) return {};
  const id = variablesSecret(record.stack);
  const { version } = record.variables;
  const found = await withSecrets(context, (secrets) => secrets.read(id, version)).catch((thrown: unknown) => {
    if (asPhotonError(thrown).code !== 'not_found') throw thrown;
  });
  const variables = found && decodeVariables(found.value);
  // A deployer can write this secret, and must not pass a value off as a default, which counts as an operator's.
  if (variables) return Object.fromEntries([...variables].filter(([name]) => defaultIn(name) === undefined));
  throw new PhotonError('invalid_record', `version ${version} is ${found ? 'no list of variables' : 'missing'}`, {
    where: secretTitle(id),
    next: advise`Remove them all, and set them again: ${commandFor('unsetStackVariables', { stack: record.stack, names: record.variables.names })}. If its files need them, first run stack delete, which keeps the data`,
  });
}

/**
 * Returns the compressed content, without the largest archives if it needs the room. Throws `too_large` if that is not
 * enough.
 */
export function encodeContent({ bundle: { archives = {}, ...bundle }, ...content }: Content): Buffer {
  const smallestFirst = Object.entries(archives).sort(([, a], [, b]) => a.length - b.length);
  // Keep fewer archives until it fits: half as many each time, and from 8 on one fewer.
  for (let count = smallestFirst.length; ; count = count > 8 ? count >> 1 : count - 1) {
    const text = JSON.stringify({
      ...content,
      bundle: { ...bundle, archives: Object.fromEntries(smallestFirst.slice(0, count)) },
    });
    const value = Buffer.byteLength(text) <= maxPlainContentBytes ? gzipSync(text) : undefined;
    if (value && value.length <= maxContentBytes) return value;
    if (count === 0)
      throw new PhotonError('too_large', `they have more than ${bytesText(maxContentBytes)} after compression`);
  }
}

/**
 * Reads a deployment, by default the current one. Throws `not_found` unless it is kept, `invalid_record`, and as
 * `Secrets.read`.
 */
export async function readContent(
  context: SecretsContext,
  record: Stack,
  number?: number,
): Promise<{ deployment: KeptDeployment; content: Content }> {
  const { stack } = record;
  const history = await readHistory(context, record);
  const deployment = history.find((kept) => kept.number === (number ?? currentNumber(record)));
  const version = deployment?.version;
  if (!deployment || version === undefined) {
    const which = number === undefined ? 'no deployment' : `no deployment ${number}`;
    throw new PhotonError(
      'not_found',
      deployment ? `the files of deployment ${deployment.number} were not kept` : `has ${which}`,
      {
        where: `stack ${stack}`,
        next: advise`To list its deployments: ${commandFor('stackHistory', { stack })}`,
      },
    );
  }
  const { value } = await withSecrets(context, (secrets) => secrets.read(deploymentsSecret(stack), version));
  // Loaded on demand: the schema of compose files is large.
  const { checkBundle } = await import('#compose/bundle.ts');
  const content = unlessThrown(() => {
    const found = parseJson(gunzipSync(value, { maxOutputLength: maxPlainContentBytes }).toString()) as Content;
    checkBundle(found.bundle);
    const { directories, overrides = {}, source = {}, variables } = found;
    const hasValidSettings =
      validateRecord('stack', { stack, source, overrides }, { unknownFields: 'refuse' }).ok && !source.git;
    return hasValidSettings && [variables, directories].every(isTextsByName) ? found : undefined;
  });
  if (content) return { deployment, content };
  throw new PhotonError('invalid_record', `the files of deployment ${deployment.number} are damaged`, {
    where: `stack ${stack}`,
    next: 'Use another deployment, or deploy the compose files again',
  });
}

/**
 * Returns the content of the current deployment; undefined if it was not kept, is damaged, or if the user may not read
 * it, as in a viewer's preview.
 */
export async function findContent(context: SecretsContext, record: Stack): Promise<Content | undefined> {
  const found = await readContent(context, record).catch((thrown: unknown) => {
    const { code } = asPhotonError(thrown);
    if (code !== 'not_found' && code !== 'invalid_record' && !code.endsWith('_denied')) throw thrown;
  });
  return found?.content;
}

const isTextsByName = (value: unknown): boolean =>
  isObject(value) && Object.values(value).every((value) => typeof value === 'string');
