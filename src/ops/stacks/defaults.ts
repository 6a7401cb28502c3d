// The defaults of the cluster: variables that are set once, and that an operator shares with stacks (ADR 64). These
// operations store; `deployDefaults` gives a stack the result.
// Guarantees: no message has a value. A default that a stack inherits is not deleted.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Secret } from '#model/core/generated.ts';
import { listed } from '#model/core/phrases.ts';
import { clusterScope, maxSecretBytes } from '#model/secrets/secrets.ts';
import { defaultIn, defaultSecret } from '#model/stacks/defaults.ts';
import { isVariableName } from '#model/stacks/rules.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { checkExists, readRecords } from '#ops/store/read.ts';
import { isOutdated } from '#plan/stacks/defaults.ts';
import { changeStackRecord, readStackState, recordOrEmpty } from './record.ts';
import { refuseOldFormat } from './store.ts';

/** A default of the cluster, without its value. */
export interface ListedDefault {
  name: string;
  version: string;
  updated_at: string;
  updated_by: string;
  /** Those that inherit it. */
  stacks: string[];
}

/** The defaults of the cluster. */
export interface Defaults {
  defaults: ListedDefault[];
  /** The stacks that were last deployed with other defaults than they inherit now. `deployDefaults` updates one. */
  outdated: string[];
}

/** Returns the current version of each default, by name. */
async function readVersions(context: OpContext): Promise<Map<string, Secret['versions'][number]>> {
  await checkExists(context);
  const secrets = await readRecords(context, 'secret', [clusterScope]);
  return new Map(
    secrets.flatMap(({ name: secretName, versions: [current] }) => {
      const name = defaultIn(secretName);
      return name === undefined || !current ? [] : [[name, current]];
    }),
  );
}

/** Throws `not_found` unless each of the names is that of a default. Does not repeat one, which may be a value. */
async function checkKnown(context: OpContext, names: readonly string[]): Promise<void> {
  const versions = await readVersions(context);
  if (names.every((name) => versions.has(name))) return;
  throw new PhotonError('not_found', 'the cluster has no default of that name; nothing was written', {
    next: advise`It has ${[...versions.keys()].join(', ') || 'none'}. To add one: ${commandFor('setDefault', { name: 'NAME' })}`,
  });
}

/** Returns the defaults, and the stacks that inherit them. Needs no controller. @role viewer */
export async function listDefaults(context: OpContext): Promise<Defaults> {
  const current = [...(await readVersions(context))];
  const heirs = (await readRecords(context, 'stack')).filter(({ inherits }) => inherits);
  const states = await Promise.all(heirs.map(({ stack }) => readStackState(context, stack)));

  const versions = Object.fromEntries(current.map(([name, { version }]) => [name, version]));
  return {
    defaults: current.map(([name, { created_at: at, created_by: author, version }]) => ({
      name,
      version,
      updated_at: at,
      updated_by: author,
      stacks: heirs.filter(({ inherits }) => inherits?.includes(name)).map(({ stack }) => stack),
    })),
    outdated: states.filter((state) => isOutdated(state, versions)).map(({ record }) => record.stack),
  };
}

/**
 * Returns the values of defaults. Each read is audited. Throws `not_found`.
 * @role operator, secret
 */
export async function readDefaults(
  context: SecretsContext,
  { names }: { names: string[] },
): Promise<{ values: Record<string, string> }> {
  await checkKnown(context, names);
  return withSecrets(context, async (secrets) => {
    const values = new Map<string, string>();
    for (const name of names) values.set(name, String((await secrets.read(defaultSecret(name))).value));
    return { values: Object.fromEntries(values) };
  });
}

/**
 * Creates or changes defaults. Each later deployment of a stack that inherits one gets the new value. Returns those of
 * these stacks that are `outdated` until then. Throws `invalid_argument`.
 * @role operator, changes, secret
 */
export async function setDefaults(
  context: SecretsContext,
  { values }: { values: Record<string, string> },
): Promise<Pick<Defaults, 'outdated'>> {
  const entries = Object.entries(values);
  const isValid = ([name, value]: [string, string]): boolean =>
    isVariableName(name) && !value.includes('\0') && Buffer.byteLength(value) <= maxSecretBytes;
  if (!entries.every(isValid))
    throw new PhotonError('invalid_argument', 'the name or the value of a default is invalid; nothing was written', {
      expected: `names of letters, digits, _, . and -, and texts of up to ${maxSecretBytes / 1024} KiB without a null byte`,
    });
  await checkExists(context);
  await refuseOldFormat(context);

  await withSecrets(context, async (secrets) => {
    for (const [name, value] of entries) await secrets.put({ ...defaultSecret(name), value: Buffer.from(value) });
  });

  const { defaults, outdated } = await listDefaults(context);
  const heirs = defaults.filter(({ name }) => Object.hasOwn(values, name)).flatMap(({ stacks }) => stacks);
  return { outdated: outdated.filter((stack) => heirs.includes(stack)) };
}

/**
 * Deletes defaults. Throws `not_found`, and `conflict` if a stack inherits one.
 * @role operator, changes
 */
export async function deleteDefaults(context: SecretsContext, { names }: { names: string[] }): Promise<void> {
  await checkKnown(context, names);
  const stacks = await readRecords(context, 'stack');
  for (const name of names) {
    const heirs = stacks.filter(({ inherits }) => inherits?.includes(name)).map(({ stack }) => stack);
    const [stack] = heirs;
    if (stack !== undefined)
      throw new PhotonError('conflict', `the default ${name} is shared with ${listed(heirs)}; nothing was deleted`, {
        next: advise`First end that for each stack: ${commandFor('unshareDefaults', { stack, names: [name] })}`,
      });
  }

  await withSecrets(context, async (secrets) => {
    for (const name of new Set(names)) await secrets.delete(defaultSecret(name));
  });
}

/** The input of `shareDefaults` and `unshareDefaults`. */
export interface SharingInput {
  stack: string;
  names: string[];
}

/**
 * Lets a stack inherit defaults, even before its first deployment. From then on, its deployers can read them.
 * `is_new`: the stack did not exist. Throws `not_found` for an unknown default.
 * @role operator, changes
 */
export async function shareDefaults(context: OpContext, { names, stack }: SharingInput): Promise<{ is_new: boolean }> {
  const before = await recordOrEmpty(context, stack);
  await checkKnown(context, names);
  await refuseOldFormat(context);

  await changeStackRecord(context, stack, (record) => ({
    ...record,
    inherits: [...new Set([...(record.inherits ?? []), ...names])].sort(),
  }));
  return { is_new: Object.keys(before).length === 1 };
}

/**
 * Ends the inheritance of defaults. The services of the stack keep the values until its next deployment, and its
 * history keeps them longer. Throws `not_found` if it does not inherit one.
 * @role operator, changes
 */
export async function unshareDefaults(context: OpContext, { names, stack }: SharingInput): Promise<void> {
  const { inherits = [] } = await recordOrEmpty(context, stack);
  if (!names.every((name) => inherits.includes(name)))
    throw new PhotonError('not_found', 'it does not inherit that default; nothing was written', {
      where: `stack ${stack}`,
      next: `It inherits ${inherits.join(', ') || 'none'}`,
    });

  await changeStackRecord(context, stack, (record) => ({
    ...record,
    inherits: record.inherits?.filter((name) => !names.includes(name)),
  }));
}
