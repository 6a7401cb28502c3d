import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { collect, putAs } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

const at = '2026-12-01T00:00:00Z';

export const tour: Tour = async (ops, context) => {
  assert.equal((await ops.clusterStatus(context)).meta, 'missing');
  const web = { name: 'web', ports: { http: 80 }, protocol: 'http', run: { image: 'app:1' } };
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'dev', created_at: at });
  await putAs(context, keyOf('demo', 'service', 'web'), web);
  await putAs(context, keyOf('demo', 'service', 'broken'), '{');
  const tell = (reason: string): Promise<number> => {
    const event = { kind: 'service', id: 'web', reason, message: reason, count: 1, first_at: at, last_at: at };
    return putAs(context, keyOf('demo', 'event', 'service', 'web', reason), event);
  };
  await tell('created');

  const services = await ops.listRecords(context, { kind: 'svc' });
  assert.deepEqual(
    services.map(({ id, valid }) => `${id} ${valid}`),
    ['broken false', 'web true'],
  );
  const { single, records } = await ops.getRecords(context, { kind: 'service', ids: ['web'] });
  assert.deepEqual([single, records[0]?.record['kind']], [true, 'Service']);
  const [description] = await ops.describeRecords(context, { kind: 'service', ids: ['web'] });
  assert.deepEqual(
    description?.related.map(({ kind }) => kind),
    ['event'],
  );
  assert.equal((await ops.listEvents(context, { subject: 'web' }))[0]?.reason, 'created');
  const eventLog = { events: () => [], problems: () => [] };
  assert.deepEqual(await ops.listPastProblems({ ...context, eventLog }, { since: '12h' }), []);

  const stop = new AbortController();
  const watching = collect(
    ops.watchRecords({ ...context, signal: stop.signal }, { kind: 'service', ids: ['web'], withStatus: true }),
  );
  const following = collect(ops.followEvents({ ...context, signal: stop.signal }, {}));
  await context.clock.advance(1000);
  await tell('scaled');
  await putAs(context, keyOf('demo', 'service-status', 'web'), '{');
  await context.clock.advance(1000);
  await context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'service', 'web') }]);
  await context.clock.advance(1000);
  stop.abort();
  assert.deepEqual(
    (await watching).events.map((event) => [event.type, 'status' in event]),
    [
      ['present', false],
      ['changed', true],
      ['deleted', false],
    ],
  );
  assert.deepEqual(
    (await following).events.map((event) => event.type === 'events' && event.events.map(({ reason }) => reason)),
    [['created'], ['scaled']],
  );

  await putAs(context, keyOf('demo', 'service', 'web'), web);
  assert.equal((await ops.explainSubject(context, { subject: 'web' })).blocked[0]?.reason, 'no_leader');
  const problems = await ops.listProblems(context);
  assert.deepEqual(problems.map(({ reason }) => reason).slice(0, 2), ['no_leader', 'invalid_record']);
  assert.deepEqual((await ops.clusterStatus(context)).findings, problems);
  const access = (await ops.diagnoseCluster(context, { topics: ['store'] })).find(
    ({ check }) => check === 'store_access',
  );
  assert.match(access?.message ?? '', /^not checked/);
  await assert.rejects(ops.diagnoseCluster(context, { topics: ['constructor' as 'store'] }), {
    code: 'invalid_argument',
  });

  const state = { isOn: false, isFull: true, version: '3.5.36', peerUrls: [] };
  const full = {
    ...context,
    inspector: {
      state: () => Promise.resolve(state),
      operators: () => Promise.resolve([]),
      voters: () => Promise.resolve([]),
    },
  };
  assert.equal((await ops.clusterStatus(full)).findings[0]?.reason, 'store_full');
  assert.ok((await ops.explainSubject(full, { subject: 'web' })).blocked.some(({ reason }) => reason === 'store_full'));
  assert.equal((await ops.diagnoseCluster(full, {})).find(({ check }) => check === 'store_space')?.result, 'fail');

  const hasAvailability = async (members: number, ...topics: 'availability'[]): Promise<boolean> => {
    const voters = () =>
      Promise.resolve(Array.from({ length: members }, (_, at) => ({ hosts: [`10.0.0.${at}`], isHealthy: true })));
    const findings = await ops.diagnoseCluster({ ...full, inspector: { ...full.inspector, voters } }, { topics });
    return findings.some(({ check, message }) => check === 'availability' && message.includes('web (not ready)'));
  };
  assert.deepEqual(
    [await hasAvailability(1), await hasAvailability(1, 'availability'), await hasAvailability(3)],
    [false, true, true],
  );
};
