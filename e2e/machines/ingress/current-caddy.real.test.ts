// An ingress node replaces Caddy 2.6 with that of Debian 13's backports, as the install guide says.
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { after, afterEach, before, test } from 'node:test';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { serviceOf } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { copyTo } from '#e2e/machines/packages.ts';
import { chosenSystem, findBackports, systems } from '#e2e/machines/systems.ts';

const guide = readFileSync(join(import.meta.dirname, '../../../docs/getting-started/install.md'), 'utf8');
const isCurrent = systems[chosenSystem()].versions.Caddy !== '2.6';
const accepted = String.raw`HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n`;
/** Accepts each request as a websocket, and returns what it receives. */
const echo = `while read -r line && [ \${#line} -gt 1 ]; do :; done; printf "${accepted}"; exec cat`;

let cluster: InstalledCluster;

const deploy = (name: string, fields: Record<string, unknown>, run = {}): Promise<void> =>
  cluster.admin.apply([serviceOf(name, fields, { image: busyboxImage, ...run })], `--wait=${patienceMs / 1000}s`);

const get = (host: string): Promise<string> => cluster.first.must(`curl -sS -H 'Host: ${host}' 127.0.0.1/healthz`);

before(async () => {
  cluster = await installCluster({ name: 'current-caddy', machines: [{ roles: 'ingress' }] });
  await deploy('web', { routes: [{ host: 'web.example' }] });
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

if (!isCurrent)
  test('doctor warns about Caddy 2.6 until the steps of the guide have replaced it', async () => {
    const { admin, first } = cluster;
    const warns = async (...topics: string[]): Promise<boolean> =>
      /^WARN +caddy .*\n.*trixie-backports/m.test((await admin.ctl(['doctor', ...topics])).stdout);
    assert.ok(await warns());

    const [deb = ''] = globSync(`${await findBackports()}/**/caddy_*.deb`);
    await copyTo(first, deb, '/tmp/caddy.deb');
    await first.must('apt-get install -y /tmp/caddy.deb');
    assert.ok(await warns('ingress'), 'the previous version still runs');

    await first.must(/^sudo (pkill .*)/m.exec(guide)?.[1] ?? assert.fail('the guide does not stop Caddy'));
    await waitFor('the new Caddy', async () => !(await warns('ingress')) && (await get('web.example')) === 'ok\n');
  });

test('the domain of another app leaves a websocket open', async (t) => {
  const fields = { health: { type: 'tcp' }, routes: [{ host: 'chat.example' }] };
  await deploy('chat', fields, { command: ['nc', '-ll', '-p', '8080', '-e', 'sh', '-c', echo] });
  const input = new PassThrough();
  t.after(() => input.end());
  const client = cluster.first.start('busybox nc 127.0.0.1 80', { input });
  input.write('GET / HTTP/1.1\r\nHost: chat.example\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n');
  await waitFor('the websocket', () => client.output().startsWith('HTTP/1.1 101'));

  // A public name also changes Caddy's settings for TLS. This machine reaches no CA.
  await deploy('shop', { routes: [{ host: 'shop.example.org' }] });
  assert.match(await get('shop.example.org'), /waiting for its HTTPS certificate/);

  input.write('still open\n');
  await waitFor('the echo', () => client.output().endsWith('still open\n'));
});
