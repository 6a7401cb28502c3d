// The engine of the driver process: runs units as detached processes, or as transient units of systemd.
// Guarantees: created units are saved on disk. The next agent finds running ones by pid and start time. If a unit's
// file is lost, its process is still listed, but only a new unit can start. `HOST` and `PORT` tell the app where to
// listen. Fields that only containers support are refused, not ignored.
import { defaultStopSignal } from '#model/apps/run.ts';
import { join } from 'node:path';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { secretsDirectory } from '#model/secrets/secrets.ts';
import { appProcessPrefix } from '#model/apps/unit-names.ts';
import type {
  Engine,
  ObservedProcess,
  Output,
  ProcessSpec,
  ProcessStarter,
  Unit,
  UnitLabels,
  UnitSpec,
} from '#platform/ports.ts';
import type { CheckFailure } from '#plan/core/unit.ts';
import { readSecretEnv } from '#agent/grants/env-file.ts';
import { checkPortFree } from '#agent/network/free-port.ts';
import { type Ceiling, checkMounted } from '#agent/grants/host-paths.ts';
import type { StateFiles } from '#platform/system/state-files.ts';
import { resolveUser } from '#agent/processes/users.ts';
import type { UidRange } from '#plan/core/node/firewall-rules.ts';

/** The node, and what starts its processes. */
export interface ProcessEngineOptions {
  clusterId: string;
  nodeId: string;
  /** Created units are saved in `{dataDir}/units`. */
  dataDir: string;
  starter: ProcessStarter;
  files: StateFiles;
  ceiling?: Ceiling;
  /** The users that the agent chooses. Their units get the sandbox of systemd. */
  ownUids?: UidRange;
  /**
   * Checks the volumes before each start, and returns the spec to start. Default: checks that their file systems are
   * mounted.
   */
  checkVolumes?: (spec: UnitSpec) => Promise<UnitSpec>;
  /** Default: binds the port. Fails with `port_taken`. */
  checkPort?: (publish: { addr: string; port: number }) => Promise<void>;
}

/** The id of a unit that has no process yet. */
const createdPrefix = 'created:';
const removeTimeoutS = 10;

interface Stored {
  labels: UnitLabels;
  /** Undefined if its file is lost. */
  spec: UnitSpec | undefined;
  process: ObservedProcess | undefined;
}

/** The engine, which has no images, networks or volumes. */
export class ProcessEngine implements Engine {
  readonly driver = 'process';
  readonly title = 'the process engine';
  readonly #options: ProcessEngineOptions;
  readonly #starter: ProcessStarter;
  readonly #files: StateFiles;
  /** Errors of failed starts, by instance. */
  readonly #errors = new Map<string, string>();

  constructor(options: ProcessEngineOptions) {
    this.#options = options;
    this.#starter = options.starter;
    this.#files = options.files;
  }

  /**
   * Reports no missing limits: if limits can't be set, processes with limits do not start, and their instances report
   * it.
   */
  info(): Promise<{ version: string; liveRestore: boolean; missingLimits: string[] }> {
    return Promise.resolve({ version: process.version, liveRestore: true, missingLimits: [] });
  }

