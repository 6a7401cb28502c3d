// Decides what an agent does next for an update of its operating system. Pure.
// Guarantees: a record says only when the node's own updater runs. Nothing is installed unless the node is drained for
// that update. An update is done, and a slot is marked good, only after the node has stayed active. An updater that
// exits without a result has failed.
import { age } from '#model/core/duration.ts';
import type { Node, OsUpdate } from '#model/core/generated.ts';
import { faultAfterReboot, forbidsReboot, isRebooting, type Reboot } from './record.ts';

export type Unattended = NonNullable<Reboot['unattended']>;

/** What an agent saves of its last update. The next release reads it, as an update may replace the agent. */
export interface SavedUpdate extends Pick<OsUpdate, 'message' | 'waits_for'> {
  update: string;
  state: NonNullable<OsUpdate['state']>;
  /** In which the updater ran. */
  boot_id: string;
  /** The slot that ran while the updater wrote the other one. */
  from_slot?: string;
  /** As the order of the last step had it. */
  unattended?: Unattended | undefined;
  /** The release of PhotonCloud that an unattended update has not installed. */
  skipped_release?: { version: string; cause: 'format' | 'older' | 'rolled_back' | 'sealed' } | undefined;
  /** The machine needs a reboot, which would leave the cluster sealed. */
  skipped_reboot?: boolean;
}

/** How a step of an updater has ended. `installed`: nothing is left to do, even if there was nothing to install. */
export type StepResult = Pick<SavedUpdate, 'from_slot' | 'skipped_reboot' | 'skipped_release'> & {
  state: 'available' | 'needs_reboot' | 'installed';
  message: string;
};

/** `isGood`: the node has been active on this slot. */
export interface BootedSlot {
  name: string;
  isGood: boolean;
}

/** What an agent observes while no updater runs. */
export interface UpdateFacts {
  bootId: string;
  /** Undefined unless the store is trusted. */
  node: Node | undefined;
  mayReboot: boolean;
  /** For how long the node has been active, at most since the updater has exited. */
  activeMs: number;
  /** A kernel that apt has installed, and that is newer than the running one. */
  newerKernel: string | undefined;
  /** Undefined on a machine without slots. */
  slot: BootedSlot | 'unknown' | undefined;
}

/** `start`: save the state, then start the updater. */
export type UpdateAction = { save: SavedUpdate } | { start: SavedUpdate } | { markGood: string };

/** Longer than it takes a fault, such as an engine that does not start, to reach the node's record. */
export const steadyMs = 30_000;

/** Returns why a node does not count as active in this boot; undefined if it does. */
export function whyInactive(node: Node | undefined, bootId: string): string | undefined {
  if (!node) return 'its agent has not reached the store';
  if ((node.state !== 'active' && node.state !== 'draining') || (isRebooting(node) && node.reboot?.boot_id !== bootId))
    return 'no controller has seen its agent';
  return faultAfterReboot(node)?.message;
}

/** Returns the step that a node's record orders in this boot, unless the agent has begun it. */
export function orderedStep(
  saved: SavedUpdate | undefined,
  node: Node | undefined,
  bootId: string,
): SavedUpdate | undefined {
  const { boot_id: orderedBoot, phase, unattended, update } = node?.reboot ?? {};
  if (!node || update === undefined) return undefined;
  const sameUpdate = saved?.update === update ? saved : undefined;
  if (phase === 'checking' && !sameUpdate) return { update, state: 'checking', boot_id: bootId, unattended };
  const isDue =
    phase === 'updating' && isRebooting(node) && orderedBoot === bootId && sameUpdate?.state === 'available';
  return isDue ? { ...sameUpdate, state: 'installing', unattended } : undefined;
}

/** Checks whether an update still changes without a further order. */
export function isOpen(saved: SavedUpdate | undefined, bootId: string): saved is SavedUpdate {
  if (!saved || saved.state === 'done' || saved.state === 'failed') return false;
  return (saved.state !== 'available' && saved.state !== 'needs_reboot') || saved.boot_id !== bootId;
}

/** Returns an update in its next state. */
export function withState(
  { waits_for: _cause, ...saved }: SavedUpdate,
  state: SavedUpdate['state'],
  message: string,
): SavedUpdate {
  return { ...saved, state, message };
}

/**
 * Returns the agent's next action for an update of the operating system; undefined if it waits. In this order, it
 * records a failure, marks a newly booted A/B slot as good, starts an ordered step, or records the update as done once
 * the node has stayed active.
 */
export function nextOfUpdate(saved: SavedUpdate | undefined, facts: UpdateFacts): UpdateAction | undefined {
  const { activeMs, bootId, mayReboot, node, slot } = facts;
  const failure = isOpen(saved, bootId) ? failureOf(saved, facts) : undefined;
  if (saved && failure !== undefined) return { save: withState(saved, 'failed', failure) };
  const whyNotActive = whyInactive(node, bootId);
  const whyNotSteady = activeMs < steadyMs ? `it must stay active for ${age(steadyMs)}` : undefined;
  const isTryingSlot = typeof slot === 'object' && !slot.isGood && whyNotActive === undefined;
  if (isTryingSlot && whyNotSteady === undefined) return { markGood: slot.name };
  // The updater refuses a slot that is not good yet.
  const step = isTryingSlot ? undefined : orderedStep(saved, node, bootId);
  if (step) return mayReboot ? { start: step } : { save: withState(step, 'failed', forbidsReboot) };
  if (!isOpen(saved, bootId)) return undefined;
  const cause = whyNotActive ?? (slot === 'unknown' ? 'rauc status fails' : whyNotSteady);
  if (cause !== undefined) return cause === saved.waits_for ? undefined : { save: { ...saved, waits_for: cause } };
  const rebooted = `; rebooted${typeof slot === 'object' ? ` into slot ${slot.name}` : ''}`;
  return { save: withState(saved, 'done', `${saved.message}${saved.state === 'needs_reboot' ? rebooted : ''}`) };
}

/**
 * Returns why an update of the operating system has failed, from what the agent finds afterwards; undefined if it has
 * not.
 */
function failureOf(
  { from_slot: from, message, state, waits_for: cause }: SavedUpdate,
  { newerKernel, slot }: UpdateFacts,
): string | undefined {
  if (state === 'checking' || state === 'installing') return 'its updater was interrupted';
  if (state === 'available') return 'the machine rebooted before its update was installed';
  if (state === 'needs_reboot' && newerKernel !== undefined)
    return `${message} and rebooted, but kernel ${newerKernel} does not run`;
  if (typeof slot !== 'object' || slot.name !== from) return undefined;
  const why =
    cause === undefined
      ? 'the new image did not boot, or did not start the agent'
      : `the node did not become active: ${cause}`;
  return `${message}, but the machine has fallen back to slot ${from}: ${why}`;
}
