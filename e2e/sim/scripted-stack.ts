// A cluster on which a test runs commands for a stack while programs are killed at chosen writes.
// Guarantees: checks the laws of the records and of the data whenever time passes.
import { type App, type Command, deploy, runCommand, stack, userName } from '#e2e/sim/world/deployer.ts';
import { History } from '#e2e/sim/world/history.ts';
import { Machines } from '#e2e/sim/world/machines.ts';
import type { Kill } from '#e2e/sim/world/mortal.ts';
import { Operator } from '#e2e/sim/world/operator.ts';
import { clusterId, World } from '#e2e/sim/world/world.ts';
import type { DeploymentStatus } from '#model/core/generated.ts';
import { keyOf, parseKey } from '#model/core/keys.ts';
import { hasOutcome, stateName } from '#model/stacks/deployments.ts';
import { isCancelled } from '#plan/stacks/deployment-steps.ts';
import type { Operation } from '#platform/ports.ts';
import { Laws } from './laws.ts';
import { containersOf, DataLaws, deploymentsOf, problemsOf, unsettled } from './stack-laws.ts';

export type Victim = 'writer' | 'leader';

/** Decides whether a victim dies at a write. `index` counts its writes, even those that it did not send. */
export type Killer = (victim: Victim, index: number) => Kill | undefined;

/** How a stack has ended. */
export interface Ending {
  /** Of the deployments since `install`, oldest first. */
  outcomes: string[];
  /** The versions of the images that run, by service. A container that crashes does not count. */
  running: Record<string, number>;
  hasProblem?: true;
}

/** What the leader writes for a deployment. Its other writes are the rollouts of single services. */
const deploymentKinds = ['deployment-status', 'stack', 'service', 'policy', 'secret', 'job-run', 'volume-order'];
const maxWaitMs = 30 * 60_000;
/** A stack has settled only if it stays so. */
const stayMs = 5000;

export class ScriptedStack {
  readonly world: World;
  readonly history: History;
  readonly writes: Record<Victim, number> = { writer: 0, leader: 0 };
  readonly #laws: Laws;
  readonly #data: DataLaws;
  readonly #killer: Killer;
  #installed = 0;
  #onRevision: (() => void) | undefined;

  /** `workers`: the names of the nodes for the apps. By default, the ingress node runs them. */
  constructor(killer: Killer, workers: readonly string[] = []) {
    const ingress = {
      id: 'node-1',
      machine: 'machine-a',
      roles: workers.length > 0 ? ['ingress'] : ['worker', 'ingress'],
    };
    this.world = new World(1, [ingress, ...workers.map((id) => ({ id, machine: id, roles: ['worker'] }))]);
    this.history = new History(this.world.clock);
    this.#laws = new Laws(this.world, this.history, new Set());
    this.#data = new DataLaws(this);
    this.#killer = killer;
  }

  /** Starts the cluster, and deploys these apps if there are any. The kills begin afterwards. */
  async install(apps?: Record<string, App>): Promise<void> {
    const { history, world } = this;
    history.follow(world.store, (revision, events) => {
      this.#laws.onRevision(revision, events);
      this.#data.onRevision(events);
      this.#onRevision?.();
    });
    await new Operator(world, history).installCluster();
    world.startAll();
    await this.#until(() => (history.node('node-1')?.state === 'active' ? [] : ['the node is not active']));

    if (apps) await this.run(deploy(apps));
    await this.#until(() => unsettled(this));
    this.#installed = deploymentsOf(this).length;
    world.killAt = (program, operations) => this.#killAt(program, operations);
  }

  /** Runs a command, and repeats it if it is killed before it has stored a deployment. */
  async run(command: Command): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      const before = deploymentsOf(this).length;
      const outcome = await runCommand(this.world, command, 'deployer');
      await this.world.clock.advance(0);
      if (outcome === 'done' || deploymentsOf(this).length > before) return;
      // A deletion that was killed after its last write has left nothing to delete.
      if (attempt > 1 && outcome.startsWith('not_found: there is no stack')) return;
      if (outcome !== 'killed') this.#failOn([`a command was refused: ${outcome}`]);
      // The law holds even if the user does not return. A command that interrupts a deployment must not wait for it.
      const record = this.history.record('stack', keyOf(clusterId, 'stack', stack));
      const isUnderWay = deploymentsOf(this).some(
        (deployment) => !hasOutcome(deployment.status) && !isCancelled(record, deployment),
      );
      if (!isUnderWay) await this.#until(() => unsettled(this));
    }
  }

  /** Turns off the node of a service's first instance, when the controller next writes this state of a deployment. */
  loseNodeIn(state: DeploymentStatus['state'], service: string): void {
    const { history, world } = this;
    const { machine } = world.node(history.instancesOf(service)[0]?.record.node_id ?? '');
    this.#onRevision = () => {
      if (deploymentsOf(this)[0]?.status?.state !== state) return;
      this.#onRevision = undefined;
      new Machines(world).powerOff(machine);
    };
  }

  async wait(ms: number): Promise<void> {
    await this.#until(() => [], ms);
  }

  /** Waits until the last deployment verifies. It is seen in `rolling_out` only if its leader is killed there. */
  async untilState(state: 'rolling_out' | 'verifying'): Promise<void> {
    const isReached = (): boolean => [state, 'verifying'].includes(deploymentsOf(this)[0]?.status?.state ?? '');
    await this.#until(() => (isReached() ? [] : [`the deployment is not ${state}`]));
  }

  /** Waits until the stack is wholly on one deployment, or has a problem. */
  async settle(): Promise<Ending> {
    await this.#until(() => unsettled(this), stayMs);

    const deployments = deploymentsOf(this).toReversed().slice(this.#installed);
    const ready = containersOf(this).filter(({ labels }) =>
      this.history
        .instancesOf(labels.service)
        .some(({ record }) => record.instance_id === labels.instance && record.state === 'ready'),
    );
    return {
      outcomes: deployments.map(({ status }) => stateName(status)),
      running: Object.fromEntries(
        ready.map(({ image, labels }) => [labels.service, this.world.images.versionOf(image) ?? 0]),
      ),
      ...(problemsOf(this).length > 0 && { hasProblem: true }),
    };
  }

  #killAt(program: string, operations: readonly Operation[]): Kill | undefined {
    const victim = program === userName ? 'writer' : 'leader';
    const write = operations.find(
      ({ key }) => victim === 'writer' || deploymentKinds.includes(parseKey(clusterId, key)?.kind ?? ''),
    );
    const kill = write && this.#killer(victim, this.writes[victim]++);
    if (kill) this.world.trace.add(`${program} is killed ${kill} its write of ${write.key}`);
    return kill;
  }

  /** Advances the time until nothing has been missing for `forMs`. */
  async #until(findMissing: () => string[], forMs = 0): Promise<void> {
    const { clock } = this.world;
    const startMs = clock.monotonic();
    for (let sinceMs = startMs; ; await clock.advance(500)) {
      this.#failOn([...this.#laws.violations, ...this.#data.violations]);
      const missing = findMissing();
      if (missing.length > 0) sinceMs = clock.monotonic();
      else if (clock.monotonic() - sinceMs >= forMs) return;
      if (clock.monotonic() - startMs >= maxWaitMs) this.#failOn(missing);
    }
  }

  #failOn(violations: readonly string[]): void {
    if (violations.length > 0) throw new Error([...violations, 'trace:', ...this.world.trace.tail(30)].join('\n'));
  }
}
