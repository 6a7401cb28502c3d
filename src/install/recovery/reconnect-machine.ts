// machine reconnect: points the programs of this machine at the address of the cluster's first machine.
// Guarantees: changes nothing on a machine of another cluster, stops no app, and deletes no store.
import { existsSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import {
  etcdPaths,
  installPaths,
  installPorts,
  type UnitProgram,
  unitProgramNames,
  unitPrograms,
} from '#model/install/installation.ts';
import { type AgentPaths, defaultConfigFile, pathsOf } from '#model/nodes/node-files.ts';
import { machineCa } from '#pki/ca/machine-ca.ts';
import { clientUrl } from '#plan/install/control-plane.ts';
import type { DesiredState } from '#plan/apps/instances/remembered.ts';
import type { NodeState } from '#plan/install/recovery/restore.ts';
import { storeFiles, storeFilesDir } from '#plan/store/store-tls.ts';
import { type ClusterSection, readTable } from '#platform/config.ts';
import { isOwnAddress } from '#platform/net/host-subnets.ts';
import { diskFiles } from '#platform/system/files.ts';
import { removeUnit, startUnit } from '#platform/system/release.ts';
import { testHandshake } from '#store/etcd/tls-handshake.ts';
import { StoreCa } from '#install/store/certificates.ts';
import { writeMemberCertificate } from '#install/store/members.ts';
import { asUser, findLocalUsers } from '#install/machine/access.ts';
import { setAside } from '#install/store/data-directories.ts';
import type { InstallHost } from '#install/context.ts';
import { listenFlag } from '#install/machine/store-address.ts';
import { askReadiness } from '#install/machine/readiness.ts';
import { changeSettings } from '#install/machine/settings.ts';
import { apiInMesh } from '#plan/install/wireguard.ts';
import { dialFirst, knowsPeer, readOwnPlace } from '#install/machine/wireguard.ts';
import type { Peer } from '#model/core/generated.ts';

const [store, etcd, controller, agent] = [
  'photoncloud-chainfire',
  'photoncloud-etcd',
  'photoncloud-controller',
  'photoncloud-agent',
] as const;
const isConfigured = (program: UnitProgram): boolean => existsSync(unitPrograms[program].settings);

/**
 * Points this machine's programs at the store at `ip`, restarts them, and prints its node id and running instances as
 * JSON. `isFirst`: this machine runs that store. `peer`: the store's machine in the WireGuard mesh, if there is one.
 */
export async function reconnectMachine(
  { terminal }: InstallHost,
  clusterId: string,
  ip: string,
  { isFirst, peer }: { isFirst: boolean; peer: Peer | undefined },
): Promise<number> {
  const { cluster, data_dir: dataDir, node } = await readTable(defaultConfigFile);
  if ((cluster as ClusterSection).cluster_id !== clusterId)
    throw new PhotonError('invalid_argument', `this machine is no node of the cluster ${clusterId}`);
  const paths = pathsOf(String(dataDir));
  // In a mesh, the restored store has the address of the lost one, and only its key differs.
  const hasNewKey = peer !== undefined && !(await knowsPeer(peer));
  if (!isFirst) await refuseWorkingNode((cluster as ClusterSection).endpoints, hasNewKey ? undefined : ip);
  if (peer) await dialFirst(peer);
  await (isFirst ? moveStore(clusterId, ip) : leaveControlPlane(ip));
  await pointSettings(clusterId, ip, isFirst);
  // Always: a previous run may have ended after it changed the files.
  for (const program of unitProgramNames.filter(isConfigured)) await startUnit(program, 'restart');
  const state: NodeState = { node_id: (node as { node_id: string }).node_id, workloads: await readWorkloads(paths) };
  terminal.out(`${JSON.stringify(state)}\n`);
  return exitCodes.done;
}

/**
 * Throws if the node still follows a working store: a restore that was only a practice must not take it from the real
 * cluster.
 */
async function refuseWorkingNode(endpoints: readonly string[], ip: string | undefined): Promise<void> {
  if ((ip !== undefined && endpoints.includes(clientUrl(ip))) || (await askReadiness(agent)) !== undefined) return;
  // A working store refuses a client without a certificate.
  for (const endpoint of endpoints)
    if ((await testHandshake(endpoint, {})).answer === 'refused')
      throw new PhotonError('conflict', `this node still follows the store at ${endpoint}, which works`, {
        next: 'If the restored cluster is to replace it, stop that store first',
      });
}

/** Gives the embedded store a certificate for this address, and lets it listen there from its next start on. */
export async function moveStore(clusterId: string, ip: string): Promise<void> {
  if (!isConfigured(store))
    throw new PhotonError('unsupported', 'this machine does not run the embedded store', {
      next: 'Name the first machine with --ip. With etcd, replace the member: docs/guides/control-plane.md',
    });
  if (((await readOwnPlace())?.address ?? ip) !== ip)
    throw new PhotonError('invalid_argument', `${ip} is not the address of this machine in the WireGuard mesh`, {
      next: 'Omit --ip. If the address outside the mesh has changed: docs/guides/sites.md#change-an-address',
    });
  if (!(await isOwnAddress(ip))) throw new PhotonError('invalid_argument', `${ip} is no address of this machine`);
  const tls = join(installPaths.store, storeFilesDir);
  const storeCa = await StoreCa.open(await machineCa(), clusterId, Date.now());
  await asUser(await stat(installPaths.store), async () => {
    storeCa.signLike((await diskFiles.read(join(tls, storeFiles.cert))) ?? '');
    await writeMemberCertificate(tls, ip, storeCa);
  });
  await pointStore(ip);
}

/** Names the address in the settings of the embedded store, if this machine has them. */
export async function pointStore(ip: string): Promise<void> {
  const { settings } = unitPrograms[store];
  const flags = await diskFiles.read(settings);
  if (flags !== undefined) await diskFiles.write(settings, flags.replace(listenFlag, `$1${clientUrl(ip)}`), 0o644);
}

/**
 * Sets aside this machine's store, which is from before the restore and must not serve nodes again. The first machine
 * has the only one.
 */
async function leaveControlPlane(ip: string): Promise<void> {
  if ((await isOwnAddress(ip)) || (await testHandshake(clientUrl(ip), {})).answer !== 'refused')
    throw new PhotonError('store_unreachable', `this machine reaches no store of another machine at ${clientUrl(ip)}`, {
      next: 'Check the address and the firewalls',
    });
  if (!isConfigured(store) && !isConfigured(etcd)) return;
  const programs = [controller, etcd, store];
  for (const program of programs) await removeUnit(program);
  for (const path of [installPaths.store, etcdPaths.data, ...programs.map((program) => unitPrograms[program].settings)])
    await setAside(path, 'before-restore');
}

/** Names the address in the settings of the local operators, the agent and, last, the controller. Restarts nothing. */
export async function pointSettings(clusterId: string, ip: string, isFirst: boolean): Promise<void> {
  const cluster = { endpoints: [clientUrl(ip)] };
  const api = `${ip}:${installPorts.controller}`;
  await changeSettings(installPaths.config, clusterId, { cluster });
  // A user's broken file must not keep the cluster down.
  for (const { user } of await findLocalUsers(clusterId))
    for (const name of ['config.toml', `${clusterId}.toml`])
      await asUser(user, () => changeSettings(join(user.dir, name), clusterId, { cluster })).catch(() => undefined);

  if (isConfigured(agent)) {
    await changeSettings(defaultConfigFile, clusterId, { cluster, controller: { api: [`https://${api}`] } });
    // The agent prefers the addresses that it has learned.
    const paths = pathsOf(String((await readTable(defaultConfigFile))['data_dir']));
    for (const file of [paths.storePlace, paths.controllers]) await diskFiles.remove(file);
  }

  const place = await readOwnPlace();
  const own = place ? apiInMesh(place) : { listen: api };
  await changeSettings(unitPrograms[controller].settings, clusterId, { cluster, ...(isFirst && { api: own }) });
}

/** Returns the agent's last desired state; undefined if it has saved none. Throws if that is unreadable. */
export async function readDesiredState(paths: AgentPaths): Promise<DesiredState | undefined> {
  const text = await diskFiles.read(paths.desired);
  return text === undefined ? undefined : (JSON.parse(text) as { desired: DesiredState }).desired;
}

/** Returns what the agent runs, by its last desired state. Throws if that is unreadable. */
async function readWorkloads(paths: AgentPaths): Promise<NodeState['workloads']> {
  const { assignments = [] } = (await readDesiredState(paths)) ?? {};
  return assignments
    .filter(({ desired }) => desired === 'running')
    .map(({ instance_id, revision, service }) => ({
      service,
      instance_id,
      ...(revision !== undefined && { revision }),
    }));
}
