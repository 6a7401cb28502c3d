// Reacts if the machine no longer has the address in the node's record. Pure.
// Guarantees: the record keeps its address unless the operator permits a change.
import type { ConditionView } from '#plan/core/conditions.ts';
import type { NodeReport } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';

/** The node's recorded address, compared with the addresses of the machine. */
export interface AddressView {
  /** Address in the record when the agent checked. */
  recorded: string;
  isHere: boolean;
  /** The machine's current address towards the store; undefined if it only has a loopback address. */
  current: string | undefined;
  /** Whether the operator permits a change of the address. */
  mayMove: boolean;
}

/**
 * Returns the condition `address_gone` if the machine has lost its recorded address and the agent cannot move to
 * another one.
 */
export function addressProblem({ recorded, isHere, current, mayMove }: AddressView): ConditionView | undefined {
  if (isHere || (mayMove && current !== undefined)) return undefined;
  return { type: 'address_gone', ...explain('address_gone', { address: recorded, current }) };
}

/** Returns the change of address that the controller should record, if any. */
export function movedAddress(view: AddressView | undefined): NodeReport['moved'] {
  if (!view || view.isHere || !view.mayMove || view.current === undefined) return undefined;
  return { from: view.recorded, to: view.current };
}
