// Refuses operations that are harmful while many nodes are lost. Pure.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Condition } from '#model/core/generated.ts';

/**
 * Returns the error that refuses an operation during a mass loss: the controller then replaces no lost instance, so the
 * others must keep running. `records`: nodes or statuses of services. `otherwise`: how to do it anyway.
 */
export function massLossRefusal(
  what: string,
  records: readonly { conditions?: readonly Condition[] }[],
  otherwise: string | Advice = '',
): PhotonError | undefined {
  const loss = records.flatMap(({ conditions = [] }) => conditions).find(({ type }) => type === 'mass_loss');
  if (!loss) return undefined;
  const next = advise`First repair or delete the lost nodes${otherwise}. To see the lost nodes: ${commandFor('listProblems')}`;
  return new PhotonError(
    'conflict',
    `could not ${what}, because that stops instances that still work: ${loss.message}`,
    { next },
  );
}
