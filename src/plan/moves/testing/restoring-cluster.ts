// A model cluster with backups, whose agents carry out the orders of restores.
import assert from 'node:assert/strict';
import type { Move, Service, VolumeOrder } from '#model/core/generated.ts';
import { type OrderStatus, statusOfStep } from '#model/volumes/orders.ts';
import { timestamp } from '#model/core/time.ts';
import { createContext } from '#plan/placement/context.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import type { Obstacle } from '#plan/moves/group.ts';
import { hasEnded, movesOf } from '#plan/volumes/move-record.ts';
import { requestRestore, type RestoreRequest } from '#plan/moves/restore-request.ts';

export const recovering = { recover: { max_age_s: 3600 }, disconnect: { stop_after_s: 60 } };

export function withData(name: string, more: Partial<Service> = {}, sources = ['data'], image = 'app:1'): Service {
  return serviceOf(name, {
    run: { image, volumes: sources.map((source) => ({ source, target: `/${source}` })) },
    ...more,
  });
}

export class RestoringCluster extends ModelCluster {
  /** How an agent ends a step; undefined: not yet. */
  ends: (order: VolumeOrder) => 'done' | 'failed' | undefined = () => 'done';

  /** What an agent reports besides. */
  result: Partial<OrderStatus> = {};

  /** Creates a cluster whose services run on n0, each with a backup. */
  constructor(services: readonly Service[], nodes = 3) {
    super();
    this.addNode('n0', { api_port: 9102 });
    for (const service of services) this.put('service', service);
    this.settle();
    for (let at = 1; at < nodes; at++) this.addNode(`n${at}`, { api_port: 9102 });
    const at = timestamp(this.nowMs);
    this.put('backup-target', { name: 'far', storage: { type: 'directory', location: '/far' }, created_at: at }, 'far');
    for (const { name: service } of services) {
      const { sources } = this.tables.volumes.get(service)?.get('0')?.record ?? {};
      const snapshots = [{ id: '4bba301e', target: 'far', at, readable_at: at }];
      const record = {
        service,
        slot: '0',
        node_id: 'n0',
        repository: `test/_/${service}/0`,
        created_at: at,
        saved_at: at,
        snapshots,
      };
      if (sources) this.put('backup', { ...record, sources }, service, '0');
    }
    this.settle();
  }

  override runAgents(): void {
    super.runAgents();
    for (const order of this.orders()) {
      const { node_id: node, order_id: id, step } = order;
      const state =
        this.tables.liveness.has(node) && !this.asleep.has(node) && !statusOfStep(order) ? this.ends(order) : undefined;
      const problem = state === 'failed' && { problem: 'the repository is damaged' };
      if (state && step)
        this.put('volume-order', { ...order, status: { step, state, ...problem, ...this.result } }, node, id);
    }
  }

  orders(): VolumeOrder[] {
    return [...this.tables.orders.values()].flatMap((row) => [...row.values()].map(({ record }) => record));
  }

  moves(): Move[] {
    return movesOf(this.tables).map(({ record }) => record);
  }

  /** Requests a restore of db/0, as an operator. */
  restore(more: Partial<RestoreRequest> = {}): Obstacle | undefined {
    const underWay = this.moves().filter((move) => !hasEnded(move));
    const move = requestRestore(
      createContext(this.snapshot()),
      { service: 'db', slot: 0, trigger: 'operator', ...more },
      underWay,
    );
    if ('advice' in move) return move;
    this.put('move', move, move.service, move.move_id);
    return undefined;
  }

  cancel(): void {
    const move = this.moves().at(-1) ?? assert.fail('there is no move');
    this.put('move', { ...move, desired: 'cancelled' }, move.service, move.move_id);
  }

  homeOf(service = 'db'): string | undefined {
    return this.tables.volumes.get(service)?.get('0')?.record.node_id;
  }

  /** Returns the nodes on which the agent is to run an instance. */
  placesOf(service = 'db'): string[] {
    return this.assignments(service).flatMap(({ desired, node_id: node }) => (desired === 'running' ? node : []));
  }

  /** Lets time pass, and the cluster act. */
  wait(seconds: number): void {
    this.settle();
    this.pass(seconds);
    this.settle();
  }
}
