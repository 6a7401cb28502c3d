// The simulated cluster: simulated machines and store, with the real controllers and agents. Programs that end are
// restarted after a while.
// Guarantees: everything depends only on the seed. Keys and certificates are random, but nothing recorded depends on
// their bytes.
import { pullHandler } from '#agent/images/pulls.ts';
import { configOf } from '#agent/testing/testbed.ts';
import { Agent } from '#agent/loops/agent.ts';
import { Gate, Life } from '#agent/testing/simulated/gate.ts';
import { SimulatedFiles } from '#agent/testing/simulated/files.ts';
import { SimulatedHost } from '#agent/testing/simulated/host.ts';
import type { AppBehaviour } from '#agent/testing/simulated/machine.ts';
import { SimulatedAuthority } from '#agent/testing/simulated/signer.ts';
import type { NodeNetwork } from '#controller/nodes/address-checks.ts';
import { type Controller, createController } from '#controller/controller.ts';
import { Deployments } from '#controller/stacks/deployments.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { silentLog } from '#platform/silent-log.ts';
import type { Clock, Files, Operation, Random, Registries, UnitSpec } from '#platform/ports.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import { referenceOf } from '#plan/images/reference.ts';
import { hashText } from '#plan/placement/node-usage.ts';
import { type MemoryClient, MemoryStore } from '#store/testing/memory-store.ts';
import { contextsOf } from './contexts.ts';
import { type DataNode, SimulatedData } from './data.ts';
import { StackImages } from './images.ts';
import { SimulatedLan } from './lan.ts';
import { type Kill, mortalClock, mortalStore, type Skew } from './mortal.ts';
import { Trace } from './trace.ts';

export const clusterId = 'sim';

/** A node with its engine and disk. Nodes on the same machine share its identity and reboot together. */
export class SimulatedNode implements DataNode {
  readonly id: string;
  readonly machine: string;
  readonly ip: string;
  readonly appAddr: string;
  readonly roles: string[];
  readonly host: SimulatedHost;
  /** One client for all runs of the node's agent, because a partition lasts longer than a run. */
  readonly client: MemoryClient;
  readonly skew: Skew = { ms: 0, setAtMs: 0 };
  run: { agent: Agent; life: Life } | undefined;
  /** The machine is off, so that its agent is not started. */
  off = false;
  /** Its agent is not started, although the machine runs. */
  staysDown = false;
  /** Controllers get no response from the machine. */
  isIsolated = false;
  /** Called when its agent reboots the machine. */
  onReboot = (): void => undefined;
  /** The machine id that the agent reads. Changes when the machine is reinstalled. */
  machineId: string;
  /** Start times of the agent's runs, in monotonic ms. */
  readonly agentStarts: number[] = [];
  /** How its apps behave, unless their image decides. */
  behaviour = (_instance: string): AppBehaviour => ({});

  constructor(world: World, { id, machine, roles }: Place, at: number) {
    this.id = id;
    this.machine = machine;
    this.machineId = machine;
    this.ip = `10.0.0.${at}`;
    this.appAddr = `127.0.0.${10 + at}`;
    this.roles = roles;
    this.host = new SimulatedHost({ clock: world.clock, random: seededRandom(world.seed * 1009 + at) });
    this.host.caddy.process = 'caddy';
    this.host.behaviour = (instance, spec) => ({
      ...this.behaviour(instance),
      ...(spec && world.images.start(this.withVariables(spec))),
    });
    for (const image of ['example/app:1', 'example/app:2']) this.host.docker.images.add(image);
    this.client = world.store.client(id);
  }

  /** Returns the spec of a container with the environment variables that come from its secrets. */
  withVariables(spec: UnitSpec): UnitSpec {
    const text = this.host.files.read(spec.secrets?.variables ?? '') ?? '{}';
    return { ...spec, env: { ...spec.env, ...(JSON.parse(text) as UnitSpec['env']) } };
  }

  writers(): ReturnType<DataNode['writers']> {
    return this.host.docker.runningSpecs().map(({ labels, volumes }) => ({
      instance: labels.instance,
      volumes: volumes.flatMap(({ source }) => (source.startsWith('/') ? [] : source)),
    }));
  }

  hasVolume(name: string): boolean {
    return this.host.docker.volumes.has(name);
  }

  removeVolume(name: string): void {
    this.host.docker.volumes.delete(name);
  }
}

