// A model cluster with the stack `shop`, whose agents carry out the orders of backups and restores.
import assert from 'node:assert/strict';
import type { Service, StackBackup, VolumeOrder } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { marker } from '#model/databases/marker.ts';
import { statusOfStep } from '#model/volumes/orders.ts';
import { stackBackupsOf, type WholeBackup } from '#plan/backups/stack-backups.ts';
import { entriesOf } from '#plan/core/cluster/snapshot.ts';
import { type Server, serverOf } from '#plan/databases/records.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

/** Returns the service `shop-NAME`, with a volume of its own. */
export function shopService(name: string, more: Partial<Service> = {}): Service {
  const run = { image: `${name}:1`, volumes: [{ source: `shop_${name}`, target: '/data' }] };
  return serviceOf(`shop-${name}`, { stack: 'shop', run, ...more });
}

/** Returns a server of `db create` that needs no secrets. */
export function serverNamed(name: string, stack?: string): Server {
  const run = { image: 'postgres:17', volumes: [{ source: `${name}-data`, target: '/var/lib/postgresql/data' }] };
  const service = serviceOf(name, { ...(stack && { stack }), metadata: { [marker]: 'server' }, run, backup: {} });
  return serverOf(service) ?? assert.fail('it is no server');
}

export class StackCluster extends ModelCluster {
  /** How an agent ends a step; undefined: not yet. */
  ends: (order: VolumeOrder) => 'done' | 'failed' | undefined = () => 'done';
  /** The databases that an agent can neither dump nor load. */
  missing: (order: VolumeOrder) => string[] | undefined = () => undefined;
  /** What else an agent reports at the end of a step. */
  reports: (order: VolumeOrder) => Partial<VolumeOrder['status']> = () => ({});
  endsPrunes = true;
  #count = 0;

  /** Creates a cluster whose services run on n0, and have their first backup. The stack's schedule is hourly. */
  constructor(services: readonly Service[] = [shopService('db'), shopService('web')]) {
    super();
    this.addNode('n0', { api_port: 9102 });
    this.put('stack', { stack: 'shop', backup: { schedule: '3600', keep: { last: 2 } } }, 'shop');
    for (const service of services) this.put('service', service);
    this.settle();
    const storage = { type: 'directory', location: '/far' } as const;
    this.put(
      'backup-target',
      { name: 'far', storage, min_retention_days: 0, created_at: timestamp(this.nowMs) },
      'far',
    );
    this.settle();
  }

  override runAgents(): void {
    super.runAgents();
    for (const [id, { forget, recorded = [] }] of this.#prunes())
      if (!this.pruned.has(id)) this.pruned.set(id, { staying: recorded.filter((kept) => !forget.includes(kept)) });
    for (const order of this.orders()) {
      const { node_id: node, order_id: id, step, task } = order;
      const state = this.tables.liveness.has(node) && !statusOfStep(order) ? this.ends(order) : undefined;
      if (!state) continue;

      const saves = task === 'backup' && state === 'done' && (step ?? 'final') === 'final';
      const missing = this.missing(order);
      const lacks = missing && { lacks: 'a'.repeat(16) };
      const snapshot = { id: this.#nextId(), at: timestamp(this.nowMs), content: 'dump', ...lacks } as const;
      const result = state === 'failed' ? { problem: 'the disk is full' } : saves && { snapshot };
      const status = { ...(step && { step }), state, ...result, ...(missing && { missing_databases: missing }) };
      this.put('volume-order', { ...order, status: { ...status, ...this.reports(order) } }, node, id);
    }
  }

  #prunes() {
    const hasPrunes = entriesOf(this.tables.backups).some(({ record }) => record.prune);
    return hasPrunes && this.endsPrunes ? this.plan().prunes : [];
  }

  #nextId(): string {
    return String(++this.#count).padStart(8, '0');
  }

  orders(): VolumeOrder[] {
    return entriesOf(this.tables.orders).map(({ record }) => record);
  }

  backups(): WholeBackup[] {
    return stackBackupsOf(this.tables, 'shop');
  }

  newest(): WholeBackup {
    return this.backups()[0] ?? assert.fail('the stack has no backup');
  }

  snapshotsOf(service: string) {
    return this.tables.backups.get(service)?.get('0')?.record.snapshots ?? [];
  }

  /** Requests a backup of the stack, and lets the cluster act. */
  backUp(more: Partial<StackBackup> = {}): void {
    const request = {
      stack: 'shop',
      backup_id: this.#nextId(),
      trigger: 'user',
      created_at: timestamp(this.nowMs),
    } as const;
    this.put('stack-backup', { ...request, ...more }, 'shop', request.backup_id);
    this.settle();
  }

  /** Lets time pass, and the cluster act. */
  wait(seconds: number): void {
    this.settle();
    this.pass(seconds);
    this.settle();
  }
}

/** Returns a cluster whose stack is backed up each minute, to a remote target. */
export function frequentCluster(services?: readonly Service[]): StackCluster {
  const cluster = new StackCluster(services);
  const { schedules, tables } = cluster;
  const everyMinute = '* * * * *';
  cluster.schedules = {
    ...schedules,
    nextRun: (schedule, afterMs) =>
      schedules.nextRun(schedule.cron === everyMinute ? { ...schedule, cron: '60' } : schedule, afterMs),
  };
  cluster.put('stack', { stack: 'shop', backup: { schedule: everyMinute } }, 'shop');
  const target = tables.backupTargets.get('far')?.record ?? assert.fail();
  cluster.put('backup-target', { ...target, storage: { type: 's3', location: 'https://s3.example/b' } }, 'far');
  cluster.settle();
  return cluster;
}
