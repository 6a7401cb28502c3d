// Finds the data that deleted services of a stack leave, whose passwords its secrets and variables may be. Pure.
// Guarantees: data counts as the stack's unless records show that it belongs only to a stack with a longer name.
import type { Service, Stack, Volume } from '#model/core/generated.ts';
import { networkVolumes } from '#model/volumes/mounts.ts';
import { stackInName } from './claims.ts';

/** A volume record. An invalid one has only the ids of its key. */
export type Slot = Pick<Volume, 'service' | 'slot'> & Partial<Pick<Volume, 'origins' | 'sources'>>;

/** The slots with data, and the deleted services that may have more. */
export interface KeptData {
  slots: Slot[];
  services: string[];
  /** The network volumes of services that no longer exist. The cluster cannot see whether they still have data. */
  networkVolumes: string[];
}

interface DataFacts {
  deleted: readonly Service[];
  /** The services in the stack's kept deployments. */
  deployed: readonly Service[];
  /** The names of the services that are not deleted. */
  existing: readonly string[];
  slots: readonly Slot[];
  stacks: readonly Stack[];
}

/**
 * Returns the data that stays after services of a stack are deleted: the stack's slots and network volumes whose
 * service no longer exists, and the deleted services that may have other data.
 */
export function keptData(stack: string, { deleted, deployed, existing, slots, stacks }: DataFacts): KeptData {
  const isOwn = (slot: Slot): boolean => {
    if (deleted.some(({ name }) => name === slot.service)) return true;
    const owners = stacksOf(slot, stacks);
    // A name such as `shop-eu-db` fits the stacks `shop` and `shop-eu`.
    return (
      slot.service.startsWith(`${stack}-`) &&
      (owners.includes(stack) || !owners.some((owner) => owner.length > stack.length))
    );
  };
  // Neither a network volume nor a database on a shared server has a volume record.
  const withData = deleted.filter(
    ({ databases = [], run }) => databases.length > 0 || run?.volumes?.some((volume) => !volume.read_only),
  );
  const onNetwork = deployed.filter(({ name }) => !existing.includes(name)).flatMap(({ run }) => networkVolumes(run));
  return {
    slots: slots.filter((slot) => !existing.includes(slot.service) && isOwn(slot)),
    services: withData.map(({ name }) => name),
    networkVolumes: [...new Set(onNetwork.map(({ source }) => source))],
  };
}

/** Returns the stacks that a slot's volumes, paths or history name. Its record has no stack. */
function stacksOf({ origins = {}, service, sources = [] }: Slot, stacks: readonly Stack[]): string[] {
  const named = [
    ...sources.flatMap((source) => stackInName(source) ?? []),
    ...Object.keys(origins).map((origin) => origin.split(':')[0] ?? ''),
    ...stacks
      .filter(({ deployments }) => deployments?.some(({ services }) => services?.includes(service)))
      .map(({ stack }) => stack),
  ];
  return named.filter((stack) => service.startsWith(`${stack}-`));
}
