// Keeps new OIDC settings from reviving a login that earlier ones have ended.
import type { Kind } from '#model/core/kinds.ts';
import type { OpContext } from '#ops/core/context.ts';
import { Credentials } from '#store/access/credentials.ts';

/**
 * Deletes the logins that have ended, if a write of this kind could revive them. Controllers do so too, but with direct
 * access to the store, perhaps none has run since.
 */
export async function deleteEndedLoginsBefore(context: OpContext, kind: Kind): Promise<void> {
  if (kind === 'oidc' && context.principal === undefined) await new Credentials(context).deleteEnded();
}
