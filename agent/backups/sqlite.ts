// Copies the databases of SQLite in the volumes of an app.
import { sqlite } from '#plan/backups/scripts/sqlite.ts';
import { runOnPaths, type Sandbox } from './sandbox.ts';

export interface SqliteCopies {
  /** The databases that have no copy. */
  failures: { path: string; error: string }[];
  /** Why the copies are not from one moment. */
  whyApart: string | undefined;
}

/** Copies all databases from one moment. If they cannot be locked together, it copies them one by one. */
export async function copyTogether(paths: readonly string[], sandbox: Sandbox): Promise<SqliteCopies> {
  const output = await runOnPaths(['bash', '-ec', sqlite.copy], paths, sandbox);

  // Each record starts with the index of a path that has failed, or with `apart`.
  const errors = new Map<string | undefined, string>();
  for (const record of output.split('\0')) {
    const [subject, ...words] = record.split(/[\s\p{Cc}]+/u).filter(Boolean);
    errors.set(subject, words.join(' '));
  }

  const failures = paths.flatMap((path, at) => {
    const error = errors.get(String(at));
    return error === undefined ? [] : [{ path, error }];
  });
  return { failures, whyApart: errors.get('apart') };
}
