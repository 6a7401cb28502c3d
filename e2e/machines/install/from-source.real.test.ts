// install-from-source.sh, in a clone on an empty server with the least memory that it accepts. Local mirrors have the packages of Debian
// and of npm. The tests build on each other.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { ownArchitecture } from '#package/release.ts';
import { version } from '#platform/version.ts';
import { createScratch, type Scratch } from '#testing/scratch.ts';
import { startMirror } from '#e2e/apps/frameworks/mirror.ts';
import { emptyServer } from '#e2e/machines/internet.ts';
import { bootMachines, type Machine, type Site } from '#e2e/machines/machine.ts';
import { copyPackages } from '#e2e/machines/packages.ts';
import { findNpmCache, hasControllers } from '#e2e/machines/systems.ts';

const root = join(import.meta.dirname, '../../..');
const user = 'anna';

let site: Site<['server']>;
let scratch: Scratch;
let server: Machine;

/** Runs the command of install.md, and returns its exit code and all that it has printed. */
async function runScript(): Promise<{ code: number; output: string }> {
  const running = server.start('cd ~/photoncloud; sudo ./install-from-source.sh', { user });
  return { code: (await running.ended).code, output: running.output() };
}

const releaseOfAgent = (): Promise<string> =>
  server.must('readlink /proc/$(systemctl show --value --property MainPID photoncloud-agent)/exe');

before(async () => {
  scratch = await createScratch('from-source');
  site = await bootMachines('from-source', ['server']);
  [server] = site.machines;
  await copyPackages(server, ['make', 'npm'], '/srv/mirror');
  await server.must('mv /var/cache/apt/archives/libatomic1_*.deb /srv/mirror');
  await emptyServer(server);
  await server.must(`apt-get purge --yes libatomic1; useradd --create-home ${user}
    for program in make npm rpmbuild cc; do if command -v $program; then exit 1; fi; done`);
  await server.write(`/etc/sudoers.d/${user}`, `${user} ALL=(ALL) NOPASSWD: ALL\n`, 0o440);

  const { npmRegistry } = await startMirror(scratch, { npmCache: await findNpmCache() }, site.net.gateway);
  await server.must('cat >~/.npmrc', { user, input: `registry=${npmRegistry}\n` });
  // The files of a clone, with the changes that are not committed yet.
  const archive = 'git ls-files -coz --exclude-standard | tar --create --null --ignore-failed-read --files-from -';
  const { stdout: input } = spawn('sh', ['-c', archive], { cwd: root, stdio: ['ignore', 'pipe', 'inherit'] });
  await server.must('chmod 700 ~; mkdir ~/photoncloud; tar --extract --directory ~/photoncloud', { user, input });
  // The limit also counts the programs of the system.
  if (hasControllers) server.limitMemory(800e6);
});
after(async () => {
  await site?.stop();
  await scratch?.close();
});

test('without root, with an option, or with too little memory, the script exits with 2 and installs nothing', async () => {
  const withoutRoot = await server.run('~/photoncloud/install-from-source.sh', { user });
  assert.match(withoutRoot.stderr, /needs root\. Run: sudo /);
  const withOption = await server.run('sudo ~/photoncloud/install-from-source.sh --help', { user });
  assert.match(withOption.stderr, /^usage: /);
  // The machine shows the memory of the whole kernel.
  await server.write('/srv/meminfo', 'MemAvailable: 500000 kB\nSwapFree: 100000 kB\n');
  const script = `mount --bind /srv/meminfo /proc/meminfo; /home/${user}/photoncloud/install-from-source.sh`;
  const small = await server.run(`unshare --mount sh -ec '${script}'`);
  assert.match(small.stderr, /this machine has 614 MB\.\nAdd swap/);

  assert.deepEqual([withoutRoot.code, withOption.code, small.code], [2, 2, 2]);
  await server.must('test ! -e /usr/bin/make');
});

test('one command builds only the package of this machine, as the user, and installs it', async () => {
  const { code, output } = await runScript();
  assert.equal(code, 0, output);
  assert.ok(output.includes(`\nPhotonCloud ${version} is installed.\nTo create a cluster`), output);

  const packages = await server.must('cd ~/photoncloud/dist; ls | grep -E "[.](deb|rpm|t?gz)$"', { user });
  assert.equal(packages, `photoncloud_${version}_${ownArchitecture}.deb\n`);
  assert.equal(await server.must(`find ~${user} ! -user ${user}`), '');
  assert.equal(await server.must('/usr/lib/photoncloud/node --version'), `${process.version}\n`);
  if (hasControllers) server.limitMemory(2e9);
  assert.match(await server.must('sudo photoncloud-ctl install', { user }), /The cluster \S+ is ready/);
});

test('after a change of the sources, it switches the cluster to a new build of the same version', async () => {
  const previous = await releaseOfAgent();
  await server.must('echo "# A later commit." >>~/photoncloud/src/package/units/photoncloud-agent.service', { user });

  const { code, output } = await runScript();
  assert.equal(code, 0, output);
  assert.notEqual(await releaseOfAgent(), previous);
  assert.match(await server.must('photoncloud-ctl status', { user }), /1 active of 1, 1 agent alive/);
});

test("apt autoremove would remove Debian's npm and Node.js, and not what PhotonCloud needs", async () => {
  const plan = await server.must('apt-get --simulate autoremove');
  const removed = new Set(plan.match(/(?<=^Remv )\S+/gm));
  const names = ['npm', 'nodejs', 'photoncloud', 'libatomic1', 'docker.io', 'caddy'];
  assert.deepEqual(
    names.filter((name) => removed.has(name)),
    ['npm', 'nodejs'],
  );
});
