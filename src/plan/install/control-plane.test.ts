import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkVersions, controllerFileFor, type Member, planAdd, planRemove, toleranceOf } from './control-plane.ts';

const states = { u: 'follower', x: 'unreachable', j: 'joining' } as const;
/** One letter for each member, at the addresses 1, 2 and so on. */
const membersOf = (letters: string): Member[] =>
  letters
    .split('')
    .map((letter, at) => ({ ip: `${at + 1}`, isEmbedded: false, state: states[letter as keyof typeof states] }));
const embedded: Member[] = [{ ip: '1', isEmbedded: true, state: 'leader' }];

test('machines join only if there are then three or five', () => {
  assert.deepEqual(planAdd(embedded, ['1', '2', '3', '3']), ['2', '3']);
  assert.deepEqual(planAdd(membersOf('uuu'), ['5', '4']), ['5', '4']);
  assert.deepEqual(planAdd(membersOf('uu'), ['2', '3']), ['3']);
  assert.deepEqual(planAdd(membersOf('uu'), []), []);
  assert.throws(() => planAdd(membersOf('uuu'), ['4']), /would have 4 machines/);
  assert.throws(() => planAdd(membersOf('uuuuu'), ['6', '7']), /would have 7 machines/);
  assert.throws(() => planAdd(embedded, ['1']), /embedded store/);
});

test('a member without a vote joins first, and only if the operator names it', () => {
  assert.deepEqual(planAdd(membersOf('uj'), ['3', '2']), ['2', '3']);
  assert.throws(() => planAdd(membersOf('uj'), ['3']), /2 has not finished joining/);
});

test('with a lost member, no machine joins', () => {
  assert.throws(() => planAdd(membersOf('uux'), ['3']), /3 is not healthy/);
  assert.throws(() => planAdd(membersOf('uxx'), ['4', '5']), /no quorum/);
});

test('a member leaves only with a quorum before and after', () => {
  const staying = (letters: string, ip: string): string =>
    planRemove(membersOf(letters), ip).reduce((all, member) => all + member.ip, '');
  assert.equal(staying('uux', '3'), '12');
  assert.equal(staying('uuuxx', '5'), '1234');
  assert.equal(staying('uj', '2'), '1');
  assert.throws(() => staying('uux', '1'), /would lose its quorum/);
  assert.throws(() => staying('uuuxx', '1'), /would lose its quorum/);
  assert.throws(() => staying('ux', '2'), /has no quorum/);
  assert.throws(() => staying('uj', '1'), /only copy/);
  assert.deepEqual(['u', 'uu', 'uuu', 'uuj', 'uuuuu', 'uxx'].map(membersOf).map(toleranceOf), [0, 0, 1, 0, 2, -1]);
});

test('a flawed etcd gets one warning; an ancient one, or another series than that of the members, is refused', () => {
  const running = (version: string): Member[] => membersOf('uuu').map((member) => ({ ...member, version }));
  const warned = (...input: Parameters<typeof checkVersions>): string[] =>
    checkVersions(...input).map((version) => `${version.result} ${version.message}`);
  assert.deepEqual(
    warned(['3.6.14', '3.6.15'], [{ ip: '1', isEmbedded: true, state: 'leader', version: '3.5.0' }]),
    [],
  );
  assert.match(warned(['3.4.23', '3.4.23'], embedded).join('\n'), /^warn etcd 3\.4\.23 has known flaws.*$/);
  assert.match(warned(['3.6.14'], running('3.6.13')).join('\n'), /^warn etcd 3\.6\.13 has/);
  assert.throws(() => checkVersions(['3.3.27'], embedded), /too old/);
  assert.throws(() => checkVersions(['3.6.14'], running('3.5.36')), /mix etcd 3\.5 and 3\.6/);
});

test("a new controller keeps all settings but the other machine's addresses", () => {
  const cluster = { cluster_id: 'prod', endpoints: ['https://10.0.0.1:2379'] };
  const api = { listen: '10.0.0.1:8443', names: ['one.example'], leaf_days: 30 };
  const other = { cluster, log: { level: 'warn' }, api, health: { listen: '10.0.0.1:8442' } };
  assert.deepEqual(controllerFileFor(other, '10.0.0.2', []), {
    ...other,
    api: { listen: '10.0.0.2:8443', leaf_days: 30 },
    health: { listen: '10.0.0.2:8442' },
  });
  assert.deepEqual(controllerFileFor({ cluster }, '10.0.0.2', [8442]).health, { listen: '127.0.0.1:8441' });
});
