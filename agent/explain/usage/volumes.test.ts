// The volumes that an agent reports and deletes, with the simulated engine.
import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { patienceMs } from '#testing/scratch.ts';
import { SimulatedHost } from '#agent/testing/simulated/host.ts';
import { assignmentOf } from '#agent/testing/testbed.ts';
import { unitSpec } from '#agent/testing/unit-spec.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import { systemClock } from '#platform/time/clock.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import type { OrderTools } from '#agent/volumes/orders/handler.ts';
import { DirectorySizes } from './directory-sizes.ts';
import { NodeVolumes } from './volumes.ts';

/** An instance with these volumes, whose container exists or not. */
function instance(sources: readonly string[], exists = true): LocalInstance {
  const volumes = sources.map((source) => ({ source, target: '/data' }));
  const labels = { cluster: 'c', node: 'n', service: 'web', instance: 'web-0', revision: 'r' };
  const unit = { known: true as const, value: exists ? { id: 'u', labels, state: 'running' as const } : undefined };
  const assignment = assignmentOf('web-0', { service: 'web', run: { image: 'app:1', volumes } });
  return { name: 'web/web-0', assignment, origin: 'assigned', unit, memory: {}, outage: 'none' };
}

async function node() {
  const clock = new SimulatedClock(Date.UTC(2026, 11, 1));
  const host = new SimulatedHost({ clock, random: seededRandom(1) });
  const engine = host.ports({ clusterId: 'c', nodeId: 'n', dataDir: '/data' }).engines.docker;
  host.docker.volumes.set('by-hand', undefined);
  host.docker.volumes.set('private', undefined);
  await engine.images.ensure('app:1', new AbortController().signal);
  const sources = ['data', 'by-hand'];
  const id = await engine.create(
    unitSpec({ volumes: sources.map((source) => ({ source, target: `/${source}`, readOnly: false })) }),
  );
  const measured: string[] = [];
  const sizes = new DirectorySizes(clock, async (path) => {
    measured.push(path);
    if (path === '/srv/huge') await clock.sleep(60_000);
    return path.length;
  });
  const reports: string[] = [];
  const report = ({ user, volume }: { user: string; volume: string }) =>
    Promise.resolve(void reports.push(`${user}: ${volume}`));
  return {
    clock,
    engine,
    id,
    measured,
    reports,
    volumes: new NodeVolumes({ clock, named: engine.volumes, sizes, report }),
  };
}

test('an agent reports its own volumes and those that instances use, and no others', async () => {
  const { measured, volumes } = await node();
  volumes.follow({ work: [instance(['data', 'by-hand', '/srv/files']), instance(['/etc'], false)] });
  assert.deepEqual(measured, [], 'nothing is measured before a user asks');
  const found = (await volumes.list()).map(({ is_own, size_bytes, source }) => [source, is_own, size_bytes]);
  assert.deepEqual(found, [
    ['by-hand', false, '/volumes/by-hand'.length],
    ['data', true, '/volumes/data'.length],
    ['/srv/files', false, '/srv/files'.length],
  ]);
});

test('a volume is reported as empty until it has a file', async (t) => {
  const { clock, engine } = await node();
  const path = await mkdtemp(join(tmpdir(), 'photoncloud-volume-'));
  t.after(() => rm(path, { recursive: true }));
  const named = { ...engine.volumes, list: async () => [{ name: 'data', isOwn: true, path }] };
  const volumes = new NodeVolumes({
    clock,
    named,
    sizes: new DirectorySizes(clock, async () => 4096),
    report: async () => undefined,
  });
  assert.equal((await volumes.list())[0]?.is_empty, true);
  await writeFile(join(path, 'row'), '');
  assert.equal((await volumes.list())[0]?.is_empty, undefined);
});

test('a scratch volume is listed only after its order has ended', async () => {
  const { volumes } = await node();
  const mark = { source: `photoncloud-scratch-${'a'.repeat(16)}.slot-0`, state: 'incoming', order: 'verify' };
  const marks = { list: () => [mark], get: (source: string) => (source === mark.source ? mark : undefined) };
  const listWith = async (order: object | undefined): Promise<string[]> => {
    volumes.useOrders({ marks, orderOf: () => order } as unknown as OrderTools);
    return (await volumes.list()).map(({ source }) => source);
  };
  assert.deepEqual(await listWith({}), ['data']);
  assert.deepEqual(await listWith(undefined), ['data', mark.source]);
});

test('a large directory delays an answer by seconds at most, and the longer it takes, the less often it is measured', async () => {
  const { clock, measured, volumes } = await node();
  volumes.follow({ work: [instance(['/srv/huge'])] });
  const ask = async (): Promise<number | undefined> => {
    const list = volumes.list();
    await clock.advance(3000);
    return (await list).find(({ source }) => source === '/srv/huge')?.size_bytes;
  };
  assert.deepEqual([await ask(), await ask()], [undefined, undefined]);
  await clock.advance(60_000);
  assert.equal(await ask(), '/srv/huge'.length);
  const times = (): number => measured.filter((path) => path === '/srv/huge').length;
  await clock.advance(45 * 60_000);
  await ask();
  assert.equal(times(), 1);
  await clock.advance(10 * 60_000);
  assert.equal(await ask(), '/srv/huge'.length, 'the previous size is known meanwhile');
  assert.equal(times(), 2);
});

test('an agent deletes only its own unused volumes, after the audit log has the request', async () => {
  const { engine, id, reports, volumes } = await node();
  await assert.rejects(volumes.remove('anna', 'by-hand'), { code: 'policy_refused' });
  assert.equal(await volumes.remove('anna', 'nothing'), false);
  assert.deepEqual(reports, []);
  await assert.rejects(volumes.remove('anna', 'data'), { code: 'conflict' });
  await engine.remove(id);
  assert.equal(await volumes.remove('anna', 'data'), true);
  assert.deepEqual(reports, ['anna: data', 'anna: data']);
  assert.deepEqual(await volumes.list(), []);
  const silent = {
    clock: systemClock,
    sizes: new DirectorySizes(systemClock),
    report: () => Promise.reject(new Error('no controller')),
  };
  await engine.remove(
    await engine.create(unitSpec({ volumes: [{ source: 'more', target: '/more', readOnly: false }] })),
  );
  await assert.rejects(new NodeVolumes({ ...silent, named: engine.volumes }).remove('anna', 'more'), /no controller/);
  assert.equal((await engine.volumes.list(new Set()))?.length, 1, 'without an audit record nothing is deleted');
});

test('an agent keeps the volume of an instance whose container does not exist yet', async () => {
  const { engine, id, reports, volumes } = await node();
  await engine.remove(id);
  volumes.follow({ work: [instance(['data'], false)] });
  await assert.rejects(volumes.remove('anna', 'data'), {
    code: 'conflict',
    message: /^instance web-0 uses the volume data$/,
  });
  assert.deepEqual(reports, []);
  volumes.follow({ work: [] });
  assert.equal(await volumes.remove('anna', 'data'), true);
});

test('a directory is measured with its content, and one that does not exist is unknown', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'sizes-'));
  try {
    await writeFile(join(dir, 'file'), Buffer.alloc(300_000, 1));
    const missing = join(dir, 'missing');
    const sizes = await new DirectorySizes(systemClock).read([dir, missing], patienceMs);
    assert.ok((sizes.get(dir)?.bytes ?? 0) >= 300_000);
    assert.deepEqual([sizes.has(missing), sizes.get(missing)?.bytes], [true, undefined]);
  } finally {
    await rm(dir, { recursive: true });
  }
});
