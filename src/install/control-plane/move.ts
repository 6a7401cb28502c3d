// Replaces the embedded store of this machine by an etcd with one member, at the same address.
// Guarantees: no client reaches either store during the copy. One file, etcd's settings, decides which of the two units
// starts, and is written only after the copy was compared. So a failure or a power cut at any moment leaves one
// complete store.
// Callers must: start both units and the controller afterwards, however this ends.
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { chmod, chown, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { etcdPaths, installPaths, installPorts, unitPrograms } from '#model/install/installation.ts';
import { createAuthorities } from '#pki/ca/authority.ts';
import { issueStoreCertificate } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { clientUrl, isHealthy } from '#plan/install/control-plane.ts';
import { storeFilesDir } from '#plan/store/store-tls.ts';
import { diskFiles, makeDirectory } from '#platform/system/files.ts';
import { removeUnit, startUnit } from '#platform/system/release.ts';
import { systemctl } from '#platform/system/systemd.ts';
import { readState } from '#store/etcd/members.ts';
import type { StoreOptions } from '#store/options.ts';
import { insist } from '#install/machine/admin.ts';
import { clearData, hasCompleteStore, setAside } from '#install/store/data-directories.ts';
import { copyBetween } from '#install/store/export-import.ts';
import { etcd, idsOf, settingsOf, withStore, writeCertificates, writeEtcdSettings } from './member-files.ts';
import type { InstallContext } from '#install/context.ts';

const embedded = unitPrograms['photoncloud-chainfire'];

/** Resolves when the first endpoint has a leader. */
export async function untilHealthy(signal: AbortSignal, options: StoreOptions, endpoint: string): Promise<void> {
  await insist(
    signal,
    `the store at ${endpoint}`,
    async () => isHealthy(await readState(options, endpoint)) || undefined,
  );
}

/** Moves the keys from the embedded store into a new etcd on this machine, and then retires the embedded store. */
export function moveStore(context: InstallContext, ip: string): Promise<void> {
  return withStore(context, async ({ access, admin, storeCa }) => {
    if (!(await access.isOn()))
      throw new PhotonError('unsupported', 'the permissions of the store are off', {
        next: advise`Run ${commandFor('secureStore')} first`,
      });
    const settings = settingsOf(context, ip, [ip]);
    await writeCertificates(ip, storeCa);
    // Only enables it, as its settings are missing.
    await startUnit('photoncloud-etcd');
    await systemctl('stop', 'photoncloud-controller', 'photoncloud-chainfire');
    try {
      await copyOffline(admin, settings, storeCa.roots());
    } catch (thrown) {
      await clearData(etcdPaths.data);
      throw thrown;
    }
    await writeEtcdSettings(settings);
    try {
      await startUnit('photoncloud-etcd');
      await untilHealthy(context.signal, admin.connection, clientUrl(ip));
    } catch (thrown) {
      await removeUnit('photoncloud-etcd');
      await rm(etcd.settings);
      throw thrown;
    }
    await retireEmbeddedStore();
  });
}

/**
 * Copies all keys and permissions from the stopped embedded store into etcd's empty data directory. It runs both
 * stores on loopback for that. Until its permissions are on, etcd trusts only a temporary CA that exists in this process.
 */
async function copyOffline(
  { clock, clusterId, connection, signal }: InstallContext,
  settings: Record<string, string>,
  roots: string,
): Promise<void> {
  const now = clock.now();
  const { issuing, root } = createAuthorities({ clusterId, now });
  const { privateKey, privateKeyPem: key } = generateKey();
  const request = {
    clusterId,
    client: { kind: 'controller' },
    publicKey: privateKey,
    now,
    lifetimeMs: 86_400_000,
  } as const;
  const identity = { ca: roots, cert: issueStoreCertificate(issuing, request).certPem + issuing.certPem, key };
  const from = `https://127.0.0.1:${installPorts.storePeers}`;
  const to = clientUrl('127.0.0.1');
  const source: StoreOptions = { endpoints: [from], ...(connection.identity && { identity: connection.identity }) };
  const target: StoreOptions = { endpoints: [to], identity: () => identity };
  const ids = await idsOf(etcd.user);
  const trusted = join(etcdPaths.data, 'ca.crt');
  makeDirectory(etcdPaths.data);
  await diskFiles.write(trusted, root.certPem, 0o644);
  await chown(etcdPaths.data, ids.uid, ids.gid);
  await chmod(etcdPaths.data, 0o700);
  const env = {
    ...settings,
    ETCD_LISTEN_CLIENT_URLS: to,
    ETCD_TRUSTED_CA_FILE: trusted,
    ETCD_INITIAL_CLUSTER_STATE: 'new',
    ETCD_INITIAL_CLUSTER_TOKEN: randomUUID(),
  };
  const flags = ['--data-dir', installPaths.store, '--listen-client-url', from];
  const stores = [
    startStore(`${installPaths.current}/photoncloud-chainfire`, flags, {
      ...(await idsOf(embedded.user)),
      env: { PATH: '/usr/bin:/bin' },
    }),
    startStore(etcdPaths.program, [], { ...ids, env }),
  ];
  const copy = async (): Promise<void> => {
    await Promise.all([untilHealthy(signal, source, from), untilHealthy(signal, target, to)]);
    const { rights } = await copyBetween(source, target, { clock, force: false });
    if (rights !== 'restored') throw new PhotonError('process_failed', 'could not turn on the permissions of etcd');
  };
  try {
    await Promise.race([copy(), ...stores.map(({ ended }) => ended.then((error) => Promise.reject(error)))]);
  } finally {
    await Promise.all(stores.map(({ stop }) => stop()));
  }
  await rm(trusted);
}

/** Starts a store as a child process. When it exits, `ended` resolves with an error that has its last output. */
function startStore(
  program: string,
  args: string[],
  options: { uid: number; gid: number; env: Record<string, string> },
) {
  const child = spawn(program, args, { ...options, stdio: ['ignore', 'ignore', 'pipe'] });
  let output = '';
  child.stderr.on('data', (more: Buffer) => (output = (output + more.toString()).slice(-500)));
  child.on('error', ({ message }) => (output += message));
  const ended = new Promise<PhotonError>((resolve) => {
    child.once('close', () => resolve(new PhotonError('process_failed', `${program} has ended: ${output.trim()}`)));
  });
  const stop = async (): Promise<void> => {
    child.kill();
    await ended;
  };
  return { ended, stop };
}

/** Checks whether this machine has the settings or the data of an embedded store. */
export async function hasEmbeddedStore(): Promise<boolean> {
  return existsSync(embedded.settings) || hasCompleteStore();
}

/**
 * Removes the embedded store's unit, settings and certificate, so that it cannot start again, and keeps its data under
 * another name. Can be repeated.
 */
export async function retireEmbeddedStore(): Promise<void> {
  if (!(await hasEmbeddedStore())) return;
  await removeUnit('photoncloud-chainfire');
  await rm(embedded.settings, { force: true });
  await rm(join(installPaths.store, storeFilesDir), { recursive: true, force: true });
  await setAside(installPaths.store, 'old');
}
