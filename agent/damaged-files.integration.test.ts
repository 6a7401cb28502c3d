// Damages every state file of an agent in every way, and checks that only the content of that file is lost.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Event } from '#model/core/generated.ts';
import { reportedKeyOf } from '#model/core/keys.ts';
import { type Bed, cluster, joined, type Run, withBed } from './testing/testbed.ts';

const dataDir = '/data/node-1';
const damages: Record<string, (text: string) => { text: string } | 'directory' | 'rights'> = {
  empty: () => ({ text: '' }),
  half: (text) => ({ text: text.slice(0, text.length / 2) }),
  'a directory': () => 'directory',
  unreadable: () => 'rights',
};

/** Starts a node that has a state file of each kind. */
async function begin(bed: Bed): Promise<Run> {
  await bed.cluster('node-1');
  await bed.authorities();
  await bed.join();
  const run = bed.run('node-1', joined);
  await bed.assign('web-0', { stop_after_s: 600 });
  await bed.assign('api-0', { service: 'api', run: { driver: 'process', command: ['/app'] } });
  // An instance that has left after its `pre_stop` call.
  await bed.assign('old-0', { service: 'old', pre_stop: { path: '/bye', timeout_s: 5 } });
  await bed.table([]);
  for (const [service, id] of [
    ['web', 'web-0'],
    ['api', 'api-0'],
    ['old', 'old-0'],
  ] as const)
    await untilReady(bed, service, id);
  await bed.desire('old-0', 'stopped', 'old');
  await bed.clock.until(
    () => bed.host.files.read(`${dataDir}/state/hooks.json`) !== undefined,
    120_000,
    'the call to be kept',
  );
  await bed.clock.advance(60_000);
  return run;
}

function untilReady(bed: Bed, service: string, id: string): Promise<void> {
  return bed.clock.until(
    async () => (await bed.instance(id, service))?.state === 'ready',
    120_000,
    `${id} to be ready`,
  );
}

/** Replaces fingerprints in paths, which differ in each run. */
const named = (path: string): string => path.replace(/[0-9a-f]{64}/, 'FINGERPRINT').slice(dataDir.length + 1);

async function survives(path: string, damage: keyof typeof damages): Promise<void> {
  await withBed(async (bed) => {
    const previous = await begin(bed);
    const file = bed.host.files.all().find((file) => named(file) === path) ?? assert.fail('it is there');
    const starts = bed.host.starts.length;
    previous.life.end();
    bed.host.files.damage(file, damages[damage]?.(bed.host.files.read(file) ?? '') ?? 'directory');
    const { ended } = bed.run('node-1', joined);
    await bed.assign('web-1');
    await bed.assign('api-1', { service: 'api', run: { driver: 'process', command: ['/app'] } });
    for (const [service, id] of [
      ['web', 'web-1'],
      ['api', 'api-1'],
    ] as const)
      await untilReady(bed, service, id);
    assert.deepEqual(
      bed.host.starts
        .slice(starts)
        .map(({ instance }) => instance)
        .sort(),
      ['api-1', 'web-1'],
      'nothing that ran is started again',
    );
    // Files that are written only at the start of a process must not prevent that start.
    for (const name of ['mesh-agent', 'caddy']) {
      bed.host.processes.crash(name, 1);
      await bed.clock.until(() => bed.host.processes.running(name) !== undefined, 120_000, `${name} to run again`);
    }
    await bed.clock.advance(60_000);
    for (const id of ['web-0', 'web-1']) assert.equal((await bed.instance(id))?.state, 'ready');
    assert.deepEqual((await bed.node()).conditions ?? [], []);
    const event = await bed.read<Event>(reportedKeyOf(cluster, 'node-1', 'event', 'node', 'node-1', 'file_broken'));
    if (isReported(path, damage))
      assert.match(event?.message ?? '', new RegExp(`${file}: .*; kept as ${file}\\.broken-`));
    assert.equal(ended(), undefined);
  });
}

/**
 * Whether the agent reports the damage. For other files it does not need to: it verifies their content or writes them
 * again.
 */
function isReported(path: string, damage: string): boolean {
  if (['caddy/start.json', 'state/networks.json', 'state/addresses.json'].includes(path) || path.endsWith('README'))
    return damage === 'a directory';
  // These copies are read only if they are needed.
  if (/(key|cert)\.pem\.copy$/.test(path)) return false;
  return path.endsWith('.json') || damage === 'a directory' || damage === 'unreadable';
}

test('each state file of an agent', async (context) => {
  const paths: string[] = [];
  await withBed(async (bed) => {
    await begin(bed);
    paths.push(...new Set(bed.host.files.all().map(named)));
  });
  assert.notDeepEqual(paths, []);
  for (const path of paths) {
    await context.test(`damage to ${path}: the node keeps working, and its apps keep running`, async (ofPath) => {
      for (const damage of Object.keys(damages)) await ofPath.test(damage, () => survives(path, damage));
    });
  }
});
