// Finds out whether this machine still has the address of its store. Changes nothing, and needs no store.
import { existsSync } from 'node:fs';
import { isIPv4 } from 'node:net';
import { addressKindOf } from '#model/core/address.ts';
import { unitPrograms, wireguardUnit } from '#model/install/installation.ts';
import type { LostAddress } from '#plan/install/store-address.ts';
import { type ClusterSection, readTable } from '#platform/config.ts';
import { addressTowards, anywhere, isOwnAddress } from '#platform/net/host-subnets.ts';
import { diskFiles } from '#platform/system/files.ts';
import { unitFileOf } from '#platform/system/release.ts';
import { readOwnPlace } from './wireguard.ts';

/** Matches the flag with the address of the embedded store. Its groups are the flag's name and the host. */
export const listenFlag = /(--listen-client-urls?[ =])https:\/\/([^\s,"':]+)[^\s,"']*/;

/** Returns the address of its store that this machine has lost; undefined if it has it, or runs no store. */
export async function findLostAddress(): Promise<LostAddress | undefined> {
  const isMember = existsSync(unitPrograms['photoncloud-etcd'].settings);
  const flags = isMember ? undefined : await diskFiles.read(unitPrograms['photoncloud-chainfire'].settings);
  const controllerFile = unitPrograms['photoncloud-controller'].settings;
  if ((!isMember && flags === undefined) || !existsSync(controllerFile)) return undefined;

  const { endpoints = [] } = ((await readTable(controllerFile))['cluster'] ?? {}) as Partial<ClusterSection>;
  // They differ after an interrupted move.
  const hosts = [URL.parse(endpoints[0] ?? '')?.hostname, listenFlag.exec(flags ?? '')?.[2]];
  for (const address of hosts) {
    if (!address || !isIPv4(address) || addressKindOf(address) !== 'unicast' || (await isOwnAddress(address))) continue;
    return (await isInMesh()) ? undefined : { address, current: await addressTowards(anywhere), isMember };
  }
  return undefined;
}

/** Checks whether the store listens in a WireGuard mesh, where addresses never change. Only root can read its file. */
function isInMesh(): Promise<boolean> {
  return readOwnPlace().then(
    (place) => place !== undefined,
    () => existsSync(unitFileOf(wireguardUnit)),
  );
}
