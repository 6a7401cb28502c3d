// photoncloud-agent clean, for `photoncloud-ctl node uninstall`: removes what a stopped agent has left on its machine.
// Guarantees: touches only what belongs to this node. The firewall protects apps until they have ended. Volumes stay
// unless named, and always if the cluster did not create them, or another container has them.
import { existsSync } from 'node:fs';
import { asPhotonError } from '#model/core/errors.ts';
import { defaultServiceRange } from '#model/network/service-range.ts';
import { hostsAfter } from '#plan/network/firewall/hosts-file.ts';
import { tableOf } from '#plan/network/firewall/table-names.ts';
import { pullTableOf } from '#plan/network/nftables/pulls.ts';
import type { Engine } from '#platform/ports.ts';
import { silentLog } from '#platform/silent-log.ts';
import { diskFiles } from '#platform/system/files.ts';
import { listTable, removeTable } from '#platform/system/nftables.ts';
import { StateFiles } from '#platform/system/state-files.ts';
import { hasSystemd } from '#platform/system/systemd.ts';
import { systemClock } from '#platform/time/clock.ts';
import { type AgentConfig, pathsOf } from '#agent/config/config.ts';
import { enginesOf, listEngines } from '#agent/core/engines.ts';
import { openDrivers } from '#agent/loops/drivers.ts';
import { createFirewall } from '#agent/network/firewall/nft.ts';
import { Deadlines } from './processes/deadlines.ts';
import { LocalStarter } from './processes/supervisor.ts';
import { openMemoryFiles } from '#agent/secrets/memory-directory.ts';
import { removeWireguard } from '#platform/system/wireguard.ts';

/** Time for a database to save its data. */
const appStopS = 60;
const ownStopS = 2;

/**
 * Removes what the agent has left: apps, networks, its own daemons, secrets, firewall rules and WireGuard. With
 * `volumes`, also deletes those that this node has created, and says which of them stay.
 */
export async function clean(
  config: AgentConfig,
  { volumes }: { volumes: boolean },
  say: (line: string) => void,
): Promise<void> {
  const clock = systemClock;
  const log = silentLog;
  const files = new StateFiles(diskFiles, log, () => clock.now());
  const starter = new LocalStarter({ dataDir: config.data_dir, clock, files });
  await starter.endForgotten();
  const engines = listEngines(enginesOf(openDrivers({ config, clock, log, files, starter })));
  const results = await Promise.allSettled(engines.map((engine) => emptyEngine(engine, volumes, say)));
  // The sidecar, Caddy and keepalived.
  for (const { spec } of await starter.list()) {
    await starter.stop(spec.name, 'SIGTERM', ownStopS);
    await starter.remove(spec.name);
  }
  for (const result of results) if (result.status === 'rejected') throw result.reason;
  const deadlines = new Deadlines(config.data_dir, hasSystemd());
  for (const name of deadlines.list()) await deadlines.disarm(name);
  const memory = openMemoryFiles(config.data_dir);
  const { secrets, secretsKey } = pathsOf(config.data_dir);
  await Promise.all([memory.remove(memory.root), files.remove(secrets), files.remove(secretsKey)]);
  if (config.mesh.enabled && config.mesh.packet_filter)
    await removeRules(tableOf(config.cluster.cluster_id, config.node.node_id));
  if (existsSync(pathsOf(config.data_dir).wireguard)) await removeWireguard();
}

/** Removes all units and networks of an engine, and with `withVolumes` its volumes too. */
async function emptyEngine(engine: Engine, withVolumes: boolean, say: (line: string) => void): Promise<void> {
  const units = await engine.list();
  await Promise.all(units.map(({ id }) => engine.stop(id, undefined, appStopS)));
  for (const { id } of units) await engine.remove(id);
  for (const { name } of (await engine.networks?.list()) ?? []) await engine.networks?.remove(name);
  if (!withVolumes) return;
  for (const { name } of (await engine.volumes?.list(new Set())) ?? [])
    await engine.volumes?.remove(name).catch((thrown: unknown) => {
      if (asPhotonError(thrown).code !== 'conflict') throw thrown;
      say(`The volume ${name} stays, because a container of another program uses it.`);
    });
}

/** Removes this node's entries from /etc/hosts, and its nftables tables. */
async function removeRules(table: string): Promise<void> {
  const filter = createFirewall(table);
  const hosts = await filter.readHosts();
  if (hostsAfter(hosts, table, []) !== hosts) await filter.writeHosts(hostsAfter(hosts, table, []));
  await removeTable(pullTableOf(table));
  const listed = await listTable(table);
  // The store may be unreachable, so the kernel names the range of services.
  if (listed) await filter.remove(listed.range ?? defaultServiceRange);
}
