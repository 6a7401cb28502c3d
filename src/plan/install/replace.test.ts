import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Node } from '#model/core/generated.ts';
import type { Member } from './control-plane.ts';
import { checkSuccessor, findReplacement, listResponding, refuseAlive } from './replace.ts';

const states = { u: 'follower', x: 'unreachable', q: 'no_quorum' } as const;
/** One letter for each member, at the addresses 10.0.0.1, 10.0.0.2 and so on. */
const membersOf = (letters: string): Member[] =>
  letters
    .split('')
    .map((letter, at) => ({ ip: `10.0.0.${at + 1}`, isEmbedded: false, state: states[letter as keyof typeof states] }));

const node = { node_id: 'a', ip: '10.0.0.1', roles: ['ingress'], labels: { zone: 'b' } };
const dead = { nodeId: 'a', ip: '10.0.0.1', roles: ['ingress'], labels: { zone: 'b' }, isMember: true };
const silent = { agent: false, controller: false };

const findMachine = (name: string, nodes: Node[], members: Member[]) =>
  findReplacement(name, nodes, members, [])?.machine;

test('a machine is found by its node id or its address, even a member without a node', () => {
  for (const name of ['a', '10.0.0.1']) assert.deepEqual(findMachine(name, [node], membersOf('xuu')), dead);
  assert.equal(findMachine('10.0.0.2', [node], membersOf('uxu'))?.nodeId, 'node-10-0-0-2');
  assert.equal(findMachine('b', [node], membersOf('xuu')), undefined);
});

test("a node that only states a member's address is not that member", () => {
  const liar = { ...node, joined_from: '10.0.0.9' };
  assert.equal(findMachine('a', [liar], membersOf('xuu'))?.isMember, false);
  assert.deepEqual(findMachine('10.0.0.1', [liar], membersOf('xuu'))?.roles, []);
});

test('an unfinished replacement keeps the place in the control plane, by either name and at each stage', () => {
  const staying = membersOf('xuu').slice(1);
  const successor = { ...node, ip: '10.0.0.4' };
  for (const name of ['a', '10.0.0.1']) {
    const find = (nodes: Node[], isRemoved: boolean) => findReplacement(name, nodes, staying, [{ dead, isRemoved }]);
    assert.deepEqual(find([node], false), { machine: dead, stage: 'present' });
    assert.deepEqual(find([], false), { machine: dead, stage: 'present' });
    assert.deepEqual(find([], true), { machine: dead, stage: 'removed' });
    assert.deepEqual(find([successor], true), { machine: { ...dead, ip: '10.0.0.4' }, stage: 'joined' });
  }
});

test('another node at the address of an unfinished replacement inherits nothing from it', () => {
  const found = findReplacement('10.0.0.1', [{ node_id: 'b', ip: '10.0.0.1' }], [], [{ dead, isRemoved: true }]);
  assert.deepEqual([found?.machine.nodeId, found?.machine.isMember, found?.stage], ['b', false, 'present']);
});

test('each sign of life refuses the replacement', () => {
  const check = (signs: typeof silent, letters: string) =>
    refuseAlive(dead, listResponding(dead, signs, membersOf(letters)));
  check(silent, 'xuu');
  for (const sign of Object.keys(silent))
    assert.throws(() => check({ ...silent, [sign]: true }, 'xuu'), { code: 'conflict' });
  for (const letters of ['uuu', 'quu']) assert.throws(() => check(silent, letters), /its member of the store/);
});

test('a new member is accepted only if the control plane then has three or five healthy ones', () => {
  for (const letters of ['xuu', 'xuuuu']) checkSuccessor(membersOf(letters), '10.0.0.1');
  for (const letters of ['xuuu', 'xxuuu'])
    assert.throws(() => checkSuccessor(membersOf(letters), '10.0.0.1'), /three or five/);
  assert.throws(() => checkSuccessor(membersOf('xxu'), '10.0.0.1'), /no quorum/);
});
