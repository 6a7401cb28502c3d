// The engines of a node's enabled drivers.
// Guarantees: at most one of them has images, one networks and one volumes, because the agent knows each of those by
// its name alone.
import { driverNames } from '#model/core/drivers.ts';
import type { IdRemap } from '#plan/volumes/id-remap.ts';
import type { DriverName } from '#model/core/generated.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Engine } from '#platform/ports.ts';

/** By driver; absent if it is disabled. */
export type Engines = Readonly<Partial<Record<DriverName, Engine>>>;

const stores = ['images', 'networks', 'volumes'] as const;

/** Collects the engines of these drivers. Throws `invalid_config` if two of them have images, networks or volumes. */
export function enginesOf(drivers: readonly { engine: Engine | undefined }[]): Engines {
  const engines = drivers.flatMap(({ engine }) => engine ?? []);
  for (const store of stores) {
    const names = engines.filter((engine) => engine[store]).map(({ driver }) => driver);
    if (names.length > 1)
      throw new PhotonError(
        'invalid_config',
        `the drivers ${names.join(' and ')} have ${store}, and a node can run only one of them`,
        {
          next: `Set ${names[0]}.enabled = false in the agent's configuration`,
        },
      );
  }
  return Object.fromEntries(engines.map((engine) => [engine.driver, engine]));
}

/** Returns the engines in the order of the table of drivers. */
export function listEngines(engines: Engines): Engine[] {
  return driverNames.flatMap((driver) => engines[driver] ?? []);
}

/** Asks for the ids that containers have on this machine; undefined if those are their own. Throws engine_*. */
export type ReadIdRemap = () => Promise<IdRemap | undefined>;

export function idRemapReader(engines: Engines): ReadIdRemap {
  const engine = listEngines(engines).find((candidate) => 'readIdRemap' in candidate);
  return async () => engine?.readIdRemap?.();
}

/** Returns the node's images, networks or volumes; undefined if no enabled driver has them. */
export function storeOf<Store extends (typeof stores)[number]>(
  engines: Engines,
  store: Store,
): Engine[Store] | undefined {
  return listEngines(engines).find((engine) => engine[store])?.[store];
}