export interface SimulatedController {
  name: string;
  client: MemoryClient;
  skew: Skew;
  files: SimulatedFiles;
  /** `close` stops it as a signal does. */
  run: { controller: Controller | undefined; life: Life; close?: () => Promise<void> } | undefined;
  /** Turned off: it is not restarted. */
  off: boolean;
  /** Number of starts. */
  starts: number;
}

const tagMovesMs = 600_000;

/** Registries whose tags move. Some do not respond, and none has the image that is missing on the nodes too. */
function registriesOf(clock: Clock, random: Random): Registries {
  return {
    digestOf: async (image) => {
      const answerMs = 3000 * random.next();
      const isSilent = image.startsWith('example/missing') || random.next() < 0.1;
      await clock.sleep(isSilent ? 5000 : answerMs);
      if (isSilent) throw new PhotonError('timeout', 'the registry did not respond within 5 s');
      const digest = sha256Hex(`${image} ${Math.floor(clock.monotonic() / tagMovesMs)}`);
      return `${referenceOf(image).name}@sha256:${digest}`;
    },
    architecturesOf: (image) => Promise.resolve(hashText(image) % 4 === 0 ? undefined : ['amd64', 'arm64']),
  };
}

interface Place {
  id: string;
  machine: string;
  roles: string[];
}

const layout: readonly Place[] = [
  { id: 'node-1', machine: 'machine-a', roles: ['worker'] },
  { id: 'node-2', machine: 'machine-a', roles: ['worker'] },
  { id: 'node-3', machine: 'machine-b', roles: ['worker'] },
  { id: 'node-4', machine: 'machine-c', roles: ['worker'] },
  { id: 'node-5', machine: 'machine-d', roles: ['worker', 'ingress'] },
];

export class World {
  readonly seed: number;
  readonly clock = new SimulatedClock();
  readonly store = new MemoryStore(this.clock);
  /** The operator's connection, without faults. */
  readonly operatorClient = this.store.client('operator');
  /** The connection of the commands that change the stack. */
  readonly userClient = this.store.client('user');
  /** Decides whether a controller or a command is killed at a transaction. */
  killAt = (_program: string, _operations: readonly Operation[]): Kill | undefined => undefined;
  /** Random source of the current step. Each step has its own, so that a skipped step does not affect the others. */
  random: Random;
  readonly trace = new Trace(this.clock);
  readonly lan = new SimulatedLan();
  readonly images = new StackImages((tag) => {
    for (const { host } of this.nodes) host.docker.missingImages.add(tag);
  });
  readonly nodes: readonly SimulatedNode[];
  readonly controllers: readonly SimulatedController[];
  readonly data: SimulatedData;
  /** No new faults begin. */
  isCalm = false;
  /** Whether the store is out of space for all clients except the operator. */
  full = false;
  readonly authority = new SimulatedAuthority(clusterId, this.clock.now());

  constructor(seed: number, places = layout) {
    this.seed = seed;
    this.random = this.randomOf('start', 0);
    this.nodes = places.map((place, index) => new SimulatedNode(this, place, index + 1));
    this.data = new SimulatedData(this.nodes);
    this.controllers = ['controller-1', 'controller-2'].map((name) => ({
      name,
      client: this.store.client(name),
      skew: { ms: 0, setAtMs: 0 },
      files: new SimulatedFiles(),
      run: undefined,
      off: false,
      starts: 0,
    }));
  }

  node(id: string): SimulatedNode {
    const found = this.nodes.find((node) => node.id === id);
    if (!found) throw new TypeError(`no node ${id}`);
    return found;
  }

  beginStep(step: number): void {
    this.random = this.randomOf('step', step);
  }

  setFull(full: boolean): void {
    this.full = full;
    this.store.setFull(full);
  }

