// Observes which release the programs of this machine run, and whether they are ready. Changes nothing.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { ClusterMeta } from '#model/core/generated.ts';
import { installPorts, type UnitProgram, unitPrograms } from '#model/install/installation.ts';
import { defaultConfigFile, pathsOf } from '#model/nodes/node-files.ts';
import type { DesiredState } from '#plan/apps/instances/remembered.ts';
import { type HealthSection, readTable } from '#platform/config.ts';
import { parseListen } from '#platform/net/health-server.ts';
import { exchange } from '#platform/net/http-request.ts';
import type { ObservedProcess } from '#platform/ports.ts';
import { diskFiles } from '#platform/system/files.ts';
import { isAlive } from '#platform/system/procfs.ts';
import { currentRelease, type Release, releaseOfProcess } from '#platform/system/release.ts';
import { readUnitState, systemctl } from '#platform/system/systemd.ts';
import { visible } from '#platform/terminal.ts';
import { oldestFormat } from '#model/store/format.ts';
import { parseJson } from '#model/core/json.ts';

/** The store has no such page by default: the others are ready only if it answers. */
const healthPorts: Partial<Record<UnitProgram, number>> = {
  'photoncloud-controller': installPorts.controllerHealth,
  'photoncloud-agent': installPorts.agentHealth,
};

/** Returns the main process of a unit; 0 if it has none. */
export async function mainPidOf(unit: string): Promise<number> {
  return Number(await systemctl('show', '--value', '--property=MainPID', unit));
}

/** Checks whether a unit is not active, or runs a program of another release than the current one. */
export async function isOutdated(program: UnitProgram): Promise<boolean> {
  if (!(await readUnitState(program)).isActive) return true;
  const id = await releaseOfProcess(await mainPidOf(program));
  return id !== undefined && id !== (await currentRelease())?.id;
}

/** Returns why a program is not ready; undefined if all are, and the sidecars have been replaced. */
export async function whyUnready(release: Release, programs: readonly UnitProgram[]): Promise<string | undefined> {
  for (const program of programs) {
    const problem = await askReadiness(program);
    if (problem !== undefined) return `${program}: ${problem}`;
  }
  return programs.includes('photoncloud-agent') ? whySidecarsPending(release) : undefined;
}

/** Returns why a program is not ready; undefined if it is. */
export async function askReadiness(program: UnitProgram): Promise<string | undefined> {
  const byDefault = healthPorts[program];
  if (byDefault === undefined) return undefined;
  const health = (await readTable(unitPrograms[program].settings))['health'] as Partial<HealthSection> | undefined;
  const address = parseListen(health?.listen ?? `127.0.0.1:${byDefault}`);
  return exchange({ ...address, path: '/readyz' }, { timeoutMs: 5000, maxAnswerBytes: 4096 }).then(
    ({ status, text }) => {
      if (status === 503) return visible(text.trim());
      // Some programs answer 200 at every path.
      return status === 200 && text === 'ok\n'
        ? undefined
        : `another program has port ${address.port}: free it, or change health.listen`;
    },
    (thrown: Error) => `/readyz does not respond: ${thrown.message}`,
  );
}

/** Returns the paths of this machine's agent; undefined without one. */
export async function agentPaths(): Promise<ReturnType<typeof pathsOf> | undefined> {
  const { data_dir: dataDir } = existsSync(defaultConfigFile) ? await readTable(defaultConfigFile) : {};
  return typeof dataDir === 'string' ? pathsOf(dataDir) : undefined;
}

/** Reads a state file. As for the agent, an unreadable one counts as missing. */
async function readState<T>(file: string): Promise<T | undefined> {
  return parseJson(await diskFiles.read(file).catch(() => undefined)) as T | undefined;
}

type ProcessState = Partial<Pick<ObservedProcess, 'pid' | 'spec' | 'startTime'>>;

/** Returns why the sidecars of this machine do not run this release yet, or undefined if they do. */
async function whySidecarsPending({ id }: Release): Promise<string | undefined> {
  const dir = (await agentPaths())?.processes;
  if (dir === undefined) return undefined;
  for (const name of (await diskFiles.list(dir)).filter((file) => file.endsWith('.json'))) {
    const { pid = 0, spec, startTime = '' } = (await readState<ProcessState>(join(dir, name))) ?? {};
    if (spec?.labels?.['role'] !== 'sidecar') continue;
    // The state has no pid while a sidecar takes over.
    if (!isAlive(pid, startTime)) return 'the sidecar has not started yet';
    // `mesh.command` may name a program of no release.
    if (((await releaseOfProcess(pid)) ?? id) !== id) return 'the sidecar has not been replaced yet';
  }
  return undefined;
}

/**
 * Returns the format of the cluster, as the agent has last seen it. It cannot have risen since: that needs all agents.
 */
export async function knownFormat(): Promise<number | undefined> {
  const paths = await agentPaths();
  const known = paths && (await readState<{ format?: number; meta?: { format?: number } }>(paths.store));
  return known?.format ?? (known?.meta && (known.meta.format ?? oldestFormat));
}

/** What the flags of `install` have decided. `ingressId`: the id of this node, if it has the role ingress. */
export interface KnownSettings {
  meta?: ClusterMeta | undefined;
  ingressId?: string | undefined;
}

/**
 * Returns the cluster's record as the agent has last saved it, and this node's id if it serves routes. Returns an empty
 * object if the agent has saved nothing.
 */
export async function knownSettings(): Promise<KnownSettings> {
  const paths = await agentPaths();
  const saved = paths && (await readState<{ desired: DesiredState }>(paths.desired));
  if (!saved) return {};
  const { node_id: nodeId } = (await readTable(defaultConfigFile))['node'] as { node_id: string };
  return { meta: (await readState<KnownSettings>(paths.store))?.meta, ingressId: saved.desired.table && nodeId };
}
