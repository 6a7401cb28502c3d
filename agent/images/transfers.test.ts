// Images between the APIs of agents, with the certificates of nodes. The engines are lists.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import type { NodePolicy } from '#model/core/generated.ts';
import { issueAuthority, issueLeaf } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import type { ImageSource } from '#plan/images/sources.ts';
import { silentLog } from '#platform/silent-log.ts';
import { systemClock } from '#platform/time/clock.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { openAgentApi } from '#agent/api/server.ts';
import { noFunctions } from '#agent/testing/no-functions.ts';
import { configOf } from '#agent/testing/testbed.ts';
import { ImageCleaner, type ImageCleanerOptions } from './image-cleaner.ts';
import { PushedImages } from './pushed-images.ts';
import { ImageTransfers } from './transfers.ts';

const digestOf = (part: Buffer): string => `sha256:${createHash('sha256').update(part).digest('hex')}`;
const layer = Buffer.from('the files');
const config = Buffer.from(JSON.stringify({ rootfs: { diff_ids: [digestOf(layer)] } }));
const id = digestOf(config);

interface Traits {
  /** The layer that it sends. */
  sends?: Buffer;
  /** The node that it claims to be, and for which it gets the sources. */
  claims?: string;
  policy?: NodePolicy;
}

/** The controller allows the image only for the node `user`. */
function setUp(t: TestContext) {
  const authority = issueAuthority(undefined, { clusterId: 'demo', name: 'root', pathLength: 1, now: Date.now() });
  const common = {
    store: new MemoryStore(systemClock).client('test'),
    clock: systemClock,
    log: silentLog,
    clusterId: 'demo',
  };
  const sources: ImageSource[] = [];
  return async (name: string, { claims = name, policy = {}, sends }: Traits = {}) => {
    const { privateKey, privateKeyPem: keyPem } = generateKey();
    const { certPem } = issueLeaf(authority, {
      identity: { clusterId: 'demo', kind: 'node', name },
      publicKey: privateKey,
      now: Date.now(),
    });
    const options = {
      ...common,
      credentials: async () => ({ certPem, keyPem, bundlePem: authority.certPem }),
      policy: () => policy,
    };
    const node = { loaded: [] as string[], sent: 0 };
    const pushed = new PushedImages({
      ...common,
      disk: async () => undefined,
      report: async () => undefined,
      store: {
        listPushed: async () => node.loaded,
        adopt: async (image) => void node.loaded.push(image),
        load: async (image, archive) => void (await buffer(archive('tag')).then(() => node.loaded.push(image))),
      },
    });
    const interfaces = {
      ...common,
      files: { write: async () => undefined },
    } as unknown as ImageCleanerOptions['interfaces'];
    const cleaner = new ImageCleaner({
      interfaces,
      settings: configOf(name).images,
      path: '/images',
      onFound: () => undefined,
    });
    await pushed.part({ cleaner, onChange: () => undefined }).start?.();
    const parts = [config, sends ?? layer];
    async function* read(): AsyncGenerator<Buffer> {
      node.sent++;
      yield* parts;
    }
    const transfers = new ImageTransfers({
      ...options,
      nodeId: claims,
      random: { next: () => 0, hex: () => '' },
      pushed,
      saved: { open: async (_image, _signal, use) => use({ id, sizes: parts.map(({ length }) => length), read }) },
      askSources: async (_image, receiver) => (receiver === 'user' || name === 'stranger' ? [...sources] : []),
    });
    if (sends) {
      const api = await openAgentApi({ ...options, ...noFunctions, listen: '127.0.0.1:0', transfers });
      t.after(() => api.close());
      sources.push({ node_id: name, ip: '127.0.0.1', api_port: api.port });
    }
    return Object.assign(node, { cleaner, pushed, read, fetch: () => transfers.fetch(id, t.signal) });
  };
}

test('a node loads no other content than that of the id, and asks the next sender', async (t) => {
  const addNode = setUp(t);
  await addNode('liar', { sends: Buffer.from('a rootkit') });
  const user = await addNode('user');
  await assert.rejects(user.fetch(), {
    code: 'image_missing',
    message: /from liar: .*layer 1 does not match its digest/,
  });
  assert.deepEqual(user.loaded, []);
  const holder = await addNode('holder', { sends: layer });
  assert.deepEqual(
    [await Promise.all([user.fetch(), user.fetch()]), user.loaded, holder.sent],
    [[true, true], [id], 1],
  );
});

test('a node sends an image neither to a node that does not need it, nor to one that claims to be another', async (t) => {
  const addNode = setUp(t);
  const holder = await addNode('holder', { sends: layer });
  for (const thief of [await addNode('stranger'), await addNode('impostor', { claims: 'user' })])
    await assert.rejects(thief.fetch(), /no assignment or order of this certificate names the image/);
  assert.equal(holder.sent, 0);
});

test('a node whose policy limits images takes none from other nodes', async (t) => {
  const addNode = setUp(t);
  const holder = await addNode('holder', { sends: layer });
  const user = await addNode('user', { policy: { registries: ['docker.io'] } });
  assert.deepEqual([await user.fetch(), holder.sent], [false, 0]);
});

test('a built image is private to its stack on each node, until a user sends its content', async (t) => {
  const addNode = setUp(t);
  const builder = await addNode('builder', { sends: layer });
  const user = await addNode('user');
  const access = ({ cleaner, pushed }: typeof user) => [
    cleaner.isOpenTo('shop', id),
    cleaner.isOpenTo('blog', id),
    pushed.isOpenToAll(id),
  ];
  const adopted = builder.pushed.adopt(id, 'name', 'shop');
  assert.deepEqual(access(builder), [false, false, false]);
  await Promise.all([builder.pushed.keep(id), adopted]);
  await user.fetch();
  for (const node of [builder, user])
    assert.deepEqual([await node.pushed.keep(id), access(node)], [false, [true, false, false]]);
  await user.pushed.receive('anna', { id, name: id, sizes: [config.length, layer.length] }, (load) =>
    load(user.read()),
  );
  assert.deepEqual([await user.pushed.keep(id), access(user)], [true, [true, true, true]]);
});

test('the images of one stack take at most half of the places of a node', async (t) => {
  const { pushed, read } = await setUp(t)('builder');
  for (let at = 0; at < 128; at++) await pushed.adopt(digestOf(Buffer.from([at])), 'name', 'shop');
  const receive = (stack: string) =>
    pushed.receive('anna', { id, name: id, sizes: [config.length, layer.length], stack }, (load) => load(read()));
  await assert.rejects(receive('shop'), { code: 'conflict', message: /128 built images of the stack/ });
  await receive('blog');
});
