// What a user sees of deployments that succeed and fail, with a real controller, Docker, Caddy and a registry.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { ctlEnvironment } from '#testing/cluster.ts';
import { startPrivateDocker } from '#testing/dockerd.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { type PullGate, startPullGate } from '#testing/servers/pull-gate.ts';
import { startRegistry } from '#testing/servers/registry.ts';
import {
  call,
  eventually,
  ingressOf,
  instances,
  lifeOf,
  readRecord,
  type Scene,
  startScene,
} from '#e2e/scenarios/support.ts';
import { docker } from '#testing/docker-cli.ts';
import type { DeploymentStatus } from '#model/core/generated.ts';

/** An app that needs the right password, and whose versions `bad…` crash. */
const app = String.raw`#!/busybox sh
case $VERSION in bad*) echo "fatal: $VERSION cannot start" >&2; exit 3; esac
/busybox mkdir -p /www/cgi-bin
/busybox cat >/www/cgi-bin/index.cgi <<'END'
#!/busybox sh
[ "$PASSWORD" = right ] || { echo 'error: access denied' >&2; echo -ne 'Status: 500 Internal Server Error\r\n'; }
echo -ne "Content-Type: text/plain\r\n\r\n$VERSION"
END
/busybox chmod +x /www/cgi-bin/index.cgi
exec /busybox httpd -f -p 8080 -h /www
`;
/** A registry on the loopback address needs a grant. */
const allow = '--allow-host-access';
const grantRequest = /^service\/\S+ asks for access.*\n(?: .*\n)+/gm;
const mebibyte = 2 ** 20;

let scene: Scene;
let gate: PullGate;

before(async () => {
  const engine = await startPrivateDocker();
  await ensureBenchImage(engine);
  scene = await startScene(engine, { name: 'deployments', firstHost: 169, nodes: 1 });
  const registry = await startRegistry(scene.cluster.scratch, 'registry');
  gate = await startPullGate(scene.cluster.scratch, '127.0.0.1', registry);
  for (const version of ['1', '2', '3', 'bad1', 'bad2']) await publish(registry, version);
});

after(async () => {
  await scene?.cluster.stop();
  await scene?.engine.stop();
});

/** Pushes a version of the app with a layer of its own, which the node does not keep. */
async function publish(registry: string, version: string): Promise<void> {
  const { cluster, engine } = scene;
  const image = `${registry}/app:${version}`;
  const script = join(cluster.dir, 'app');
  const padding = join(cluster.dir, 'padding');
  await writeFile(script, app, { mode: 0o755 });
  await writeFile(padding, randomBytes(8 * mebibyte));
  const container = (await docker(engine, 'create', benchImage)).trim();
  for (const file of [script, padding]) await docker(engine, 'cp', file, `${container}:/`);
  const settings = [`ENV VERSION=${version}`, 'USER 0', 'ENTRYPOINT ["/app"]'].flatMap((line) => ['--change', line]);
  await docker(engine, 'commit', ...settings, container, image);
  await docker(engine, 'push', image);
  await docker(engine, 'rm', container);
  await docker(engine, 'rmi', image);
}

/** Writes the compose file of a stack, and returns the arguments that deploy it. */
async function deployArguments(stack: string, version: string, more: object = {}): Promise<string[]> {
  const web = {
    image: `${gate.address}/app:${version}`,
    environment: { PASSWORD: '${PASSWORD:-right}' },
    expose: [8080],
    stop_grace_period: '0s',
    'x-photoncloud': { routes: [{ host: `${stack}.example`, tls: 'off' }] },
    ...more,
  };
  const file = join(scene.cluster.dir, `${stack}.yaml`);
  await writeFile(file, JSON.stringify({ services: { web } }));
  return ['stack', 'deploy', stack, '-f', file, allow];
}

/** Runs a command, checks its exit code, and returns its output without the registry's address and its grant. */
async function ctl(expected: number, args: string[], input?: string): Promise<string> {
  const { code, stderr, stdout } = await scene.cluster.ctl(args, input);
  const output = (stdout + stderr).replaceAll(`${gate.address}/`, '').replaceAll(grantRequest, '');
  assert.equal(code, expected, output);
  return output;
}

const deploy = async (code: number, ...file: Parameters<typeof deployArguments>): Promise<string> =>
  ctl(code, await deployArguments(...file));

