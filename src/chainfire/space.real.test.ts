// No space is left on the disk or in the quota: writes that add data are refused, reads and deletions continue, and the
// store recovers.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { appendFileSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { createScratch } from '#testing/scratch.ts';
import { codes } from '#chainfire/data/errors.ts';
import { Store } from './store.ts';
import { Client, RefusedCall } from './testing/client.ts';
import { type RunningServer, startChainfire } from './testing/subjects.ts';
import { type Draft, encoded } from './wire/protobuf.ts';
import * as wire from './wire/etcd.ts';

const isFull = (thrown: unknown): boolean =>
  thrown instanceof RefusedCall &&
  thrown.status.code === codes.resourceExhausted &&
  thrown.status.message.includes('database space exceeded');

const all = { key: Buffer.from('fill/'), range_end: Buffer.from('fill0') };

const put = (client: Client, at: number, bytes = 100_000): Promise<wire.PutResponse> =>
  client.call('KV/Put', wire.PutRequest, wire.PutResponse, {
    key: Buffer.from(`fill/${at}`),
    value: Buffer.alloc(bytes, at),
  });

/** Repeats `add` until there is no space. Returns how often it succeeded. */
async function fill(client: Client, add: (client: Client, at: number) => Promise<unknown> = put): Promise<number> {
  for (let at = 0; at < 10_000; at++) {
    try {
      await add(client, at);
    } catch (thrown) {
      assert.ok(isFull(thrown), String(thrown));
      return at;
    }
  }
  throw new Error('the store never ran out of space');
}

/** Reads, deletes, compacts, defragments, clears the alarm, and writes again. */
async function heal(client: Client, taken: number, between: () => void = () => undefined): Promise<void> {
  const found = await client.call('KV/Range', wire.RangeRequest, wire.RangeResponse, { ...all, count_only: true });
  assert.equal(found.count, taken, 'all acknowledged keys are there, and no others');
  await assert.rejects(put(client, 0), isFull);
  await assert.rejects(
    client.call('Lease/LeaseGrant', wire.LeaseGrantRequest, wire.LeaseGrantResponse, { TTL: 10 }),
    isFull,
  );
  const { alarms } = await client.call('Maintenance/Alarm', wire.AlarmRequest, wire.AlarmResponse, {});
  assert.deepEqual(
    alarms.map(({ alarm }) => alarm),
    [wire.alarmTypes.nospace],
  );
  assert.equal(await makeRoom(client, all, between), taken);
  await put(client, 0);
}

/** Deletes a range, compacts, defragments and clears the alarm. Returns how many keys it deleted. */
async function makeRoom(
  client: Client,
  range: Draft<wire.DeleteRangeRequest>,
  between: () => void = () => undefined,
): Promise<number> {
  const { deleted, header } = await client.call(
    'KV/DeleteRange',
    wire.DeleteRangeRequest,
    wire.DeleteRangeResponse,
    range,
  );
  await client.call('KV/Compact', wire.CompactionRequest, wire.Done, {
    revision: header?.revision ?? 0,
    physical: true,
  });
  between();
  await client.call('Maintenance/Defragment', wire.Nothing, wire.Done, {});
  const alarm = { action: wire.alarmActions.deactivate, alarm: wire.alarmTypes.nospace };
  await client.call('Maintenance/Alarm', wire.AlarmRequest, wire.AlarmResponse, alarm);
  return deleted;
}

async function withClient(server: RunningServer, run: (client: Client) => Promise<void>): Promise<void> {
  const client = new Client(server.url);
  try {
    await run(client);
  } finally {
    client.close();
  }
}

test('the quota is used up', async () => {
  const server = await startChainfire({ quotaBytes: 5_000_000 });
  await withClient(server, async (client) => {
    const taken = await fill(client);
    const health = await fetch(`${server.url}/health`);
    assert.deepEqual([health.status, await health.json()], [503, { health: 'false', reason: 'ALARM NOSPACE' }]);
    await heal(client, taken);
    assert.equal((await fetch(`${server.url}/health`)).status, 200);
  });
  await server.stop();
});

