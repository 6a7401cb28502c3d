// Describes the changed fields of a record for the audit log. Pure.
// Guarantees: the result contains no value of an environment variable and no recognizable password, and has at most 60 kB.
import { hidden, withoutPasswords } from '#model/secrets/passwords.ts';
import type { AuditedChanges } from '#plan/core/cluster/actions.ts';

/** A changed field, with its JSON path. */
export interface ChangedField {
  path: string;
  before?: unknown;
  after?: unknown;
}

const maxChanges = 32;
const maxLength = 256;

/** Returns the changes as short texts, limited in number, and without the values of environment variables. */
export function auditedChanges(fields: readonly ChangedField[]): AuditedChanges {
  const changes = fields.slice(0, maxChanges).map(({ path, before, after }) => {
    const text = (value: unknown): string => {
      const isVariable = /\.env[.[]/.test(path) || (path.endsWith('.env') && isVariables('env', value));
      return shortened(JSON.stringify(withoutVariables(withoutPasswords(value), isVariable)));
    };
    return {
      path: shortened(path),
      ...(before !== undefined && { before: text(before) }),
      ...(after !== undefined && { after: text(after) }),
    };
  });
  return { changes, ...(fields.length > maxChanges && { more_changes: fields.length - maxChanges }) };
}

/** Checks whether a field holds environment variables. A label may be named `env` too, but its value is a text. */
function isVariables(name: string, value: unknown): boolean {
  return name === 'env' && typeof value === 'object';
}

/** Hides the values in all objects named `env`. */
function withoutVariables(value: unknown, isVariable: boolean): unknown {
  if (typeof value !== 'object' || value === null) return isVariable ? hidden : value;
  if (Array.isArray(value)) return value.map((value) => withoutVariables(value, isVariable));
  return Object.fromEntries(
    Object.entries(value).map(([name, value]) => [
      name,
      withoutVariables(value, isVariable || isVariables(name, value)),
    ]),
  );
}

function shortened(text: string): string {
  return text.length > maxLength ? `${text.slice(0, maxLength - 1).toWellFormed()}…` : text.toWellFormed();
}
