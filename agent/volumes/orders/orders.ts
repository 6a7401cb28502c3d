// Follows this node's orders, runs the handler of each, and reports how far it is.
// Guarantees: one handler runs for an order at a time, and orders with a common volume run in the order of their
// creation, except that the parts of a pause run together, and a backup beside a verification. A step that is reported
// as done or failed never runs again. While the store is not trusted, running handlers continue, and no other begins.
import { pauseOwnerOf } from '#model/backups/backups.ts';
import { commandLine } from '#model/core/advice.ts';
import type { Entry } from '#model/store/entry.ts';
import { parseEntry, parseRecord } from '#model/validation/parse-entry.ts';
import { asPhotonError, type ErrorCode, PhotonError } from '#model/core/errors.ts';
import type { VolumeOrder } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { type OrderStatus, statusOfStep } from '#model/volumes/orders.ts';
import { instancesUsing } from '#plan/apps/instances/local-instances.ts';
import { markName } from '#plan/volumes/marks.ts';
import type { MarkViews, CopyIds } from '#plan/core/node/snapshot.ts';
import type { Clock, KeyValue, Log } from '#platform/ports.ts';
import type { Mirror } from '#store/mirror.ts';
import { isSameApp } from '#plan/backups/dumps.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import { OwnReport, type OwnReportOptions } from '#agent/core/own-report.ts';
import type { FindCopy } from '#agent/core/interfaces.ts';
import { requireCopies } from '#agent/volumes/copy-ids.ts';
import type { OrderHandlers, OrderTools, Progress } from './handler.ts';
import { oncePer } from '#model/core/once-per.ts';
import { succeeds } from '#platform/promises.ts';
import type { BuildsService } from '#plan/network/addresses/service-addresses.ts';
import { buildNetworkOf, buildsServiceOf } from '#plan/network/firewall/build-network.ts';

export interface OrdersOptions extends OwnReportOptions, Pick<OrderTools, 'marks' | 'pullImage'> {
  clock: Clock;
  log: Log;
  mirror: () => Mirror;
  findCopy?: FindCopy;
  openHandlers?: (tools: OrderTools) => OrderHandlers;
  /** Asks for a pass. */
  onChange: () => void;
}

interface Work {
  order: VolumeOrder;
  stop: AbortController;
  ended: Promise<void>;
  isOver: boolean;
  /** An earlier attempt may have replaced the database of the order. */
  mayBeReplaced?: boolean;
}

const reportEveryMs = 2000;
const retryMs = { first: 500, most: 5000 };
const maxProblemLength = 1000;
const transientErrors: ReadonlySet<ErrorCode> = new Set([
  'api_unreachable',
  'engine_unreachable',
  'store_unreachable',
  'store_timeout',
]);
/** The controller sends the files of a stack within seconds, if it has them. */
const maxAttemptsWithoutFiles = 10;
/** After these steps the planner has no way back. */
const mustSucceed: ReadonlySet<VolumeOrder['step']> = new Set(['commit', 'abort', 'mark']);

export class Orders implements Part {
  readonly #options: OrdersOptions;
  readonly #work = new Map<string, Work>();
  #handlers: OrderHandlers = {};
  #orders = new Map<string, VolumeOrder>();
  #pass: PassResult | undefined;
  readonly #parse = oncePer((kv: KeyValue) => parseEntry(this.#options.clusterId, kv));
  #needsSweep = true;
  /** Of `holdBuildNetwork`. */
  readonly #buildNetworkHolds = new Set<{ service: BuildsService }>();

  constructor(options: OrdersOptions) {
    this.#options = options;
  }

