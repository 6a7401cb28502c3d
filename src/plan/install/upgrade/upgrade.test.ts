import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ReleaseInfo } from '#model/install/installation.ts';
import {
  checkNoTrial,
  checkPackages,
  compareVersions,
  type Installed,
  planRollback,
  planUpgrade,
  readInstalled,
  type Switch,
} from './upgrade.ts';

const release = (version: string, format = 3): ReleaseInfo => ({
  id: `${version}-abc`,
  version,
  format,
  arch: 'amd64',
});
const oldest = release('0.8.0');
const old = release('0.9.0');
const next = release('0.10.0', 4);

function machine(id: string, current: ReleaseInfo, previous?: ReleaseInfo, ...facts: string[]): Installed {
  const lines = [`current=${JSON.stringify(current)}`, `previous=${previous ? JSON.stringify(previous) : ''}`];
  return readInstalled(id, ['Welcome', ...lines, ...facts.map((fact) => `${fact}=yes`)].join('\n'));
}

const cluster = (current: ReleaseInfo, previous?: ReleaseInfo): Installed[] => [
  machine('a', current, previous, 'photoncloud-agent'),
  machine('b', current, previous, 'photoncloud-controller', 'photoncloud-agent'),
  machine('c', current, previous, 'photoncloud-chainfire', 'photoncloud-agent'),
];
const steps = (switches: Switch<Installed>[]): string =>
  switches.map(({ machine, to }) => `${machine.nodeId}:${to.version}`).join(' ');

test('an upgrade begins with the store and ends with the agents; the way back is the reverse', () => {
  assert.equal(steps(planUpgrade(cluster(old), [next], 3)), 'c:0.10.0 b:0.10.0 a:0.10.0');
  assert.equal(steps(planUpgrade(cluster(next), [old], 3)), 'a:0.9.0 b:0.9.0 c:0.9.0');
  assert.equal(steps(planRollback(cluster(next, old), 3)), 'a:0.9.0 b:0.9.0 c:0.9.0');
});

test('a repeated upgrade skips the machines that are done, but not one whose release is not ready yet', () => {
  const machines = [machine('a', next, old), machine('b', next, old, 'trial'), machine('c', old)];
  assert.equal(steps(planUpgrade(machines, [next], 3)), 'b:0.10.0 c:0.10.0');
  assert.throws(() => checkNoTrial(machines), /node\/b is not ready yet/);
});

test('a rollback takes no machine further back or forward, however often it runs', () => {
  const machines = [machine('a', next, old), machine('b', old, next), machine('c', old, oldest)];
  assert.equal(steps(planRollback(machines, 3)), 'a:0.9.0');
  assert.throws(() => planRollback(machines.slice(1), 3), /node\/b runs 0.9.0, and keeps no older release/);
  assert.throws(() => planRollback([machine('a', next, old), machine('new', next)], 3), /node\/new/);
});

test('a release must have the format of the cluster, or the next one', () => {
  assert.throws(
    () => planUpgrade(cluster(next), [release('0.11.0', 5)], 3),
    /has format 5, but the cluster has format 3/,
  );
  assert.throws(() => planUpgrade(cluster(next), [old], 4), /has format 3, but the cluster has format 4/);
  assert.throws(() => planRollback(cluster(next, old), 4), /has format 3, but the cluster has format 4/);
});

test('no release upgrades a cluster of a format without a migration', () => {
  assert.throws(() => planUpgrade(cluster(release('0.7.0', 2)), [old], 2), { next: /no migration from that format/ });
});

test('each architecture needs a package, and all must be of one release', () => {
  const machines = [machine('a', old), machine('b', { ...old, arch: 'arm64' })];
  assert.throws(() => planUpgrade(machines, [next], 3), /node\/b needs a package for arm64/);
  const chosen = planUpgrade(machines, [{ ...next, arch: 'arm64' }, next], 3).map(({ to }) => to.arch);
  assert.deepEqual(chosen, ['amd64', 'arm64']);
  assert.throws(() => checkPackages([next, old]), /different releases/);
});

test('a machine puts no text of its own into a script or onto the terminal', () => {
  for (const lie of [
    { id: '1; reboot' },
    { id: '../x' },
    { version: '1\u001b[2J' },
    { arch: '\u001b' },
    { format: '1' },
  ]) {
    const hostile = machine('a', { ...old, ...lie } as ReleaseInfo);
    assert.throws(() => planUpgrade([hostile], [next], 3), { code: 'unsupported' });
  }
});

test('versions are ordered by their numbers, and a candidate precedes its release', () => {
  const ordered = ['0.9.0', '0.10.0', '1.0.0~rc1', '1.0.0~rc2', '1.0.0', '1.0.1'];
  assert.deepEqual(ordered.toReversed().sort(compareVersions), ordered);
});
