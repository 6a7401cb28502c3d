// The records of the WireGuard mesh in the simulation, with the real controllers.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import type { Scene } from './operations/scene.ts';
import { simulate } from './simulation.ts';
import { clusterId } from '#e2e/sim/world/world.ts';

/** Machines whose agents never start. */
const guests = ['guest-1', 'guest-2', 'guest-3'].map((name, at) => {
  const address = `10.212.0.${at + 1}`;
  return { name, address, nodeKey: keyOf(clusterId, 'node', name), peerKey: keyOf(clusterId, 'peer', address) };
});

test('while nodes join and are deleted among all faults, a node never loses its peer, and a deleted one does', async () => {
  let turn = 0;
  let last: Scene | undefined;
  const joined = new Set<string>();
  const join = async (
    { operator }: Scene,
    { address, name, nodeKey, peerKey }: (typeof guests)[number],
  ): Promise<void> => {
    const key = `${String(turn).padStart(42, 'k')}A=`;
    await operator.write(nodeKey, { node_id: name, ip: address, intent: 'cordoned' });
    await operator.write(peerKey, { address, type: 'node', name, public_key: key });
    joined.add(name);
  };
  const law = (scene: Scene): string[] => {
    const { history, operator, world } = (last = scene);
    const cut = guests.filter(({ name, peerKey }) => joined.has(name) && !history.stored.has(peerKey));
    const guest = guests[turn++ % guests.length] ?? assert.fail();
    if (joined.delete(guest.name)) {
      void operator.delete(guest.nodeKey);
      // Meets a leader that has planned to delete the peer.
      if (!world.isCalm && turn % 2 === 0) world.clock.after(10 * turn, () => void join(scene, guest));
    } else if (!world.isCalm) void join(scene, guest);
    return cut.map(({ name }) => `${name} has lost its peer`);
  };
  await simulate({ seed: 3, steps: 16, law });
  assert.deepEqual([...(last ?? assert.fail()).history.records('peer')], []);
});
