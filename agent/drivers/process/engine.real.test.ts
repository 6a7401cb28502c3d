// Needs root, to limit processes and to start them as another user.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { chmodSync, copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { text as readAll } from 'node:stream/consumers';
import { test } from 'node:test';
import { ownDirectory } from '#testing/owned.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { diskFiles } from '#platform/system/files.ts';
import { StateFiles } from '#platform/system/state-files.ts';
import { TestLog } from '#store/testing/helpers.ts';
import { assignmentOf, configOf } from '#agent/testing/testbed.ts';
import { ProcessEngine } from './engine.ts';
import { ServiceUsers } from '#agent/processes/service-users.ts';
import { LocalStarter } from '#agent/processes/supervisor.ts';

test('limits and user apply from the first instruction', async (t) => {
  const dataDir = await ownDirectory('run', 'process');
  t.after(() => rmSync(dataDir, { recursive: true }));
  const starter = new LocalStarter({ dataDir, files: new StateFiles(diskFiles, new TestLog(), Date.now) });
  const script = 'id -u; x=$(head -c 200000000 /dev/zero | tr "\\0" a); echo "${#x}"';
  const limits = { memoryBytes: 32 * 2 ** 20, cpuMillicores: 500, uid: 65_534, gid: 65_534, isApp: true };
  await starter.start({ name: 'limited', command: '/bin/sh', args: ['-c', script], env: {}, ...limits });
  const exited = await waitFor('the limit to strike', async () =>
    (await starter.list()).find((process) => process.name === 'limited' && process.state === 'exited'),
  );
  assert.ok(exited.oomKills);
  const log = readFileSync(join(dataDir, 'processes', 'limited.log'), 'utf8');
  assert.match(log, /^65534\n/);
  assert.doesNotMatch(log, /200000000/);
  await starter.remove('limited');
});

test('each service runs as a user of its own, and can read neither files of another service nor those of the agent', async (t) => {
  const dataDir = await ownDirectory('run', 'users');
  t.after(() => rmSync(dataDir, { recursive: true }));
  const files = new StateFiles(diskFiles, new TestLog(), Date.now);
  const path = join(dataDir, 'state/users.json');
  const assignments = ['one', 'two'].map((service) =>
    assignmentOf(service, { service, run: { driver: 'process', command: ['/app'] } }),
  );
  const choose = () => new ServiceUsers({ config: configOf('node-1'), files, path, uid: 0 }).choose(assignments);
  const users = await choose();
  assert.deepEqual(await choose(), users, 'the next agent chooses the same users');
  const engine = new ProcessEngine({
    clusterId: 'demo',
    nodeId: 'node-1',
    dataDir,
    files,
    starter: new LocalStarter({ dataDir, files }),
  });
  const shared = join(dataDir, 'shared');
  mkdirSync(shared);
  chmodSync(shared, 0o777);
  const script = `id -u; id -G; pwd; umask 077; echo "a secret" >${shared}/$0; cat ${path} ${shared}/*; echo the end >>/dev/stdout`;
  for (const service of ['one', 'two']) {
    const user = users?.get(service) ?? '';
    const labels = { cluster: 'demo', node: 'node-1', service, instance: service, revision: 'r' };
    const sandbox = { capAdd: [], noNewPrivileges: true, pidsLimit: 64, readOnlyRoot: false };
    const command = ['/bin/sh', '-c', script, service];
    await engine.start(
      await engine.create({ labels, command, user, env: {}, volumes: [], stopSignal: 'SIGTERM', sandbox }),
    );
    const unit = await waitFor('its end', async () =>
      (await engine.list()).find(({ labels: { instance }, state }) => instance === service && state === 'exited'),
    );
    const { text } = await engine.output(unit.id);
    assert.equal(`${unit.uid}:${unit.uid}`, user);
    assert.match(text, new RegExp(`^${unit.uid}\\n${unit.uid}\\n/\\n`));
    assert.match(text, /users\.json: Permission denied/);
    assert.equal(text.split('a secret').length, 2, 'only its own');
    assert.match(text, /the end\n$/);
    await engine.remove(unit.id);
  }
  assert.notEqual(users?.get('one'), users?.get('two'));
});

