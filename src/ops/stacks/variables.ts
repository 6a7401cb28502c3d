// The variables of a stack that are set in the cluster.
// Guarantees: no message has a value.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Stack } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { listed } from '#model/core/phrases.ts';
import { encodeVariables, maxVariables, variablesSecret } from '#model/secrets/secrets.ts';
import { defaultIn } from '#model/stacks/defaults.ts';
import { isServiceVariable, isVariableName } from '#model/stacks/rules.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import type { OpContext } from '#ops/core/context.ts';
import { parse } from '#ops/write/parsers.ts';
import { GrantRecords } from '#ops/write/grant-records.ts';
import { isKept } from '#plan/stacks/deployment-request.ts';
import { lostVariables, type PlannedVariables, type StoredVariables, variablesAfter } from '#plan/stacks/variables.ts';
import type { ConvertedFacts } from './convert-for-nodes.ts';
import { findContent, readInherited, readOwnVariables, readStackRecord, readVariables } from './record.ts';
import type { StackRequest } from './stored-input.ts';

/**
 * Returns the stack's variables after `changes`, in which null removes one, with the defaults that it inherits.
 * `isChosen`: the user has chosen these values, unlike those of a rollback. Writes nothing. Throws
 * `invalid_argument`, and as `readVariables`.
 */
export async function planVariables(
  context: SecretsContext,
  record: Stack,
  changes: Readonly<Record<string, string | null>>,
  isChosen: boolean,
): Promise<PlannedVariables> {
  const requested = Object.entries(changes);
  const isOperator = requested.length > 0 && (await new GrantRecords(context).mayGrant());
  const { names = [], of_operators: operatorNames = [] } = record.variables ?? {};
  // If all are removed, their values are not read, so that the user can remove damaged ones.
  const removesAll = names.every((name) => changes[name] === null);
  const before: StoredVariables = removesAll
    ? { values: Object.fromEntries(names.map((name) => [name, ''])), of_operators: [] }
    : { values: await readOwnVariables(context, record), of_operators: operatorNames };
  const planned = variablesAfter(before, changes, { isChosen, isOperator });
  const isName = (name: string): boolean => isVariableName(name) || isServiceVariable(name);
  if (
    requested.some(([name, value]) => !isName(name) || value?.includes('\0')) ||
    Object.keys(planned.values).length > maxVariables
  )
    throw new PhotonError('invalid_argument', 'the name or the value of a variable is invalid; nothing was written', {
      expected: `at most ${maxVariables} names of letters, digits, _, . and -, and values without a null byte`,
    });

  const inherited = await readInherited(context, record);
  return { ...planned, values: { ...planned.values, ...inherited.values }, defaults: inherited.versions };
}

/**
 * Stores the own values as a secret, and returns the `variables` field for the stack's record; undefined if there are none.
 * They take effect once the record has that field. Throws as `Secrets.put`.
 */
export async function putVariables(
  context: SecretsContext,
  { stack, variables: stored }: Stack,
  { changed, of_operators: operatorNames, values: all }: PlannedVariables,
): Promise<Stack['variables']> {
  const values = Object.fromEntries(Object.entries(all).filter(([name]) => defaultIn(name) === undefined));
  const names = Object.keys(values).sort();
  if (names.length === 0) return undefined;
  if (stored && changed.length === 0 && sameJson(operatorNames, stored.of_operators ?? [])) return stored;
  const { version } = await withSecrets(context, (secrets) =>
    secrets.put({ ...variablesSecret(stack), value: encodeVariables(values) }),
  );
  return { version, names, ...(operatorNames.length > 0 && { of_operators: operatorNames }) };
}

/**
 * Throws `invalid_argument` if new files lack a `.env` from which the running services have variables that the stack
 * does not replace. That is a fresh clone, or a commit that removes the file.
 */
export async function refuseLostEnvFile(
  context: SecretsContext,
  { basis, stack }: StackRequest,
  { conversion, services, state }: ConvertedFacts,
): Promise<void> {
  if (isKept(basis) || conversion.absentEnvFiles.length === 0 || services.length === 0) return;
  const content = await findContent(context, state.record);
  if (!content) return;

  const before = await parse(context, 'compose', content.bundle, { stack, clusterVariables: content.variables });
  const lost = lostVariables(before, conversion);
  if (lost.length === 0) return;
  throw new PhotonError('invalid_argument', `the services would lose ${listed(lost)} of .env; nothing was written`, {
    where: `stack ${stack}`,
    next: advise`The last deployment had that file. Store its variables with ${commandFor('importStackVariables', { stack, file: '.env' })}, or add an empty one`,
  });
}

/**
 * Returns the variables that are set in the cluster for a stack, and the defaults that it inherits, with their values.
 * If there are any, it needs the role `deployer`, and is audited.
 * @role viewer for stacks, secret
 */
export async function readStackVariables(
  context: SecretsContext,
  { stack }: { stack: string },
): Promise<StoredVariables> {
  const record = await readStackRecord(context, stack);
  return { values: await readVariables(context, record), of_operators: record?.variables?.of_operators ?? [] };
}

/**
 * Returns the variables in the text of a `.env` file, as Docker Compose reads them. Stores nothing. Throws
 * `invalid_argument` with the number of a line that is invalid, or that names an unknown variable.
 * @role viewer for stacks, secret
 */
export async function parseVariables(
  context: Partial<OpContext>,
  { text }: { text: string },
): Promise<{ variables: Record<string, string> }> {
  return { variables: await parse(context, 'variables', text) };
}
