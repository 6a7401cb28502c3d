// Runs `photoncloud-ctl cluster dev` beside another one, and again after it was killed.
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { run } from '#testing/cluster.ts';
import { commandOf } from '#testing/programs.ts';
import { demoAppPath } from '#testing/images.ts';
import { createScratch, type Program, processesNaming, type Scratch, startProgram, waitFor } from '#testing/scratch.ts';

const [node, ctl] = commandOf('ctl') as [string, string];

async function scratchOf(t: TestContext): Promise<Scratch> {
  const scratch = await createScratch('dev');
  t.after(() => scratch.close());
  return scratch;
}

function startDev(scratch: Scratch, name: string): Program {
  const dir = join(scratch.dir, name);
  return startProgram(scratch, { name, command: node, args: [ctl, 'dev', '--dir', dir], logFile: `${dir}.log` });
}

async function untilReady(dev: Program, times = 1): Promise<void> {
  await waitFor(`${dev.name} to be ready`, () => {
    if (!dev.running()) throw new Error(dev.log());
    return dev.log().split('until Ctrl-C').length > times;
  });
}

async function apply(scratch: Scratch, name: string): Promise<void> {
  const service = {
    kind: 'Service',
    name,
    protocol: 'http',
    ports: { http: 8080 },
    replicas: 2,
    routes: [{ host: `${name}.example` }],
    run: { driver: 'process', command: [node, demoAppPath] },
  };
  const config = join(scratch.dir, name, 'config.toml');
  const out = await run(node, [ctl, '--config', config, 'apply', '-f', '-', '--wait=300s'], {
    input: JSON.stringify(service),
  });
  assert.equal(out.code, 0, out.stdout + out.stderr);
}

/** The name of the service that answers requests for a host. */
function answering(dev: Program, host: string): Promise<string> {
  const address = /^routes +(\S+)/m.exec(dev.log())?.[1] ?? '';
  return new Promise((resolve, reject) => {
    const outgoing = request(address, { headers: { host }, agent: false }, (answer) => {
      let text = '';
      answer.setEncoding('utf8').on('data', (chunk: string) => (text += chunk));
      answer.on('end', () =>
        resolve(
          answer.statusCode === 200 ? (JSON.parse(text) as { service: string }).service : String(answer.statusCode),
        ),
      );
    });
    outgoing.on('error', reject).end();
  });
}

test('two dev clusters that start at the same time serve only their own services', async (t) => {
  const scratch = await scratchOf(t);
  const devs = ['one', 'two'].map((name) => startDev(scratch, name));
  for (const dev of devs) await untilReady(dev);
  await Promise.all(devs.map(({ name }) => apply(scratch, name)));
  for (const dev of devs) {
    await waitFor('its route', async () => (await answering(dev, `${dev.name}.example`)) === dev.name);
    const other = dev.name === 'one' ? 'two' : 'one';
    assert.equal(await answering(dev, `${other}.example`), '404');
  }
  for (const dev of devs) assert.equal(await dev.stop('SIGINT'), 0);
});

test('a second dev in the same directory is refused; after a kill, the next dev replaces the old processes', async (t) => {
  const scratch = await scratchOf(t);
  const dir = join(scratch.dir, 'dev');
  const first = startDev(scratch, 'dev');
  await untilReady(first);
  await apply(scratch, 'dev');
  const refused = await run(node, [ctl, 'dev', '--dir', dir]);
  assert.equal(refused.code, 4);
  assert.match(refused.stderr, new RegExp(`runs already, as process ${first.pid}`));
  await first.stop('SIGKILL');
  const left = processesNaming(join(dir, 'node/processes'));
  assert.ok(left.length > 0);
  const next = startDev(scratch, 'dev');
  await untilReady(next, 2);
  assert.match(next.log(), /stopped \d+ processes of an earlier run/);
  assert.deepEqual(
    processesNaming(join(dir, 'node/processes')).filter((pid) => left.includes(pid)),
    [],
  );
  const asked = ['--config', join(dir, 'config.toml'), 'doctor', 'machine', '--agent-config', 'dev/node-agent.toml'];
  // Without the machine's DNS servers, doctor calls no other machine.
  const alone =
    'for file in /etc/resolv.conf /run/systemd/resolve/resolv.conf; do mount --bind /dev/null $file; done; exec "$@"';
  assert.doesNotMatch(
    (await run('unshare', ['--mount', 'sh', '-c', alone, '-', node, ctl, ...asked], { cwd: scratch.dir })).stdout,
    /no running agent uses/,
    'the path is relative to the current directory',
  );
  await waitFor('its service', async () => (await answering(next, 'dev.example')) === 'dev');
  assert.equal(await next.stop('SIGINT'), 0);
  assert.deepEqual(processesNaming(`${dir}/`), []);
});

test('dev refuses to start if its cluster has moved to another store, or if --endpoints names a store', async (t) => {
  const scratch = await scratchOf(t);
  const dir = join(scratch.dir, 'dev');
  const first = startDev(scratch, 'dev');
  await untilReady(first);
  assert.equal(await first.stop('SIGINT'), 0);
  const config = join(dir, 'config.toml');
  writeFileSync(config, readFileSync(config, 'utf8').replace(/http:[^"]*/, 'http://10.0.0.1:2379'));
  const moved = await run(node, [ctl, 'dev', '--dir', dir]);
  assert.equal(moved.code, 2);
  assert.match(
    moved.stderr,
    /config\.toml: this cluster has moved to the store at http:\/\/10\.0\.0\.1:2379, and dev would start its previous store/,
  );
  const named = await run(node, [ctl, '--endpoints', 'http://10.0.0.1:2379', 'dev', '--dir', dir]);
  assert.equal(named.code, 2);
  assert.match(named.stderr, /dev does not accept --endpoints/);
});
