// The variables of a stack that are set in the cluster.
// Guarantees: a value counts as an operator's only if an operator gave it. No message has a value.
import { PhotonError } from '#model/core/errors.ts';
import type { Stack } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { encodeVariables, mostVariables, variablesSecret } from '#model/secrets/secrets.ts';
import { isVariableName } from '#model/stacks/rules.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { GrantRecords } from '#ops/write/grant-records.ts';
import { readStackRecord, readVariables } from './record.ts';

/** The variables after a change. */
export interface PlannedVariables {
  values: Record<string, string>;
  /** As in the record. */
  ofOperators: readonly string[];
  /** The names that get another value, or are removed. */
  changed: string[];
}

/** Applies changes, in which null removes a variable. `isOwn`: the user chose the values. Writes nothing. Throws `invalid_argument`. */
export async function planVariables(
  context: SecretsContext,
  record: Stack | undefined,
  changes: Readonly<Record<string, string | null>>,
  isOwn: boolean,
): Promise<PlannedVariables> {
  const stored = new Map(Object.entries(await readVariables(context, record)));
  const given = Object.entries(changes);
  const values = new Map([...new Map([...stored, ...given])].filter((one): one is [string, string] => one[1] !== null));
  if (given.some(([name, value]) => !isVariableName(name) || value?.includes('\0')) || values.size > mostVariables)
    throw new PhotonError('invalid_argument', 'the name or the value of a variable is invalid; nothing was written', {
      expected: `at most ${mostVariables} names of letters, digits and underscores, and values without a null byte`,
    });
  const changed = Object.keys(changes).filter((name) => values.get(name) !== stored.get(name));
  const isOperator = given.length > 0 && (await new GrantRecords(context).mayGrant());
  const kept = isOperator || changed.length === 0 ? (record?.variables?.of_operators ?? []) : [];
  const ofOperators = [...values.keys()].filter(
    (name) => (isOperator && isOwn && Object.hasOwn(changes, name)) || (kept.includes(name) && !changed.includes(name)),
  );
  return { values: Object.fromEntries(values), ofOperators: ofOperators.sort(), changed };
}

/** Stores the values, and returns the field of the record. They count once the record has it. Throws as `Secrets.put`. */
export async function putVariables(
  context: SecretsContext,
  { stack, variables: stored }: Stack,
  { changed, ofOperators, values }: PlannedVariables,
): Promise<Stack['variables']> {
  const names = Object.keys(values).sort();
  if (names.length === 0) return undefined;
  if (stored && changed.length === 0 && sameJson(ofOperators, stored.of_operators ?? [])) return stored;
  const { version } = await withSecrets(context, (secrets) => secrets.put({ ...variablesSecret(stack), value: encodeVariables(values) }));
  return { version, names, ...(ofOperators.length > 0 && { of_operators: [...ofOperators] }) };
}

/** The variables of a stack that are set in the cluster. */
export interface StoredVariables {
  values: Record<string, string>;
  /** The names of those that an operator has set. Any deployer of the stack may have set the others. */
  of_operators: string[];
}

/**
 * Returns the variables that are set in the cluster, with their values. If there are any, it needs the role `deployer`, and is audited.
 * @role viewer for stacks, secret
 */
export async function readStackVariables(context: SecretsContext, { stack }: { stack: string }): Promise<StoredVariables> {
  const record = await readStackRecord(context, stack);
  return { values: await readVariables(context, record), of_operators: record?.variables?.of_operators ?? [] };
}
