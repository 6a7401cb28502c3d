import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service, StackStatus, VolumeOrder } from '#model/core/generated.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { withBuiltImage } from './built-images.ts';
import { findMissingFiles, findRebuilds, rebuildProgress } from './recreation.ts';

const content = 'c'.repeat(64);
const site = { source: `shop_site.sha-${content.slice(0, 32)}`, target: '/site', read_only: true, content };
const uploads = { source: 'shop_uploads', target: '/uploads', content };
const run = { image: 'app:1', volumes: [site, uploads, { source: 'shop_cache', target: '/cache' }] };
const web = serviceOf('shop-web', { stack: 'shop', run });

const missingIn = ({ tables }: ModelCluster): string[] =>
  findMissingFiles(tables).flatMap(({ archives, node }) =>
    [...archives.keys()].map((volume) => `${volume} on ${node}`),
  );

/** Returns a cluster whose only instance reports this reason on n0. */
function waitingFor(reason: string): ModelCluster {
  const cluster = new ModelCluster();
  cluster.addNode('n0');
  cluster.put('service', web);
  cluster.settle();
  cluster.put('instance', {
    ...(cluster.instances(web.name)[0] ?? assert.fail()),
    state: 'starting',
    reason_code: reason,
  });
  return cluster;
}

test('a node gets the files of a service only if its instance waits for them', () => {
  assert.deepEqual(missingIn(waitingFor('files_missing')), [`${site.source} on n0`, 'shop_uploads on n0']);
  assert.deepEqual(missingIn(waitingFor('copy_missing')), []);
});

test('no initial files are sent for a volume to which an app may have written', () => {
  const written = (service: string, slot: string, node: string) => (cluster: ModelCluster) => {
    const record = { service, slot, node_id: node, sources: [uploads.source], copies: { [uploads.source]: 'any' } };
    cluster.put('volume', { ...record, created_at: '2026-12-01T00:00:00Z' }, service, slot);
    assert.equal(cluster.tables.invalid.size, 0);
  };
  const job = serviceOf('shop-import', { stack: 'shop', kind: 'job', run });
  const cases: [string, (cluster: ModelCluster) => void, boolean][] = [
    ['its own slot', written(web.name, '0', 'n0'), false],
    ['its own slot on another node', written(web.name, '0', 'n1'), false],
    ['another service', written('shop-worker', '1', 'n1'), false],
    ['another replica on its node', written(web.name, '1', 'n0'), false],
    ['a job', (cluster) => cluster.put('service', job), false],
    ['an invalid record', (cluster) => cluster.putText(cluster.key('volume', web.name, '0'), '{'), false],
    ['another replica on another node', written(web.name, '1', 'n1'), true],
  ];
  for (const [name, change, isSent] of cases) {
    const cluster = waitingFor('files_missing');
    change(cluster);
    assert.deepEqual(missingIn(cluster), [`${site.source} on n0`, ...(isSent ? ['shop_uploads on n0'] : [])], name);
  }
});

test('a node gets the change of a volume with data if its instance waits for files', () => {
  const cluster = waitingFor('files_missing');
  const previous = 'b'.repeat(64);
  cluster.put('service', { ...web, run: { ...run, volumes: [{ ...uploads, previous_content: previous }] } });
  cluster.put('service', serviceOf('shop-import', { stack: 'shop', kind: 'job', run }));
  const [{ archives, changes } = assert.fail()] = findMissingFiles(cluster.tables);
  assert.deepEqual([archives, changes], [new Map(), new Map([[uploads.source, { previous, content }]])]);
});

