// What a release brings to two booted machines: its dependencies, and source maps. The new releases are the package of
// this checkout, with one more dependency.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { formatVersion } from '#model/store/format.ts';
import { version as base } from '#platform/version.ts';
import { breakTimer, positionOfTimer } from '#testing/stack-trace.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { buildVariant, trustSsh, unpackBase } from '#e2e/machines/packages.ts';

let cluster: InstalledCluster;
let first: Machine;
let second: Machine;

const next = '91.0.0';
const upgrade = `photoncloud-ctl cluster upgrade /srv/${next}.deb`;
/** The machines can install it without a network. */
const dependency = { tool: 'sqlite3', deb: 'sqlite3', rpm: 'sqlite' };

const stateOf = (machine: Machine): Promise<string> =>
  machine.must('photoncloud-ctl --version; command -v sqlite3 || true');

async function assertFails(machine: Machine, command: string, why: RegExp): Promise<void> {
  const { code, stderr } = await machine.run(command);
  assert.match(stderr, why);
  assert.notEqual(code, 0);
}

before(async () => {
  cluster = await installCluster({ name: 'release', machines: [{}, {}] });
  first = cluster.machine(1);
  second = cluster.machine(2);
  await trustSsh(first, [second]);
  await onAll([first, second], (machine) => machine.must('dpkg --purge sqlite3'));
  await unpackBase(first);
  await first.must(
    `sed -i 's/"dependencies":\\[/&${JSON.stringify(dependency)},/' /srv/base/usr/lib/photoncloud/release.json`,
  );
  await buildVariant(first, next, formatVersion);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('a stack trace of an installed daemon, or of the CLI, names the file and the line of its source', async () => {
  await second.write('/srv/broken.cjs', breakTimer, 0o644);
  const frame = `at runMain (${await positionOfTimer()})`;

  await second.run(
    'systemd-run --wait --unit=broken --uid=65534 -E NODE_OPTIONS=--require=/srv/broken.cjs /opt/photoncloud/current/photoncloud-controller',
  );
  await second.must(`journalctl --sync; journalctl -u broken | grep -F '${frame}'`);
  const { stderr } = await second.run('NODE_OPTIONS=--require=/srv/broken.cjs photoncloud-ctl status');
  assert.ok(stderr.includes(frame), stderr);
});

test('if the last machine cannot get a dependency, upgrade names the command, and switches no machine', async () => {
  await second.must('mv /usr/bin/apt-get /srv/; ln -s false /usr/bin/dnf');
  await assertFails(first, upgrade, /node\/node-2: .*needs sqlite3.*dnf install sqlite\./s);
  assert.deepEqual(await Promise.all([first, second].map(stateOf)), [`${base}\n`, `${base}\n`]);
  await first.must('test ! -e /var/lib/photoncloud-exports');

  // Without its downloaded file, the real apt fails for this package alone.
  await second.must('rm /usr/bin/dnf; mv /srv/apt-get /usr/bin/; mv /var/cache/apt/archives/sqlite3_*.deb /srv/');
  await assertFails(first, upgrade, /node\/node-2: could not install sqlite3.*apt-get install sqlite3/s);
  assert.deepEqual(await Promise.all([first, second].map(stateOf)), [`${base}\n/usr/bin/sqlite3\n`, `${base}\n`]);
  await second.must('mv /srv/sqlite3_*.deb /var/cache/apt/archives/');

  await first.must('mv /usr/bin/sqlite3 /srv/');
  await assertFails(first, upgrade, /node\/node-1: sqlite3 is installed, but .*--reinstall sqlite3/s);
  await first.must('mv /srv/sqlite3 /usr/bin/');
});

test('upgrade installs a missing dependency before it switches the first machine', async () => {
  const { code, stderr } = await first.run(upgrade);
  assert.equal(code, 0, stderr);
  assert.match(stderr, /node\/node-2: installing sqlite3.*\[1\/2\] node\/node-1/s);
  for (const machine of [first, second]) assert.equal(await stateOf(machine), `${next}\n/usr/bin/sqlite3\n`);
});

test('a release that an older upgrade has only unpacked installs its dependency itself, or does not switch', async () => {
  await first.must('photoncloud-ctl cluster upgrade --rollback');
  await second.must('dpkg --purge sqlite3; mv /usr/bin/apt-get /srv/');
  const activate = `/opt/photoncloud/releases/${next}-*/photoncloud-ctl machine activate >/dev/null`;
  await assertFails(second, activate, /needs sqlite3, which the machine lacks/);
  assert.equal(await stateOf(second), `${base}\n`);

  await second.must(`mv /srv/apt-get /usr/bin/; ${activate}`);
  assert.equal(await stateOf(second), `${next}\n/usr/bin/sqlite3\n`);
});

test('upgrade installs the library without which the Node.js of a release does not start', async () => {
  await first.must(`${upgrade}; photoncloud-ctl cluster upgrade --rollback`);
  await second.must('dpkg --purge --force-depends libatomic1');
  await assertFails(second, 'photoncloud-ctl --version', /libatomic\.so\.1/);

  const { code, stderr } = await first.run(upgrade);
  assert.equal(code, 0, stderr);
  assert.match(stderr, /node\/node-2: installing libatomic1/);
  assert.equal(await stateOf(second), `${next}\n/usr/bin/sqlite3\n`);
});
