// Features of etcd's API beyond keys and values, tested against etcd and Chainfire: watches, leases, limits.
import assert from 'node:assert/strict';
import { after, before, beforeEach, describe, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { codes } from '#chainfire/data/errors.ts';
import { Client, type Conversation, RefusedCall } from './client.ts';
import type { RunningServer } from './subjects.ts';
import type { Draft } from '#chainfire/wire/protobuf.ts';
import * as wire from '#chainfire/wire/etcd.ts';

const bytes = (text: string): Buffer => Buffer.from(text);
const refusal =
  (code: number, message: string) =>
  (thrown: unknown): boolean =>
    thrown instanceof RefusedCall && thrown.status.code === code && thrown.status.message === `etcdserver: ${message}`;

export function describeApi(name: string, start: () => Promise<RunningServer>): void {
  describe(name, () => {
    let server: RunningServer;
    let client: Client;
    let round = 0;
    let base = '';

    before(async () => {
      server = await start();
      client = new Client(server.url);
    });
    after(async () => {
      client.close();
      await server.stop();
    });
    beforeEach(() => {
      base = `${++round}/`;
    });

    const put = async (key: string, value = '', more: Draft<wire.PutRequest> = {}): Promise<number> => {
      const answer = await client.call('KV/Put', wire.PutRequest, wire.PutResponse, {
        key: bytes(base + key),
        value: bytes(value),
        ...more,
      });
      return answer.header?.revision ?? 0;
    };
    const remove = (key: string, end = ''): Promise<wire.DeleteRangeResponse> =>
      client.call('KV/DeleteRange', wire.DeleteRangeRequest, wire.DeleteRangeResponse, {
        key: bytes(base + key),
        range_end: bytes(end === '' ? '' : base + end),
      });
    const txn = (request: Draft<wire.TxnRequest>): Promise<wire.TxnResponse> =>
      client.call('KV/Txn', wire.TxnRequest, wire.TxnResponse, request);
    const range = (key: string, more: Draft<wire.RangeRequest> = {}): Promise<wire.RangeResponse> =>
      client.call('KV/Range', wire.RangeRequest, wire.RangeResponse, { key: bytes(base + key), ...more });

    // ---------------------------------------------------------------- watches

    const watching = (): Conversation<wire.WatchRequest, wire.WatchResponse> =>
      client.open('Watch/Watch', wire.WatchRequest, wire.WatchResponse);
    const all = (): Draft<wire.WatchRequest['create_request']> => ({
      key: bytes(base),
      range_end: bytes(base.replace('/', '0')),
    });
    /** Reads responses until `count` events came, and returns them as text. */
    const heard = async (
      watch: Conversation<wire.WatchRequest, wire.WatchResponse>,
      count: number,
    ): Promise<string[]> => {
      const found: string[] = [];
      while (found.length < count) {
        const answer = await watch.next();
        for (const event of answer.events.map((event) => wire.Event.decode(event))) {
          const kv = wire.KeyValue.decode(event.kv);
          const previous =
            event.prev_kv.length > 0 ? ` was ${wire.KeyValue.decode(event.prev_kv).value.toString()}` : '';
          const what = event.type === wire.eventTypes.put ? `=${kv.value.toString()} v${kv.version}` : ' gone';
          found.push(`${answer.watch_id}: ${kv.key.toString().slice(base.length)}${what}${previous}`);
        }
      }
      return found;
    };

    test('a watch sends changes filtered by range and kind, with the previous value', async () => {
      const watch = watching();
      watch.send({ create_request: all() });
      watch.send({ create_request: { key: bytes(`${base}a`), prev_kv: true, watch_id: 7 } });
      watch.send({ create_request: { ...all(), filters: [wire.filterTypes.noput] } });
      const created = [await watch.next(), await watch.next(), await watch.next()];
      assert.deepEqual(
        created.map((response) => [response.watch_id, response.created, response.canceled]),
        [
          [0, true, false],
          [7, true, false],
          [1, true, false],
        ],
      );
      await put('a', '1');
      await put('b', '2');
      await put('a', '3');
      await remove('a');
      const events = (await heard(watch, 8)).sort();
      assert.deepEqual(events, [
        '0: a gone',
        '0: a=1 v1',
        '0: a=3 v2',
        '0: b=2 v1',
        '1: a gone',
        '7: a gone was 3',
        '7: a=1 v1',
        '7: a=3 v2 was 1',
      ]);
      watch.send({ cancel_request: { watch_id: 7 } });
      const canceled = await watch.next();
      assert.deepEqual([canceled.watch_id, canceled.canceled], [7, true]);
      watch.end();
    });

    test('a watch from an old revision sends all changes since then in order, then new ones', async () => {
      const first = await put('a', '1');
      await put('a', '2');
      await remove('a');
      const watch = watching();
      watch.send({ create_request: { ...all(), start_revision: first } });
      assert.ok((await watch.next()).created);
      assert.deepEqual(await heard(watch, 3), ['0: a=1 v1', '0: a=2 v2', '0: a gone']);
      await put('a', '4');
      assert.deepEqual(await heard(watch, 1), ['0: a=4 v1']);
      watch.end();
    });

    test('a watch from a future revision sends the changes from that revision on', async () => {
      const now = await put('a', '0');
      const watch = watching();
      watch.send({ create_request: { ...all(), start_revision: now + 2 } });
      assert.ok((await watch.next()).created);
      await put('a', '1');
      await put('a', '2');
      assert.deepEqual(await heard(watch, 1), ['0: a=2 v3']);
      watch.end();
    });

    test('all changes of a transaction come in one response', async () => {
      const watch = watching();
      watch.send({ create_request: all() });
      await watch.next();
      const puts = Array.from({ length: 100 }, (_, at) => ({ request_put: { key: bytes(`${base}${at}`) } }));
      await txn({ success: puts });
      const answer = await watch.next();
      assert.equal(answer.events.length, 100);
      watch.end();
    });

    test('a watch from a compacted revision learns where it can start', async () => {
      const first = await put('a', '1');
      await put('a', '2');
      const last = await put('a', '3');
      await client.call('KV/Compact', wire.CompactionRequest, wire.Done, { revision: last, physical: true });
      const watch = watching();
      watch.send({ create_request: { ...all(), start_revision: first } });
      assert.ok((await watch.next()).created);
      const answer = await watch.next();
      assert.deepEqual([answer.canceled, answer.compact_revision], [true, last]);
      await assert.rejects(
        range('a', { revision: first }),
        refusal(codes.outOfRange, 'mvcc: required revision has been compacted'),
      );
      await assert.rejects(
        range('a', { revision: last + 100 }),
        refusal(codes.outOfRange, 'mvcc: required revision is a future revision'),
      );
      await assert.rejects(
        client.call('KV/Compact', wire.CompactionRequest, wire.Done, { revision: last }),
        refusal(codes.outOfRange, 'mvcc: required revision has been compacted'),
      );
      watch.end();
    });

    test('the server reports progress on request', async () => {
      const watch = watching();
      watch.send({ create_request: all() });
      await watch.next();
      const revision = await put('elsewhere');
      await heard(watch, 1);
      watch.send({ progress_request: {} });
      const answer = await watch.next();
      assert.deepEqual([answer.events.length, answer.header?.revision], [0, revision]);
      watch.end();
    });

    test('a watch of a range that cannot contain a key is refused', async () => {
      const watch = watching();
      watch.send({ create_request: { key: bytes('b'), range_end: bytes('a') } });
      const answer = await watch.next();
      assert.deepEqual([answer.created, answer.canceled, answer.watch_id], [true, true, -1]);
      watch.end();
    });

    test('a client that ends its side of the stream still receives events', async () => {
      const watch = watching();
      watch.send({ create_request: all() });
      watch.end();
      assert.ok((await watch.next()).created);
      await put('a', '1');
      assert.deepEqual(await heard(watch, 1), ['0: a=1 v1']);
      watch.stream.close();
    });

    // ---------------------------------------------------------------- leases

    const grant = (TTL: number, ID = 0n): Promise<wire.LeaseGrantResponse> =>
      client.call('Lease/LeaseGrant', wire.LeaseGrantRequest, wire.LeaseGrantResponse, { TTL, ID });
    const timeOf = (ID: bigint): Promise<wire.LeaseTimeToLiveResponse> =>
      client.call('Lease/LeaseTimeToLive', wire.LeaseTimeToLiveRequest, wire.LeaseTimeToLiveResponse, {
        ID,
        keys: true,
      });

    test('a lease and its keys are deleted in one revision', async () => {
      const { ID, TTL } = await grant(60);
      assert.equal(TTL, 60);
      await put('a', '1', { lease: ID });
      const last = await put('b', '1', { lease: ID });
      await put('c', '1', { lease: ID });
      await put('c', '2');
      const time = await timeOf(ID);
      assert.deepEqual([time.keys.map(String).sort(), time.grantedTTL], [[`${base}a`, `${base}b`], 60]);
      await client.call('Lease/LeaseRevoke', wire.LeaseRevokeRequest, wire.Done, { ID });
      const left = await range('', { range_end: bytes(base.replace('/', '0')) });
      assert.deepEqual([left.kvs.length, left.header?.revision], [1, last + 3]);
      assert.deepEqual([(await timeOf(ID)).TTL], [-1]);
      await assert.rejects(
        client.call('Lease/LeaseRevoke', wire.LeaseRevokeRequest, wire.Done, { ID }),
        refusal(codes.notFound, 'requested lease not found'),
      );
      await assert.rejects(put('a', '1', { lease: ID }), refusal(codes.notFound, 'requested lease not found'));
      await assert.rejects(
        txn({ success: [{ request_put: { key: bytes(`${base}a`), lease: ID } }] }),
        refusal(codes.notFound, 'requested lease not found'),
      );
    });

    test('a keep-alive restores the time of a lease, and answers 0 for an ended lease', async () => {
      const { ID } = await grant(600);
      const alive = client.open('Lease/LeaseKeepAlive', wire.LeaseKeepAliveRequest, wire.LeaseKeepAliveResponse);
      const keep = async (): Promise<[bigint, number]> => {
        alive.send({ ID });
        const answer = await alive.next();
        return [answer.ID, answer.TTL];
      };
      await waitFor('a second to pass', async () => (await timeOf(ID)).TTL < 599);
      assert.deepEqual(await keep(), [ID, 600]);
      await waitFor('the full time', async () => (await keep(), (await timeOf(ID)).TTL >= 599));
      await client.call('Lease/LeaseRevoke', wire.LeaseRevokeRequest, wire.Done, { ID });
      assert.deepEqual(await keep(), [ID, 0]);
      alive.end();
    });

    test('a client can choose a lease id once, with all 64 bits', async () => {
      const ID = 0x7fff_ffff_ffff_fff1n;
      assert.equal((await grant(60, ID)).ID, ID);
      await assert.rejects(grant(60, ID), refusal(codes.failedPrecondition, 'lease already exists'));
      await assert.rejects(grant(9_000_000_001), refusal(codes.outOfRange, 'too large lease TTL'));
      assert.equal((await grant(0)).TTL, 2);
      const { leases } = await client.call('Lease/LeaseLeases', wire.Nothing, wire.LeaseLeasesResponse, {});
      assert.ok(leases.some((lease) => lease.ID === ID));
    });

    // ---------------------------------------------------------------- concurrency

    test('concurrent transactions on one key behave as if they ran one after another', async () => {
      const key = bytes(`${base}one`);
      const clients = Array.from({ length: 6 }, () => new Client(server.url));
      const done: { from: number; to: number; revision: number; wrote?: string; read?: string }[] = [];
      const act = async (client: Client, who: number): Promise<void> => {
        let seen = 0;
        for (let at = 0; at < 60; at++) {
          const from = performance.now();
          const text = `${who}.${at}`;
          if (at % 3 === 0) {
            const { kvs, header } = await client.call('KV/Range', wire.RangeRequest, wire.RangeResponse, { key });
            const kv = kvs[0] && wire.KeyValue.decode(kvs[0]);
            seen = kv?.mod_revision ?? 0;
            done.push({
              from,
              to: performance.now(),
              revision: header?.revision ?? 0,
              read: kv?.value.toString() ?? '',
            });
            continue;
          }
          const compare = [
            { key, target: wire.compareTargets.mod, result: wire.compareResults.equal, mod_revision: seen },
          ];
          const request = {
            compare: at % 3 === 1 ? compare : [],
            success: [{ request_put: { key, value: bytes(text) } }],
          };
          const { header, succeeded } = await client.call('KV/Txn', wire.TxnRequest, wire.TxnResponse, request);
          if (succeeded) done.push({ from, to: performance.now(), revision: header?.revision ?? 0, wrote: text });
        }
      };
      await Promise.all(clients.map(act));
      for (const client of clients) client.close();
      // The revisions give the order, which must match what each client read, and the clock.
      const writes = done
        .filter(({ wrote }) => wrote !== undefined)
        .sort((left, right) => left.revision - right.revision);
      assert.equal(
        new Set(writes.map(({ revision }) => revision)).size,
        writes.length,
        'each write has its own revision',
      );
      for (const { revision, read } of done) {
        if (read !== undefined) assert.equal(read, writes.findLast((write) => write.revision <= revision)?.wrote ?? '');
      }
      for (const early of done)
        for (const late of done) if (early.to < late.from) assert.ok(early.revision <= late.revision);
    });

    test('a client that closes its connection right after a request still gets the response', async () => {
      for (let at = 0; at < 20; at++) {
        const leaving = new Client(server.url);
        const write = (value: string): Promise<wire.PutResponse> =>
          leaving.call('KV/Put', wire.PutRequest, wire.PutResponse, {
            key: bytes(`${base}${at}`),
            value: bytes(value),
          });
        await write('first');
        const last = write('last');
        leaving.leave();
        await last;
      }
      assert.equal((await range('', { ...all(), count_only: true })).count, 20);
    });

    // ---------------------------------------------------------------- ranges

    test('a range is sorted by the requested field, ascending or descending; equal items stay in key order', async () => {
      await put('c', '1');
      await txn({ success: ['b', 'a'].map((key) => ({ request_put: { key: bytes(base + key), value: bytes('2') } })) });
      const sorted = async (
        target: keyof typeof wire.sortTargets,
        order: keyof typeof wire.sortOrders,
      ): Promise<string> => {
        const { kvs } = await range('', {
          ...all(),
          sort_target: wire.sortTargets[target],
          sort_order: wire.sortOrders[order],
        });
        return kvs.map((kv) => wire.KeyValue.decode(kv).key.toString().slice(base.length)).join('');
      };
      assert.deepEqual([await sorted('key', 'ascend'), await sorted('key', 'descend')], ['abc', 'cba']);
      assert.deepEqual([await sorted('version', 'ascend'), await sorted('version', 'descend')], ['abc', 'abc']);
      for (const target of ['create', 'mod', 'value'] as const)
        assert.deepEqual([await sorted(target, 'ascend'), await sorted(target, 'descend')], ['cab', 'abc'], target);
    });

    // ---------------------------------------------------------------- limits

    test('requests that are too large or invalid are refused with etcd’s texts', async () => {
      const op = { request_put: { key: bytes('a') } };
      await assert.rejects(range('', { key: bytes('') }), refusal(codes.invalidArgument, 'key is not provided'));
      await assert.rejects(
        txn({ success: Array.from({ length: 129 }, () => op) }),
        refusal(codes.invalidArgument, 'too many operations in txn request'),
      );
      await assert.rejects(
        txn({ success: [op, op] }),
        refusal(codes.invalidArgument, 'duplicate key given in txn request'),
      );
      await assert.rejects(put('large', 'x'.repeat(1_572_900)), refusal(codes.invalidArgument, 'request is too large'));
      await put('large', 'x'.repeat(1_500_000));
      assert.equal(
        (await range('large')).kvs[0] && wire.KeyValue.decode((await range('large')).kvs[0] as Buffer).value.length,
        1_500_000,
      );
    });

    // ---------------------------------------------------------------- monitoring

    test('/health, /version and /metrics are served on the client port', async () => {
      const page = async (path: string): Promise<string> => {
        const response = await fetch(`${server.url}${path}`);
        assert.equal(response.status, 200);
        return response.text();
      };
      assert.equal((JSON.parse(await page('/health')) as { health: string }).health, 'true');
      assert.deepEqual(Object.keys(JSON.parse(await page('/version')) as object).sort(), ['etcdcluster', 'etcdserver']);
      const metrics = await page('/metrics');
      for (const name of ['has_leader', 'quota_backend_bytes'])
        assert.match(metrics, new RegExp(`^etcd_server_${name} [1-9]`, 'm'));
      for (const name of ['', 'in_use_'])
        assert.match(metrics, new RegExp(`^etcd_mvcc_db_total_size_${name}in_bytes [1-9]`, 'm'));
      assert.equal((await fetch(`${server.url}/other`)).status, 404);
      assert.equal((await fetch(`${server.url}/health`, { method: 'POST' })).status, 405);
    });

    test('grpc.health.v1 reports that the server is serving', async () => {
      const check = (service: string): Promise<{ status: number }> =>
        client.call('grpc.health.v1.Health/Check', wire.HealthCheckRequest, wire.HealthCheckResponse, { service });
      assert.equal((await check('')).status, wire.servingStatuses.serving);
      await assert.rejects(
        check('other'),
        (thrown) => thrown instanceof RefusedCall && thrown.status.code === codes.notFound,
      );
      const watch = client.open('grpc.health.v1.Health/Watch', wire.HealthCheckRequest, wire.HealthCheckResponse);
      watch.send({ service: '' });
      assert.equal((await watch.next()).status, wire.servingStatuses.serving);
      watch.stream.close();
    });

    test('unknown methods and services are refused by name', async () => {
      await assert.rejects(
        client.call('Nothing/Here', wire.Nothing, wire.Nothing, {}),
        (thrown) => thrown instanceof RefusedCall && thrown.status.code === codes.unimplemented,
      );
    });
  });
}