test('a health check runs as the user of the app and within its limits', async (t) => {
  const dataDir = await ownDirectory('run', 'check');
  t.after(() => rmSync(dataDir, { recursive: true }));
  const starter = new LocalStarter({ dataDir, files: new StateFiles(diskFiles, new TestLog(), Date.now) });
  const limits = { memoryBytes: 32 * 2 ** 20, uid: 65_534, gid: 65_534, isApp: true };
  const spec = { name: 'checked', command: '/bin/sleep', args: ['600'], env: {}, ...limits };
  const { pid } = await starter.start(spec);
  try {
    const result = await starter.check(
      spec,
      ['/bin/sh', '-c', 'id -u; id -G; cat /proc/self/cgroup; exit 1'],
      patienceMs,
    );
    assert.equal(result?.output, `65534\n65534\n${readFileSync(`/proc/${pid}/cgroup`, 'utf8')}`);
    const free = { ...spec, name: 'free' };
    const { memoryBytes: _limit, ...unlimited } = free;
    await starter.start(unlimited);
    assert.equal(
      (await starter.check(unlimited, ['/bin/sh', '-c', 'id -u; id -G; exit 1'], patienceMs))?.output,
      '65534\n65534\n',
    );
  } finally {
    for (const name of ['checked', 'free']) {
      await starter.stop(name, 'SIGKILL', 0);
      await starter.remove(name);
    }
  }
});

test('the variables of an app with limits run no code as root', async (t) => {
  const dataDir = await ownDirectory('run', 'variables');
  t.after(() => rmSync(dataDir, { recursive: true }));
  const starter = new LocalStarter({ dataDir, files: new StateFiles(diskFiles, new TestLog(), Date.now) });
  const traces = join(dataDir, 'traces');
  mkdirSync(traces);
  chmodSync(traces, 0o777);
  // The loader of each program with these variables writes a file, as the user of the program. LD_PRELOAD would load
  // any code there.
  const env = { LD_DEBUG: 'files', LD_DEBUG_OUTPUT: join(traces, 'program') };
  const spec = {
    name: 'traced',
    command: '/bin/sleep',
    args: ['600'],
    env,
    memoryBytes: 64 * 2 ** 20,
    uid: 65_534,
    gid: 65_534,
    isApp: true,
  };
  await starter.start(spec);
  try {
    await waitFor('the app', () => readdirSync(traces).length > 0);
    assert.equal(await starter.check(spec, ['/bin/true'], patienceMs), undefined);
    const owners = readdirSync(traces).map((file) => statSync(join(traces, file)).uid);
    assert.deepEqual(owners, [65_534, 65_534], 'only the app and the check, and no helper before them');
  } finally {
    await starter.stop('traced', 'SIGKILL', 0);
    await starter.remove('traced');
  }
});

test('an app, a task, a check and a shell gain nothing from a setuid program, and have no group and no open file of the agent', async (t) => {
  const dataDir = await ownDirectory('run', 'privileges');
  const groups = process.getgroups?.() ?? [];
  t.after(() => {
    process.setgroups?.(groups);
    rmSync(dataDir, { recursive: true });
  });
  process.setgroups?.([4242]);
  const starter = new LocalStarter({ dataDir, files: new StateFiles(diskFiles, new TestLog(), Date.now) });
  const id = join(dataDir, 'id');
  copyFileSync('/usr/bin/id', id);
  chmodSync(id, 0o4755);
  assert.equal(
    execFileSync(id, ['-u'], { uid: 65_534, encoding: 'utf8' }),
    '0\n',
    'without the agent, the program gives root',
  );
  const script = `${id} -u; id -G; find /proc/$$/fd -type l ! -name 0 ! -lname /dev/null -printf '%f\\n'; echo "$COLOUR"; grep -c 'secre[t]' /proc/$PPID/cmdline`;
  const expected = '65534\n65534\n1\n2\na secret\n0\n';
  const spec = { command: '/bin/sh', env: {}, uid: 65_534, gid: 65_534, isApp: true, memoryBytes: 64 * 2 ** 20 };
  const secrets = { COLOUR: 'a secret' };
  for (const name of ['app', 'task']) {
    const unit = { ...spec, name, args: ['-c', `${script}; sleep 600`], keepExit: name === 'task' };
    await starter.start(unit, secrets);
    try {
      await waitFor(
        'its output',
        async () => (await starter.output(name)).text.split('\n').length >= expected.split('\n').length,
      );
      assert.equal((await starter.output(name)).text, expected);
      assert.equal((await starter.check(unit, ['/bin/sh', '-c', script], patienceMs, secrets))?.output, expected);
    } finally {
      await starter.stop(name, 'SIGKILL', 0);
      await starter.remove(name);
    }
  }
  const { child, end } = await starter.attach({ ...spec, name: 'shell', args: ['-c', script], env: secrets });
  assert.equal(await readAll(child.stdout), expected);
  await end();
});
