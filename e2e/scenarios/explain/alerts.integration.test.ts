// docs/guides/alerts.md with two controllers, of which the leader dies while it sends.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { test } from 'node:test';
import { SMTPServer } from 'smtp-server';
import { leads, startCluster } from '#testing/cluster.ts';
import { key } from '#testing/records.ts';
import { eventually, readStore } from '#e2e/scenarios/support.ts';
import type { Alert } from '#plan/explain/problems/alerts.ts';
import { openEtcd } from '#store/etcd/client.ts';

test('the next leader repeats an unconfirmed alert with its id, and reports the end of the problem', async (t) => {
  const alerts: Alert[] = [];
  const about = (list: 'firing' | 'resolved'): Alert[] =>
    alerts.filter((alert) => alert[list].some(({ subject }) => subject === 'service/bad'));
  const state = { answers: false, mails: 0 };
  const hook = createServer((request, response) => {
    void json(request).then(
      (alert) => alerts.push(alert as Alert) && (state.answers || about('firing').length === 0) && response.end(),
    );
  }).listen(0, '127.0.0.1');
  await once(hook, 'listening');
  const smtp = new SMTPServer({
    authOptional: true,
    disableReverseLookup: true,
    onData: (stream, _session, end) => void stream.resume().on('end', () => ++state.mails && end()),
  });
  await once(smtp.listen(0, '127.0.0.1'), 'listening');
  t.after(() => hook.close().closeAllConnections());
  t.after(() => new Promise<void>((resolve) => smtp.close(resolve)));
  const cluster = await startCluster({ name: 'alerts', nodes: 0, controllers: 2, caddy: false });
  t.after(() => cluster.stop());
  const ctl = async (line: string, input?: string): Promise<string> => {
    const { code, stdout, stderr } = await cluster.ctl(line.split(' '), input);
    assert.equal(code, 0, `${line}: ${stdout}${stderr}`);
    return stdout;
  };
  await eventually(
    cluster,
    'both controllers',
    async () => (await readStore(cluster, 'controllers/')).records.size === 2,
  );
  await eventually(
    cluster,
    'their master key',
    async () => (await cluster.ctl(['problems'])).stdout === 'no problems\n',
  );
  const [hookPort, smtpPort] = [hook, smtp.server].map((server) => (server.address() as AddressInfo).port);
  await ctl(
    'cluster alert add mail --format email --from cluster@example.org --to anna@example.org',
    `smtp://127.0.0.1:${smtpPort}\n`,
  );
  await ctl('cluster alert test mail');
  assert.ok(state.mails > 0);
  await ctl('cluster alert delete mail');
  await ctl('cluster alert add ops --delay 1s', `http://127.0.0.1:${hookPort}/swordfish\n`);
  assert.match(await ctl('cluster alert list'), /^ops +json +127.0.0.1:\d+ +1s/m);

  const store = openEtcd({ endpoints: cluster.endpoints });
  t.after(() => store.close());
  const bad = key(cluster, 'services/bad');
  await store.transact([], [{ type: 'put', key: bad, value: 'not JSON' }]);
  assert.match((await cluster.ctl(['problems'])).stdout, /^warning(, since \S+)?\n {2}service\/bad: invalid_record/m);
  await eventually(cluster, 'an alert', () => about('firing').length > 0);
  const [first, second] = cluster.controllers;
  await (first && (await leads(cluster, first)) ? first : second)?.kill();
  state.answers = true;
  const { length } = about('firing');
  await eventually(cluster, 'its repetition', () => about('firing').length > length);
  assert.deepEqual(about('firing')[length], about('firing')[0]);

  await store.transact([], [{ type: 'delete', key: bad }]);
  await eventually(cluster, 'the end', () => about('resolved').length > 0);
  assert.equal(new Set(about('firing').map(({ id }) => id)).size, 1);
  for (const { program } of cluster.controllers) assert.doesNotMatch(program.log(), /swordfish/);
});
