// A simulated machine: its programs, listeners and files. It continues to exist when agents end.
// Guarantees: deterministic for a given clock and random source. `ports()` returns everything that one run of an agent
// uses. Several agents can share a machine, like two agents on one Docker engine.
import { PhotonError } from '#model/core/errors.ts';
import type { CallView } from '#model/network/sidecar-view.ts';
import { StateFiles } from '#platform/system/state-files.ts';
import type {
  CaddyAdmin,
  Clock,
  ContainerEngine,
  Engine,
  MemoryFiles,
  Firewall,
  Prober,
  ProcessStarter,
  Random,
  SidecarAdmin,
  UnitSpec,
} from '#platform/ports.ts';
import type { Refusal } from '#plan/network/policies/refusal-counts.ts';
import type { MachineAddresses } from '#agent/core/interfaces.ts';
import { ProcessEngine } from '#agent/drivers/process/engine.ts';
import { ExistingUnits } from '#agent/drivers/process/existing-units.ts';
import { tableOf } from '#plan/network/firewall/table-names.ts';
import { SimulatedFirewall } from './firewall.ts';
import { SimulatedCaddy } from './caddy.ts';
import { SimulatedDocker } from './docker.ts';
import { memoryDirectory, SimulatedFiles, simulatedMemory } from './files.ts';
import { Gate, Life } from './gate.ts';
import { createSimulatedProber } from './prober.ts';
import { SimulatedProcesses } from './processes.ts';
import type { AppBehaviour, Served, SimulatedMachine } from './machine.ts';
import { createSimulatedSidecarAdmin } from './sidecar.ts';
import { SimulatedSystemd } from './systemd.ts';

export interface SimulatedHostOptions {
  clock: Clock;
  random: Random;
  networkPool?: string;
  networkPrefix?: number;
}

/** Everything that one run of an agent uses. */
export interface SimulatedPorts {
  life: Life;
  engines: { docker: ContainerEngine; process: Engine; wasi?: Engine };
  processes: ProcessStarter;
  prober: Prober;
  files: StateFiles;
  memory: MemoryFiles;
  caddy: CaddyAdmin;
  firewall: Firewall;
  sidecar: (socketPath: string) => SidecarAdmin;
  addresses: MachineAddresses;
}

export class SimulatedHost implements SimulatedMachine {
  readonly clock: Clock;
  readonly random: Random;
  readonly gate: Gate;
  readonly docker: SimulatedDocker;
  readonly processes: SimulatedProcesses;
  /** The processes of WebAssembly modules, if the machine runs that driver. */
  modules: SimulatedProcesses | undefined;
  readonly systemd = new SimulatedSystemd(this);
  readonly files = new SimulatedFiles();
  readonly caddy: SimulatedCaddy;
  readonly firewall: SimulatedFirewall;
  /** Open inbound connections by `service/instance`. */
  readonly connections = new Map<string, number>();
  /** Handshakes that the sidecar has refused and the agent has not read yet. */
  readonly refusals: Refusal[] = [];
  /** Calls that the sidecar remembers. */
  readonly calls: CallView[] = [];
  /** Instances that fail their probes. */
  readonly unhealthy = new Set<string>();
  /** Starts of units, and stops of units and processes, in order. */
  readonly starts: { instance: string; atMs: number }[] = [];
  readonly stops: string[] = [];
  /** `instance signal` of each signal to a container. */
  readonly signals: string[] = [];
  /** `instance path` of each `pre_stop` call that reached an app, in order. */
  readonly called: string[] = [];
  /** How an app answers a `pre_stop` call. */
  hook: (instance: string) => { status: number; afterMs: number } = () => ({ status: 200, afterMs: 0 });
  /** The status with which an app responds to a request for its route. */
  page: (instance: string) => number = () => 200;
  /**
   * Sidecars that do not notice changed files and ignore some reload requests. `misses`: how many; `serves`: what each
   * still serves, by process.
   */
  deaf: { misses: number; serves: Map<string, Served> } | undefined;
  /** Whether sidecars have not received the policies yet: they have their configuration, but accept no calls. */
  closed = false;
  /** How an app behaves, evaluated at each start. Processes are identified by their instance too. */
  behaviour: (instance: string, spec: UnitSpec | undefined) => AppBehaviour = () => ({});
  bootId: string;
  /** The machine's only address; undefined if it has every address. */
  address: string | undefined;
  readonly #foreign = new Set<string>();