async function visit(stack: string): Promise<string> {
  const { body, status } = await call(ingressOf(scene.cluster), `${stack}.example`);
  return `${status} ${body}`;
}

const statusOf = (stack: string, number: number) =>
  readRecord<DeploymentStatus>(scene.cluster, `status/deployments/${stack}/${number}`);

const occurrences = (text: string, part: string): number => text.split(part).length - 1;

test('a first deployment names its services, shows the bytes of its pull, and ends with the URL', async (t) => {
  const download = gate.pause(4 * mebibyte);
  t.after(download.resume);
  const deploying = deploy(0, 'shop', '1');
  const isPulling = async () =>
    (await instances(scene.cluster)).some((instance) => instance.reason_code === 'image_downloading');
  await eventually(scene.cluster, 'the bytes of the pull', isPulling);
  download.resume();

  const output = await deploying;
  assert.match(output, /^\+ web\n/);
  assert.match(output, /\nshop-web +0\/1 ready.*node-1 pulls the image: [\d.]+ \w+ of [\d.]+ MiB\n/);
  assert.match(output, /\ndeployment 1 +succeeded in \d+s\n/);
  assert.match(output, /\nshop is at http:\/\/shop\.example\S*\n$/);
  assert.equal(await visit('shop'), '200 1');
});

test('an update shows its difference and the bytes of its pull, while the old version serves', async (t) => {
  const download = gate.pause(4 * mebibyte);
  t.after(download.resume);
  const deploying = deploy(0, 'shop', '2');
  await eventually(scene.cluster, 'the bytes of the pull', async () => (await statusOf('shop', 2))?.pulled);
  assert.match(await ctl(0, ['stack', 'status', 'shop']), /pulling app:2 on node-1: [\d.]+ \w+ of 8\.0 MiB/);
  assert.equal(await visit('shop'), '200 1');
  download.resume();

  const output = await deploying;
  assert.match(output, /^~ web\n {4}image: app:1 → app:2\n(?! )/);
  assert.match(output, /pulling app:2 on node-1: [\d.]+ \w+ of 8\.0 MiB\n/);
  assert.match(output, /\ndeployment 2 +succeeded in \d+s\n/);
  assert.doesNotMatch(output, /[0-9a-f]{12}|\$\./);
  assert.equal(await visit('shop'), '200 2');
});

test('the same files again are no deployment', async () => {
  assert.match(await deploy(0, 'shop', '2'), /^= web unchanged\nshop-web +1\/1 ready.*\nshop is at .*\n$/);
  assert.equal(await statusOf('shop', 3), undefined);
});

test('a mistyped tag is refused, and nothing changes', async () => {
  const { cluster, engine } = scene;
  const running = await lifeOf(engine, cluster, 'shop-web');
  const output = await deploy(1, 'shop', '22');
  assert.match(output, /failed after \d+s: .*app:22: the registry has no such image; nothing was changed\n/);
  assert.match(output, /\nto fix it: check the name and the tag of the image/);
  assert.equal(occurrences(output, 'no such image'), 1);
  assert.doesNotMatch(output, /retries|is at/);
  assert.deepEqual(await lifeOf(engine, cluster, 'shop-web'), running);
});

