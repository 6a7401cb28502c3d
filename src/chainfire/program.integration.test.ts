// The program and its data directory: ownership, damaged files, invalid flags, signals.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import {
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { open } from 'lmdb';
import {
  createScratch,
  freePort,
  patienceMs,
  type Program,
  type Scratch,
  startProgram,
  waitFor,
} from '#testing/scratch.ts';
import { exitCodes } from '#model/core/errors.ts';
import { readSettings } from './settings.ts';
import type { Client } from './testing/client.ts';
import { answering, mainFile, startChainfireProgram } from './testing/subjects.ts';
import * as wire from './wire/etcd.ts';

let scratch: Scratch;
let dir: string;
let program: Program;
let url: string;
const file = (directory: string): string => join(directory, 'chainfire.lmdb');

before(async () => {
  scratch = await createScratch('chainfire-program');
  dir = join(scratch.dir, 'data');
  url = `http://127.0.0.1:${await freePort()}`;
  program = startChainfireProgram(scratch, url);
  const client = await answering(url);
  await client.call('KV/Put', wire.PutRequest, wire.PutResponse, { key: Buffer.from('a'), value: Buffer.from('1') });
  client.close();
});

after(() => scratch.close());

/** Runs the program until it exits, for cases in which it refuses to start. */
function refused(...args: string[]): Promise<{ code: number; said: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, [mainFile, ...args], { timeout: patienceMs }, (error, _out, said) =>
      resolve({ code: Number(error?.code ?? 0), said }),
    );
  });
}

test('a second process is refused, and the first one continues', async () => {
  const { code, said } = await refused(
    '--data-dir',
    dir,
    '--listen-client-url',
    `http://127.0.0.1:${await freePort()}`,
  );
  assert.deepEqual([code, said.includes('another process has this directory open')], [exitCodes.conflict, true], said);
  (await answering(url)).close();
});

test('a process that does not see the first one takes over the data; the first one writes nothing more and exits', async () => {
  const own = join(scratch.dir, 'shared');
  const start = async (name: string) => {
    const at = `http://127.0.0.1:${await freePort()}`;
    const logFile = join(scratch.dir, `${name}.log`);
    const args = [mainFile, '--data-dir', own, '--listen-client-url', at];
    return {
      program: startProgram(scratch, { name, command: process.execPath, args, logFile }),
      client: await answering(at),
    };
  };
  const put = (client: Client, key: string) =>
    client.call('KV/Put', wire.PutRequest, wire.PutResponse, { key: Buffer.from(key) });
  const first = await start('first');
  await put(first.client, 'a');
  // As if the volume were mounted elsewhere: the socket of the first process is missing.
  rmSync(join(own, 'chainfire.socket'));
  const second = await start('second');
  await assert.rejects(put(first.client, 'b'));
  await waitFor('the first to end', () => !first.program.running());
  assert.match(first.program.log(), /another process has this directory open/);
  await put(second.client, 'c');
  const all = { key: Buffer.from([0]), range_end: Buffer.from([0]), keys_only: true };
  const { kvs } = await second.client.call('KV/Range', wire.RangeRequest, wire.RangeResponse, all);
  assert.deepEqual(
    kvs.map((kv) => wire.KeyValue.decode(kv).key.toString()),
    ['a', 'c'],
  );
  first.client.close();
  second.client.close();
  await second.program.stop('SIGTERM');
});

test('other users cannot read the data, even in a directory that they can read', async () => {
  const open = join(scratch.dir, 'open');
  mkdirSync(open, { mode: 0o755 });
  const at = `http://127.0.0.1:${await freePort()}`;
  const args = [mainFile, '--data-dir', open, '--listen-client-url', at];
  const opened = startProgram(scratch, {
    name: 'open',
    command: process.execPath,
    args,
    logFile: join(scratch.dir, 'open.log'),
  });
  const client = await answering(at);
  await client.call('Maintenance/Defragment', wire.Nothing, wire.Done, {});
  const modes = readdirSync(open).map((name) => [name, statSync(join(open, name)).mode & 0o077]);
  assert.deepEqual(
    modes.filter(([, mode]) => mode !== 0),
    [],
  );
  client.close();
  await opened.stop('SIGTERM');
});

test('a stop ends open watches and lease streams with the status that makes clients reconnect', async () => {
  const at = `http://127.0.0.1:${await freePort()}`;
  const logFile = join(scratch.dir, 'stopped.log');
  const args = [mainFile, '--data-dir', join(scratch.dir, 'stopped'), '--listen-client-url', at];
  const stopped = startProgram(scratch, { name: 'stopped', command: process.execPath, args, logFile });
  const client = await answering(at);
  const watch = client.open('Watch/Watch', wire.WatchRequest, wire.WatchResponse);
  watch.send({ create_request: { key: Buffer.from('a') } });
  assert.ok((await watch.next()).created);
  const alive = client.open('Lease/LeaseKeepAlive', wire.LeaseKeepAliveRequest, wire.LeaseKeepAliveResponse);
  alive.send({ ID: 1n });
  await alive.next();
  const ends = Promise.all(
    [watch, alive].map((stream) => assert.rejects(stream.next(), /^Error: 14: etcdserver: server stopped$/)),
  );
  await stopped.stop('SIGTERM');
  await ends;
  client.close();
});

