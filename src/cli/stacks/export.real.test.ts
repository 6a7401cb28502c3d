// Docker Compose runs what `stack export` writes as it runs the original files with their flags and variables.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { chmodSync, readFileSync, rmSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { test } from 'node:test';
import { ensureDocker } from '#testing/dockerd.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { condaProgram } from '#testing/real-parts.ts';
import { collect } from '#ops/testing/context.ts';
import { expect } from '#cli/testing/users.ts';
import { stackProject } from '#cli/testing/stack-project.ts';

function compose(cwd: string, args: string[], env: Record<string, string> = {}): string {
  return execFileSync(condaProgram('docker-compose'), args, {
    cwd,
    env: { HOME: cwd, ...env },
    encoding: 'utf8',
    stdio: 'pipe',
  });
}

const hardValues = { QUOTES: `it's "$HOME" \\`, LINES: 'one\ntwo\r\n# three', PLAIN: ' ${PLAIN} #\t€ ' };

test('Docker Compose finds the same project in an export, without the flags, the shell and the cluster', async (t) => {
  const { root, stack, write } = await stackProject(t);
  write({
    'app.yaml': `include: [../shared/cache.yaml]
services:
  web:
    image: localhost/web:\${TAG}
    environment: [QUOTES, LINES, PLAIN, "URL=\${URL}", "SHELL_ONLY=\${SHELL_ONLY:?}"]
    env_file: web.env
    secrets: [key]
  debug: { image: localhost/debug, profiles: [debug] }
  idle: { image: localhost/idle, profiles: [idle] }
secrets: { key: { file: ./key } }`,
    'prod.yaml': 'services: { web: { user: "7" } }',
    '../shared/cache.yaml': 'services: { cache: { image: localhost/cache } }',
    'prod.env': 'TAG=1\nHOST=local\nURL=https://${HOST}/\n',
    'web.env': 'LEVEL=${TAG}',
    key: Buffer.from([0, 255]),
  });
  const from = join(root, 'shop');
  const out = join(root, 'out');
  const flags = [
    '-f',
    join(from, 'app.yaml'),
    '-f',
    join(from, 'prod.yaml'),
    '--env-file',
    join(from, 'prod.env'),
    '--profile',
    'debug',
  ];
  const ofCluster = { ...hardValues, HOST: 'cluster' };
  const ofShell = { SHELL_ONLY: 'typed' };
  for (const [name, input] of Object.entries(ofCluster)) await expect(stack(['env set', name], { input }), 0);
  await expect(stack(['deploy', ...flags], { env: ofShell }), 0);
  const config = ['config', '--format', 'json'];
  const expected = compose(from, [...flags, ...config], { ...ofCluster, ...ofShell }).replaceAll(root, out);
  for (const directory of [from, join(root, 'shared')]) rmSync(directory, { recursive: true });
  await expect(stack(['export', out]), 0, /cd \S+\/out\/shop && docker compose up/);
  const found = JSON.parse(compose(join(out, 'shop'), config));
  assert.deepEqual(found, JSON.parse(expected));
  assert.deepEqual(
    [Object.keys(found.services), found.services.web.environment.URL],
    [['cache', 'debug', 'web'], 'https://cluster/'],
  );
  assert.deepEqual([readFileSync(join(out, 'shop/key')), statSync(out).mode & 0o777], [Buffer.from([0, 255]), 0o700]);
});

test('a container of an exported stack has the variables of the stack, its files and its directories', async (t) => {
  const engine = await ensureDocker();
  t.after(() => engine.stop());
  await ensureBenchImage(engine);
  const { context, deploy, root, stack, write } = await stackProject(t);
  const script = '#!/busybox sh\n/busybox cat /site.conf /proc/self/environ\n';
  write({
    'app/bin/run': script,
    'site.conf': 'PORT=80\n',
    '.env': '# The shop\nHOST=local\nURL=https://${HOST}/\nPLAIN=old\n',
  });
  chmodSync(join(root, 'shop/app/bin/run'), 0o755);
  const keys = 'entrypoint: [/app/bin/run], env_file: .env, volumes: ["./app:/app:ro", "./site.conf:/site.conf:ro"]';
  await deploy({ 'compose.yaml': `services: { web: { image: "${benchImage}", network_mode: none, ${keys} } }` });
  for (const [name, input] of Object.entries({ ...hardValues, HOST: 'cluster' }))
    await expect(stack(['env set', name], { input }), 0);
  rmSync(join(root, 'shop'), { recursive: true });
  const out = join(root, basename(root).toLowerCase());
  assert.doesNotMatch(await expect(stack(['export', out]), 0), /lacks/);
  assert.match(readFileSync(join(out, '.env'), 'utf8'), /^# The shop$/m);
  const printed = compose(out, ['run', '--rm', '-T', 'web'], { DOCKER_HOST: `unix://${engine.socketPath}` });
  const expected = { ...hardValues, HOST: 'cluster', URL: 'https://cluster/' };
  assert.deepEqual((await collect(context.ops.stackVariables({ stack: 'shop' }))).result[0]?.variables, expected);
  const found = printed.replace(/^PORT=80\n/, 'PORT=80\0').split('\0');
  for (const entry of Object.entries({ PORT: '80', ...expected })) assert.ok(found.includes(entry.join('=')), printed);
});