function mountDisk(path: string, size: string): string {
  mkdirSync(path);
  execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${size}`, 'tmpfs', path]);
  return path;
}

/** Runs the function with a store whose data is on a disk of its own. */
async function onSmallDisk(size: string, run: (client: Client, disk: string) => Promise<void>): Promise<void> {
  const scratch = await createScratch('chainfire-space');
  const disk = mountDisk(join(scratch.dir, 'small'), size);
  try {
    const server = await startChainfire({ dir: join(disk, 'data') });
    try {
      await withClient(server, (client) => run(client, disk));
    } finally {
      await assert.rejects(server.stop(), /errors inside/, 'its log reports the full disk');
    }
  } finally {
    execFileSync('umount', ['-l', disk]);
    await scratch.close();
  }
}

test('the disk is full', () =>
  onSmallDisk('32m', async (client, disk) => {
    const other = join(disk, 'other');
    writeFileSync(other, Buffer.alloc(10_000_000));
    await heal(client, await fill(client), () => rmSync(other));
  }));

test('if the disk is full in the middle of a value, the store raises the alarm and recovers', () =>
  onSmallDisk('64m', async (client) => heal(client, await fill(client, (_, at) => put(client, at, 120_000)))));

test('a disk that is full of keys without values has room to delete all of them at once', () =>
  onSmallDisk('48m', async (client) => {
    const keys = 120;
    const add = (_: Client, at: number): Promise<unknown> => {
      const success = Array.from({ length: keys }, (_, index) => ({
        request_put: { key: Buffer.from(`fill/${index}/${at}`.padEnd(1000, '.')) },
      }));
      return client.call('KV/Txn', wire.TxnRequest, wire.TxnResponse, { success });
    };
    const taken = await fill(client, add);
    assert.equal(await makeRoom(client, all), taken * keys);
    await add(client, 0);
  }));

test('if the full disk has no room for a copy of the data, the file keeps its size and reuses the space of deleted keys', () =>
  onSmallDisk('32m', async (client) => {
    const taken = await fill(client, (_, at) => put(client, at, 120_000));
    // Keys that start with 9: about a tenth of all.
    const few = { key: Buffer.from('fill/9'), range_end: Buffer.from('fill0') };
    const deleted = await makeRoom(client, few);
    assert.ok(deleted > 0 && deleted < taken / 2, `${deleted} of ${taken}`);
    for (let at = 0; at < deleted / 2; at++) await put(client, 10_000 + at, 120_000);
  }));

test('after a kill during a long deletion, the store starts on a full disk', async () => {
  const scratch = await createScratch('chainfire-space');
  const open = (dir: string): Promise<Store> =>
    Store.open({ dir, quotaBytes: 2 ** 33, onFault: assert.fail, onNotice: assert.fail, onLost: assert.fail });
  const dir = join(scratch.dir, 'data');
  const disk = mountDisk(join(scratch.dir, 'small'), '128m');
  try {
    const keys = 10_000;
    const store = await open(dir);
    const success = Array.from({ length: keys }, (_, at) => ({
      request_put: { key: Buffer.from(`fill/${at}`.padEnd(500, '.')) },
    }));
    await store.writes.doSteps(() =>
      store.keyspace.transact(wire.TxnRequest.decode(encoded(wire.TxnRequest, { success }))),
    );
    // Leaves no free pages in the file.
    await store.defragment();
    await store.writes.doSteps(function* () {
      const steps = store.keyspace.deleteRange(wire.DeleteRangeRequest.decode(encoded(wire.DeleteRangeRequest, all)));
      assert.ok(!steps.next().done);
      yield;
      // What a kill after the first step leaves. LMDB maps its lock file, so that must not be sparse.
      execFileSync('cp', ['-rT', '--sparse=never', dir, disk]);
      yield* steps;
    });
    await store.close();
    fillDisk(join(disk, 'other'));
    const again = await open(disk);
    const { answer } = again.keyspace.range(
      wire.RangeRequest.decode(encoded(wire.RangeRequest, { ...all, count_only: true })),
    );
    assert.equal(answer.count, keys);
    await again.close();
  } finally {
    execFileSync('umount', ['-l', disk]);
    await scratch.close();
  }
});

function fillDisk(file: string): void {
  for (const bytes of [1_048_576, 4096]) {
    try {
      for (;;) appendFileSync(file, Buffer.alloc(bytes));
    } catch (thrown) {
      assert.equal((thrown as NodeJS.ErrnoException).code, 'ENOSPC');
    }
  }
}
