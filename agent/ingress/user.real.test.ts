// Needs root, to start Caddy as another user.
import assert from 'node:assert/strict';
import { chmodSync, mkdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ownDirectory } from '#testing/owned.ts';
import { waitFor } from '#testing/scratch.ts';
import { diskFiles } from '#platform/system/files.ts';
import { StateFiles } from '#platform/system/state-files.ts';
import { TestLog } from '#store/testing/helpers.ts';
import { pathsOf } from '#agent/config/config.ts';
import { LocalStarter } from '#agent/processes/supervisor.ts';
import { configOf } from '#agent/testing/testbed.ts';
import { caddyProcess, createCaddyAdmin, managedCaddy } from './caddy.ts';
import { prepareCaddyUser } from './user.ts';

const uid = 65_900;

test('Caddy runs as a user of its own, with its previous files and a port below 1024', async (t) => {
  const dataDir = await ownDirectory('run', 'caddy');
  chmodSync(dataDir, 0o700);
  const paths = pathsOf(dataDir);
  const log = new TestLog();
  const config = configOf('node-1', {
    data_dir: dataDir,
    caddy: { ...configOf('node-1').caddy, user: `${uid}:${uid}` },
  });
  const files = new StateFiles(diskFiles, log, Date.now);
  const starter = new LocalStarter({ dataDir, files });
  t.after(async () => {
    await starter.stop(caddyProcess, 'SIGTERM', 5);
    // Otherwise its exit code could be written after the directory is removed.
    await starter.remove(caddyProcess);
    rmSync(dataDir, { recursive: true });
  });
  mkdirSync(join(paths.caddy, 'data'), { recursive: true, mode: 0o700 });
  writeFileSync(join(paths.caddy, 'data/key'), 'of a Caddy that ran as root', { mode: 0o600 });
  const user = await prepareCaddyUser(config, log);
  assert.deepEqual(user, { uid, gid: uid });
  const { pid } = await starter.start(await managedCaddy(config, paths, files, {}, user));
  const admin = createCaddyAdmin(`unix:${paths.caddySocket}`);
  await waitFor('its admin API', () =>
    admin.config().then(
      () => true,
      () => false,
    ),
  );
  assert.equal(statSync(`/proc/${pid}`).uid, uid);
  assert.equal(statSync(join(paths.caddy, 'data/key')).uid, uid);
  const routes = [{ handle: [{ handler: 'static_response', body: 'hello' }] }];
  await admin.put('apps/http/servers/test', { listen: ['127.0.0.9:81'], automatic_https: { disable: true }, routes });
  assert.equal(await (await fetch('http://127.0.0.9:81/')).text(), 'hello');
});

test('Caddy runs as the agent if its user can not run the program', async (t) => {
  const dataDir = await ownDirectory('run', 'caddy');
  t.after(() => rmSync(dataDir, { recursive: true }));
  const program = join(dataDir, 'state/caddy');
  mkdirSync(join(dataDir, 'state'), { mode: 0o700 });
  writeFileSync(program, '', { mode: 0o755 });
  const log = new TestLog();
  const caddy = { ...configOf('node-1').caddy, command: [program], user: `${uid}:${uid}` };
  assert.equal(await prepareCaddyUser(configOf('node-1', { data_dir: dataDir, caddy }), log), undefined);
  assert.match(log.lines[0]?.message ?? '', /^Caddy runs as root/);
});
