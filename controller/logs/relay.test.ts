// What operators and nodes can do with the receiver of logs, on the real API with a store in memory.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { test } from 'node:test';
import { sendLogBatch } from '#api/signer-client.ts';
import { startTestApi } from '#controller/api/people/testing/api.ts';
import { waitFor } from '#e2e/harness/scratch.ts';
import { keyOf } from '#model/core/keys.ts';
import { issueLeaf } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import type { LogStream } from '#plan/logs/forwarding.ts';

test('only an operator sets a receiver that accepts a line, and a node neither learns its login nor speaks as another node', async (t) => {
  const api = await startTestApi();
  const requests: { headers: object; body: unknown }[] = [];
  let answer = Promise.resolve(401);
  const receiver = createServer((request, response) => {
    void json(request).then(async (body) => {
      requests.push({ headers: request.headers, body });
      response.writeHead(await answer).end('swordfish');
    });
  });
  t.after(() => (receiver.close(), api.close()));
  await once(receiver.listen(0, '127.0.0.1'), 'listening');
  const [operator, deployer] = [{ headers: await api.token([{ role: 'operator' }]) }, { headers: await api.token([{ role: 'deployer' }]) }];
  const input = { url: `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/push`, password: 'swordfish', tenant: 'team' };
  assert.equal((await api.call('enableLogForwarding', input, deployer)).status, 403);
  assert.match(JSON.stringify((await api.call('enableLogForwarding', input, operator)).body), /answered 401; nothing was written/);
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
  const send = (stream: LogStream['stream']) => sendLogBatch({ ...api, nodeId: 'n', credentials, api: api.url() }, [{ stream, values }]);
  assert.deepEqual(await waitFor('an answer', () => send({})), { problem: 'the cluster forwards no logs of this node' });
  await api.put(keyOf('demo', 'node', 'n'), { node_id: 'n', ip: '127.0.0.1' });
  await assert.rejects(send({ node: 'other' }), /stream is invalid/);
  assert.deepEqual(await send({ service: 'web' }), {});
  assert.partialDeepStrictEqual(requests.at(-1), {
    headers: { authorization: 'Bearer swordfish', 'x-scope-orgid': 'team' },
    body: { streams: [{ stream: { service: 'web', cluster: 'demo', node: 'n' }, values }] },
  });

  const [slow, before] = [Promise.withResolvers<number>(), requests.length];
  answer = slow.promise;
  const waiting = send({});
  await waitFor('the batch', () => requests.length > before);
  await assert.rejects(send({}), /429/);
  slow.resolve(503);
  assert.deepEqual(await waiting, { problem: 'the receiver answered 503', is_final: false });
});