  async list(): Promise<Unit[]> {
    return (await this.#stored()).map((stored) => this.#unit(stored));
  }

  /** Saves the spec of a unit without starting it, and returns its id. An existing unit of the instance stays. */
  async create(spec: UnitSpec): Promise<string> {
    refuseUnsupported(spec);
    const { instance, cluster, node } = spec.labels;
    const { clusterId, nodeId } = this.#options;
    if (cluster !== clusterId || node !== nodeId) {
      throw new PhotonError('internal', `unit of ${cluster}/${node} given to the engine of ${clusterId}/${nodeId}`);
    }
    const existing = (await this.#stored()).find((stored) => stored.labels.instance === instance);
    if (existing) return idOf(existing);
    await this.#files.write(this.#file(instance), JSON.stringify(spec), 0o600);
    return `${createdPrefix}${instance}`;
  }

  /** Starts the process of a unit unless it runs. A failure is kept, so that the unit reports it. */
  async start(id: string): Promise<void> {
    const found = await this.#find(id);
    if (!found) throw new PhotonError('process_failed', `could not start unit ${id}: it no longer exists`);
    if (found.process?.state === 'running') return;
    const { spec } = found;
    const { instance } = found.labels;
    try {
      if (!spec)
        throw new PhotonError('unit_broken', 'could not start the process: the file with its command is missing', {
          where: this.#file(instance),
        });
      for (const port of [spec.publish ?? [], spec.publishExtra ?? []].flat())
        await (this.#options.checkPort ?? checkCanListen)(port);
      const secretEnv = await readSecretEnv(spec, this.#files, this.#options.ceiling);
      const checked = await (this.#options.checkVolumes ?? checkVolumesMounted)(spec);
      await this.#starter.start(await processSpec(checked, this.#options.ownUids), secretEnv);
      this.#errors.delete(instance);
    } catch (error) {
      this.#errors.set(instance, asPhotonError(error).explain());
      throw error;
    }
  }

  async signal(id: string, signal: string): Promise<void> {
    const found = await this.#find(id);
    if (found?.process?.state === 'running') await this.#starter.signal(found.process.name, signal);
  }

  async stop(id: string, signal: string | undefined, timeoutS: number): Promise<void> {
    const found = await this.#find(id);
    if (found?.process) await this.#starter.stop(found.process.name, signal ?? defaultStopSignal, timeoutS);
  }

  async remove(id: string): Promise<void> {
    const found = await this.#find(id);
    if (!found) return;
    if (found.process) {
      if (found.process.state === 'running') await this.#starter.stop(found.process.name, 'SIGTERM', removeTimeoutS);
      await this.#starter.remove(found.process.name);
    }
    this.#errors.delete(found.labels.instance);
    await this.#files.remove(this.#file(found.labels.instance));
  }

  async output(id: string): Promise<Output> {
    const found = await this.#find(id);
    return found?.process ? this.#starter.output(found.process.name) : { text: '', cut: false };
  }

  /** Runs a health command with the user and environment of an instance's process. Returns undefined if it passes. */
  async check(instance: string, command: readonly string[], timeoutMs: number): Promise<CheckFailure | undefined> {
    const spec = await this.#files.readAs(this.#file(instance), parseUnit);
    if (!spec)
      throw new PhotonError('unit_broken', 'the file with the settings of the process is missing', {
        where: this.#file(instance),
      });
    const secretEnv = await readSecretEnv(spec, this.#files, this.#options.ceiling);
    return this.#starter.check(await processSpec(spec), command, timeoutMs, secretEnv);
  }

  subscribe(onChange: (instance?: string) => void): { cancel(): void } {
    return this.#starter.subscribe((name) => {
      if (name.startsWith(appProcessPrefix)) onChange(name.slice(appProcessPrefix.length));
    });
  }

  #file(instance: string): string {
    return join(this.#options.dataDir, 'units', `${instance}.json`);
  }

  /** Lists this node's units: those with a saved spec, and processes of apps whose spec is missing. */
  async #stored(): Promise<Stored[]> {
    const { clusterId, nodeId, dataDir } = this.#options;
    const processes = new Map((await this.#starter.list()).map((process) => [process.name, process]));
    const found: Stored[] = [];
    for (const file of (await this.#files.list(join(dataDir, 'units')))
      .filter((name) => name.endsWith('.json'))
      .sort()) {
      const spec = await this.#files.readAs(join(dataDir, 'units', file), parseUnit);
      if (!spec) continue;
      const name = appProcessPrefix + spec.labels.instance;
      found.push({ labels: spec.labels, spec, process: processes.get(name) });
      processes.delete(name);
    }
    for (const process of processes.values()) {
      const labels = process.name.startsWith(appProcessPrefix) ? asLabels(process.spec.labels) : undefined;
      if (labels) found.push({ labels, spec: undefined, process });
    }
    return found.filter(({ labels }) => labels.cluster === clusterId && labels.node === nodeId);
  }

  /** Accepts the id from `create`, and the id that the unit has since its start. */
  async #find(id: string): Promise<Stored | undefined> {
    return (await this.#stored()).find(
      (stored) => idOf(stored) === id || `${createdPrefix}${stored.labels.instance}` === id,
    );
  }

  /** Converts a stored process to a unit. It counts as `created` until it was started. */
  #unit(stored: Stored): Unit {
    const { labels, process } = stored;
    const error = this.#errors.get(labels.instance);
    if (!process) return { id: idOf(stored), labels, state: 'created', ...(error === undefined ? {} : { error }) };
    const { state, startedAt, endedAt, exitCode, oomKills, pid, spec } = process;
    return {
      id: idOf(stored),
      labels,
      state,
      startedAt,
      ...(spec.uid === undefined ? {} : { uid: spec.uid }),
      ...(state === 'running' && { pid }),
      ...(oomKills !== undefined && { oomKills }),
      ...(endedAt === undefined ? {} : { endedAt }),
      ...(exitCode === undefined ? {} : { exitCode }),
      ...(error === undefined ? {} : { error }),
    };
  }
}

function idOf(stored: Stored): string {
  const { process, labels } = stored;
  return process ? `${process.pid}:${process.startTime}` : `${createdPrefix}${labels.instance}`;
}

function asLabels(labels: Partial<UnitLabels> | undefined): UnitLabels | undefined {
  const { cluster, node, service, instance, revision } = labels ?? {};
  if (cluster === undefined || node === undefined || service === undefined || instance === undefined) return undefined;
  return { cluster, node, service, instance, revision: revision ?? '' };
}

function parseUnit(text: string): UnitSpec | undefined {
  const spec = JSON.parse(text) as Partial<UnitSpec> | null;
  return asLabels(spec?.labels) && spec?.env && spec.sandbox ? (spec as UnitSpec) : undefined;
}

/** Throws `process_failed` if a spec has a setting that only a container can have. */
function refuseUnsupported(spec: UnitSpec): void {
  const refuse = (field: string, why: string): never => {
    throw new PhotonError('process_failed', `${field}: ${why}`, {
      where: `instance ${spec.labels.instance}`,
      next: 'Correct it, or run the service with the driver docker',
    });
  };
  if (!spec.command?.length) refuse('run.command', 'a process needs a command');
  if (spec.sandbox.readOnlyRoot) refuse('run.sandbox.read_only_root', "a process uses the node's root file system");
  if (spec.sandbox.capAdd.length > 0) refuse('run.sandbox.cap_add', 'only containers get capabilities');
  for (const { target } of spec.secrets?.mounts ?? [])
    if (target !== secretsDirectory)
      refuse(`run.secrets at ${target}`, 'a process finds its secrets in one directory, so a target must be relative');
  for (const { source, target } of spec.volumes) {
    if (source !== target)
      refuse(
        `${source} at ${target}`,
        'a process uses the files of its node directly, so source and target must be the same path',
      );
  }
}

async function checkVolumesMounted(spec: UnitSpec): Promise<UnitSpec> {
  for (const { source } of spec.volumes) await checkMounted({ field: 'volumes', path: source });
  return spec;
}

/** Converts the spec of a unit to that of a process, with its user and its environment. */
async function processSpec(spec: UnitSpec, ownUids?: UidRange): Promise<ProcessSpec> {
  const secretFilesDirectory = spec.secrets?.mounts[0]?.source;
  const user = spec.user === undefined ? undefined : await resolveUser(spec.user);
  const [command = '', ...rest] = spec.command ?? [];
  return {
    name: appProcessPrefix + spec.labels.instance,
    command,
    args: [...rest, ...(spec.args ?? [])],
    env: {
      // Programs that read the credentials of systemd find the files there. A copy by systemd would not get new
      // versions.
      ...(secretFilesDirectory !== undefined && { CREDENTIALS_DIRECTORY: secretFilesDirectory }),
      ...spec.env,
      ...(spec.publish ? { PORT: String(spec.publish.port) } : {}),
      ...(secretFilesDirectory !== undefined && { PHOTONCLOUD_SECRETS: secretFilesDirectory }),
    },
    ...(spec.secrets && { secretVariables: spec.secrets.variables }),
    labels: { ...spec.labels },
    isApp: true,
    ...(user && ownUids && user.uid >= ownUids.from && user.uid <= ownUids.to && { isSandboxed: true }),
    ...(spec.once ? { keepExit: true } : {}),
    // The agent may have been started in a directory that this user can't read.
    ...(user && { cwd: '/', ...user }),
    ...(spec.cpuMillicores === undefined ? {} : { cpuMillicores: spec.cpuMillicores }),
    ...(spec.memoryBytes === undefined ? {} : { memoryBytes: spec.memoryBytes }),
  };
}

/** Binds the port for a moment: an app without its port would report that only in its own log. */
export async function checkCanListen({ addr, port }: { addr: string; port: number }): Promise<void> {
  const problem = await checkPortFree({ addr, port, protocol: 'tcp' });
  if (problem)
    throw new PhotonError('process_failed', `could not listen on ${addr}:${port}: ${problem.message}`, {
      cause: problem,
    });
}
