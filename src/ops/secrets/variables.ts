// Reads the variables that a deployment has put into a secret.
import type { Run, SecretUse } from '#model/generated.ts';
import { listedVariables, scopeOf } from '#model/secrets.ts';
import { type SecretsContext, withSecrets } from './context.ts';

/** The run spec with the values of `variables` in place of their fingerprints. Audited. Throws as `Secrets.read` and `listedVariables`. */
export async function revealVariables(context: SecretsContext, run: Run, stack: string | undefined): Promise<Run> {
  const { secrets: uses = [] } = run;
  if (!uses.some(({ variables }) => variables)) return run;
  return withSecrets(context, async (port) => {
    const secrets: SecretUse[] = [];
    for (const use of uses) {
      const found = use.variables && (await port.read({ scope: scopeOf(stack), name: use.name }, use.version));
      secrets.push(found ? { ...use, variables: Object.fromEntries(listedVariables(use, found.value)) } : use);
    }
    return { ...run, secrets };
  });
}
