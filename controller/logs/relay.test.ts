// What operators and nodes can do with the receiver of logs, on the real API with a store in memory.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sendLogBatch } from '#api/signer-client.ts';
import { startTestApi } from '#controller/api/users/testing/api.ts';
import { waitFor } from '#testing/scratch.ts';
import { keyOf } from '#model/core/keys.ts';
import { issueLeaf } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import type { LogStream } from '#plan/logs/forwarding.ts';
import { startReceiver } from './testing/receiver.ts';

test('only an operator sets a receiver that accepts a line, and a node neither learns its login nor speaks as another node', async (t) => {
  const api = await startTestApi();
  const requests: { headers: object; body: unknown }[] = [];
  let answer = Promise.resolve(401);
  const origin = await startReceiver(t, async ({ headers }, body) => {
    requests.push({ headers, body });
    return [await answer, 'swordfish has timestamp too old'];
  });
  t.after(() => api.close());
  const operator = { headers: await api.token([{ role: 'operator' }]) };
  const deployer = { headers: await api.token([{ role: 'deployer' }]) };
  const input = { url: `${origin}/push`, password: 'swordfish', tenant: 'team' };
  assert.equal((await api.call('enableLogForwarding', input, deployer)).status, 403);
  assert.match(
    JSON.stringify((await api.call('enableLogForwarding', input, operator)).body),
    /responded with 401; nothing was written/,
  );
  assert.deepEqual((await api.call('logForwardingStatus', {}, deployer)).body, { problems: [] });
  answer = Promise.resolve(204);
  assert.equal((await api.call('enableLogForwarding', input, operator)).status, 200);
  assert.doesNotMatch(JSON.stringify(await api.store.list('')), /swordfish|\/push/);

  const { privateKey, privateKeyPem: keyPem } = generateKey();
  const { issuing, root } = api.authorities;
  const { certPem } = issueLeaf(issuing, {
    identity: { clusterId: 'demo', kind: 'node', name: 'n' },
    publicKey: privateKey,
    now: Date.now(),
  });
  const credentials = async () => ({ certPem: certPem + issuing.certPem, keyPem, bundlePem: root.certPem });
  const values: LogStream['values'] = [['1', 'hello']];
  const send = (stream: LogStream['stream']) =>
    sendLogBatch({ ...api, nodeId: 'n', credentials, api: api.url() }, [{ stream, values }]);
  assert.deepEqual(await waitFor('a response', () => send({})), {
    problem: 'the cluster forwards no logs of this node',
  });
  await api.put(keyOf('demo', 'node', 'n'), { node_id: 'n', ip: '127.0.0.1' });
  await assert.rejects(send({ node: 'other' }), /stream is invalid/);
  assert.deepEqual(await send({ service: 'web' }), {});
  assert.partialDeepStrictEqual(requests.at(-1), {
    headers: { authorization: 'Bearer swordfish', 'x-scope-orgid': 'team' },
    body: { streams: [{ stream: { service: 'web', cluster: 'demo', node: 'n' }, values }] },
  });

  const slow = Promise.withResolvers<number>();
  const before = requests.length;
  answer = slow.promise;
  const waiting = send({});
  await waitFor('the batch', () => requests.length > before);
  await assert.rejects(send({}), /429/);
  slow.resolve(503);
  assert.deepEqual(await waiting, { problem: 'the receiver responded with 503' });
  answer = Promise.resolve(400);
  assert.deepEqual(await send({}), { problem: 'the receiver responded with 400', refused: 'some' });
});
