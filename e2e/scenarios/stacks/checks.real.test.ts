// What a deployment learns from the node before it writes, on real Docker and Caddy.
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { startPrivateDocker } from '#testing/dockerd.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { ingressOf, lifeOf, type Scene, startScene } from '#e2e/scenarios/support.ts';
import { docker } from '#testing/docker-cli.ts';

let scene: Scene;

before(async () => {
  const engine = await startPrivateDocker();
  await ensureBenchImage(engine);
  scene = await startScene(engine, { name: 'checks', firstHost: 167, nodes: 1 });
});

after(async () => {
  await scene?.cluster.stop();
  await scene?.engine.stop();
});

async function deploy(stack: string, web: object, code = 0): Promise<string> {
  const file = join(scene.cluster.dir, `${stack}.yaml`);
  await writeFile(file, JSON.stringify({ services: { web: { expose: [8080], stop_grace_period: '0s', ...web } } }));
  const result = await scene.cluster.ctl(['stack', 'deploy', stack, '-f', file, '--wait=300s']);
  assert.equal(result.code, code, result.stdout + result.stderr);
  return result.stdout + result.stderr;
}

test('an image that is built again on the node under the same tag is deployed, and only once', async () => {
  const { engine } = scene;
  const image = 'localhost/shop:latest';
  await docker(engine, 'create', '--name', 'base', benchImage);
  const build = (version: number) => docker(engine, 'commit', '--change', `ENV VERSION=${version}`, 'base', image);
  await build(1);
  await deploy('shop', { image });

  await build(2);
  assert.match(await deploy('shop', { image }), /localhost\/shop:latest names a new image on/);
  const running = await docker(engine, 'ps', '--quiet', '--latest', '--filter', 'label=photoncloud.service=shop-web');
  assert.match(await docker(engine, 'inspect', '--format', '{{.Config.Env}}', running.trim()), /VERSION=2/);

  assert.doesNotMatch(await deploy('shop', { image }), /new image|could not check/);
});

test('the port of Caddy is refused, and the service keeps running', async () => {
  const { cluster, engine } = scene;
  const web = { image: benchImage, 'x-photoncloud': { routes: [{ host: 'blog.example', tls: 'off' }] } };
  await deploy('blog', web);
  const running = await lifeOf(engine, cluster, 'blog-web');

  const { port } = ingressOf(cluster);
  const refusal = await deploy('blog', { ...web, ports: [`${port}:8080`] }, 2);
  assert.match(refusal, new RegExp(`port ${port} is in use by the reverse proxy`));
  assert.deepEqual(await lifeOf(engine, cluster, 'blog-web'), running);
});
