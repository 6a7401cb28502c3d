// Starts and stops units of systemd that the machine already has, for instances with `run.unit`.
// Guarantees: one instance at a time controls a unit, and only after its start: a unit that runs by then continues. The
// agent changes no setting of the unit, and gives it no variable.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type JournalSource, outputOfJournal } from '#agent/processes/journal.ts';
import { readOrEmpty } from '#agent/processes/cgroups.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { KeyedMutex } from '#platform/keyed-mutex.ts';
import type { Engine, NodePorts, Timer, Unit, UnitSpec } from '#platform/ports.ts';
import { runTool } from '#platform/system/exec.ts';
import { isAlive, type KernelProcess, kernelProcess } from '#platform/system/procfs.ts';
import type { StateFiles } from '#platform/system/state-files.ts';
import { hasSystemd, systemctl } from '#platform/system/systemd.ts';
import { repeat } from '#platform/time/periodic.ts';
import { checkCanListen } from './engine.ts';

interface Options extends Pick<NodePorts, 'clock' | 'clusterId' | 'nodeId'> {
  dataDir: string;
  files: StateFiles;
  /** Default: that of this machine. */
  systemd?: Systemd;
}

/** What the agent needs of the machine. */
export interface Systemd {
  /** Returns the properties of a unit; empty without systemd. Rejects with `engine_failed`. */
  show(unit: string): Promise<Properties>;
  control(verb: 'start' | 'stop', unit: string): Promise<unknown>;
  checkPort(port: { addr: string; port: number }): Promise<void>;
}

/** The saved state of one instance. */
interface Claim extends Pick<UnitSpec, 'labels' | 'publish' | 'publishExtra'> {
  unit: string;
  /** Of its first and its last start by the agent; absent until then. */
  started?: { firstMs: number; lastMs: number };
}

type Properties = Partial<Record<string, string>>;

const idPrefix = 'unit:';
const watchMs = 1000;
const signalled = 128;
/** `ExecMainCode` of a program that has exited by itself. */
const exited = '1';
const shown =
  'Id,LoadState,ActiveState,SubState,MainPID,ExecMainCode,ExecMainStatus,InactiveExitTimestamp,Result,TriggeredBy';

const localSystemd: Systemd = {
  show: (unit) => (hasSystemd() ? propertiesOf(unit) : Promise.resolve({})),
  control: (verb, unit) => systemctl(verb, '--', unit),
  checkPort: checkCanListen,
};

/** Checks whether a unit of the engine is an existing unit of systemd. */
export const isExistingUnit = (id: string): boolean => id.startsWith(idPrefix);

export class ExistingUnits {
  readonly #options: Options;
  readonly #systemd: Systemd;
  readonly #turns = new KeyedMutex();
  /** Running units by instance, as of the last list. While their main process lives, systemd need not respond. */
  #running = new Map<string, { main: KernelProcess; properties: Properties }>();

  constructor(options: Options) {
    this.#options = options;
    this.#systemd = options.systemd ?? localSystemd;
  }

