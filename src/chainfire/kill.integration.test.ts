// Kills the store with SIGKILL under load, repeatedly: no acknowledged write is lost, and no revision is used twice.
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { createScratch, freePort, type Program, type Scratch } from '#testing/scratch.ts';
import type { Client } from './testing/client.ts';
import { answering, startChainfireProgram } from './testing/subjects.ts';
import * as wire from './wire/etcd.ts';

const kills = Number(process.env['KILLS'] ?? 5);
const writers = 8;

let scratch: Scratch;
let port: number;
let program: Program | undefined;
let client: Client | undefined;

before(async () => {
  scratch = await createScratch('chainfire-kill');
  port = await freePort();
});

after(async () => {
  client?.close();
  await scratch.close();
});

async function start(): Promise<Client> {
  client?.close();
  await program?.stop('SIGKILL');
  const url = `http://127.0.0.1:${port}`;
  program = startChainfireProgram(scratch, url);
  client = await answering(url);
  return client;
}

interface Written {
  key: string;
  value: string;
  revision: number;
}

/** Puts keys until the store ends; returns the acknowledged writes. */
async function write(to: Client, writer: number, round: number, onWritten: () => void): Promise<Written[]> {
  const done: Written[] = [];
  for (let at = 0; ; at++) {
    const key = `${writer}/${at % 20}`;
    const value = `${round}.${at}`;
    try {
      const answer = await to.call('KV/Put', wire.PutRequest, wire.PutResponse, {
        key: Buffer.from(key),
        value: Buffer.from(value),
      });
      done.push({ key, value, revision: answer.header?.revision ?? 0 });
      onWritten();
    } catch {
      return done;
    }
  }
}

test(`after ${kills} kills no acknowledged write is missing`, async () => {
  const acknowledged = new Map<number, Written>();
  for (let round = 0; round < kills; round++) {
    const to = await start();
    const { promise: isLoaded, resolve } = Promise.withResolvers<void>();
    let left = 50 + ((137 * round) % 400);
    const writing = Array.from({ length: writers }, (_, writer) =>
      write(to, writer, round, () => --left === 0 && resolve()),
    );
    await Promise.race([isLoaded, ...writing]);
    await program?.stop('SIGKILL');
    for (const write of (await Promise.all(writing)).flat()) {
      assert.ok(!acknowledged.has(write.revision), `two writes got revision ${write.revision}`);
      acknowledged.set(write.revision, write);
    }
  }
  const last = await start();
  const watch = last.open('Watch/Watch', wire.WatchRequest, wire.WatchResponse);
  watch.send({ create_request: { key: Buffer.from([0]), range_end: Buffer.from([0]), start_revision: 2 } });
  const newest = [...acknowledged.keys()].reduce((a, b) => Math.max(a, b), 0);
  const reported = new Map<number, string>();
  let before = 1;
  while (before < newest) {
    for (const event of (await watch.next()).events.map((bytes) => wire.KeyValue.decode(wire.Event.decode(bytes).kv))) {
      assert.equal(event.mod_revision, before + 1, 'the watch sends each revision once, in order');
      before = event.mod_revision;
      reported.set(before, `${event.key.toString()}=${event.value.toString()}`);
    }
  }
  assert.ok(acknowledged.size > kills * writers);
  for (const { revision, key, value } of acknowledged.values()) assert.equal(reported.get(revision), `${key}=${value}`);
});

test('the copy that remains after a kill during defragmentation is removed at the next start', async () => {
  const copy = join(scratch.dir, 'data/chainfire.lmdb.new');
  while (!existsSync(copy)) {
    const to = await start();
    const value = Buffer.alloc(1_400_000);
    for (let at = 0; at < 40; at++)
      await to.call('KV/Put', wire.PutRequest, wire.PutResponse, { key: Buffer.from(`large/${at}`), value });
    const over = new AbortController();
    const defragment = to.call('Maintenance/Defragment', wire.Nothing, wire.Done, {});
    defragment.finally(() => over.abort()).catch(() => undefined);
    while (!existsSync(copy) && !over.signal.aborted) await new Promise((resolve) => setImmediate(resolve));
    await program?.stop('SIGKILL');
  }
  await start();
  assert.ok(!existsSync(copy));
});

test('a kill during the deletion of many keys leaves all of them unchanged', async () => {
  const keys = 20_000;
  const all = { key: Buffer.from('many/'), range_end: Buffer.from('many0') };
  const list = (from: Client) => from.call('KV/Range', wire.RangeRequest, wire.RangeResponse, all);
  let to = await start();
  const { ID } = await to.call('Lease/LeaseGrant', wire.LeaseGrantRequest, wire.LeaseGrantResponse, { TTL: 600 });
  let before: wire.RangeResponse;
  let after: wire.RangeResponse;
  do {
    for (let from = 0; from < keys; from += 100) {
      const success = Array.from({ length: 100 }, (_, at) => ({
        request_put: { key: Buffer.from(`many/${from + at}`), lease: ID },
      }));
      await to.call('KV/Txn', wire.TxnRequest, wire.TxnResponse, { success });
    }
    before = await list(to);
    assert.equal(before.count, keys);
    to.call('KV/DeleteRange', wire.DeleteRangeRequest, wire.DeleteRangeResponse, all).catch(() => undefined);
    for (let at = 0; at < 5; at++)
      await to.call('KV/Range', wire.RangeRequest, wire.RangeResponse, { key: Buffer.from('other') });
    await program?.stop('SIGKILL');
    to = await start();
    after = await list(to);
    // No key is left if the kill came after the deletion.
  } while (after.count === 0);
  assert.equal(after.header?.revision, before.header?.revision);
  assert.deepEqual(after.kvs, before.kvs);
  const asked = { ID, keys: true };
  assert.equal(
    (await to.call('Lease/LeaseTimeToLive', wire.LeaseTimeToLiveRequest, wire.LeaseTimeToLiveResponse, asked)).keys
      .length,
    keys,
  );
});
