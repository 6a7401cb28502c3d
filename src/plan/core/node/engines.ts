// The engines in the snapshot of a node. Pure.
import type { Unit } from '#plan/core/unit.ts';
import { abilitiesOf, driverNames } from '#model/core/drivers.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import type { DriverName } from '#model/core/generated.ts';
import type { NodeSnapshot } from './snapshot.ts';

type WithEngines = Pick<NodeSnapshot, 'engines'>;

/** Returns the drivers that the agent runs, even if their engines do not respond. */
export function enabledDrivers({ engines }: WithEngines): DriverName[] {
  return driverNames.filter((driver) => engines[driver] !== undefined);
}

/** Returns the enabled driver whose apps have their own network. A node has at most one. */
export function networkDriverOf(snapshot: WithEngines): DriverName | undefined {
  return enabledDrivers(snapshot).find((driver) => abilitiesOf({ driver }).hasOwnNetwork);
}

/** Returns the containers or processes of a driver; empty if it is disabled, or if its engine does not respond. */
export function knownUnits({ engines }: WithEngines, driver: DriverName | undefined): readonly Unit[] {
  const engine = driver && engines[driver];
  return engine?.known ? engine.value : [];
}

/**
 * Returns the reason `engine_lost` if a unit (a container or process) is certainly dead although its engine, such as
 * Docker, does not respond: the kernel has no process of it. Returns undefined in all other cases, including doubt.
 */
export function whyLost(
  { alive, engines, firewall }: NodeSnapshot,
  driver: DriverName,
  unitId: string | undefined,
): Reason | undefined {
  const engine = engines[driver];
  // An engine without a bridge here may run its units on another machine.
  const isEngineLocal = firewall?.lastNetworks?.some(({ bridge }) => bridge !== undefined);
  if (!isEngineLocal || engine?.known !== false || unitId === undefined) return undefined;

  const unitsWithProcess = alive?.[driver];
  if (!unitsWithProcess || unitsWithProcess.has(unitId)) return undefined;
  return reasonOf('engine_lost', { problem: engine.reason, advice: engine.advice });
}
