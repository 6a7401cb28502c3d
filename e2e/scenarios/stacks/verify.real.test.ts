// The verify probe, with real Docker and Caddy.
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { startPrivateDocker } from '#testing/dockerd.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { apply, call, ingressOf, nodesOf, readRecord, startScene } from '#e2e/scenarios/support.ts';
import type { ServiceStatus } from '#model/core/generated.ts';

/** A page that needs the right password, and the host of its route. */
const page = String.raw`#!/busybox sh
[ "$PASSWORD $HTTP_HOST" = "right shop.example" ] || echo -ne 'Status: 500 Internal Server Error\r\n'
echo -ne "Content-Type: text/plain\r\n\r\n$VERSION"`;
const serve = [
  '/busybox mkdir -p /www/cgi-bin',
  'echo "$PAGE" >/www/cgi-bin/index.cgi',
  '/busybox chmod +x /www/cgi-bin/index.cgi',
  'exec /busybox httpd -f -p 8080 -h /www',
].join('; ');
const escaped = (text: string): string => text.split('$').join('$$');

test('an update whose app responds with 500 fails while the old version serves, unless that fails too', async (t) => {
  const engine = await startPrivateDocker();
  await ensureBenchImage(engine);
  const { cluster } = await startScene(engine, { name: 'verify', nodes: 1, firstHost: 49 });
  t.after(async () => {
    await cluster.stop();
    await engine.stop();
  });
  await apply(cluster, ...nodesOf(cluster, (node) => ({ ...node, roles: ['worker', 'ingress'] })));
  const deploy = async (VERSION: string, PASSWORD: string, update: object = {}) => {
    const web = {
      image: benchImage,
      user: '0',
      entrypoint: ['/busybox', 'sh', '-ec', escaped(serve)],
      environment: { PAGE: escaped(page), PASSWORD, VERSION },
      expose: [8080],
      stop_grace_period: '0s',
      'x-photoncloud': { routes: [{ host: 'shop.example' }], update },
    };
    const file = join(cluster.dir, 'shop.yaml');
    await writeFile(file, JSON.stringify({ services: { web } }));
    const { code, stderr, stdout } = await cluster.ctl(['stack', 'deploy', 'shop', '-f', file, '--wait=200s']);
    return { code, output: stdout + stderr };
  };
  const succeeds = async (...settings: Parameters<typeof deploy>): Promise<void> => {
    const { code, output } = await deploy(...settings);
    assert.equal(code, 0, output);
  };
  const visit = async (): Promise<string> => {
    const { body, status } = await call(ingressOf(cluster), 'shop.example');
    return `${status} ${body}`;
  };
  const isUnverified = async () =>
    (await readRecord<ServiceStatus>(cluster, 'status/services/shop-web'))?.rollout?.unverified;

  await succeeds('1', 'right');
  assert.equal(await visit(), '200 1');

  const seen = new Set<string>();
  const update = deploy('2', 'wrong');
  do seen.add(await visit());
  while (!(await Promise.race([update, sleep(200)])));
  const { code, output } = await update;
  t.diagnostic(output);
  assert.equal(code, 1, output);
  assert.match(output, /verify_failed: the app still fails requests for shop\.example after 30 s: GET \/ answered 500/);
  assert.match(output, /verify: false/);
  assert.deepEqual([...seen], ['200 1']);

  await succeeds('2', 'wrong', { verify: false });
  assert.equal(await visit(), '500 2');

  await succeeds('3', 'wrong', { order: 'stop-first' });
  assert.deepEqual([await visit(), await isUnverified()], ['500 3', true]);

  await succeeds('4', 'right', { order: 'stop-first' });
  assert.deepEqual([await visit(), await isUnverified()], ['200 4', undefined]);
});