  startAgent(node: SimulatedNode): void {
    if (node.run || node.off || node.staysDown) return;
    const { host } = node;
    const config = configOf(node.id, { cluster: { cluster_id: clusterId, endpoints: ['http://127.0.0.1:2379'] } });
    const ports = host.ports({ clusterId, nodeId: node.id, dataDir: config.data_dir });
    const { life } = ports;
    const clock = mortalClock(this.clock, life, node.skew);
    const agent = new Agent(
      {
        ...ports,
        store: mortalStore(node.client, life),
        clock,
        random: this.randomOf(node.id, node.agentStarts.length),
        log: silentLog,
        facts: {
          machineId: node.machineId,
          bootId: host.bootId,
          hostname: node.id,
          cpuMillicores: 4000,
          memoryBytes: 2 ** 32,
          platform: () =>
            Promise.resolve({
              arch: hashText(node.machineId) % 2 === 0 ? 'amd64' : 'arm64',
              system: 'debian 12',
              devices: [],
            }),
        },
        uid: 0,
        version: 'sim',
        policy: { rules: () => config.policy, admitImage: () => Promise.resolve() },
        signer: this.authority.signer(host, life, node.id),
        environment: {},
        apiPort: 9102,
        localNetwork: this.lan.port(node.ip, life),
        reboot: async () => node.onReboot(),
        findCopy: this.data.finder(node),
        openHandlers: (tools) => ({
          ...this.data.handlers(clock, node.id, tools),
          pull: pullHandler(clock, config.policy, tools),
        }),
      },
      config,
    );
    node.run = { agent, life };
    node.agentStarts.push(this.clock.monotonic());
    this.trace.add(`agent of ${node.id} starts`);
    life.onEnd(() => {
      node.run = undefined;
      this.trace.add(`agent of ${node.id} ends`);
      this.clock.after(this.#restartMs(node.id, node.agentStarts.length), () => this.startAgent(node));
    });
    agent.start().catch((thrown: unknown) => {
      this.trace.add(`agent of ${node.id} can't start: ${String(thrown)}`);
      life.end();
    });
    void agent.ended.then((error) => {
      this.trace.add(`agent of ${node.id} ends with an error: ${error.code}`);
      life.end();
    });
  }

  startController(simulated: SimulatedController): void {
    if (simulated.run || simulated.off) return;
    const life = new Life();
    const clock = mortalClock(this.clock, life, simulated.skew);
    const random = this.randomOf(simulated.name, simulated.starts++);
    const files: Files = simulated.files.port(new Gate(clock, random), life);
    const run: NonNullable<SimulatedController['run']> = { controller: undefined, life };
    simulated.run = run;
    this.trace.add(`${simulated.name} starts`);
    life.onEnd(() => {
      simulated.run = undefined;
      this.trace.add(`${simulated.name} ends`);
      this.clock.after(this.#restartMs(simulated.name, simulated.starts), () => this.startController(simulated));
    });
    const store = mortalStore(simulated.client, life, (operations) => this.killAt(simulated.name, operations));
    const ports = { store, clock, log: silentLog, clusterId };
    createController(
      { ...ports, random, files, registries: registriesOf(clock, random), network: this.#network() },
      { clusterId, name: simulated.name, identityFile: '/state/identity.json' },
    ).then(
      (controller) => {
        const ofStacks = { ...ports, random: this.randomOf(`deployments of ${simulated.name}`, simulated.starts) };
        const { mirror } = controller;
        const contextOf = contextsOf(this, ofStacks);
        const deployments = new Deployments({ ...ofStacks, lead: () => controller.lead(), mirror, contextOf });
        run.controller = controller;
        run.close = () => deployments.close().then(() => controller.close());
      },
      (thrown: unknown) => {
        this.trace.add(`${simulated.name} can't start: ${String(thrown)}`);
        life.end();
      },
    );
  }

  /** `recover` needs an engine that stops its apps, so a machine without one counts as answering. */
  #network(): NodeNetwork {
    const answers = (node: SimulatedNode): boolean => !node.off && (!node.isIsolated || !node.host.docker.up);
    return {
      storeEndpoints: () => [],
      ownAddresses: () => [],
      reachAgent: () => Promise.resolve(),
      machineAnswers: ({ host }) => Promise.resolve(this.nodes.some((node) => node.ip === host && answers(node))),
    };
  }

  startAll(): void {
    for (const controller of this.controllers) {
      controller.off = false;
      this.startController(controller);
    }
    for (const node of this.nodes) {
      node.off = false;
      this.startAgent(node);
    }
  }

  /** Ends every program with its timers. */
  close(): void {
    for (const program of [...this.controllers, ...this.nodes]) {
      program.off = true;
      program.run?.life.end();
    }
  }

  /** Each run of a program and each step has its own random source. */
  randomOf(what: string, count: number): Random {
    return seededRandom(hashText(`${this.seed}/${what}/${count}`));
  }

  /** Time until the supervisor restarts a program. */
  #restartMs(name: string, starts: number): number {
    return 1000 + 9000 * this.randomOf(`restart of ${name}`, starts).next();
  }
}
