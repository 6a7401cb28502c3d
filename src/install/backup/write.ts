// Writes the backup of a cluster on a machine with its CA directory, for `cluster backup` and for the controllers.
// Guarantees: the file has one revision of the store, and the master keys that decrypt its secrets.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { unitPrograms } from '#model/install/installation.ts';
import { timestamp } from '#model/core/time.ts';
import { readRecord, readRecords } from '#ops/store/read.ts';
import { loadAuthorities } from '#pki/ca/authority.ts';
import { wholeChainOf } from '#pki/ca/issue.ts';
import { MasterKeyFiles, writeMasterKey } from '#pki/ca/master-keys.ts';
import { readBackupKeys } from '#pki/ca/recovery-file.ts';
import { writePrivateKey } from '#pki/x509/keys.ts';
import { isSealed, keysInUse, neededKeys } from '#plan/secrets/master-keys.ts';
import { readTable } from '#platform/config.ts';
import { readMachineId } from '#platform/system/machine-id.ts';
import { Summing } from '#store/etcd/copy.ts';
import { readMasterKeys } from '#store/secrets/rotation.ts';
import { findAdministrator } from '#install/store/admin.ts';
import type { CaSource } from '#pki/ca/machine-ca.ts';
import { exportLines } from '#install/store/export-format.ts';
import { readStore } from '#install/store/export-import.ts';
import type { InstallContext } from '#install/context.ts';
import { type BackupHead, writeBackupFile } from './backup-file.ts';
import { networkInterfaces } from 'node:os';
import { isInRange, wireguardRangeOf } from '#model/network/wireguard.ts';
import { firstAddressOf } from '#plan/network/wireguard/addresses.ts';
import type { ClusterSection } from '#platform/config.ts';
import { systemClock } from '#platform/time/clock.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { checkClusterFormat } from '#store/format-guard.ts';

/** Full access to the store. */
type Admin = Pick<InstallContext, 'clock' | 'clusterId' | 'connection' | 'store'>;

export const noAccess = (endpoints: readonly string[]): PhotonError =>
  new PhotonError('store_unreachable', 'the store does not respond, or accepts no certificate of this CA', {
    where: endpoints.join(', '),
    next: advise`Run ${commandFor('diagnoseCluster', { topics: ['store'] })}`,
  });

/** Connects to the store with a certificate of the CA, and writes a backup. Throws `store_*`, and as `writeBackup`. */
export async function connectAndWriteBackup(
  { ca_file: caFile, cluster_id: clusterId, endpoints }: ClusterSection,
  ca: CaSource,
  file: string,
): Promise<void> {
  const reach = {
    clock: systemClock,
    clusterId,
    endpoints,
    connection: { endpoints, ...(caFile !== undefined && { caFile }) },
  };
  const { connection } = await findAdministrator(reach, ca);
  if (!connection) throw noAccess(endpoints);
  const store = openEtcd(connection);
  try {
    await checkClusterFormat(store, clusterId);
    await writeBackup({ ...reach, connection, store }, ca, file);
  } finally {
    await store.close();
  }
}

/** Writes a backup to a file. Throws `not_found` without a recovery key, or if a master key is missing. */
export async function writeBackup(admin: Admin, ca: CaSource, file: string): Promise<void> {
  const generations = await loadAuthorities(ca.dir, ca.passphrase);
  const keys = await readBackupKeys(ca.dir);
  if (!keys)
    throw new PhotonError('not_found', 'this cluster has no recovery key', {
      next: advise`Create one: ${commandFor('replaceRecoveryKey')}`,
    });
  // A controller that was installed by hand has its settings elsewhere.
  const settings = await readTable(unitPrograms['photoncloud-controller'].settings).then(
    (table) => table['backup'] as object | undefined,
    () => undefined,
  );
  const head: Omit<BackupHead, 'photoncloud_backup' | 'master_keys'> = {
    cluster_id: admin.clusterId,
    created_at: timestamp(admin.clock.now()),
    machine_id: await readMachineId(),
    authorities: generations.map(({ issuing, root }) => ({
      root: root.certPem,
      issuing: wholeChainOf(issuing),
      key: writePrivateKey(issuing.key),
    })),
    ...(settings && { settings }),
  };
  const wireguard = await placeOfWriter(admin);
  await readStore(admin.connection, async (facts, items) => {
    const whole = {
      photoncloud_backup: facts.photoncloud_export,
      ...head,
      ...(wireguard && { wireguard }),
      master_keys: await masterKeysAt(admin, ca, facts.revision),
    };
    return writeBackupFile(file, keys, whole, exportLines(facts, items, new Summing()));
  });
}

/** Returns where this machine and the nodes are in the WireGuard mesh; undefined without one. */
async function placeOfWriter(admin: Admin): Promise<BackupHead['wireguard']> {
  const range = wireguardRangeOf(await readRecord(admin, 'cluster', []));
  if (range === undefined) return undefined;
  const ownAddresses = Object.values(networkInterfaces()).flatMap((all) => all ?? []);
  const nodes = (await readRecords(admin, 'node')).flatMap(({ ip, machine_id: id }) => (id ? [[id, ip] as const] : []));
  const address = ownAddresses.find((address) => isInRange(range, address.address))?.address ?? firstAddressOf(range);
  return { range, address, nodes: Object.fromEntries(nodes) };
}

/** Returns the master keys of a revision, in PEM. Throws `not_found` if they would not decrypt its secrets. */
async function masterKeysAt(admin: Admin, { dir, passphrase }: CaSource, revision: number): Promise<string[]> {
  const files = new MasterKeyFiles(dir, passphrase);
  const record = (await readMasterKeys(admin, revision))?.record;
  const ids = await files.ids();
  const missing = record && keysInUse(record).find((id) => !isSealed(record, id) && !ids.includes(id));
  if (missing !== undefined)
    throw new PhotonError('not_found', `lacks the master key ${missing}`, {
      where: dir,
      next: advise`See: ${commandFor('clusterStatus')}`,
    });
  const needed = record ? neededKeys(record).filter((id) => ids.includes(id)) : ids;
  return Promise.all(needed.map(async (id) => writeMasterKey(await files.read(id))));
}
