// Our deploy keys and our check of webhooks, against Gitea and OpenSSH.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type IncomingMessage, createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { after, before, test } from 'node:test';
import { isSigned } from '#controller/api/users/webhooks.ts';
import { createDeployKey } from '#pki/deploy-key.ts';
import { type Gitea, startGitea } from './gitea.ts';
import { createNet, type Net } from './net.ts';
import { OpensslWorkshop } from './openssl.ts';

let net: Net;
let gitea: Gitea;

before(async () => {
  net = await createNet();
  gitea = await startGitea(await net.addHost('gitea', 50));
});
after(async () => {
  await gitea?.close();
  await net?.remove();
});

test('a deploy key reads a repository until it is revoked, even after a restart of the server', async (t) => {
  const files = new OpensslWorkshop();
  t.after(() => files.close());
  const repository = await gitea.createRepository('keys');
  const commit = await repository.push('First', { 'a/b': 'c', link: { symlink: '/etc/passwd' } });
  const key = createDeployKey('shop@prod');
  const ssh = `ssh -F none -i ${files.write(key.private_key)} -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null`;
  const list = () => repository.git('-c', `core.sshCommand=${ssh}`, 'ls-remote', repository.ssh, 'main');
  await assert.rejects(list(), /Permission denied/);
  const revoke = await repository.addKey(key.public_key);
  await gitea.stop();
  await assert.rejects(list(), /Connection refused/);
  await gitea.start();
  assert.equal(await list(), `${commit}\trefs/heads/main`);
  await revoke();
  await assert.rejects(list(), /Permission denied/);
});

test("each signature of Gitea's webhook is accepted, and only with its secret and its body", async (t) => {
  const server = createServer().listen(0, net.gateway);
  t.after(() => server.close());
  await once(server, 'listening');
  const repository = await gitea.createRepository('hooks');
  await repository.addWebhook(`http://${net.gateway}:${(server.address() as AddressInfo).port}/`, 'secret');
  const delivered = once(server, 'request') as Promise<[IncomingMessage, ServerResponse]>;
  await repository.push('Grüße');
  const [request, response] = await delivered;
  const body = await buffer(request);
  response.end();
  for (const name of ['x-gitea-signature', 'x-hub-signature-256']) {
    const headers = { [name]: request.headers[name] };
    assert.ok(await isSigned(headers, Readable.from([body]), Buffer.from('secret')), name);
    assert.ok(!(await isSigned(headers, Readable.from([body]), Buffer.from('other'))));
    assert.ok(!(await isSigned(headers, Readable.from([body.subarray(1)]), Buffer.from('secret'))));
  }
});
