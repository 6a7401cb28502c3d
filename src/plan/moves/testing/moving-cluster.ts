// A model cluster whose apps write to their volumes, and whose agents do the orders of moves.
// Guarantees: its agents report the copies that have left, but refuse no start and wait for no user. So the planner
// alone must keep the laws, which each write checks: no acknowledged write is lost, and no two instances write to
// different copies of one volume.
import assert from 'node:assert/strict';
import { runOfSlot } from '#model/volumes/mounts.ts';
import type { Move, Node, Service, VolumeOrder } from '#model/core/generated.ts';
import { type OrderStatus, statusOfStep } from '#model/volumes/orders.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { movesOf, newMove } from '#plan/volumes/move-record.ts';

/** Returns a service that mounts `volumes`: names, with `:ro` for readers. */
export function serviceWith(name: string, volumes: readonly string[], more: Partial<Service> = {}): Service {
  const mounts = volumes.map((text, at) => ({
    source: text.replace(':ro', ''),
    target: `/${at}`,
    read_only: text.endsWith(':ro'),
  }));
  return serviceOf(name, { ...more, run: { image: 'app:1', volumes: mounts, ...more.run } });
}

export class MovingCluster extends ModelCluster {
  /** What an agent reports about the current step of an order; undefined: nothing yet. */
  answer: (order: VolumeOrder) => Omit<OrderStatus, 'step'> | undefined = () => ({ state: 'done' });
  /** Writes by `node/volume`. */
  readonly #copies = new Map<string, Set<number>>();
  /** By `service/slot/volume`. */
  readonly #acknowledged = new Map<string, Set<number>>();
  #writes = 0;

  /** Creates the nodes. Only the first one takes instances, until `open` is called. */
  constructor(ids: readonly string[], node: Partial<Node> = {}) {
    super();
    for (const [at, id] of ids.entries())
      this.addNode(id, { api_port: 9102, ...node, ...(at > 0 && { intent: 'cordoned' }) });
  }

  open(): void {
    for (const id of this.tables.nodes.keys()) this.change(id, { intent: 'active' });
    this.settle();
  }

  change(id: string, fields: Partial<Node>): void {
    this.put('node', { ...(this.node(id) ?? assert.fail()), ...fields });
  }

  deploy(...services: Service[]): void {
    for (const service of services) this.put('service', service);
    this.settle();
  }

  homeOf(service: string, slot = 0): string | undefined {
    return this.tables.volumes.get(service)?.get(String(slot))?.record.node_id;
  }

  /** Returns the moves, oldest first. */
  moves(): Move[] {
    return movesOf(this.tables).map(({ record }) => record);
  }

  orders(): VolumeOrder[] {
    return [...this.tables.orders.values()].flatMap((row) => [...row.values()].map(({ record }) => record));
  }

  request(service: string, to: string, more: Partial<Move> = {}): void {
    const from = this.homeOf(service, more.slot) ?? assert.fail();
    this.putMove(
      newMove({ service, slot: 0, from, to, trigger: 'operator', ...more }, String(this.revision), this.nowMs),
    );
  }

  putMove(move: Move): void {
    this.put('move', move, move.service, move.move_id);
  }

  /** Plans and runs the agents until the last move is in this phase; the agents have not seen it yet. */
  reach(phase: Move['phase']): Move {
    for (let round = 0; round < 50; round++) {
      const last = this.moves().at(-1);
      if (last && (last.phase ?? 'pending') === phase) return last;
      this.runAgents();
      for (const action of this.plan().actions) this.apply(action);
    }
    return assert.fail(`no move reached ${phase}: ${JSON.stringify(this.moves())}`);
  }

  override runAgents(): void {
    for (const order of this.orders())
      if (this.tables.liveness.has(order.node_id) && !this.asleep.has(order.node_id) && !statusOfStep(order))
        this.#follow(order);
    this.#write();
    super.runAgents();
    this.#write();
  }

  #copy(node: string, source: string): Set<number> {
    const copy = this.#copies.get(`${node}/${source}`) ?? new Set<number>();
    this.#copies.set(`${node}/${source}`, copy);
    return copy;
  }

  #follow(order: VolumeOrder): void {
    const { node_id: node, order_id: id, peer, step, task, volumes } = order;
    const status = this.answer(order);
    if (!status || !step) return;
    if (status.state === 'done' && task === 'send' && (step === 'copy' || step === 'final'))
      for (const { source } of volumes)
        this.#copies.set(`${peer?.node_id}/${source}`, new Set(this.#copy(node, source)));
    if (status.state === 'done') this.#keepCopies(order);
    this.put('volume-order', { ...order, status: { step, ...status } }, node, id);
  }

  /** Marks, unmarks or deletes the copies of an order whose step is done. */
  #keepCopies({ node_id: node, step, task, volumes }: VolumeOrder): void {
    const sources = volumes.map(({ source }) => source);
    const isDeleted = step === 'delete' || (task === 'receive' && (step === 'prepare' || step === 'abort'));
    if (isDeleted) for (const source of sources) this.#copies.delete(`${node}/${source}`);
    const isLeaving = task === 'send' && step === 'final';
    if (!isDeleted && !isLeaving && !(task === 'send' && step === 'abort')) return;
    const others = this.node(node)?.marked_volumes?.filter((source) => !sources.includes(source)) ?? [];
    this.change(node, { marked_volumes: isLeaving ? [...others, ...sources] : others });
  }

  /**
   * Simulates the writes of apps. An app writes from its start until its agent reports its exit, even while its node is
   * lost.
   */
  #write(): void {
    const writers = [...this.tables.assignments.keys()]
      .flatMap((name) => this.assignments(name))
      .filter(({ instance_id: id, service }) => this.tables.instances.get(service)?.get(id)?.record.state === 'ready')
      .flatMap(({ instance_id: id, job, node_id: node, run, service, slot }) =>
        (runOfSlot(run, slot)?.volumes ?? []).flatMap(({ read_only: isRead, source }) =>
          isRead ? [] : { id, node, name: `${service}/${job ? id : slot}/${source}`, copy: this.#copy(node, source) },
        ),
      );
    for (const { copy, id, name, node } of writers) {
      const twin = writers.find(
        (other) => other.copy !== copy && (other.name === name || !other.copy.isDisjointFrom(copy)),
      );
      assert.ok(!twin, `${id} and ${twin?.id} write to different copies of ${name}`);
      const acknowledged = this.#acknowledged.get(name) ?? new Set<number>();
      assert.ok(acknowledged.isSubsetOf(copy), `${id} on ${node} lacks acknowledged writes to ${name}`);
      this.#acknowledged.set(name, acknowledged.add(++this.#writes));
      copy.add(this.#writes);
    }
  }
}
