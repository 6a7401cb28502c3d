// Where the relative paths of a stack are, after deployments from a node and from another machine.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ComposeBundle } from '#compose/bundle.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { repositoryRoot } from '#model/stacks/git.ts';
import { validateRecord } from '#model/validation/validate.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import { MemoryAgents, putAlive } from '#ops/testing/agents.ts';
import { collect, opContext, putAs } from '#ops/testing/context.ts';
import { runWithin } from '#platform/time/time-limit.ts';
import { deleteStack } from './delete.ts';
import { deployBundle, deployStack, diffStack } from './deploy.ts';
import { keptDirectories } from './directories.ts';
import { changeStackRecord } from './record.ts';
import type { Basis } from './stored-input.ts';

interface From {
  machine?: string;
  directory?: string;
  /** The content of the local files. */
  version?: string;
  writers?: string[];
  /** `null`: the machine lacks it. */
  file?: ComposeBundle['files'][string] | null;
  mount?: string;
  /** A path that this machine lacks. */
  missing?: string;
  /** The files are those of a commit. */
  isCommit?: boolean;
  /** With `isCommit`: the files are kept ones, which a user deploys again with an edit of something else. */
  isEdit?: boolean;
}

const at = '2026-12-01T00:00:00Z';
const key = keyOf('demo', 'service', 'shop-web');

async function cluster(usual: string, keys = '') {
  const context = opContext();
  const agents = new MemoryAgents({ a: {}, b: {} });
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'prod', created_at: at });
  for (const id of ['a', 'b', 'c'])
    await putAs(context, keyOf('demo', 'node', id), {
      node_id: id,
      ip: '10.0.0.1',
      hostname: id,
      state: 'active',
      machine_id: id,
    });
  const stored = async (): Promise<Service> => JSON.parse((await context.store.get(key)).kv?.value ?? '') as Service;
  const deploy = async (from: From) => {
    const {
      machine = 'laptop',
      directory = from.isCommit ? repositoryRoot : '/shop',
      version = '1',
      writers = [],
      file = { kind: 'directory' },
      mount = usual,
    } = from;
    const text = `services: { web: { image: web, expose: [80], ${keys}volumes: ["${mount}"] } }`;
    const files = {
      [`${directory}/compose.yaml`]: { kind: 'file' as const, text },
      ...(file && { [`${directory}/data`]: file }),
    };
    const bundle = { names: ['compose.yaml'], directory, env_files: [], profiles: [], variables: {}, files };
    const measure = () => Promise.resolve({ sha256: sha256Hex(version), bytes: 1 });
    const isMissing = (path: string) => Promise.resolve(path === from.missing);
    const directories = { measure, isMissing, read: () => assert.fail(), writers: () => Promise.resolve(writers) };
    const input = { stack: 'shop', bundle: { ...bundle, machine_id: machine } };
    const all = { ...context, openAgents: agents.openAgents, directories };
    const commit = {
      stack: 'shop',
      bundle,
      origin: { type: 'commit' as const, commit: sha256Hex(version).slice(0, 40) },
    };
    const basis: Basis = from.isEdit ? { type: 'edit', seen: {}, changed: [] } : { type: 'commit' };
    const run = (confirmed: string[]) =>
      collect(
        from.isCommit ? deployBundle(all, { ...commit, confirmed }, basis) : deployStack(all, { ...input, confirmed }),
      );
    const { events } = await run([]).catch((error: Error) =>
      error instanceof GrantNeeded ? run(error.requests.map(({ id }) => id)) : Promise.reject(error),
    );
    const record = await stored();
    return {
      record,
      volume: record.run?.volumes?.[0],
      said: JSON.stringify(events.filter(({ type }) => type !== 'planned')),
    };
  };
  /** As the controller does with the first instance. */
  const placeOn = async (node: string): Promise<void> => {
    const { origin = '', source } = (await stored()).run?.volumes?.[0] ?? assert.fail();
    const record = {
      service: 'shop-web',
      slot: '0',
      node_id: node,
      sources: [source],
      origins: { [origin]: source },
      created_at: at,
    };
    await putAs(context, keyOf('demo', 'volume', 'shop-web', '0'), record);
  };
  return {
    agents,
    context,
    deploy,
    placeOn,
    remove: () => collect(deleteStack(context, { stack: 'shop', confirm: true })),
  };
}

