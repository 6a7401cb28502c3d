// The data in the volumes of the simulated nodes: apps write to it, and the handlers of orders copy it. Marks and
// orders are the agent's own. Laws: no app runs without its acknowledged writes unless an operator says so, no backup
// is made of a missing copy, and no two instances ever write to different copies of one volume.
import type { OrderHandlers, OrderRun, OrderTools } from '#agent/volumes/orders/handler.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Volume, VolumeOrder } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import type { Clock } from '#platform/ports.ts';
import type { FindCopy } from '#agent/core/interfaces.ts';
import { anyCopy } from '#plan/volumes/copy-ids.ts';

/** What the data needs of a node. */
export interface DataNode {
  readonly id: string;
  readonly run: object | undefined;
  /** The running containers of the cluster. */
  writers(): { instance: string; volumes: string[] }[];
  /** Removes a volume from the engine, which reports it otherwise. */
  removeVolume(name: string): void;
  hasVolume(name: string): boolean;
}

interface Copy {
  /** The same for all copies of a volume. */
  origin: number;
  writes: Set<number>;
  /** An app has written to it, or it has passed the comparison. */
  mayBeCurrent: boolean;
  /** What the agent has written beside it. */
  id?: string | undefined;
}

const writeEveryMs = 700;
const passMs = 4000;

export class SimulatedData {
  readonly violations = new Set<string>();
  /** Nodes that other nodes can't reach, and those with a full disk. */
  readonly unreachable = new Set<string>();
  readonly full = new Set<string>();
  /** A deliberate fault: the last pass copies nothing. */
  skipsLastPass = false;
  /** A deliberate fault: agents find each copy that they expect. */
  findsAnyCopy = false;
  /** Returns whether the cluster has an instance as ready. */
  isReady = (_instance: string): boolean => false;
  /** The slots and volumes on which an app has been ready. */
  readonly #served = new Set<string>();
  readonly #nodes: readonly DataNode[];
  /** Node → volume. */
  readonly #disks = new Map<string, Map<string, Copy>>();
  /** Of the latest run of each agent. */
  readonly #tools = new Map<string, OrderTools>();
  /** By slot and volume. */
  readonly #acknowledged = new Map<string, Set<number>>();
  /** By repository, the newest first. */
  readonly #backups = new Map<string, { id: string; copy: Copy }[]>();
  /** What restores have read and not committed, by order. */
  readonly #restored = new Map<string, Copy>();
  #count = 0;

  constructor(nodes: readonly DataNode[]) {
    this.#nodes = nodes;
  }

  /** From now on, each running app writes to its volumes. */
  start(clock: Clock): void {
    clock.after(writeEveryMs, () => {
      this.#write();
      this.start(clock);
    });
  }

