// The conditions with which a living node can't do its work. Pure.
// Guarantees: a node's conditions affect only its own instances, and whether it gets new ones.
import type { Condition, DriverName, Node } from '#model/core/generated.ts';

interface Kind {
  /** Follows the name of the node. */
  text: string;
  /** Whether the node gets no instance at all. Otherwise it gets only those that fit nowhere else. */
  closes: boolean;
  /** Whether instances that still work leave too. */
  empties: boolean;
}

/** A condition, and what it means for the node's instances. */
export interface Fault extends Kind {
  condition: Condition;
}

/** By `TYPE/REASON`, or else by type. */
const kinds: ReadonlyMap<string, Kind> = new Map([
  ['engine_unreachable', { text: 'cannot use its engine', closes: true, empties: true }],
  ['disk_read_only', { text: 'has a read-only disk', closes: true, empties: true }],
  ['disk_full/no_space', { text: 'has a full disk', closes: true, empties: true }],
  // One write has failed, perhaps that of an image which is larger than the disk.
  ['disk_full', { text: 'has a full disk', closes: true, empties: false }],
  // Its apps still run, but no other machine reaches them.
  ['address_gone', { text: 'lost its address', closes: true, empties: true }],
  ['address_refused', { text: 'states an address that the controller refuses', closes: true, empties: true }],
  ['isolation_off/filter_failed', { text: 'cannot load its firewall rules', closes: false, empties: true }],
  ['sidecar_down', { text: 'cannot run its sidecar', closes: false, empties: false }],
  ['identity_lost', { text: 'has no valid identity', closes: false, empties: false }],
  ['certificate_failed', { text: 'gets no certificates', closes: false, empties: false }],
]);

type Reported = Pick<Node, 'conditions'>;

/** Returns the conditions that keep a node from working. With `driver`, it leaves out those of other engines. */
export function faultsOf({ conditions = [] }: Reported, driver?: DriverName): Fault[] {
  return conditions.flatMap((condition) => {
    const { details, reason, type } = condition;
    const kind = kinds.get(`${type}/${reason}`) ?? kinds.get(type);
    const isOtherEngine = type === 'engine_unreachable' && driver !== undefined && details?.['driver'] !== driver;
    return kind && !isOtherEngine ? { ...kind, condition } : [];
  });
}

/** Checks whether a node has any fault. */
export function isUnfit(node: Reported): boolean {
  return node.conditions !== undefined && faultsOf(node).length > 0;
}

/** Checks whether the engine of a driver does not respond on a node. */
export function lacksEngine(node: Reported, driver: DriverName): boolean {
  return faultsOf(node, driver).some(({ condition }) => condition.type === 'engine_unreachable');
}
