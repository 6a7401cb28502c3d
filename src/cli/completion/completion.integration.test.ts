import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readdirSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { runHere } from '#cli/testing/run.ts';
import { checkShell, type Sample, startSample } from '#cli/testing/completion.ts';
import { systemClock } from '#platform/time/clock.ts';
import { idsOf } from './ids.ts';

let sample: Sample;
before(async () => {
  sample = await startSample();
});
after(() => sample.stop());

/** The words offered for a line. The last word is incomplete, or empty after a space. */
async function offered(line: string, more: Record<string, string> = {}): Promise<string[]> {
  const { printed, ended } = runHere(['__complete', '--', ...line.split(' ')], { env: { ...sample.env, ...more } });
  assert.equal(await ended, 0);
  assert.equal(printed.err, '');
  return printed.out.split('\n').flatMap((line) => line.split('\t')[0] || []);
}

test('commands, options and their values come from the command line definitions', async () => {
  assert.deepEqual(await offered('rollout re'), ['restart', 'resume']);
  assert.deepEqual(await offered('--cluster x rollout undo --to'), ['--to']);
  assert.deepEqual(await offered('get node -o '), ['table', 'wide', 'json', 'yaml']);
  assert.deepEqual(await offered('get --output=j'), ['--output=json']);
  assert.deepEqual(await offered('doctor st'), ['store']);
  assert.deepEqual(await offered('user completion '), ['bash', 'zsh', 'fish']);
  assert.deepEqual(await offered('apply --dry-run -f '), [':files']);
  assert.deepEqual(await offered('cluster cert init --ca-dir '), [':directories']);
  assert.deepEqual(await offered('rollout status web --wait '), [], 'the next word is the time limit');
  assert.ok(!(await offered('')).includes('__complete'));
});

test('arguments are completed with the ids of records', async () => {
  assert.deepEqual(await offered('rollout status '), ['backup', 'web'], 'without the id that a shell would execute');
  assert.deepEqual(await offered('job run '), ['backup']);
  assert.deepEqual(await offered('node drain r'), ['rack:1']);
  assert.deepEqual(await offered('node drain node/'), ['node/rack:1']);
  assert.deepEqual(await offered('cluster cert revoke --node '), ['rack:1']);
  assert.deepEqual(await offered('get policy '), ['web-to-db']);
  assert.deepEqual(await offered('edit policy '), ['web-to-db']);
  assert.deepEqual(await offered('get instance w'), ['web/'], 'an id of two parts is completed one part at a time');
  assert.deepEqual(await offered('get instance web/web-1'), ['web/web-1-m2c7p4']);
  assert.deepEqual(await offered('job stop backup/'), ['backup/nightly']);
  assert.deepEqual(await offered('volume release web/'), ['web/0']);
  assert.deepEqual(await offered('why '), ['instance/', 'node/', 'job-run/', 'backup', 'web']);
  assert.deepEqual(await offered('events --for instance/web/web-0'), ['instance/web/web-0-k3f9x2']);
  assert.deepEqual(await offered('--cluster other get service '), ['mail']);
});

test('an earlier spelling is completed as it was, and an activity with its own kinds', async () => {
  const more = { PHOTONCLOUD_CLUSTER: 'stacks' };
  const service = { name: 'shop-web', stack: 'shop', protocol: 'http', ports: { http: 80 } };
  await sample.put({ [keyOf('stacks', 'service', service.name)]: service });
  for (const line of ['stack rollback ', 'stack logs -f s', '-o json stack set-env '])
    assert.deepEqual(await offered(line, more), ['shop'], line);
  assert.deepEqual(await offered('stack rollback --pr', more), ['--prune']);
  assert.deepEqual(await offered('job logs backup/'), ['backup/nightly']);
  assert.deepEqual(await offered('token re'), ['revoke']);
  assert.deepEqual(await offered('cert revoke --node '), ['rack:1']);
  assert.deepEqual(await offered('activity cancel re'), ['rebalance', 'reboot']);
});

test('ids are cached for some seconds, for each cluster, in files that only the user can read', async (context) => {
  const cache = join(sample.dir, 'cache');
  const more = { XDG_CACHE_HOME: cache, PHOTONCLOUD_CLUSTER: 'cached' };
  const ids = () => offered('get node ', more);
  assert.deepEqual(await ids(), []);
  await sample.put({ [keyOf('cached', 'node', 'n1')]: {} });
  const [file = '', ...others] = readdirSync(join(cache, 'photoncloud')).map((name) =>
    join(cache, 'photoncloud', name),
  );
  assert.deepEqual(others, []);
  assert.equal(statSync(file).mode & 0o777, 0o600);
  const { mtimeMs } = statSync(file);
  const now = context.mock.method(systemClock, 'now', () => mtimeMs + 9000);
  assert.deepEqual(await ids(), []);
  now.mock.mockImplementation(() => mtimeMs + 11_000);
  assert.deepEqual(await ids(), ['n1']);
});

test('if the store does not respond, completion offers the last known ids', async () => {
  const sockets: Socket[] = [];
  const silent = createServer((socket) => void sockets.push(socket)).listen(0, '127.0.0.1');
  await once(silent, 'listening');
  const { port } = silent.address() as { port: number };
  const cache = join(sample.dir, 'silent');
  const more = {
    XDG_CACHE_HOME: cache,
    PHOTONCLOUD_ENDPOINTS: `http://127.0.0.1:${port}`,
    PHOTONCLOUD_COMPLETION_TIMEOUT: '800ms',
  };
  try {
    assert.deepEqual(await offered('get node ', more), []);
    const [file = ''] = readdirSync(join(cache, 'photoncloud')).map((name) => join(cache, 'photoncloud', name));
    writeFileSync(file, 'n1\nn2');
    utimesSync(file, 0, 0);
    assert.deepEqual(await offered('get node ', more), ['n1', 'n2']);
    assert.ok(statSync(file).mtimeMs > 0, 'the next attempt would wait again');
  } finally {
    silent.close();
    for (const socket of sockets) socket.destroy();
  }
});

test('completion waits less than a second for the store, unless the user sets a timeout', async () => {
  const timeouts: unknown[] = [];
  for (const [at, timeout] of [undefined, '5s'].entries()) {
    const env = {
      ...sample.env,
      XDG_CACHE_HOME: join(sample.dir, `timeout-${at}`),
      PHOTONCLOUD_COMPLETION_TIMEOUT: timeout,
    };
    await idsOf('node', { timeout: '1h' }, env, {
      open: (flags) => {
        timeouts.push(flags.timeout);
        return Promise.reject(new Error('no store'));
      },
      openApi: () => assert.fail('there is no login'),
    });
  }
  assert.deepEqual(timeouts, ['800ms', '5s']);
});

test('a wrong configuration or line offers nothing, without an error', async () => {
  assert.deepEqual(await offered('get node ', { PHOTONCLOUD_CONFIG: '/nowhere.toml' }), []);
  assert.deepEqual(await offered('get node ', { PHOTONCLOUD_CLUSTER: '' }), []);
  assert.deepEqual(await offered('get -o nonsense node '), []);
  assert.deepEqual(await offered('get --version '), []);
  assert.deepEqual(await offered('get nonsense '), []);
});

test('bash completes commands, names with colons and slashes, and files', () => checkShell('bash', sample));
