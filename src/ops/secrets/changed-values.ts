// Gives a difference the values of encrypted environment variables, of which a record has only fingerprints.
// Guarantees: reads with the user's own rights, and each read is audited. Returns no value that looks like a password.
import type { Run, Service } from '#model/core/generated.ts';
import { ownField } from '#model/core/json.ts';
import { isPasswordName } from '#model/secrets/passwords.ts';
import { decodeVariables, type SecretContent, secretScopeOf, type SecretVersionId } from '#model/secrets/secrets.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { type Difference, differences, shownDifferences } from '#ops/store/differences.ts';
import { type Change, isService } from '#ops/write/change.ts';

const variablesSecretOf = (run: Run | undefined) => run?.secrets?.find(({ variables }) => variables);

/**
 * Returns a function that compares the encrypted environment variables of two specs as if they were in `run.env`. It
 * returns nothing if one side can't be read, for any reason. `planned`: versions that are not stored yet.
 */
export function changedValues(
  context: SecretsContext,
  stack: string | undefined,
  planned: readonly (SecretContent & SecretVersionId)[] = [],
) {
  const scope = secretScopeOf(stack);
  const decodedByVersion = new Map(
    planned.map(({ name, value, version }) => [`${name} ${version}`, decodeVariables(value)]),
  );
  async function read(run: Run | undefined, names: readonly string[]): Promise<Record<string, string> | undefined> {
    const { name, variables = {}, version } = variablesSecretOf(run) ?? {};
    const listed = names.filter((name) => Object.hasOwn(variables, name));
    if (name === undefined || listed.length === 0) return {};
    const key = `${name} ${version}`;
    if (!decodedByVersion.has(key)) {
      const found = await withSecrets(context, (secrets) => secrets.read({ scope, name }, version)).catch(
        () => undefined,
      );
      decodedByVersion.set(key, found ? decodeVariables(found.value) : undefined);
    }
    const values = decodedByVersion.get(key);
    return values && Object.fromEntries(listed.map((name) => [name, values.get(name) ?? '']));
  }
  return async (before: Run | undefined, after: Run | undefined): Promise<Difference[]> => {
    const [oldFingerprints = {}, newFingerprints = {}] = [before, after].map(
      (run) => variablesSecretOf(run)?.variables,
    );
    const names = Object.keys({ ...oldFingerprints, ...newFingerprints }).filter(
      (key) => ownField(oldFingerprints, key) !== ownField(newFingerprints, key) && !isPasswordName(key),
    );
    const from = await read(before, names);
    const to = await read(after, names);
    return from && to ? shownDifferences(differences(from, to, '$.run.env')) : [];
  };
}

/** Returns the changes with the differences of `changedValues`. */
export async function withValues(
  context: SecretsContext,
  stack: string | undefined,
  changes: readonly Change[],
  planned?: Parameters<typeof changedValues>[2],
): Promise<Change[]> {
  const valuesOf = changedValues(context, stack, planned);
  const shown: Change[] = [];
  for (const change of changes) {
    const values = isService(change)
      ? await valuesOf((change.base as Service | undefined)?.run, (change.record as Service).run)
      : [];
    shown.push({ ...change, differences: [...change.differences, ...values] });
  }
  return shown;
}
