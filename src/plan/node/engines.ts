// The engines in the snapshot of a node. Pure.
import type { Unit } from '#plan/shared/unit.ts';
import { abilitiesOf, driverNames } from '#model/drivers.ts';
import type { DriverName } from '#model/generated.ts';
import type { NodeSnapshot } from './snapshot.ts';

type Seen = Pick<NodeSnapshot, 'engines'>;

/** The drivers that the agent runs, also if their engines do not answer. */
export function enabledDrivers({ engines }: Seen): DriverName[] {
  return driverNames.filter((driver) => engines[driver] !== undefined);
}

/** The enabled driver whose apps have their own network. A node has at most one. */
export function networkDriverOf(snapshot: Seen): DriverName | undefined {
  return enabledDrivers(snapshot).find((driver) => abilitiesOf({ driver }).hasOwnNetwork);
}

/** The units of a driver; empty if it is disabled, or if its engine does not answer. */
export function knownUnits({ engines }: Seen, driver: DriverName | undefined): readonly Unit[] {
  const engine = driver && engines[driver];
  return engine?.known ? engine.value : [];
}
