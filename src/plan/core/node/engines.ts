// The engines in the snapshot of a node. Pure.
import type { Unit } from '#plan/core/unit.ts';
import { abilitiesOf, driverNames } from '#model/core/drivers.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import type { DriverName } from '#model/core/generated.ts';
import type { NodeSnapshot } from './snapshot.ts';

type Seen = Pick<NodeSnapshot, 'engines'>;

/** Returns the drivers that the agent runs, even if their engines do not respond. */
export function enabledDrivers({ engines }: Seen): DriverName[] {
  return driverNames.filter((driver) => engines[driver] !== undefined);
}

/** Returns the enabled driver whose apps have their own network. A node has at most one. */
export function networkDriverOf(snapshot: Seen): DriverName | undefined {
  return enabledDrivers(snapshot).find((driver) => abilitiesOf({ driver }).hasOwnNetwork);
}

/** Returns the units of a driver; empty if it is disabled, or if its engine does not respond. */
export function knownUnits({ engines }: Seen, driver: DriverName | undefined): readonly Unit[] {
  const engine = driver && engines[driver];
  return engine?.known ? engine.value : [];
}

/** Returns the reason `engine_lost` if a unit's engine does not respond and the kernel has no process of the unit. */
export function whyLost(
  { alive, engines, firewall }: NodeSnapshot,
  driver: DriverName,
  id: string | undefined,
): Reason | undefined {
  const engine = engines[driver];
  // An engine without a bridge here may run its units on another machine.
  const isHere = firewall?.lastNetworks?.some(({ bridge }) => bridge !== undefined);
  if (!isHere || engine?.known !== false || id === undefined || alive?.[driver]?.has(id) !== false) return undefined;
  return reasonOf('engine_lost', { problem: engine.reason, advice: engine.advice });
}
