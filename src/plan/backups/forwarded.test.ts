import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { BackupRequest } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { requestActivity } from '#plan/activities/backups.ts';
import { databaseJobOf } from '#plan/databases/records.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { serverNamed, StackCluster } from './testing/stack-cluster.ts';

/** The stack `shop` has a database on `main`, and a backup of it. The stack `blog` has neither. */
class Cluster extends StackCluster {
  readonly part: string;
  readonly verified: (string | undefined)[] = [];

  constructor(state: 'done' | 'failed') {
    const server = serverNamed('main');
    const web = serviceOf('shop-web', { stack: 'shop', databases: [{ server: 'main', env: 'URL' }] });
    const job = databaseJobOf(server, { server: 'main', stack: 'shop', name: 'web' });
    super([server.service, web, job, serviceOf('blog-web', { stack: 'blog' })]);
    this.backUp();
    this.part = this.newest().parts[0]?.snapshot?.id ?? assert.fail();
    this.ends = ({ snapshot, task }) => {
      if (task === 'verify') this.verified.push(snapshot);
      return state;
    };
  }

  /** Requests the verification of the part, and returns the activity of that request. */
  verify(service: string, more: Partial<BackupRequest> = {}) {
    const request = { service, request_id: 'one', task: 'verify', created_at: timestamp(this.nowMs) } as const;
    this.put('backup-request', { ...request, server: 'main', slot: '0', snapshot: this.part, ...more }, service, 'one');
    this.settle();
    return requestActivity(this.tables, this.tables.backupRequests.get(service)?.get('one')?.record ?? assert.fail());
  }
}

test("a stack's request verifies its part on a shared server", () => {
  const cluster = new Cluster('done');
  assert.equal(cluster.verify('shop-web').state, 'succeeded');
  assert.deepEqual(cluster.verified, [cluster.part]);
});

test("a failed verification on a shared server fails the request, without the server's text", () => {
  const { message, state } = new Cluster('failed').verify('shop-web');
  assert.equal(state, 'failed');
  assert.match(message, /An operator can read it/);
  assert.doesNotMatch(message, /disk is full/);
});

test('a request verifies no backup of another stack, and saves no server', () => {
  const cluster = new Cluster('done');
  const snapshots = cluster.snapshotsOf('main');
  assert.equal(cluster.verify('blog-web').state, 'failed');
  assert.equal(cluster.verify('shop-web', { task: 'backup' }).state, 'failed');
  assert.deepEqual([cluster.verified, cluster.snapshotsOf('main')], [[], snapshots]);
});
