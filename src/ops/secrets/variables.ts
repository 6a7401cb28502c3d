// Reads the variables that a deployment has put into a secret.
import type { Run, SecretUse } from '#model/core/generated.ts';
import { listedVariables } from '#model/secrets/secrets.ts';

/**
 * Returns the run spec with the values of `variables` in place of their fingerprints. Throws as `read` and
 * `listedVariables`.
 */
export async function revealVariables(run: Run, read: (use: SecretUse) => Promise<Buffer>): Promise<Run> {
  if (!run.secrets) return run;
  const secrets: SecretUse[] = [];
  for (const use of run.secrets)
    secrets.push(
      use.variables ? { ...use, variables: Object.fromEntries(listedVariables(use, await read(use))) } : use,
    );
  return { ...run, secrets };
}