  /** Loads the marks of the volumes, and creates the handlers of orders. */
  async start(): Promise<void> {
    const { clusterId, marks, mirror, openHandlers, pullImage } = this.#options;
    await marks.load();
    const tools: OrderTools = {
      marks,
      pullImage,
      buildNetwork: (service) => this.#pass && buildNetworkOf(this.#pass.snapshot, service),
      holdBuildNetwork: (service) => this.#holdBuildNetwork(service),
      orderOf: (id) => this.#orders.get(id),
      ordersOf: (owner) => [...this.#orders.values()].filter((order) => order.owner === owner),
      grantOf: (service) => {
        const kv = mirror().get(keyOf(clusterId, 'grant', service));
        return parseRecord(clusterId, 'grant', kv);
      },
      unitOf: (app) =>
        this.#pass?.work
          .filter(({ assignment, origin }) => origin === 'assigned' && isSameApp(app, assignment))
          .map(({ unit }) => (unit.known ? unit.value : undefined))
          .find((unit) => unit?.state === 'running'),
      usersOf: (source) => {
        const isSeen = this.#pass?.snapshot.marks?.get(markName(source))?.state === marks.get(source)?.state;
        return this.#pass && isSeen ? instancesUsing(this.#pass.snapshot, this.#pass.work, source) : undefined;
      },
    };
    this.#handlers = openHandlers?.(tools) ?? {};
  }

  /**
   * Returns the marks, with those that orders are about to set: a node that returns must start no app before it has
   * marked its copies.
   */
  marks(): MarkViews {
    const due = this.#readOrders().valid.filter(({ record }) => record.step === 'mark' && !this.#isOver(record));
    const sources = due.flatMap(({ record }) => record.volumes.map(({ source }) => source));
    const coming: MarkViews = new Map(sources.map((source) => [markName(source), { source, state: 'outdated' }]));
    return new Map([...coming, ...this.#options.marks.view()]);
  }

  /** Returns the owners of the bridges on which a build is ordered, or its container may still run. */
  buildsServices(): BuildsService[] {
    const orders = [
      ...this.#readOrders().valid.map(({ record }) => record),
      ...[...this.#work.values()].map(({ order }) => order),
    ];
    const ordered = orders.filter(({ task }) => task === 'build').map(({ app }) => buildsServiceOf(app?.run));
    const held = [...this.#buildNetworkHolds].map(({ service }) => service);
    return [...new Set([...ordered, ...held])];
  }

  #holdBuildNetwork(service: BuildsService): () => void {
    const hold = { service };
    this.#buildNetworkHolds.add(hold);
    this.#options.onChange();
    return () => {
      this.#buildNetworkHolds.delete(hold);
      this.#options.onChange();
    };
  }

  /**
   * Starts the work of new orders, oldest first and one at a time for each volume, and aborts that of changed or
   * deleted ones.
   */
  follow(pass: PassResult): void {
    this.#pass = pass;
    if (pass.reading.trustLevel !== 'trusted') return;
    const { ids: storedIds, valid } = this.#readOrders();
    const before = this.#orders;
    this.#orders = new Map(valid.map(({ record }) => [record.order_id, record]));
    this.#needsSweep ||= [...before.keys()].some((id) => !storedIds.has(id));
    for (const [id, { order, stop }] of this.#work) {
      const current = this.#orders.get(id);
      // An order that is stored but invalid continues.
      if (current ? !isSameWork(current, order) : !storedIds.has(id)) stop.abort();
    }
    const stopping = [...this.#work.values()].filter(({ stop }) => stop.signal.aborted);
    const earlier = stopping.map(({ order }) => order);
    const owners = new Set(valid.map(({ record }) => record.owner));
    for (const { record: order } of valid.sort((a, b) => a.createRevision - b.createRevision)) {
      if (this.#isOver(order)) continue;
      // The parts of a pause wait for each other, so none may wait for the end of another backup.
      const awaitsPause = order.run !== undefined && order.task === 'backup' && owners.has(pauseOwnerOf(order.run));
      // A verification reads only the repository.
      const runsBeside = ({ task }: VolumeOrder): boolean =>
        (awaitsPause && task === 'backup') || (order.task === 'backup' && task === 'verify');
      const blocks = (other: VolumeOrder): boolean => sharesVolume(order, other) && !runsBeside(other);
      if (!this.#work.has(order.order_id) && !earlier.some(blocks)) this.#begin(order);
      earlier.push(order);
    }
    if (this.#needsSweep && stopping.length === 0) this.#sweep(storedIds);
  }

  async close(graceMs: number): Promise<void> {
    for (const { stop } of this.#work.values()) stop.abort();
    const late = Promise.withResolvers<void>();
    const timer = this.#options.clock.after(graceMs, late.resolve);
    await Promise.race([Promise.all([...this.#work.values()].map(({ ended }) => ended)), late.promise]);
    timer.cancel();
  }

  /** Returns the node's valid orders, and the ids of all, including invalid ones. */
  #readOrders(): { ids: Set<string>; valid: Entry<VolumeOrder>[] } {
    const { clusterId, mirror, nodeId } = this.#options;
    const prefix = prefixOf(clusterId, 'volume-order', nodeId);
    const stored = [...mirror().entries(prefix)];
    const parsed = stored.map(this.#parse);
    return {
      ids: new Set(stored.map(({ key }) => key.slice(prefix.length))),
      valid: parsed.flatMap((entry) => (entry?.ok && entry.kind === 'volume-order' ? [entry.entry] : [])),
    };
  }

  #isOver(order: VolumeOrder): boolean {
    const work = this.#work.get(order.order_id);
    return isFinal(statusOfStep(order)) || (work?.isOver === true && work.order.step === order.step);
  }

  #sweep(ids: ReadonlySet<string>): void {
    this.#needsSweep = false;
    for (const handler of Object.values(this.#handlers))
      handler
        .sweep?.(ids)
        .catch((err: unknown) => this.#options.log.warn({ err }, 'could not remove the files of a deleted order'));
  }

  /**
   * Starts the step of an order. Its entry in `#work` stays until it has ended and was aborted, so that it runs only
   * once.
   */
  #begin(order: VolumeOrder): void {
    const stop = new AbortController();
    const work: Work = { order, stop, isOver: false, ended: Promise.resolve() };
    const stopped = new Promise((resolve) => stop.signal.addEventListener('abort', resolve, { once: true }));
    this.#work.set(order.order_id, work);
    work.ended = Promise.allSettled([this.#run(work), stopped]).then(() => {
      this.#work.delete(order.order_id);
      this.#options.onChange();
    });
  }

  /**
   * Runs the step of an order, and writes its status to the store until the final one is there. Rejects only after
   * `stop`.
   */
  async #run(work: Work): Promise<void> {
    const { clock, log, nodeId, onChange } = this.#options;
    const { order_id: id, step, task } = work.order;
    const { signal } = work.stop;
    const report = new OwnReport(this.#options, 'order-report', id);
    let status: OrderStatus = { ...(step && { step }), state: 'running' };
    /** Resolves with the status in the store, or with undefined if that is unknown. */
    const write = async (): Promise<OrderStatus | undefined> => {
      const needsNoWrite = (stored: OrderStatus): boolean =>
        stored.step === step && (isFinal(stored) || sameJson(stored, status));
      const next = { node_id: nodeId, order_id: id, status };
      const stored = await report
        .update(async (before) => {
          // The first read finds a report only after a restart, and that may lack the last progress.
          work.mayBeReplaced ??= task === 'replace' && before !== undefined;
          return before && needsNoWrite(before.status) ? undefined : next;
        })
        .catch(() => undefined);
      return stored?.status.step === step ? stored?.status : undefined;
    };
    let stored = await write();
    for (; !stored; stored = await write()) await clock.sleep(retryMs.first, signal);
    if (!isFinal(stored)) {
      const ended = new AbortController();
      const attempts = this.#runWithRetries(work, (next) => (status = { ...(step && { step }), ...next })).finally(() =>
        ended.abort(),
      );
      attempts.catch(() => undefined);
      while (await succeeds(clock.sleep(reportEveryMs, ended.signal))) await write();
      await attempts;
      log[status.state === 'done' ? 'info' : 'warn'](
        { order: id, task, ...status },
        `the step of an order has ${status.state === 'done' ? 'ended' : 'failed'}`,
      );
    }
    work.isOver = true;
    onChange();
    while (!isFinal(await write())) await clock.sleep(retryMs.first, signal);
  }

  /**
   * Runs the step of an order, and reports its status through `set`. It retries with growing pauses unless a failure is
   * final.
   */
  async #runWithRetries(work: Work, set: (status: OrderStatus) => void): Promise<void> {
    const { order } = work;
    const { signal } = work.stop;
    let progress: Progress = {};
    const note = (state: OrderStatus['state'], next: Progress): void => {
      progress = next;
      set({
        state,
        ...next,
        ...(work.mayBeReplaced && { may_be_replaced: true }),
        ...(next.problem !== undefined && { problem: next.problem.slice(0, maxProblemLength).toWellFormed() }),
      });
    };
    let attemptsWithoutFiles = 0;
    for (let pauseMs = retryMs.first; ; pauseMs = Math.min(2 * pauseMs, retryMs.most)) {
      try {
        const handler = this.#handlers[order.task];
        if (!handler) throw new PhotonError('unsupported', `the agent of ${order.node_id} has no task ${order.task}`);
        await requireCopies(this.#options.findCopy, order.node_id, copiesReadBy(order), ifMissing);
        signal.throwIfAborted();
        return note('done', (await handler.run({ order, signal, report: (next) => note('running', next) })) ?? {});
      } catch (thrown) {
        signal.throwIfAborted();
        const error = asPhotonError(thrown);
        const awaitsFiles = error.code === 'files_missing' && ++attemptsWithoutFiles < maxAttemptsWithoutFiles;
        const isRetried = transientErrors.has(error.code) || awaitsFiles || mustSucceed.has(order.step);
        if (isRetried && progress.problem !== error.explain())
          this.#options.log.warn(
            { order: order.order_id, step: order.step, err: error },
            'could not finish the step of an order; the agent retries',
          );
        const { bytes_per_s: _rate, ...kept } = progress;
        note(isRetried ? 'running' : 'failed', { ...kept, problem: error.explain() });
        if (!isRetried) return;
        if (progress.may_be_replaced) work.mayBeReplaced = true;
      }
      await this.#options.clock.sleep(pauseMs, signal);
    }
  }
}

const ifMissing = `Mount its disk, or run ${commandLine('restoreBackup', { slots: 'SERVICE' })}. If no service needs it: ${commandLine('deleteVolume', { name: 'NAME' })}`;

/** Returns the copies that the step reads. A backup or a move of another copy would take the place of the data. */
function copiesReadBy({ step, volumes }: VolumeOrder): CopyIds {
  if (mustSucceed.has(step) || step === 'delete') return {};
  return Object.fromEntries(volumes.flatMap(({ copy, source }) => (copy === undefined ? [] : [[source, copy]])));
}

function sharesVolume(a: VolumeOrder, b: VolumeOrder): boolean {
  return a.volumes.some(({ source }) => b.volumes.some((volume) => volume.source === source));
}

function isFinal(status: OrderStatus | undefined): boolean {
  return status !== undefined && status.state !== 'running';
}

function isSameWork({ status: _a, ...a }: VolumeOrder, { status: _b, ...b }: VolumeOrder): boolean {
  return sameJson(a, b);
}