test('a damaged file, or one of another format, is refused and not changed', async () => {
  await program.stop('SIGTERM');
  const spoil = async (name: string, change: (path: string) => Promise<void> | void): Promise<string> => {
    const copy = join(scratch.dir, name);
    mkdirSync(copy);
    copyFileSync(file(dir), file(copy));
    await change(file(copy));
    const before = readFileSync(file(copy));
    const { code, said } = await refused('--data-dir', copy, '--listen-client-url', 'http://127.0.0.1:0');
    assert.equal(code, exitCodes.invalid, said);
    assert.ok(readFileSync(file(copy)).equals(before), `${name}: the file was changed`);
    return said;
  };
  assert.match(await spoil('cut', (path) => truncateSync(path, 20_000)), /the end is missing.*Nothing was changed/);
  assert.match(await spoil('empty', (path) => truncateSync(path, 0)), /its header is damaged/);
  assert.match(await spoil('other', (path) => writeFileSync(path, 'hello '.repeat(5000))), /its header is damaged/);
  const zeroPages = (path: string): void => writeFileSync(path, readFileSync(path).fill(0, 8192));
  assert.match(await spoil('lost', zeroPages), /it is damaged at byte \d+/);
  for (const format of [2, 5]) {
    const said = await spoil(`format-${format}`, async (path) => {
      const root = open({ path, keyEncoding: 'binary', encoding: 'binary' });
      await root
        .openDB({ name: 'meta', keyEncoding: 'binary', encoding: 'binary' })
        .put(Buffer.from('format'), Buffer.from([format]));
      await root.close();
    });
    assert.match(
      said,
      new RegExp(
        `the file has format ${format}, but this program supports only formats 3 and 4.*Use the version .* that wrote`,
      ),
    );
  }
  program = startChainfireProgram(scratch, url);
  (await answering(url)).close();
});

test('beyond loopback, a store starts without TLS only if --insecure accepts the risk', () => {
  const url = 'http://0.0.0.0:2379';
  const own = join(scratch.dir, 'exposed');
  const start = (...more: string[]) => readSettings(['--data-dir', own, '--listen-client-url', url, ...more])?.exposed;
  const refusal = {
    code: 'invalid_argument',
    message: /any program that can reach the store has full access to the cluster/,
  };
  assert.throws(() => start(), refusal);
  assert.equal(start('--insecure'), url);
  assert.equal(start('--same-user'), undefined);
  mkdirSync(own);
  copyFileSync(file(dir), file(own));
  assert.throws(() => start(), refusal);
});

test('invalid flags are named', async () => {
  assert.match((await refused('--quota', 'much')).said, /--quota: found 'much'; expected a size of at least 16MiB/);
  assert.match((await refused('--listen-client-url', 'https://127.0.0.1:1')).said, /https needs a certificate/);
  assert.match((await refused('--auto-compaction', '0')).said, /--auto-compaction/);
  assert.match((await refused('--quota', '8')).said, /--quota: found '8'; expected a size of at least 16MiB/);
  assert.match((await refused('--client-ca-file', 'ca.crt')).said, /certificates cannot be used with http/);
  assert.equal((await refused('--dat-dir', 'x')).code, exitCodes.invalid);
});

test('files that cannot be used are named, with what to do', async () => {
  const url = 'https://127.0.0.1:0';
  const missing = join(scratch.dir, 'missing.crt');
  const certificate = await refused(
    '--data-dir',
    join(scratch.dir, 'tls'),
    '--listen-client-url',
    url,
    '--cert-file',
    missing,
    '--key-file',
    missing,
  );
  const at = (dir: string) => refused('--data-dir', dir, '--listen-client-url', 'http://127.0.0.1:0');
  const directory = await at(join(mainFile, 'data'));
  mkdirSync(join(scratch.dir, 'etcd/member'), { recursive: true });
  mkdirSync(join(scratch.dir, 'folder/chainfire.lmdb'), { recursive: true });
  const others = [
    await at(join(scratch.dir, 'etcd')),
    await at(join(scratch.dir, 'folder')),
    await at(mainFile),
    await at('/proc/none'),
  ];
  for (const { code, said } of [certificate, directory, ...others]) {
    assert.equal(code, exitCodes.invalid, said);
    assert.doesNotMatch(said, /^ +at /m);
  }
  assert.match(certificate.said, /missing\.crt: could not use this file \(ENOENT\)/);
  assert.match(directory.said, /photoncloud-chainfire.data: could not use this file/);
});