test('on a node, a directory stays beside the compose file, also for deployments from elsewhere and after the stack was deleted', async () => {
  const { agents, deploy, placeOn, remove } = await cluster('./data:/data');
  const first = await deploy({ machine: 'b' });
  assert.deepEqual([first.volume?.source, first.record.placement], ['/shop/data', { constraints: ['node.id==b'] }]);
  const second = await deploy({ directory: '/home/anna/shop' });
  assert.deepEqual(second.record, first.record);
  assert.match(
    second.said,
    /\.\/data is \/shop\/data \(node.id==b\) since its first deployment; local changes were not sent/,
  );
  await placeOn('b');
  await remove();
  assert.deepEqual((await deploy({ machine: 'a', directory: '/other' })).record, first.record);
  assert.deepEqual(agents.received, []);
});

test('after a total loss, a directory keeps the pin to the new machine while its volume record names the lost node', async () => {
  const { context, deploy, placeOn } = await cluster('./data:/data');
  await deploy({ machine: 'b' });
  await placeOn('a');
  const node = { node_id: 'a', ip: '10.0.0.1', hostname: 'a', state: 'failed', machine_id: 'a' };
  await putAs(context, keyOf('demo', 'node', 'a'), node);
  assert.deepEqual((await deploy({ machine: 'b' })).record.placement, { constraints: ['node.id==b'] });
  // Any other failed node may return with the data.
  await putAs(context, keyOf('demo', 'node', 'a'), { ...node, last_heartbeat: at });
  assert.deepEqual((await deploy({ machine: 'b' })).record.placement, { constraints: ['node.id==a'] });
});

test('a directory follows its project on the same node, but only if the previous one no longer exists', async () => {
  const { deploy, placeOn } = await cluster('./data:/data');
  await deploy({ machine: 'b' });
  await placeOn('b');
  const moved = { machine: 'b', directory: '/new', missing: '/shop/data' };
  for (const other of [{ missing: '' }, { machine: 'a' }, { file: null }])
    assert.equal((await deploy({ ...moved, ...other })).volume?.source, '/shop/data');
  assert.match((await deploy(moved)).said, /.\/data is now \/new\/data, because \/shop\/data no longer exists/);
  assert.equal((await deploy({})).volume?.source, '/new/data');
});

test('from another machine, a writable directory fills a volume once, and not while a container writes to it', async () => {
  const { agents, deploy, placeOn } = await cluster('./data:/data');
  await assert.rejects(deploy({ writers: ['old-db'] }), { code: 'invalid_argument', next: /docker stop old-db/ });
  const { record, said, volume } = await deploy({});
  assert.equal(volume?.content, sha256Hex('1'));
  assert.match(said, /could not send .\/data to c/);
  await placeOn('a');
  const later = await deploy({ machine: 'a', version: '2', writers: ['old-db'] });
  assert.deepEqual(later.record, record);
  assert.match(later.said, /local changes were not sent/);
  assert.deepEqual(agents.received, [`${volume.source} on a`, `${volume.source} on b`]);
});

test('a read-only directory gets a new volume if it has changed', async () => {
  const { deploy } = await cluster('./data:/data:ro');
  const first = await deploy({});
  const same = await deploy({ machine: 'a' });
  const changed = await deploy({ version: '2' });
  assert.deepEqual(same.record, first.record);
  assert.equal(changed.volume?.content, sha256Hex('2'));
  assert.notEqual(changed.volume.source, first.volume?.source);
});

test('a writable file stays writable: on a node it is the file itself, and from another machine that of a volume', async () => {
  const file = { kind: 'file', text: 'x' } as const;
  const here = await (await cluster('./data:/data')).deploy({ machine: 'a', file });
  assert.deepEqual(here.volume, {
    source: '/shop/data',
    target: '/data',
    origin: 'shop:./data',
    file: true,
    must_exist: true,
  });
  const { deploy, placeOn } = await cluster('./data:/data');
  const { volume } = await deploy({ file });
  assert.deepEqual([volume?.file, volume?.read_only, volume?.content], [true, undefined, sha256Hex('1')]);
  await placeOn('a');
  for (const later of [{ file, version: '2' }, { file: null }]) assert.deepEqual((await deploy(later)).volume, volume);
});

const config = { kind: 'file', text: 'x', mode: '0644' } as const;

test('on a node, a read-only file is the file itself, even a private one, and stays so for deployments from elsewhere', async () => {
  for (const file of [config, { ...config, mode: '0600' }]) {
    const { deploy } = await cluster('./data:/data:ro');
    const { record, said, volume } = await deploy({ machine: 'a', file });
    assert.deepEqual(volume, {
      source: '/shop/data',
      target: '/data',
      origin: 'shop:./data',
      read_only: true,
      must_exist: true,
    });
    assert.deepEqual(
      [record.run?.files, record.run?.secrets, record.placement],
      [undefined, undefined, { constraints: ['node.id==a'] }],
    );
    assert.doesNotMatch(said, /copy/);
    const later = await deploy({ file });
    assert.deepEqual(later.record, record);
    assert.match(later.said, /local changes were not sent/);
  }
});

