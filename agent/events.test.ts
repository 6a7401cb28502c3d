// Tests the events of an agent with a simulated machine and store.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Event } from '#model/core/generated.ts';
import { clusterPrefix, reportsPrefix } from '#model/core/keys.ts';
import { type Bed, cluster, withBed } from './testing/testbed.ts';

async function events(bed: Bed): Promise<Event[]> {
  const { kvs } = await bed.hand.list(`${reportsPrefix(cluster, 'node-1')}events/`);
  for (const { key, lease } of kvs) assert.notEqual(lease, '0', `${key} is bound to a lease`);
  return kvs.map(({ value }) => JSON.parse(value) as Event).sort((a, b) => (a.last_at < b.last_at ? -1 : 1));
}

async function reported(bed: Bed, reason: string, count = 1): Promise<Event> {
  const find = async () => (await events(bed)).find((event) => event.reason === reason && event.count >= count);
  await bed.clock.until(async () => (await find()) !== undefined, 400_000, `the event ${reason}`);
  return (await find()) as Event;
}

test('each step of an instance, from its assignment to its end, is an event', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    const issued = await reported(bed, 'certificate_issued');
    assert.deepEqual([issued.kind, issued.id, issued.service, issued.by], ['node', 'node-1', 'web', 'agent/node-1']);
    await bed.desire('web-0', 'draining');
    await reported(bed, 'gone');
    const own = (await events(bed))
      .filter(({ kind, id }) => kind === 'instance' && id === 'web-0')
      .map(({ reason }) => reason);
    assert.deepEqual(own.toSorted(), ['gone', 'image_ready', 'ready', 'started', 'stopped']);
  }));

test('a crash loop is one counted event with exit code and next restart, and costs few writes', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.host.behaviour = () => ({ exitAfterMs: 100, exitCode: 3 });
    bed.run();
    await bed.assign('web-0');
    const crashed = await reported(bed, 'crashed', 3);
    const { output, retry_at: retryAt, failures } = crashed.details ?? {};
    assert.match(String(output), /ends with 3$/);
    assert.match(String(retryAt), /^2\d{3}-/);
    assert.ok(Number(failures) >= 3);
    await reported(bed, 'restarted', 2);
    const writes = async (): Promise<number> =>
      (await bed.hand.list(`${reportsPrefix(cluster, 'node-1')}events/`)).kvs.reduce(
        (sum, { version }) => sum + version,
        0,
      );
    const before = await writes();
    await bed.clock.advance(600_000);
    const more = (await writes()) - before;
    // About six crashes with growing pauses. Each gives three events: a crash, a restart, and ready.
    assert.ok(more >= 2 && more <= 21, `${more} writes of events in ten minutes`);
  }));

test('after a store outage, the agent reports when the store was lost and restored, and what happened meanwhile', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const run = bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    run.client.setPartition('refused');
    const wentMs = bed.clock.now();
    await bed.clock.advance(300_000);
    bed.host.crashUnit('web-0', 1);
    await bed.clock.advance(10_000);
    run.client.setPartition('none');
    const lost = await reported(bed, 'store_lost');
    const back = await reported(bed, 'store_back');
    const crashed = await reported(bed, 'crashed');
    assert.ok(Date.parse(lost.last_at) - wentMs < 60_000, lost.last_at);
    assert.ok(
      lost.last_at < crashed.last_at && crashed.last_at < back.last_at,
      'what happened meanwhile is reported too',
    );
  }));

test('a restarted agent reports what it adopted, and writes no events to a foreign store', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const first = bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    await reported(bed, 'ready');
    first.life.end();
    const second = bed.run();
    const started = await reported(bed, 'agent_started', 2);
    assert.deepEqual(started.details, { adopted: 1 });
    await bed.put(`${clusterPrefix(cluster)}meta`, {
      cluster_id: cluster,
      environment: 'dev',
      created_at: '2026-01-01T00:00:00Z',
      uid: 'another0',
    });
    await bed.clock.until(() => second.agent.unready() !== undefined, 60_000, 'it not to follow the store');
    const before = await events(bed);
    bed.host.crashUnit('web-0', 1);
    await bed.clock.advance(120_000);
    assert.deepEqual(await events(bed), before);
  }));

test('a reboot is an event of the node and of its services, even if the first agent after it never reached the store', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const first = bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    first.life.end();
    bed.host.reboot();
    const offline = bed.run();
    offline.client.setPartition('refused');
    await bed.clock.advance(20_000);
    offline.life.end();
    const third = bed.run();
    assert.match((await reported(bed, 'rebooted')).message, /rebooted unexpectedly/);
    assert.equal((await reported(bed, 'node_rebooted')).service, 'web');

    third.life.end();
    const restarted = bed.run();
    await bed.clock.advance(20_000);
    assert.equal((await reported(bed, 'rebooted')).count, 1, 'a restart of the agent is no reboot');

    void restarted.agent.shutDown();
    await bed.clock.advance(1000);
    restarted.life.end();
    bed.host.reboot();
    bed.run();
    assert.equal((await reported(bed, 'rebooted', 2)).message, 'the machine has rebooted');
  }));
