// Keeps the store's last space for controllers and operators.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { OpContext } from '#ops/core/context.ts';
import { hasRole, type Principal } from '#plan/access/principal.ts';

/**
 * Throws `store_full` for a deployer if only the reserve is left. The store can't enforce that here: it sees only the
 * controller.
 */
export async function keepReserve(inspector: OpContext['inspector'], principal: Principal): Promise<void> {
  if (hasRole(principal, 'operator')) return;
  const space = await inspector?.state().catch(() => undefined);
  if (space?.isAlmostFull)
    throw new PhotonError(
      'store_full',
      'the store is almost full: the rest is reserved for controllers and operators',
      {
        next: advise`Delete what you do not need, and ask an operator to make room: ${commandFor('diagnoseCluster', { topics: ['store'] })}`,
      },
    );
}