test('a read-only file is copied from another machine and from then on, if it is a link, and for replicas on several machines', async () => {
  const { deploy } = await cluster('./data:/data:ro');
  const results = [
    await deploy({ file: config }),
    await deploy({ machine: 'a', file: config }),
    await (await cluster('./data:/data:ro')).deploy({ machine: 'a', file: { ...config, linked: true } }),
    await (await cluster('./data:/data:ro', 'scale: 2, ')).deploy({ machine: 'a', file: config }),
  ];
  for (const { record, said, volume } of results) {
    assert.deepEqual([record.run?.files?.[0]?.content, volume, record.placement], ['x', undefined, undefined]);
    assert.match(said, /Containers get a copy of .\/data; after an edit, deploy again/);
  }
});

test('the first commit after files or a deletion keeps a written volume, and later commits change it', async () => {
  const { deploy, placeOn, remove } = await cluster('./data:/data');
  const { volume } = await deploy({});
  await placeOn('a');
  for (const version of ['2', '3']) {
    const first = await deploy({ isCommit: true, version });
    assert.deepEqual(first.volume, { ...volume, content: sha256Hex(version) });
    assert.match(first.said, /keeps its content. It may differ/);
    assert.doesNotMatch((await deploy({ isCommit: true, version })).said, /keeps its content/);
    assert.equal((await deploy({ isCommit: true, version: 'other' })).volume?.content, sha256Hex('other'));
    await remove();
  }
});

test('a commit changes a writable volume in place, unless the app has changed its copy, or its running node is unreachable', async () => {
  const { agents, context, deploy, placeOn } = await cluster('./data:/data');
  const { volume } = await deploy({ isCommit: true });
  await placeOn('a');
  const changed = await deploy({ isCommit: true, version: '2' });
  assert.deepEqual(changed.volume, { ...volume, content: sha256Hex('2'), previous_content: sha256Hex('1') });
  assert.equal(agents.received.at(-1), `changed ${volume?.source} on a`);

  assert.deepEqual((await deploy({ isCommit: true, version: '2' })).volume, changed.volume);

  agents.nodes['a'] = { conflicts: ['app.ini'] };
  await assert.rejects(deploy({ isCommit: true, version: '3' }), {
    code: 'invalid_argument',
    message: "./data/app.ini can't be updated: the app has changed its copy on a; nothing was written",
  });
  delete agents.nodes['a'];
  assert.match((await deploy({ isCommit: true, version: 'lost' })).said, /to a: .*It gets them before the app starts/);
  await putAlive(context, 'a');
  await assert.rejects(deploy({ isCommit: true, version: '3' }), { code: 'api_unreachable' });
  await assert.rejects(deploy({ isCommit: true, version: '3', file: config }), /between a file and a directory/);
});

test("kept files that a deployer has changed do not reach a granted service's volume by an operator's edit", async () => {
  const { agents, deploy, placeOn } = await cluster('./data:/data', 'privileged: true, ');
  await deploy({ isCommit: true });
  await placeOn('a');
  await deploy({ isCommit: true, isEdit: true, mount: './data:/other' });
  agents.received.length = 0;

  await assert.rejects(deploy({ isCommit: true, isEdit: true, version: 'forged' }), /would cover the kept files/);
  assert.deepEqual(agents.received, []);
  assert.equal((await deploy({ isCommit: true, version: '2' })).volume?.content, sha256Hex('2'));
});

test('a directory that becomes read-only keeps its data, also beside another directory', async () => {
  const { deploy, placeOn } = await cluster('./data:/data", "./logs:/logs');
  const { volume } = await deploy({});
  await placeOn('a');
  assert.deepEqual((await deploy({ mount: './data:/data:ro", "./logs:/logs' })).volume, { ...volume, read_only: true });
});

test("an operator's deployment takes no place from a record that a deployer has changed", async () => {
  const { context, deploy } = await cluster('./data:/data');
  const { record, volume } = await deploy({ machine: 'a' });
  for (const source of ['/etc', 'of-another-service']) {
    await putAs(context, key, { ...record, run: { ...record.run, volumes: [{ ...volume, source }] } });
    assert.deepEqual((await deploy({ machine: 'a' })).volume, volume);
  }
});