test('a running restore gets the read-only files of its app', () => {
  const cluster = waitingFor('starting');
  const app = { service: web.name, slot: 0, run };
  const order: VolumeOrder = {
    node_id: 'n1',
    order_id: 'a',
    owner: 'move/a',
    task: 'restore',
    step: 'prepare',
    volumes: [],
    app,
  };
  const missingFor = (change: Partial<VolumeOrder>): string[] => {
    cluster.put('volume-order', { ...order, ...change }, 'n1', 'a');
    return missingIn(cluster);
  };
  assert.deepEqual(missingFor({}), [`${site.source} on n1`]);
  assert.deepEqual(missingFor({ status: { step: 'prepare', state: 'failed' } }), []);
  assert.deepEqual(missingFor({ task: 'pull' }), []);
});

const image = `sha256:${'a'.repeat(64)}`;
const built = withBuiltImage(
  serviceOf('shop-web', { stack: 'shop', run: { image: 'shop' } }),
  new Map([['shop', image]]),
);
const git = { url: 'https://git.example/shop.git', ref: 'main', request: '0123456789abcdef' };

/** Returns a cluster in which only n0 has the built image, and runs it. */
function withImage(service: Service = built): ModelCluster {
  const cluster = new ModelCluster();
  cluster.addNode('n0', { images: [image] });
  cluster.addNode('n1');
  cluster.addNode('n2');
  cluster.put('stack', { stack: 'shop', source: { git } }, 'shop');
  cluster.put('service', service);
  cluster.settle();
  return cluster;
}

function failHolder(cluster: ModelCluster): ModelCluster {
  cluster.die('n0');
  cluster.settle();
  cluster.pass(600);
  cluster.settle();
  assert.equal(cluster.node('n0')?.state, 'failed');
  return cluster;
}

const lostIn = ({ tables }: ModelCluster): string[] => [...(findRebuilds(tables).get('shop')?.keys() ?? [])];

test('an image is built again once its last node has failed, and not while that node may return', () => {
  const cluster = withImage();
  cluster.die('n0');
  cluster.settle();
  assert.deepEqual(lostIn(cluster), []);
  assert.deepEqual(lostIn(failHolder(cluster)), ['shop']);
  cluster.live('n0');
  assert.deepEqual(lostIn(cluster), []);
});

test('no image is built for a service that needs no instance, without a repository, or beside an invalid node', () => {
  for (const change of [{ stopped: true }, { replicas: 0 }, { kind: 'job' } as const])
    assert.deepEqual(lostIn(failHolder(withImage({ ...built, ...change }))), [], JSON.stringify(change));

  const running = withImage();
  running.put('node', { ...(running.node('n0') ?? assert.fail()), images: [] });
  running.settle();
  assert.deepEqual(lostIn(running), []);

  const local = failHolder(withImage());
  local.put('stack', { stack: 'shop' }, 'shop');
  assert.deepEqual(lostIn(local), []);

  const unknown = failHolder(withImage());
  unknown.putText(unknown.key('node', 'n1'), '{');
  assert.deepEqual(lostIn(unknown), []);
});

test('a wait for lost images ends with a lasting failure, or once the controller has seen the new image', () => {
  const cluster = failHolder(withImage());
  const trouble = { request: git.request, code: 'git_denied', message: 'refused', since: '2026-12-01T00:00:00Z' };
  const stateWith = (rebuild?: StackStatus['rebuild']): string =>
    rebuildProgress(cluster.tables, 'shop', { stack: 'shop', ...(rebuild && { rebuild }) }).state;
  assert.equal(stateWith(), 'waiting');
  assert.equal(stateWith({ ...trouble, is_lasting: false }), 'waiting');
  assert.equal(stateWith({ ...trouble, is_lasting: true, request: 'earlier' }), 'waiting');
  assert.equal(stateWith({ ...trouble, is_lasting: true }), 'failed');

  const rebuilt = `sha256:${'b'.repeat(64)}`;
  cluster.put('node', { ...(cluster.node('n1') ?? assert.fail()), images: [rebuilt] });
  cluster.put('service', { ...built, run: { image: rebuilt } });
  assert.equal(stateWith(), 'waiting');
  cluster.settle();
  assert.equal(stateWith(), 'done');
});
