// The list of machines that ask to join without a token. Pure.
// Guarantees: the list is limited; invented machines, however many, neither push an honest one out of it nor hide it,
// unless they ask from the same address. Even then an operator finds it by its key.
import { senderOf } from '#model/core/address.ts';
import type { WaitingMachine } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';

const maxWaiting = 1000;
const maxOfSender = 100;
/** A sender with more machines has only its latest ones shown. */
const maxShown = 10;

const bySender = (machines: readonly WaitingMachine[]): Map<string, WaitingMachine[]> =>
  Map.groupBy(machines, ({ remote_ip: remote, ip }) => senderOf(remote ?? ip));

const latestFirst = (machines: readonly WaitingMachine[]): WaitingMachine[] =>
  machines.toSorted((a, b) => (parseTimestamp(b.announced_at) ?? 0) - (parseTimestamp(a.announced_at) ?? 0));

/**
 * Returns the machine that must leave the list before one that asks from the address `remote` can enter it; undefined
 * if there is room. It is the longest silent machine of the same sender, if that sender is at its limit, or else of the
 * sender with the most machines.
 */
export function machineToReplace(listed: readonly WaitingMachine[], remote: string): WaitingMachine | undefined {
  const waiting = listed.filter(({ decision }) => decision === undefined);
  const senders = bySender(waiting);
  const ofSameSender = senders.get(senderOf(remote)) ?? [];
  if (ofSameSender.length >= maxOfSender) return latestFirst(ofSameSender).at(-1);
  if (waiting.length < maxWaiting) return undefined;
  const [busiest = []] = [...senders.values()].sort((a, b) => b.length - a.length);
  return latestFirst(busiest).at(-1);
}

/** The waiting machines, limited for each sender so that one sender cannot fill the list. */
export interface ShownMachines {
  shown: WaitingMachine[];
  /** Number of machines that are not shown, by sender. */
  hidden: [sender: string, count: number][];
}

/** Chooses the waiting machines to show, and counts the others. Those of senders with few machines come first. */
export function shownMachines(machines: readonly WaitingMachine[]): ShownMachines {
  const senders = [...bySender(machines)].sort(([, a], [, b]) => a.length - b.length);
  return {
    shown: senders.flatMap(([, own]) => latestFirst(own).slice(0, maxShown)),
    hidden: senders.flatMap(([sender, { length }]) =>
      length > maxShown ? [[sender, length - maxShown] as [string, number]] : [],
    ),
  };
}

/** Checks whether the text is the beginning of the machine's id, host name, address or key. */
export function isMachine({ machine_id: id, hostname, ip, key_sha256: key }: WaitingMachine, text: string): boolean {
  const prefix = text.toLowerCase().replace(/^sha256:/, '');
  return [id, hostname.toLowerCase(), ip, key].some((text) => text.startsWith(prefix));
}