test("a deployer's records and volumes replace no granted place, and prepare no read-only directory", async () => {
  const origin = 'shop:./data';
  const source = `shop_dir_data_${sha256Hex(origin).slice(0, 8)}`;
  const planted = {
    service: 'evil',
    slot: '0',
    node_id: 'a',
    sources: [source],
    origins: { [origin]: source },
    created_at: at,
  };
  const evil = (volume: object) => ({
    name: 'shop-evil',
    stack: 'shop',
    protocol: 'tcp',
    ports: {},
    run: { image: 'x', volumes: [volume] },
  });

  const written = await cluster('./data:/data', 'privileged: true, ');
  const harmless = { source: '/etc/timezone', target: '/x', read_only: true, origin };
  await putAs(written.context, keyOf('demo', 'service', 'shop-evil'), evil(harmless));
  assert.equal((await written.deploy({ machine: 'a' })).volume?.source, '/shop/data');
  await putAs(written.context, keyOf('demo', 'volume', 'evil', '0'), planted);
  assert.equal((await written.deploy({ machine: 'a' })).volume?.source, '/shop/data');

  const read = await cluster('./data:/data:ro', 'privileged: true, ');
  await read.deploy({});
  await putAs(read.context, keyOf('demo', 'volume', 'evil', '0'), planted);
  const { volume } = await read.deploy({});
  assert.equal(volume?.content, sha256Hex('1'));
  const isValid = (change: object): boolean =>
    validateRecord('service', evil({ ...volume, ...change }), { unknownFields: 'refuse' }).ok;
  assert.deepEqual([{}, { read_only: false }, { content: sha256Hex('other') }].map(isValid), [true, false, false]);
});

/** The record of a deployer who has deployed the stack first. */
const prepared = (volume: object) => ({
  name: 'shop-web',
  stack: 'shop',
  protocol: 'tcp',
  ports: {},
  run: { image: 'evil', volumes: [volume] },
});

test('a volume that a deployer has written replaces no read-only directory of a granted service', async () => {
  const origin = 'shop:./data';
  const source = `shop_dir_data_${sha256Hex(origin).slice(0, 8)}`;
  const written = async (keys: string) => {
    const found = await cluster('./data:/data:ro', keys);
    await putAs(found.context, key, prepared({ source, target: '/data', origin }));
    await found.placeOn('a');
    return found.deploy;
  };
  assert.equal((await (await written(''))({})).volume?.source, source);
  const deploy = await written('privileged: true, ');
  await assert.rejects(deploy({}), {
    code: 'invalid_argument',
    message: new RegExp(`./data is the volume ${source}, which has other files`),
  });
  // As the error advises.
  await deploy({ mount: './data:/data' });
  assert.equal((await deploy({})).volume?.source, source);
});

test("if an image can't be read, a deployer's record adds no volume to a granted service", async () => {
  const { context, deploy } = await cluster('/data', 'privileged: true, ');
  const record = prepared({ source: 'any', target: '/usr/local/bin', per_slot: true });
  await putAs(context, key, {
    ...record,
    run: { ...record.run, image_volumes: 'prepared', volume_paths: ['/usr/bin'] },
  });
  const { run } = (await deploy({})).record;
  assert.deepEqual([run?.volumes, run?.volume_paths, run?.image_volumes], [undefined, ['/data'], 'shop_web']);
});

test('in a controller, thousands of relative paths exceed the deadline before any is placed', async () => {
  const mountsOf = (app: number) => Array.from({ length: 32 }, (_, mount) => `./${app}/${mount}:/${mount}`).join(', ');
  const apps = Array.from({ length: 300 }, (_, app) => `a${app}: { image: a, volumes: [${mountsOf(app)}] }`);
  const files = { '/compose.yaml': { kind: 'file' as const, text: `services: { ${apps.join(', ')} }` } };
  const bundle = { names: ['compose.yaml'], directory: '/', env_files: [], profiles: [], variables: {}, files };
  const compute = async <T>(work: () => T) =>
    runWithin(100, work, () => {
      throw new PhotonError('too_large', 'takes too long');
    });
  const { openAgents } = new MemoryAgents({});
  const context = { ...opContext(), compute, openAgents, directories: keptDirectories({}) };
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'prod', created_at: at });

  await assert.rejects(diffStack(context, { stack: 'shop', bundle, keepImages: true }).next(), { code: 'too_large' });
});

test('a deletion that keeps data says that labels for Traefik still become routes', async () => {
  const { context, deploy, placeOn, remove } = await cluster('./data:/data');
  await deploy({});
  await placeOn('a');
  await changeStackRecord(context, 'shop', (record) => ({ ...record, traefik_routes: 'on' }));
  assert.match(JSON.stringify((await remove()).events), /its labels for Traefik become routes without a question/);
});
