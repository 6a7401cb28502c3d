// Three members of a real etcd, of which the one that the client uses hangs.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { createDisk, type Disk } from '#testing/disk.ts';
import { type RunningEtcd, startEtcd } from '#testing/etcd.ts';
import { freePort, waitFor } from '#testing/scratch.ts';
import { systemRandom } from '#platform/random.ts';
import { systemClock } from '#platform/time/clock.ts';
import { openMirror } from '#store/mirror.ts';
import { TestLog } from '#store/testing/helpers.ts';
import { StoreAccess } from './access.ts';
import { openEtcd } from './client.ts';

/** Of the first member. */
let disk: Disk;
let members: RunningEtcd[];

before(async () => {
  disk = await createDisk();
  const peers: string[] = [];
  for (let at = 0; at < 3; at++) peers.push(`http://127.0.0.1:${await freePort()}`);
  const argumentsOf = (peer: string, at: number): string[] => [
    `--name=m${at}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=${peers.map((url, number) => `m${number}=${url}`).join()}`,
    ...(at === 0 ? [`--data-dir=${disk.path}/data`] : []),
  ];
  members = await Promise.all(peers.map((peer, at) => startEtcd({ args: argumentsOf(peer, at) })));
});
after(async () => {
  for (const member of members) await member.kill().then(() => member.stop());
  await disk.remove();
});

const hangs = {
  'has a frozen disk': { begin: () => disk.freeze(), end: () => disk.thaw() },
  'is stopped': { begin: async () => members[0]?.pause(), end: async () => members[0]?.resume() },
};

for (const [name, { begin, end }] of Object.entries(hangs))
  test(`a member ${name}: an idle mirror and calls move to another one, and it counts as unhealthy`, async (t) => {
    const endpoints = members.flatMap((member) => member.endpoints);
    const watcher = openEtcd({ endpoints });
    const caller = openEtcd({ endpoints });
    // Like a command: it begins with a list, and stops its retries before the deadline of a page. With another name
    // for the members, gRPC does not share the connections of the clients that have noticed the hang.
    const byName = endpoints.map((endpoint) => endpoint.replace('127.0.0.1', 'localhost'));
    const command = openEtcd({ endpoints: byName, retryTimeoutMs: 8000 });
    const access = new StoreAccess('demo', { endpoints });
    const mirror = openMirror(watcher, ['k/'], { clock: systemClock, random: systemRandom, log: new TestLog() });
    t.after(async () => {
      mirror.close();
      access.close();
      await Promise.all([watcher.close(), caller.close(), command.close()]);
    });
    const unhealthy = async (): Promise<number> => (await access.voters()).filter(({ isHealthy }) => !isHealthy).length;
    await waitFor('three healthy members', async () => (await unhealthy()) === 0);
    await waitFor('the mirror', () => mirror.state() === 'live');

    await begin();
    const beganMs = performance.now();
    try {
      await waitFor('a write', () => caller.transact([], [{ type: 'put', key: 'k/1', value: name }]));
      await waitFor('the change', () => mirror.get('k/1')?.value === name);
      t.diagnostic(`the mirror had the change after ${((performance.now() - beganMs) / 1000).toFixed(0)} s`);
      assert.equal((await command.list('k/')).kvs[0]?.value, name);
      assert.equal(await unhealthy(), 1);
    } finally {
      await end();
    }
  });