  /** A node loses these volumes, or all. The writes of an app that was never ready were acknowledged to no caller. */
  wipe(nodeId: string, volumes = [...this.#disk(nodeId).keys()]): void {
    for (const volume of volumes) {
      const { mayBeCurrent, writes } = this.#copy(nodeId, volume);
      for (const [name, all] of this.#acknowledged)
        if (mayBeCurrent && !this.#served.has(name) && !all.isDisjointFrom(writes)) this.#acknowledged.delete(name);
      this.#disk(nodeId).delete(volume);
      this.#nodes.find(({ id }) => id === nodeId)?.removeVolume(volume);
    }
  }

  /** An operator lets a slot start without its writes to a volume. */
  giveUp(volume: string, { service, slot }: Pick<Volume, 'service' | 'slot'>): void {
    for (const known of [this.#acknowledged, this.#served]) known.delete(`${volume} of ${service}-${slot}`);
  }

  finder(node: DataNode): FindCopy {
    return async (source, identifies) => {
      if (this.findsAnyCopy || source.startsWith('/')) return { id: anyCopy };
      if (!this.#disk(node.id).has(source) && !node.hasVolume(source)) return undefined;
      const copy = this.#copy(node.id, source);
      if (identifies) copy.id ??= String(++this.#count);
      return { id: copy.id ?? 'new' };
    };
  }

  /** The marks that the end of each order removes. */
  transientMarks(): string[] {
    const all = [...this.#tools].flatMap(([id, { marks }]) => marks.list().map((mark) => ({ id, ...mark })));
    return all.flatMap(({ id, source, state }) =>
      state === 'outdated' ? [] : `${source} on ${id} is marked as ${state}`,
    );
  }

  #disk(nodeId: string): Map<string, Copy> {
    const disk = this.#disks.get(nodeId) ?? new Map<string, Copy>();
    this.#disks.set(nodeId, disk);
    return disk;
  }

  #copy(nodeId: string, volume: string): Copy {
    const copy = this.#disk(nodeId).get(volume) ?? {
      origin: ++this.#count,
      writes: new Set<number>(),
      mayBeCurrent: false,
    };
    this.#disk(nodeId).set(volume, copy);
    return copy;
  }

  #write(): void {
    const writers = this.#nodes.flatMap((node) =>
      node.writers().flatMap(({ instance, volumes }) =>
        volumes.map((volume) => ({
          instance,
          title: `${instance} on ${node.id}`,
          name: `${volume} of ${instance.replace(/-[0-9a-f]{6}$/, '')}`,
          copy: this.#copy(node.id, volume),
        })),
      ),
    );
    for (const { copy, instance, name, title } of writers) {
      if (this.isReady(instance)) this.#served.add(name);
      const twin = writers.find(
        (other) => other.copy !== copy && (other.name === name || other.copy.origin === copy.origin),
      );
      if (twin) this.violations.add(`${title} and ${twin.title} write to different copies of ${name}`);
      const acknowledged = this.#acknowledged.get(name) ?? new Set<number>();
      if (!acknowledged.isSubsetOf(copy.writes)) this.violations.add(`${title} lacks acknowledged writes to ${name}`);
      this.#acknowledged.set(name, acknowledged.add(++this.#count));
      copy.writes.add(this.#count);
      copy.mayBeCurrent = true;
    }
  }

  /** For one run of an agent, whose clock ends with it. */
  handlers(clock: Clock, nodeId: string, tools: OrderTools): OrderHandlers {
    this.#tools.set(nodeId, tools);
    const { marks } = tools;
    const disk = (): Map<string, Copy> => this.#disk(nodeId);
    const marked = ({ order_id: order, volumes }: VolumeOrder, state: 'incoming' | 'leaving'): string[] =>
      volumes.flatMap(({ source }) => (marks.has({ source, state, order }) ? source : []));
    const remove = (source: string): Promise<void> => {
      disk().delete(source);
      this.#nodes.find(({ id }) => id === nodeId)?.removeVolume(source);
      return marks.remove(source);
    };
    const send = async (run: OrderRun) => {
      const { order_id: order, step, volumes } = run.order;
      if (step === 'commit' || step === 'abort') {
        for (const source of marked(run.order, 'leaving'))
          await (step === 'abort' ? marks.remove(source) : marks.set({ source, state: 'outdated', order }));
        return undefined;
      }
      if (step === 'final') {
        for (const { source } of volumes) await marks.set({ source, state: 'leaving', order });
        while (volumes.some(({ source }) => tools.usersOf(source)?.length !== 0)) await clock.sleep(200, run.signal);
      }
      if (step !== 'prepare') await this.#pass(clock, run);
      return { total_bytes: 1_000_000, expected_stop_s: passMs / 1000 };
    };
    const receive = async ({ order: own }: OrderRun) => {
      const { order_id: order, step, volumes } = own;
      for (const source of step === 'prepare' ? [] : marked(own, 'incoming'))
        await (step === 'commit' ? marks.remove(source) : remove(source));
      for (const { source } of step === 'prepare' ? volumes : []) {
        if (marks.has({ source, state: 'incoming', order })) continue;
        if (tools.usersOf(source)?.length) throw new PhotonError('conflict', `${source} is in use`);
        await marks.set({ source, state: 'incoming', order });
        disk().delete(source);
      }
      return undefined;
    };
    const outdate = async ({ order: { marked_by: markedBy, order_id: id, step, volumes } }: OrderRun) => {
      if (step === 'mark') for (const { source } of volumes) await marks.set({ source, state: 'outdated', order: id });
      else
        for (const { order, source, state } of marks.list())
          if (state === 'outdated' && order === markedBy) await remove(source);
      return undefined;
    };
    return {
      send: { run: send },
      receive: { run: receive },
      outdate: { run: outdate },
      ...this.#backupHandlers(clock, nodeId, tools),
    };
  }

  /** For slots with one volume. */
  #backupHandlers(clock: Clock, nodeId: string, { marks, usersOf }: OrderTools): OrderHandlers {
    const savedFor = ({ repository }: VolumeOrder) => this.#backups.get(repository?.path ?? '') ?? [];
    const backup = async ({ order, signal }: OrderRun) => {
      const {
        app,
        volumes: [{ source } = { source: '' }],
      } = order;
      const name = `${source} of ${app?.service}-${app?.slot}`;
      if (this.#served.has(name) && !this.#disk(nodeId).has(source))
        this.violations.add(`${nodeId} backs up an empty ${name}`);
      const saved = {
        id: (++this.#count).toString(16).padStart(8, '0'),
        copy: structuredClone(this.#copy(nodeId, order.volumes[0]?.source ?? '')),
      };
      await clock.sleep(passMs, signal);
      this.#backups.set(order.repository?.path ?? '', [saved, ...savedFor(order)]);
      return { snapshot: { id: saved.id, at: timestamp(clock.now()), content: 'files' as const } };
    };
    const restore = async ({ order, signal }: OrderRun) => {
      const { app, order_id: id, snapshot, step, volumes } = order;
      const { source } = volumes[0] ?? { source: '' };
      const read = this.#restored.get(id);
      if (step === 'prepare') {
        await clock.sleep(passMs, signal);
        const saved = savedFor(order).find((saved) => saved.id === (snapshot ?? saved.id));
        if (!saved || this.full.has(nodeId))
          throw new PhotonError('process_failed', saved ? 'the disk is full' : 'there is no backup');
        return void this.#restored.set(id, structuredClone(saved.copy));
      }
      if (step === 'commit' && read) {
        await marks.set({ source, state: 'incoming', order: id });
        while (usersOf(source)?.length !== 0) await clock.sleep(200, signal);
        this.#disk(nodeId).set(source, { ...read, id: undefined, mayBeCurrent: true });
        // A restore discards the writes after its backup, and no others.
        this.#acknowledged.set(`${source} of ${app?.service}-${app?.slot}`, new Set(read.writes));
      }
      this.#restored.delete(id);
      if (marks.has({ source, state: 'incoming', order: id })) await marks.remove(source);
      return undefined;
    };
    return { backup: { run: backup }, verify: { run: () => Promise.resolve(undefined) }, restore: { run: restore } };
  }

  /** Copies what the volumes had at its beginning. */
  async #pass(clock: Clock, { order, signal }: OrderRun): Promise<void> {
    const { node_id: from, order_id: id, peer: { node_id: to } = { node_id: '' }, step } = order;
    const sent = order.volumes.map(({ source }) => [source, structuredClone(this.#copy(from, source))] as const);
    await clock.sleep(passMs, signal);
    if (!this.#nodes.find((node) => node.id === to)?.run || this.unreachable.has(to) || this.unreachable.has(from))
      throw new PhotonError('api_unreachable', `${to} does not respond`);
    if (this.full.has(to)) throw new PhotonError('disk_full', `the disk of ${to} is full`);
    for (const [source, copy] of sent) {
      if (!this.#tools.get(to)?.marks.has({ source, state: 'incoming', order: id }))
        throw new PhotonError('conflict', `${to} refuses`);
      if (step !== 'final' || !this.skipsLastPass)
        this.#disk(to).set(source, { ...copy, id: undefined, mayBeCurrent: step === 'final' });
    }
  }
}
