// The results of operations that write or delete several records, each of which may fail by itself.
import type { WithActions } from '#model/core/advice.ts';
import type { ErrorCode } from '#model/core/errors.ts';
import type { Kind } from '#model/core/kinds.ts';
import type { Revocation } from '#model/access/revocation.ts';
import type { ServiceRequest } from '#plan/apps/rollouts/replaced-change.ts';

/** What happened to one record. */
export interface Written extends WithActions {
  kind: Kind;
  /** Its ids, separated by slashes; empty for the cluster's record. */
  id: string;
  key: string;
  action: 'created' | 'updated' | 'unchanged' | 'deleted' | 'released' | 'conflict' | 'failed';
  /** The mod_revision that has the desired state; absent after a deletion or an error. */
  mod_revision?: number;
  /** Only of a service: a wait fails if a later change replaces this. */
  request?: ServiceRequest;
  /** Set if the change takes access away: pass it to `waitEnforced`. */
  revocation?: Revocation;
  /** Only with `conflict` and `failed`. `where`: the place of the document. `next`: the operator's next step. */
  error?: { code: ErrorCode; message: string; where?: string; next?: string };
  /** Warnings for the operator, such as ignored fields or data that remains. */
  notes?: string[];
}

/** Checks whether every record has its desired state. */
export function isComplete(records: readonly Written[]): boolean {
  return records.every(({ error }) => error === undefined);
}
