// What needs the operator's machine, through the API: directories, images, and the input of run.
import assert from 'node:assert/strict';
import { createHash, randomBytes } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type Cluster, logIn } from '#testing/cluster.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { type DockerEngineHandle, startPrivateDocker } from '#testing/dockerd.ts';
import { startScene } from '#e2e/scenarios/support.ts';
import { docker } from '#testing/docker-cli.ts';

let engine: DockerEngineHandle;
let cluster: Cluster;

before(async () => {
  engine = await startPrivateDocker();
  await ensureBenchImage(engine);
  process.env['DOCKER_HOST'] = `unix://${engine.socketPath}`;
  // No registry may answer for the image.
  process.env['HTTPS_PROXY'] = 'http://127.0.0.1:1';
  // The usual proxy of the tests denies EXEC.
  const direct = { socketPath: engine.socketPath, agentSocketPath: engine.socketPath } as DockerEngineHandle;
  ({ cluster } = await startScene(direct, { name: 'api-real', nodes: 1, firstHost: 189, caddy: false }));
});

after(async () => {
  await cluster?.stop();
  await engine?.stop();
});

async function ctl(args: string[], input?: string): Promise<string> {
  const { code, stderr, stdout } = await cluster.ctl(args, input);
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

test("a deployer's directory reaches a container, and run passes input and the exit code", async () => {
  const bytes = randomBytes(1_000_000);
  mkdirSync(join(cluster.dir, 'site'));
  writeFileSync(join(cluster.dir, 'site/large'), bytes);
  const file = join(cluster.dir, 'compose.yaml');
  writeFileSync(file, `services: { web: { image: '${benchImage}', expose: [8080], volumes: ['./site:/site:ro'] } }`);
  const deployer = await logIn(cluster, 'deployer');
  assert.match(await ctl(['stack', 'deploy', 'shop', '-f', file, '--wait=300s', ...deployer]), /shop-web/);
  const script = '/busybox cat; /busybox sha256sum /site/large; exit 5';
  const { code, stderr, stdout } = await cluster.ctl(
    ['job', 'exec', '--entrypoint', '/busybox', 'web', 'sh', '-c', script],
    'input ',
  );
  assert.deepEqual(
    [code, stdout],
    [5, `input ${createHash('sha256').update(bytes).digest('hex')}  /site/large\n`],
    stderr,
  );
});

test('image push sends an image of this machine, and names one that is missing', async () => {
  await docker(engine, 'create', '--name', 'base', benchImage);
  await docker(engine, 'commit', '--change', 'ENV PUSHED=1', 'base', 'pushed');
  const [pushed] = await cluster.ctlJson<{ action: string }[]>(['image', 'push', 'pushed']);
  assert.equal(pushed?.action, 'sent', JSON.stringify(pushed));
  assert.match(
    (await cluster.ctl(['cluster', 'image', 'push', 'missing'])).stderr,
    /could not find the image missing on this machine/,
  );
});