  constructor(options: SimulatedHostOptions) {
    this.clock = options.clock;
    this.random = options.random;
    this.gate = new Gate(options.clock, options.random);
    this.bootId = options.random.hex(16);
    this.docker = new SimulatedDocker(this, options.networkPool ?? '10.210.0.0/16', options.networkPrefix ?? 26);
    this.processes = new SimulatedProcesses(this);
    this.caddy = new SimulatedCaddy(this);
    this.firewall = new SimulatedFirewall(this);
  }

  ports(identity: { clusterId: string; nodeId: string; dataDir: string }): SimulatedPorts {
    const life = new Life();
    const processes = this.processes.starter(life);
    const files = new StateFiles(this.files.port(this.gate, life), { warn: () => undefined }, () => this.clock.now());
    const checkPort = (publish: { addr: string; port: number }): Promise<void> => this.#checkPort(publish);
    const ofProcesses = new ProcessEngine({ ...identity, starter: processes, files, checkPort });
    const existing = new ExistingUnits({
      ...identity,
      files,
      clock: this.clock,
      systemd: this.systemd.port(life, checkPort),
    });
    const ofModules =
      this.modules &&
      new ProcessEngine({
        ...identity,
        dataDir: `${identity.dataDir}/wasi`,
        starter: this.modules.starter(life),
        files,
      });
    return {
      life,
      engines: {
        docker: this.docker.engine(life, identity),
        process: this.systemd.units.size > 0 ? existing.addTo(ofProcesses) : ofProcesses,
        ...(ofModules && { wasi: Object.assign(ofModules, { driver: 'wasi' } as const) }),
      },
      processes,
      prober: createSimulatedProber(this, life),
      files,
      memory: simulatedMemory(files, `${memoryDirectory}/${identity.nodeId}`),
      caddy: this.caddy.port(life),
      firewall: this.firewall.port(life, tableOf(identity.clusterId, identity.nodeId)),
      sidecar: (socketPath) => createSimulatedSidecarAdmin(this, life, socketPath),
      addresses: {
        has: (address) => Promise.resolve(this.address === undefined || this.address === address),
        towards: () => Promise.resolve(this.address),
      },
    };
  }

  /** Starts a foreign process that listens there and answers probes. */
  listen(addr: string, port: number): void {
    this.#foreign.add(`${addr}:${port}`);
  }

  unlisten(addr: string, port: number): void {
    this.#foreign.delete(`${addr}:${port}`);
  }

  isForeign(addr: string, port: number): boolean {
    return this.#foreign.has(`${addr}:${port}`);
  }

  /** Returns the listener at this address: an instance, a foreign process, or undefined. */
  holderOf(addr: string, port: number): { instance?: string } | undefined {
    if (this.isForeign(addr, port) || this.systemd.listensAt(addr, port)) return {};
    const instance = this.docker.listenerAt(addr, port) ?? this.processes.listenerAt(port);
    return instance === undefined ? undefined : { instance };
  }

  /** Ends an instance's app, with either driver. */
  crashUnit(instance: string, exitCode: number): void {
    this.docker.crash(instance, exitCode);
    this.processes.crash(`app-${instance}`, exitCode);
  }

  /** Ends everything that runs and changes the boot id. */
  reboot(): void {
    this.bootId = this.random.hex(16);
    this.files.remove(memoryDirectory);
    this.docker.stopAll();
    this.processes.stopAll();
    this.modules?.stopAll();
    this.systemd.stopAll();
    this.connections.clear();
  }

  #checkPort({ addr, port }: { addr: string; port: number }): Promise<void> {
    if (!this.holderOf(addr, port)) return Promise.resolve();
    return Promise.reject(
      new PhotonError('port_taken', `${addr}:${port} is in use by another process`, { facts: { port } }),
    );
  }
}
