// The field `reboot` of a node: the controller drains the node and orders the reboot, its agent reboots, and the
// controller ends the drain. For an update of the operating system, the agent checks before the drain, and installs
// after it.
// Guarantees: pure. The node gets back the intent that it had. A user who changes its intent cancels the reboot.
import type { Condition, Node, RollingReboot } from '#model/core/generated.ts';
import { faultsOf } from '#plan/nodes/unfit.ts';

export type Reboot = NonNullable<Node['reboot']>;

export const forbidsReboot = 'the policy of the node does not allow it (policy.reboot)';

/** Checks whether the node is drained for a reboot, and has not returned yet. */
export function isRebooting({ intent, reboot }: Node): boolean {
  return reboot !== undefined && reboot.phase !== 'checking' && reboot.phase !== 'returned' && intent === 'draining';
}

/** Checks whether the next machine of a window's run has not been admitted yet. */
export function awaitsAdmission({ cancelled, done, outcome, window }: RollingReboot): boolean {
  return window !== undefined && outcome === undefined && !cancelled && window.admitted <= done;
}

/**
 * Returns the reboot that an agent must carry out in this boot. None without a boot id, as it could not distinguish two
 * boots.
 */
export function orderFor(node: Node, bootId: string): Reboot | undefined {
  const { reboot } = node;
  return isRebooting(node) && reboot?.phase === 'ordered' && reboot.boot_id === bootId && bootId !== 'unknown'
    ? reboot
    : undefined;
}

/** Returns the node as it was before its reboot was requested. */
export function withoutReboot(node: Node): Node {
  const { reboot, ...rest } = node;
  if (!reboot || !isRebooting(node) || reboot.intent === 'draining') return rest;
  const { intent: _intent, leave_data: _leaves, ...others } = rest;
  return { ...others, ...(reboot.intent !== 'active' && { intent: reboot.intent }) };
}

/**
 * Advances the reboot in a node's record, for the controller. `bootId`: of the node's agent, once that has reported all
 * its instances.
 */
export function advanceReboot(node: Node, bootId: string | undefined): Node {
  const { reboot } = node;
  if (!reboot || reboot.phase === 'checking' || reboot.phase === 'returned') return node;
  if (!isRebooting(node)) return withoutReboot(node);
  return bootId === undefined || bootId === reboot.boot_id ? node : returned(node, reboot);
}

/** Returns the node with its previous intent, while the run waits for it and its services. */
export function returned(node: Node, reboot: Reboot): Node {
  return { ...withoutReboot(node), reboot: { ...reboot, phase: 'returned' } };
}

/** Returns the condition that keeps a node from working after its reboot or update; undefined if it has none. */
export function faultAfterReboot(node: Node): Condition | undefined {
  return faultsOf(node)[0]?.condition ?? node.conditions?.find(({ type }) => type === 'reboot_routes');
}
