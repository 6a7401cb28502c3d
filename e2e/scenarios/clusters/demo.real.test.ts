// The demo on a whole cluster, and a one-machine cluster for a user without privileges.
import assert from 'node:assert/strict';
import { chmodSync, copyFileSync, cpSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { run } from '#testing/cluster.ts';
import { demoAppPath } from '#testing/images.ts';
import { createScratch, processesNaming, startProgram, waitFor } from '#testing/scratch.ts';
import { demoPasses } from '#e2e/scenarios/support.ts';

const repository = join(import.meta.dirname, '../../..');

test('the demo passes all checks on three nodes with etcd, Docker and Caddy, and leaves nothing behind', async () => {
  const mark = 'photoncloud-run-demo-';
  const leftovers = () => readdirSync(tmpdir()).filter((name) => name.startsWith(mark));
  const before = leftovers();
  await demoPasses('cluster');
  const left = leftovers().filter((leftover) => !before.includes(leftover));
  assert.deepEqual(left, [], 'no directory is left');
  // Another demo may run on this machine; its directory existed before.
  const others = (pid: number) =>
    before.some((leftover) => readFileSync(`/proc/${pid}/environ`, 'latin1').includes(leftover));
  assert.deepEqual(
    processesNaming(mark).filter((pid) => !others(pid)),
    [],
    'no process is left',
  );
});

test('photoncloud-ctl cluster dev runs a service without root, and ends all its processes when it stops', async () => {
  const scratch = await createScratch('dev');
  const programs = join(scratch.dir, 'bin');
  const home = join(scratch.dir, 'home');
  // The user may have no access to the directory of this repository.
  cpSync(join(repository, 'dist'), programs, { recursive: true });
  copyFileSync(process.execPath, join(programs, 'node'));
  copyFileSync(demoAppPath, join(programs, 'app.mjs'));
  mkdirSync(home);
  chmodSync(home, 0o777);
  const user = [
    '--reuid=65534',
    '--regid=65534',
    '--clear-groups',
    '/usr/bin/env',
    '-i',
    `HOME=${home}`,
    `PATH=${programs}`,
  ];
  const args = [...user, join(programs, 'node'), join(programs, 'photoncloud-ctl'), 'dev', '--dir', join(home, 'dev')];
  const dev = startProgram(scratch, {
    name: 'dev',
    command: '/usr/bin/setpriv',
    args,
    logFile: join(scratch.dir, 'dev.log'),
  });
  await waitFor('it to be ready', () => {
    if (!dev.running()) throw new Error(dev.log());
    return dev.log().includes('until Ctrl-C');
  });
  const hello = {
    kind: 'Service',
    name: 'hello',
    protocol: 'http',
    ports: { http: 8080 },
    run: { driver: 'process', command: [join(programs, 'node'), join(programs, 'app.mjs')] },
  };
  const ctl = [join(programs, 'photoncloud-ctl'), '--config', join(home, 'dev/config.toml')];
  const applied = await run(process.execPath, [...ctl, 'apply', '-f', '-', '--wait=300s'], {
    input: JSON.stringify(hello),
  });
  assert.equal(applied.code, 0, applied.stdout + applied.stderr);
  await dev.stop('SIGINT');
  assert.deepEqual(processesNaming(join(home, 'dev')), []);
  await scratch.close();
});
