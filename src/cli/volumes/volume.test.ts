// volume list, show and delete, with agents that answer or not.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { putAs } from '#ops/testing/context.ts';
import { measured_at, putVolumes } from '#ops/testing/volumes.ts';
import { ctl, type TestContext, testContext } from '#cli/testing/context.ts';
import { expect, run } from '#cli/testing/users.ts';

async function cluster(): Promise<TestContext> {
  const context = testContext();
  return { ...context, openAgents: (await putVolumes(context)).openAgents };
}

test('list shows all volumes with size and services; a node that does not respond is named', async () => {
  const context = await cluster();
  assert.equal(await ctl(context, 'volume', 'list'), 1);
  assert.deepEqual(
    context.printed.out.split('\n').map((line) => line.split(/\s{2,}/).join('|')),
    [
      'VOLUME|NODE|SIZE|SERVICES|IN USE',
      '/srv/app|n2|-|-|no',
      'db-data|n1|3 GiB|backup,db|no',
      'legacy|n2|1 B|-|no',
      'mails|n3|-|-|no',
      'old|n2|2 KiB|-|no',
      '',
    ],
  );
  assert.match(context.printed.err, /^the sizes on n3 are unknown: no response\n$/);
});

test('list names the services of directories that each machine has for itself', async () => {
  const context = await cluster();
  const run = { image: 'x', volumes: [{ source: '/run/notes', target: '/notes' }] };
  await putAs(context, keyOf('demo', 'service', 'notes'), { name: 'notes', protocol: 'tcp', ports: { tcp: 1 }, run });
  const volume = { service: 'notes', slot: '0', node_id: 'n1', sources: ['/run/notes'], created_at: measured_at };
  await putAs(context, keyOf('demo', 'volume', 'notes', '0'), volume);
  await ctl(context, 'volume', 'list');
  assert.match(context.printed.out, /^\/run\/notes +n1 +- +notes +no$/m);
});

test('list explains anonymous volumes', async () => {
  const volumes = [{ source: 'shop_web.at.data_dc8f97c3', is_own: true }];
  const context = { ...(await cluster()), openAgents: new MemoryAgents({ n1: { volumes } }).openAgents };
  await ctl(context, 'volume', 'list');
  assert.match(
    context.printed.err,
    /^note: NAME\.at\.PATH is an anonymous volume.* Use a named volume for data that matters/,
  );
});

test('show names the schedule of the backups', async () => {
  const context = await cluster();
  await ctl(context, 'backup', 'target', 'add', 'near', '/srv/backups', '--skip-test');
  await ctl(context, 'volume', 'show', 'db-data');
  assert.match(context.printed.out, /^Schedule: +@daily \(UTC\)$/m);
});

test('show names the services, the data and the creator', async () => {
  const context = await cluster();
  await ctl(context, 'volume', 'show', 'db-data');
  assert.match(
    context.printed.out,
    /^Node: +n1\nSize: +3 GiB, measured 2m ago\nServices: +backup, db; no instance.*\nData of: +db\/0\nNo backups: +the cluster has no backup target\nCreated by: +PhotonCloud\n$/,
  );
  await assert.rejects(ctl(context, 'volume', 'show', 'nothing'), { code: 'api_unreachable' });
  await context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'node', 'n3') }]);
  await assert.rejects(ctl(context, 'volume', 'show', 'nothing'), { code: 'not_found' });
});

test('delete needs --yes, and names what it deleted', async () => {
  const context = await cluster();
  await assert.rejects(ctl(context, 'volume', 'delete', 'old'), { code: 'unconfirmed' });
  await assert.rejects(ctl(context, 'volume', 'delete', 'old', '--yes', '--node', 'n1'), { code: 'not_found' });
  assert.equal(await ctl(context, 'volume', 'delete', 'old', '--yes'), 0);
  assert.equal(context.printed.out, 'volume old on n2 deleted\n');
});

test('at a terminal, delete says what it deletes, and deletes only after a yes', async () => {
  const context = await cluster();
  const questions: string[] = [];
  const answering = (answer: string) => {
    const ask = (question: string): Promise<string> => {
      questions.push(question);
      return Promise.resolve(answer);
    };
    return ctl({ ...context, terminal: { ...context.terminal, ask } }, 'volume', 'delete', 'old');
  };
  await assert.rejects(answering(''), { code: 'unconfirmed', message: 'nothing was changed' });
  assert.equal(await answering('y'), 0);
  assert.equal(questions.length, 2);
  assert.match(questions[0] ?? '', /^volume old: this .*deletes 2 KiB on n2.*\nContinue\? \[y\/N\] $/);
  assert.equal(context.printed.out, 'volume old on n2 deleted\n');
});

test('a deletion that takes long says what it waits for', async (t) => {
  const context = testContext();
  const agents = await putVolumes(context);
  t.mock.method(agents, 'deleteVolume', () => context.clock.advance(5000));
  assert.equal(await ctl({ ...context, openAgents: agents.openAgents }, 'volume', 'delete', 'old', '--yes'), 0);
  assert.match(context.printed.err, /^waiting for the nodes/);
});

test('get and describe find the record of a volume by the name that volume list shows', async () => {
  const context = testContext();
  const record = {
    service: 'db',
    slot: '0',
    node_id: 'a',
    sources: ['data', '/srv/files'],
    created_at: '2026-01-01T00:00:00Z',
  };
  await putAs(context, keyOf('demo', 'volume', 'db', '0'), record);
  for (const verb of ['get', 'describe'])
    for (const name of ['data', '/srv/files', 'db', 'db/0'])
      await expect(run(context, [verb, 'volume', name]), 0, /\/srv\/files/);
  await expect(run(context, ['get', 'volume', 'left']), 1, /there is no volume\/left .*volume show left/s);
});