  /** Returns an engine that has these units besides the processes. */
  addTo(processes: Engine): Engine {
    const instanceOf = (id: string): string => id.slice(idPrefix.length);
    return {
      driver: processes.driver,
      title: processes.title,
      info: () => processes.info(),
      list: async () => [...(await processes.list()), ...(await this.#list())],
      create: (spec) => (spec.unit === undefined ? processes.create(spec) : this.#create(spec, spec.unit)),
      start: (id) => (isExistingUnit(id) ? this.#start(instanceOf(id)) : processes.start(id)),
      signal: (id, signal) => processes.signal(id, signal),
      stop: (id, signal, timeoutS) =>
        isExistingUnit(id) ? this.#stop(instanceOf(id)) : processes.stop(id, signal, timeoutS),
      remove: (id) => (isExistingUnit(id) ? this.#remove(instanceOf(id)) : processes.remove(id)),
      output: async (id) => {
        const source = isExistingUnit(id) && (await this.journalOf(instanceOf(id)));
        return source ? outputOfJournal(source) : processes.output(id);
      },
      subscribe: (onChange) => {
        const subscriptions = [processes.subscribe(onChange), this.#watch(onChange)];
        return { cancel: () => subscriptions.forEach((subscription) => subscription.cancel()) };
      },
      ...(processes.check && { check: processes.check.bind(processes) }),
    };
  }

  /** Returns the journal source of an instance that has started a unit. Earlier entries are not part of its grant. */
  async journalOf(instance: string): Promise<JournalSource | undefined> {
    const { started, unit = '' } = (await this.#claim(instance)) ?? {};
    return (
      started && { unit, namespace: '*', sinceMs: started.firstMs, isRemoved: () => !existsSync(this.#file(instance)) }
    );
  }

  /** Returns the service of an instance with an existing unit. */
  async serviceOf(instance: string): Promise<string | undefined> {
    return (await this.#claim(instance))?.labels.service;
  }

  #file(instance = ''): string {
    return join(this.#options.dataDir, 'existing-units', instance && `${instance}.json`);
  }

  async #claims(): Promise<Claim[]> {
    const { clusterId, files, nodeId } = this.#options;
    const names = (await files.list(this.#file())).filter((name) => name.endsWith('.json')).sort();
    const claims = await Promise.all(names.map((name) => files.readAs(join(this.#file(), name), parseClaim)));
    return claims.flatMap((claim) =>
      claim?.labels.cluster === clusterId && claim.labels.node === nodeId ? [claim] : [],
    );
  }

  async #claim(instance: string): Promise<Claim | undefined> {
    return (await this.#claims()).find(({ labels }) => labels.instance === instance);
  }

  #save(claim: Claim): Promise<void> {
    return this.#options.files.write(this.#file(claim.labels.instance), JSON.stringify(claim), 0o600);
  }

  /**
   * Observes the systemd units that instances have claimed. It asks systemd only if the known main process has ended.
   */
  async #list(): Promise<Unit[]> {
    const running = new Map<string, { main: KernelProcess; properties: Properties }>();
    const observe = async (claim: Claim): Promise<Unit> => {
      const { instance } = claim.labels;
      if (!claim.started) return { id: idPrefix + instance, labels: claim.labels, state: 'created' };
      const known = this.#running.get(instance);
      const properties =
        known && isAlive(known.main.pid, known.main.startTime)
          ? known.properties
          : await this.#systemd.show(claim.unit);
      const main = properties['ActiveState'] === 'active' ? kernelProcess(Number(properties['MainPID'])) : undefined;
      if (main) running.set(instance, { main, properties });
      return unitOf(claim.labels, claim.started.lastMs, properties);
    };
    const units = await Promise.all((await this.#claims()).map(observe));
    this.#running = running;
    return units;
  }

  async #create({ labels, publish, publishExtra }: UnitSpec, unit: string): Promise<string> {
    if (!(await this.#claim(labels.instance)))
      await this.#save({ labels, unit, ...(publish && { publish }), ...(publishExtra && { publishExtra }) });
    return idPrefix + labels.instance;
  }

  /**
   * Starts the existing systemd unit that an instance has claimed, and saves the time of the start. Throws if another
   * instance controls the unit, if it is missing or an alias, or if a port of the instance is in use.
   */
  async #start(instance: string): Promise<void> {
    const claim = await this.#claim(instance);
    if (!claim)
      throw new PhotonError('process_failed', `could not start the unit of ${instance}: the instance no longer exists`);
    const { publish = [], publishExtra = [], started, unit } = claim;
    const refuse = (why: string, next: string): PhotonError =>
      new PhotonError('process_failed', `could not start ${unit}: ${why}`, { next });
    await this.#turns.take(unit, async () => {
      const other = (await this.#claims()).find(
        (claim) => claim.unit === unit && claim.started && claim.labels.instance !== instance,
      );
      if (other)
        throw refuse(
          `the instance ${other.labels.instance} controls it on this node`,
          'Name the unit in only one service',
        );
      const properties = await this.#systemd.show(unit);
      if ((properties['LoadState'] ?? 'not-found') === 'not-found')
        throw refuse(
          'this node has no such unit',
          'Install it there, or limit the service to other nodes with placement.constraints',
        );
      // Grants, policies and the journal know a unit only by its own name, and an alias could lead to a unit of the
      // cluster.
      if (properties['Id'] !== unit)
        throw refuse(`it is an alias of ${properties['Id']}`, 'Set run.unit to the name of the unit itself');
      if (!isRunning(properties) && !hasSocket(properties))
        for (const port of [publish, publishExtra].flat()) await this.#systemd.checkPort(port);
      const nowMs = this.#options.clock.now();
      await this.#save({ ...claim, started: { firstMs: started?.firstMs ?? nowMs, lastMs: nowMs } });
      await this.#systemd.control('start', unit).catch((thrown: unknown) => {
        throw refuse(asPhotonError(thrown).message, `Read its journal on the node: journalctl -u ${unit}`);
      });
    });
  }

  /** Stops the unit. Its own settings say how, and how long that may take. */
  async #stop(instance: string): Promise<void> {
    const claim = await this.#claim(instance);
    if (!claim?.started) return;
    const { ActiveState: state } = await this.#systemd.show(claim.unit);
    // systemd refuses to stop a unit that is neither installed nor running.
    if (state !== 'inactive' && state !== 'failed') await this.#systemd.control('stop', claim.unit);
    this.#running.delete(instance);
  }

  async #remove(instance: string): Promise<void> {
    await this.#stop(instance);
    await this.#options.files.remove(this.#file(instance));
  }

  #watch(onChange: (instance: string) => void): Timer {
    return repeat(this.#options.clock, watchMs, 'existing_units', () => {
      for (const [instance, { main }] of this.#running) if (!isAlive(main.pid, main.startTime)) onChange(instance);
    });
  }
}

function parseClaim(text: string): Claim | undefined {
  const claim = JSON.parse(text) as Partial<Claim> | null;
  return claim?.labels?.instance !== undefined && claim.unit !== undefined ? (claim as Claim) : undefined;
}

async function propertiesOf(unit: string): Promise<Properties> {
  const { error, out, status } = await runTool('systemctl', [
    'show',
    '--timestamp=us+utc',
    `--property=${shown}`,
    '--',
    unit,
  ]).catch((thrown: unknown) => ({ error: asPhotonError(thrown).message, out: '', status: 1 }));
  if (status !== 0) throw new PhotonError('engine_failed', `could not read the state of ${unit}: ${error.trim()}`);
  return Object.fromEntries([...out.matchAll(/^(\w+)=(.*)$/gm)].map(([, name = '', value]) => [name, value]));
}

function isRunning({ ActiveState: state, SubState: detail }: Properties): boolean {
  return state !== 'inactive' && state !== 'failed' && detail?.startsWith('auto-restart') !== true;
}

/** Checks whether a socket activates the unit. Then systemd listens at its ports, as root. */
function hasSocket({ TriggeredBy: triggers = '' }: Properties): boolean {
  return triggers.includes('.socket');
}

/** Converts the properties that systemd shows to a unit. */
function unitOf(labels: Unit['labels'], lastStartMs: number, properties: Properties): Unit {
  const id = idPrefix + labels.instance;
  const {
    ExecMainCode: code = '0',
    ExecMainStatus: status,
    InactiveExitTimestamp: since = '',
    MainPID: main,
    Result: result,
  } = properties;
  // systemd forgets the times of a unit that has stopped.
  const startedAt = Date.parse(since.replace(/^\w+ (\S+) (\S+) UTC$/, '$1T$2Z')) || lastStartMs;
  if (!isRunning(properties)) {
    const exitCode = Number(status) + (code === exited ? 0 : signalled);
    return {
      id,
      labels,
      state: 'exited',
      startedAt,
      ...(code !== '0' && { exitCode }),
      ...(result === 'oom-kill' && { oomKills: 1 }),
    };
  }
  const pid = Number(main);
  const uid = hasSocket(properties) ? undefined : /^Uid:\s+\d+\s+(\d+)/m.exec(readOrEmpty(`/proc/${pid}/status`))?.[1];
  return {
    id,
    labels,
    state: 'running',
    startedAt,
    ...(pid > 0 && { pid }),
    ...(uid !== undefined && { uid: Number(uid) }),
  };
}
