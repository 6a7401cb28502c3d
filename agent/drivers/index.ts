// The list of drivers: the only module that imports from their folders.
// Guarantees: a driver of the schema does not compile without its entry.
import type { DriverName } from '#model/core/generated.ts';
import { openDockerDriver } from './docker/driver.ts';
import type { Driver, DriverContext, OpenDriver } from './driver.ts';
import { openProcessDriver } from './process/driver.ts';
import { openWasiDriver } from './wasi/driver.ts';

/** Logs and terminals ask in this order. Drivers that depend on another program come last, so that its failure does not affect the others. */
const list: Readonly<Record<DriverName, OpenDriver>> = {
  process: openProcessDriver,
  wasi: openWasiDriver,
  docker: openDockerDriver,
};

/** The drivers of this node. Throws `invalid_config`. */
export function openDrivers(context: DriverContext): Driver[] {
  return Object.values(list).flatMap((open) => open(context) ?? []);
}

export { tryNetwork } from './docker/trial.ts';