test('an app that crashes is rolled back, and the cause and its last lines are shown once', async () => {
  const output = await deploy(1, 'shop', 'bad1');
  assert.match(output, /failed after \w+: shop-web: crash loop.*; rolled back to deployment 2\n/);
  assert.match(output, /last output of shop-web-\S+:\n {2}fatal: bad1 cannot start\n/);
  assert.equal(occurrences(output, 'crash loop'), 1);
  assert.doesNotMatch(output, /rollout undo stack\//);
  assert.equal(await visit('shop'), '200 2');
});

test('the history, the events, the status and why have each outcome with its duration', async () => {
  const history = await ctl(0, ['rollout', 'history', 'stack/shop']);
  assert.match(history, /\n4 .* rolled back +\d\w+ .*\n3 .* failed +\d+s .*\n2 .* succeeded, current +\d+s /);
  assert.match(await ctl(0, ['stack', 'status', 'shop']), /^deployment 4 by admin: failed after \w+: .*; rolled back/);
  assert.match(
    await ctl(0, ['why', 'shop']),
    /deployment 4: failed after \w+; rolled back to deployment 2\n[^]*crash loop/,
  );

  const outcomes =
    /deployment 2 by admin \(files\) succeeded in \d+s\n[^]*deployment 4 .* failed after \w+: .*rolled back/;
  const listEvents = () => ctl(0, ['events', '--for', 'stack/shop']);
  await eventually(scene.cluster, 'the events of the outcomes', async () => outcomes.test(await listEvents()));
});

test('a deployment of the earlier files changes no service, and ends the failure', async () => {
  const { cluster, engine } = scene;
  const running = await lifeOf(engine, cluster, 'shop-web');

  assert.match(await deploy(0, 'shop', '2'), /^= web unchanged\n/);

  assert.deepEqual(await lifeOf(engine, cluster, 'shop-web'), running);
  await ctl(0, ['rollout', 'status', 'stack/shop']);
  assert.doesNotMatch(await ctl(0, ['why', 'shop']), /deployment_failed/);
});

test('a variable with which the app responds with 500 is rolled back too', async () => {
  await ctl(0, ['env', 'set', 'stack/shop', 'PASSWORD', allow], 'right');
  const output = await ctl(1, ['env', 'set', 'stack/shop', 'PASSWORD', allow], 'wrong');
  assert.match(output, /~ web\n {4}environment\.PASSWORD: changed\n/);
  assert.match(output, /GET \/ answered 500.*; rolled back to deployment \d\n/);
  assert.match(output, /\n {2}error: access denied\n/);
  assert.equal(await visit('shop'), '200 2');
  assert.match(await ctl(0, ['env', 'list', 'stack/shop']), /PASSWORD\W+right/);
});

test('a deployment is completed even if its command is killed when it is stored', async (t) => {
  const { cluster } = scene;
  const download = gate.pause();
  t.after(download.resume);
  const args = [join(import.meta.dirname, '../../../src/cli/main.ts'), ...(await deployArguments('shop', '3'))];
  const command = spawn(process.execPath, args, { env: { ...process.env, ...ctlEnvironment(cluster.dir) } });
  let printed = '';
  let number = 0;
  command.stdout.on('data', (chunk: Buffer) => {
    printed += chunk.toString();
    number = Number(/deployment\/shop\/(\d+) created/.exec(printed)?.[1] ?? 0);
    if (number > 0) command.kill('SIGKILL');
  });
  assert.deepEqual(await once(command, 'exit'), [null, 'SIGKILL'], printed);
  assert.equal(await visit('shop'), '200 2');
  download.resume();

  await eventually(cluster, 'its success', async () => (await statusOf('shop', number))?.state === 'succeeded');
  assert.equal(await visit('shop'), '200 3');
});

test('after two bad tags on the same data, stack rollback deploys the last one that worked', async () => {
  const withData = { volumes: ['/data'] };
  await deploy(0, 'blog', '1', withData);
  for (const version of ['bad1', 'bad2']) {
    const output = await deploy(1, 'blog', version, withData);
    assert.match(output, /it is not rolled back[^]*photoncloud-ctl rollout undo stack\/blog/);
    assert.match(output, new RegExp(`\n {2}fatal: ${version} cannot start\n`));
  }

  const output = await ctl(0, ['rollout', 'undo', 'stack/blog', allow]);
  assert.match(output, /rolls back to deployment 1\n~ web\n {4}image: app:bad2 → app:1\n/);
  assert.equal(await visit('blog'), '200 1');
  assert.match(
    await ctl(0, ['rollout', 'history', 'stack/blog']),
    /\n4 .* succeeded, current .*\n3 .* failed .*\n2 .* failed /,
  );
});

test('without .env, a container gets a default of the cluster, and then the value of an imported file', async () => {
  await ctl(0, ['env', 'default', 'set', 'PASSWORD'], 'right');
  await ctl(0, ['env', 'default', 'share', 'wiki', 'PASSWORD']);
  await deploy(0, 'wiki', '1', { environment: {}, env_file: '.env' });
  assert.equal(await visit('wiki'), '200 1');

  await ctl(0, ['env', 'import', 'stack/wiki', '-', allow], 'NAME=imported\nVERSION="${NAME} 2"\n');
  assert.equal(await visit('wiki'), '200 imported 2');
});
