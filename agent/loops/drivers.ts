// The list of drivers: the only module that imports from their folders.
// Guarantees: a driver of the schema does not compile without its entry.
import type { DriverName } from '#model/core/generated.ts';
import { openDockerDriver } from '#agent/drivers/docker/driver.ts';
import type { Driver, DriverContext, OpenDriver } from '#agent/core/driver.ts';
import { openProcessDriver } from '#agent/drivers/process/driver.ts';
import { openWasiDriver } from '#agent/drivers/wasi/driver.ts';

/**
 * Logs and terminals ask in this order. Drivers that depend on another program come last, so that its failure does not
 * affect the others.
 */
const list: Readonly<Record<DriverName, OpenDriver>> = {
  process: openProcessDriver,
  wasi: openWasiDriver,
  docker: openDockerDriver,
};

/** Opens the drivers of this node. Throws `invalid_config`. */
export function openDrivers(context: DriverContext): Driver[] {
  return Object.values(list).flatMap((open) => open(context) ?? []);
}

export { tryNetwork } from '#agent/drivers/docker/trial.ts';
