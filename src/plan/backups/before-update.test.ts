import assert from 'node:assert/strict';
import { test } from 'node:test';
import { adviceOn } from '#model/explain/advice.ts';
import { databaseJobOf } from '#plan/databases/records.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { serverNamed, StackCluster } from './testing/stack-cluster.ts';

const hourS = 3600;

/** An app without a volume has a database on `main`, and checks its tag each hour. The image `bad` never is ready. */
class Cluster extends StackCluster {
  tag = 'one';
  readonly app: string;

  constructor(stack?: string) {
    const server = serverNamed('main');
    super([{ ...server.service, backup: { schedule: `${24 * hourS}`, keep: { last: 1 } } }]);
    this.app = stack === undefined ? 'web' : `${stack}-web`;
    this.registry = () => ({ digest: `app@${this.tag}` });
    this.becomesReady = ({ instance_id: id }) =>
      !this.assignments(this.app).some(
        ({ image_digest: digest, instance_id: other }) => other === id && digest === 'app@bad',
      );

    const update = { deadline_s: 60, follow: { schedule: `${hourS}` } };
    const databases = [{ server: 'main', env: 'URL' }];
    this.put('service', serviceOf(this.app, { ...(stack && { stack }), databases, update }));
    this.put('service', databaseJobOf(server, { server: 'main', stack, name: 'web' }));
    if (stack !== undefined) {
      const since = this.tables.meta?.record.created_at ?? '';
      const status = { stack, number: 1, uid: 'uid00001', started_at: since, since, uses_data: [this.app] };
      this.put('stack', { stack, deployment: 1, backup: { schedule: `${24 * hourS}`, keep: { last: 1 } } }, stack);
      this.put('deployment-status', { ...status, state: 'succeeded' }, stack, '1');
    }
    this.settle();
  }

  images(): (string | undefined)[] {
    return this.assignments(this.app).map(({ image_digest: digest }) => digest);
  }

  advice(type: string): string {
    const condition = this.status(this.app)?.conditions.find((candidate) => candidate.type === type);
    return adviceOn(type, { service: this.app }, (condition ?? assert.fail(`no ${type}`)).details).text;
  }
}

test('outside a stack, an automatic update waits for the backup of its database server, and not beyond a failed one', () => {
  const cluster = new Cluster();
  cluster.tag = 'two';
  cluster.ends = () => undefined;
  cluster.wait(hourS);
  assert.deepEqual(cluster.images(), ['app@one']);

  cluster.ends = () => 'failed';
  cluster.settle();
  assert.deepEqual(cluster.images(), ['app@one']);
  assert.match(cluster.advice('update_skipped'), /backup run main/);

  cluster.ends = () => 'done';
  cluster.wait(hourS);
  assert.deepEqual(cluster.images(), ['app@two']);
});

for (const [stack, restored] of [
  [undefined, 'main'],
  ['shop', 'shop'],
] as const)
  test(`after a rollback without the database, the advice restores ${restored}, and that backup is kept`, () => {
    const cluster = new Cluster(stack);
    cluster.tag = 'bad';
    cluster.wait(hourS);
    const before = cluster.snapshotsOf('main')[0] ?? assert.fail();
    assert.match(before.at, /T01:00/);

    for (let day = 0; day < 4; day++) cluster.wait(24 * hourS);
    assert.deepEqual(cluster.images(), ['app@one']);
    const command = new RegExp(`backup restore ${restored} --at (\\S+Z)`);
    const [, time = ''] = command.exec(cluster.advice('update_returned')) ?? assert.fail('no restore is advised');
    assert.equal(cluster.snapshotsOf('main').find(({ at }) => at <= time)?.id, before.id);
  });
