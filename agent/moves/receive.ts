// The task `receive`: prepares the copies of a move, and lets the sender write to them.
// Guarantees: only the peer of the order writes, only to the volumes that the order names, and only while they have its
// mark `incoming`. No rsync runs when a mark is removed. Only a marked copy is set aside, and only after all checks;
// other data is refused.
import { statfs } from 'node:fs/promises';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { TLSSocket } from 'node:tls';
import { refuse } from '#api/clients/gate.ts';
import { commandLine } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { VolumeOrder } from '#model/core/generated.ts';
import { imagesOfOrder, type OrderVolume } from '#model/volumes/orders.ts';
import type { Log } from '#platform/ports.ts';
import { runProgram } from '#platform/system/exec.ts';
import { requireSpace, type Scratch, scratchOf } from '#agent/backups/scratch.ts';
import { type Copies, identityOf, type OpenCopy } from '#agent/volumes/orders/copies.ts';
import { isInTransit, type OrderHandler, type OrderRun, type OrderTools } from '#agent/volumes/orders/handler.ts';
import { copiesPath, type PeerOptions, type PeerState, whyNotPeer } from './peer.ts';
import { requireRsync, type Rsync } from './rsync.ts';

export interface ReceiverOptions extends PeerOptions, OrderTools {
  copies: Copies;
  scratch: Scratch;
  rsync: Rsync;
  log: Log;
  bootId: string;
  /** Whether requests reach `answer`. */
  servesApi: boolean;
}

/** The data may grow during the move. */
const spare = 1.05;

export class Receiver implements OrderHandler {
  readonly #options: ReceiverOptions;
  /** The latest rsync of each order. */
  readonly #daemons = new Map<string, { stop: AbortController; ended: Promise<unknown> }>();

  constructor(options: ReceiverOptions) {
    this.#options = options;
  }

