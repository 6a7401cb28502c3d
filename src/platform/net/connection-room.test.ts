import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ConnectionRoom } from './connection-room.ts';

/** A room for three, and what has left it. */
function roomForThree() {
  const room = new ConnectionRoom(3);
  const left: string[] = [];
  const enter = (sender: string, name: string, isSilent = true) => {
    const guest = { isSilent, destroy: () => left.push(name) };
    room.enter(sender, guest);
    return guest;
  };
  return { room, left, enter };
}

test('a new connection takes the place of the oldest silent one of the sender with the most', () => {
  const { left, enter } = roomForThree();
  enter('honest', 'h1');
  enter('greedy', 'g1', false);
  enter('greedy', 'g2');
  enter('greedy', 'g3');
  assert.deepEqual(left, ['g2']);
  enter('other', 'o1');
  assert.deepEqual(left, ['g2', 'g3']);
});

test('if all connections of that sender are busy, its oldest one leaves', () => {
  const { left, enter } = roomForThree();
  for (const name of ['g1', 'g2', 'g3']) enter('greedy', name, false);
  enter('honest', 'h1');
  assert.deepEqual(left, ['g1']);
});

test('a connection that has left makes room once', () => {
  const { room, left, enter } = roomForThree();
  const first = enter('a', 'a1');
  for (const name of ['a2', 'a3']) enter('a', name);
  room.leave(first);
  room.leave(first);
  enter('a', 'a4');
  assert.deepEqual(left, []);
  enter('a', 'a5');
  assert.deepEqual(left, ['a2']);
});