  /** Runs a step of receiving a move: prepares the copies, commits them, or discards what has arrived. */
  async run(run: OrderRun): Promise<undefined> {
    const { copies, marks } = this.#options;
    const { order_id: id, step, volumes } = run.order;
    await this.#endDaemon(id);
    if (step === 'prepare') return this.#prepare(run);
    for (const { source } of volumes.filter((volume) => this.#isIncoming(id, volume))) {
      if (step === 'commit') await marks.remove(source);
      else if (!source.startsWith('/')) await copies.remove(source);
      else await marks.set({ source, state: 'outdated', order: id });
    }
    return undefined;
  }

  async sweep(orderIds: ReadonlySet<string>): Promise<void> {
    for (const id of this.#daemons.keys()) if (!orderIds.has(id)) await this.#endDaemon(id);
  }

  /** Answers a request below `copiesPath`. Calls `onPeer` once the caller is known. Never rejects. */
  async answer(request: IncomingMessage, response: ServerResponse, onPeer: (nodeId: string) => void): Promise<void> {
    const socket = request.socket as TLSSocket;
    for (const stream of [request, response]) stream.on('error', () => undefined);
    try {
      const [id = '', source] = (request.url ?? '').slice(copiesPath.length).split('/');
      const order = this.#receiving(id);
      if (!order?.peer || (await whyNotPeer(this.#options, socket, order.peer.node_id)) !== undefined)
        return refuse(response, 401, 'api_denied', 'it has no such order for this certificate');
      onPeer(order.peer.node_id);
      if (source === undefined) return await this.#answerState(order, request.method === 'POST', response);
      const volume = order.volumes.find((volume) => encodeURIComponent(volume.source) === source);
      if (!volume || request.headers.upgrade !== 'rsync')
        return refuse(response, 409, 'conflict', 'its order does not name this volume');
      await this.#serve(id, volume, socket);
    } catch (thrown) {
      const { code, message } = asPhotonError(thrown);
      if (response.headersSent) response.end(JSON.stringify({ message }));
      else refuse(response, code === 'conflict' ? 409 : 503, code, message);
    }
  }

  /**
   * Prepares this node to receive volumes: checks its tools and space, pulls the images, and creates the copies. Those
   * that replace a copy come last.
   */
  async #prepare(run: OrderRun): Promise<undefined> {
    const { copies, pullImage, servesApi } = this.#options;
    const { node_id: node, order_id: id, volumes } = run.order;
    await requireRsync(node);
    if (!servesApi)
      throw new PhotonError('unsupported', `the agent of ${node} serves no API`, {
        next: 'Set agent_api.enabled = true there',
      });
    const occupied: OrderVolume[] = [];
    for (const volume of volumes)
      if (!this.#isIncoming(id, volume) && (await this.#isOccupied(node, volume))) occupied.push(volume);
    const take = async (volume: OrderVolume): Promise<void> => {
      if (!this.#isIncoming(id, volume)) await this.#takeName(run, volume);
      await copies.create(volume);
    };
    for (const volume of volumes) if (!occupied.includes(volume)) await take(volume);
    await this.#requireSpace(run.order, occupied);
    for (const image of imagesOfOrder(run.order)) await pullImage(run, image);
    for (const volume of occupied) await take(volume);
    return undefined;
  }

  /** Checks whether files must be set aside for a volume. Throws `conflict` if its name can't be taken. */
  async #isOccupied(node: string, volume: OrderVolume): Promise<boolean> {
    const { copies, marks, usersOf } = this.#options;
    const { source } = volume;
    const taken = (why: string, next = 'Choose another node'): PhotonError =>
      new PhotonError('conflict', `${source} on ${node} ${why}`, { next });
    await copies.checkOwn(volume);
    if (isInTransit(this.#options, source)) throw taken('belongs to another move');
    if (usersOf(source)?.length) throw taken(`is in use by ${usersOf(source)?.join(', ')}`);
    if (!(await copies.hasData(volume))) return false;
    if (marks.get(source) || (await copies.hasOnlyImageFiles(volume))) return true;
    if (source.startsWith('/')) throw taken('is not empty');
    throw taken(
      'has other data',
      `Choose another node, or delete that data: ${commandLine('deleteVolume', { name: source, node })}`,
    );
  }

  /** Throws unless the disks that will receive the volumes have space for the move. */
  async #requireSpace(order: VolumeOrder, occupied: readonly OrderVolume[]): Promise<void> {
    const { copies, scratch } = this.#options;
    const { needed_bytes: needed = 0, order_id: id, volumes } = order;
    const directories: string[] = [];
    const add = async ({ real }: OpenCopy): Promise<number> => directories.push(real);
    try {
      for (const volume of volumes) {
        if (!occupied.includes(volume)) await this.#withCopy(id, volume, add);
        else if (volume.source.startsWith('/')) await copies.withDirectory(volume, add);
        // The old copy may be in another pool than the new one.
        else
          await scratch.with(
            await scratch.create(id, volume, { ...volume, source: scratchOf(id, volume.source) }),
            add,
          );
      }
      await requireSpace(directories, needed * spare, 'the move');
    } finally {
      await scratch.remove((orderId) => orderId === id);
    }
  }

  /** Frees a volume's name for the incoming copy: sets existing data aside, and marks the volume as incoming. */
  async #takeName(run: OrderRun, volume: OrderVolume): Promise<void> {
    const { copies, marks } = this.#options;
    const { node_id: node, order_id: order } = run.order;
    const { source } = volume;
    // The copy may have changed during the pull.
    if (await this.#isOccupied(node, volume)) {
      await copies.unused(run, [volume]);
      if (marks.get(source)?.state !== 'outdated') await marks.set({ source, state: 'outdated', order });
      await copies.unused(run, [volume]);
      await copies.setAside(volume, order);
    }
    // The empty volume may be in another pool. It stays if a stopped container has it.
    if (!source.startsWith('/')) await copies.remove(source).catch(() => undefined);
    await marks.set({ source, state: 'incoming', order });
  }

  #receiving(id: string): VolumeOrder | undefined {
    const order = this.#options.orderOf(id);
    return order?.task === 'receive' && order.step === 'prepare' ? order : undefined;
  }

  #isIncoming(order: string, { source }: OrderVolume): boolean {
    return this.#options.marks.has({ source, state: 'incoming', order });
  }

  async #withCopy<T>(id: string, volume: OrderVolume, use: (copy: OpenCopy) => Promise<T>): Promise<T> {
    const found =
      this.#isIncoming(id, volume) &&
      (await this.#options.copies.withDirectory(volume, async (copy) => [await use(copy)]));
    if (!found) throw new PhotonError('conflict', `its copy of ${volume.source} was deleted`);
    return found[0] as T;
  }

  async #eachCopy<T>({ order_id: id, volumes }: VolumeOrder, use: (copy: OpenCopy) => Promise<T>): Promise<T[]> {
    const results: T[] = [];
    for (const volume of volumes) results.push(await this.#withCopy(id, volume, use));
    return results;
  }

  /** Responds with the free space and the identities of the copies. With `syncs`, it first flushes them to disk. */
  async #answerState(order: VolumeOrder, syncs: boolean, response: ServerResponse): Promise<void> {
    const found = await this.#eachCopy(order, async (copy) => ({
      bytes: await freeBytesOf(copy),
      identity: await identityOf(copy),
    }));
    response.writeHead(200, { 'content-type': 'application/json', connection: 'close' }).flushHeaders();
    if (syncs) await this.#eachCopy(order, ({ held }) => runProgram('sync', ['--file-system', held]));
    const free = Math.min(...found.map(({ bytes }) => bytes));
    const state: PeerState = {
      boot: this.#options.bootId,
      free_bytes: free,
      directories: found.map(({ identity }) => identity),
    };
    response.end(JSON.stringify(state));
  }

  /**
   * Runs rsync for a connection, after it has ended the previous one: that may wait on a dead connection, and must not
   * write too.
   */
  #serve(id: string, volume: OrderVolume, socket: TLSSocket): Promise<void> {
    const { copies, log, rsync } = this.#options;
    const stop = new AbortController();
    const ended = this.#endDaemon(id).then(() =>
      this.#withCopy(id, volume, async (copy) => {
        const userNamespace = await copies.userNamespaceOf(volume);
        if (!this.#receiving(id) || socket.destroyed) return void socket.destroy();
        socket.setNoDelay().write('HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: rsync\r\n\r\n');
        const result = await rsync
          .receive(socket, { copy, signal: stop.signal, userNamespace })
          .catch(() => void socket.destroy());
        if (result?.errors)
          log.warn({ order: id, volume: volume.source, ...result }, 'rsync could not receive a volume');
        socket.destroySoon();
      }),
    );
    this.#daemons.set(id, { stop, ended: ended.catch(() => undefined) });
    return ended;
  }

  async #endDaemon(id: string): Promise<void> {
    const daemon = this.#daemons.get(id);
    daemon?.stop.abort();
    await daemon?.ended;
    if (this.#daemons.get(id) === daemon) this.#daemons.delete(id);
  }
}

async function freeBytesOf({ held }: OpenCopy): Promise<number> {
  const { bavail, bsize } = await statfs(held);
  return bavail * bsize;
}
