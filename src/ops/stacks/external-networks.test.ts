// What a deployment does with the networks that nodes report.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { updateSettingsOf } from '#model/apps/defaults.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Grant, Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { collect, opContext, putAs } from '#ops/testing/context.ts';
import { noDirectories } from '#ops/testing/directories.ts';
import type { DataChoice } from '#plan/stacks/existing-data.ts';
import { type ExternalNetwork, isExternalNetwork } from '#plan/stacks/external-networks.ts';
import { deployStack } from './deploy.ts';

const at = '2026-12-01T00:00:00Z';
const proxy = (more: Partial<ExternalNetwork> = {}): ExternalNetwork[] => [
  { name: 'proxy', has_ipv6: false, is_internal: false, containers: [], ...more },
];
const web = { image: 'web', networks: ['proxy'] };

/** Creates the nodes `a` and `b`. One without an entry in `found` does not respond. */
async function cluster(
  found: Record<string, ExternalNetwork[]>,
  services: object = { web },
  declared: object = { external: true },
) {
  const context = opContext();
  const agents = new MemoryAgents(
    Object.fromEntries(Object.entries(found).map(([id, networks]) => [id, { networks }])),
  );
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'prod', created_at: at });
  for (const id of ['a', 'b'])
    await putAs(context, keyOf('demo', 'node', id), {
      node_id: id,
      ip: '10.0.0.1',
      state: 'active',
      machine_id: id,
      last_heartbeat: at,
    });
  const read = async <T>(kind: 'service' | 'grant', name: string): Promise<T | undefined> =>
    (JSON.parse((await context.store.get(keyOf('demo', kind, `shop-${name}`))).kv?.value ?? 'null') as T | null) ??
    undefined;
  const deploy = async ({ machine = 'b', ...choice }: DataChoice & { machine?: string } = {}) => {
    const text = JSON.stringify({ services, networks: { proxy: declared }, volumes: { data: {} } });
    const files = { '/shop/compose.yaml': { kind: 'file' as const, text } };
    const bundle = {
      names: ['compose.yaml'],
      directory: '/shop',
      env_files: [],
      profiles: [],
      variables: {},
      files,
      machine_id: machine,
    };
    const ports = { ...context, openAgents: agents.openAgents, directories: noDirectories };
    const run = (confirmed: string[]) => collect(deployStack(ports, { stack: 'shop', bundle, confirmed, ...choice }));
    const { events } = await run([]).catch((error: Error) =>
      error instanceof GrantNeeded ? run(error.requests.map(({ id }) => id)) : Promise.reject(error),
    );
    const record = (await read<Service>('service', 'web')) ?? assert.fail();
    return {
      record,
      networks: record.run?.external_networks,
      pin: record.placement?.constraints?.join(),
      said: JSON.stringify(events),
    };
  };
  const becomeDeployer = (): void => {
    const transact = context.store.transact.bind(context.store);
    context.store.transact = (guards, operations, ...rest) =>
      JSON.stringify(operations).includes('/grants/')
        ? Promise.reject(new PhotonError('store_denied', 'not an operator'))
        : transact(guards, operations, ...rest);
  };
  return { agents, becomeDeployer, deploy, read };
}

test('a service is attached with its names and its address, under a grant, and runs on the node of the network', async () => {
  const keys = {
    ...web,
    container_name: 'front',
    networks: { default: {}, proxy: { aliases: ['www'], ipv4_address: '172.23.0.8' } },
  };
  const { deploy, read } = await cluster({ a: [], b: proxy() }, { web: keys, db: { image: 'db' } });
  const { networks, pin, record, said } = await deploy();
  assert.deepEqual(networks, [{ name: 'proxy', aliases: ['web', 'front', 'www'], address: '172.23.0.8' }]);
  assert.deepEqual([pin, updateSettingsOf(record).order], ['node.id==b', 'stop-first']);
  assert.deepEqual((await read<Grant>('grant', 'web'))?.access, ['data:shop_web.at.*', 'docker_network:proxy']);
  assert.deepEqual(
    [(await read<Service>('service', 'db'))?.placement, await read('grant', 'db')],
    [undefined, undefined],
  );
  assert.match(said, /shop-web is attached to Docker's network proxy, and runs on b/);
  assert.doesNotMatch(said, /ipv4_address/);
});

test('replicas with one address are refused', async () => {
  const { deploy } = await cluster(
    { a: [], b: proxy() },
    { web: { ...web, scale: 2, networks: { proxy: { ipv4_address: '172.23.0.8' } } } },
  );
  await assert.rejects(deploy(), { code: 'invalid_record' });
});

test('a network that no node has connects only stacks, and needs no grant', async () => {
  const { deploy, read } = await cluster({ a: [], b: proxy({ name: 'other' }) });
  const { networks, pin } = await deploy();
  assert.deepEqual([networks, pin, await read('grant', 'web')], [undefined, undefined, undefined]);
});

test('a node other than that of the command attracts a service only if the operator names it', async () => {
  const { agents, deploy } = await cluster({ a: [], b: proxy() });
  await assert.rejects(deploy({ machine: 'a' }), { code: 'invalid_argument', next: /--data-on b.*--ignore-data-on b/ });
  assert.equal((await deploy({ machine: 'a', ignoreDataOn: ['b'] })).networks, undefined);
  const later = await deploy({ machine: 'a' });
  assert.deepEqual([later.networks, /add --data-on b/.test(later.said)], [undefined, true]);
  const { pin, record } = await deploy({ machine: 'a', dataOn: ['b'] });
  assert.equal(pin, 'node.id==b');
  agents.nodes['a'] = { networks: proxy() };
  assert.deepEqual((await deploy({ machine: 'a' })).record, record);
});

test('if every node has the network, a service may run on each of them', async () => {
  const { deploy } = await cluster({ a: proxy(), b: proxy() });
  assert.equal((await deploy({ machine: 'laptop' })).pin, 'node.id in (a, b)');
});

test('a new service is not deployed without its network, while a node that may have it does not respond', async () => {
  const { deploy, read } = await cluster({ a: [] });
  await assert.rejects(deploy({ machine: 'a' }), { message: /could not ask b whether/, next: /--ignore-data-on b/ });
  assert.equal(await read('service', 'web'), undefined);
  assert.equal((await deploy({ machine: 'a', ignoreDataOn: ['b'] })).networks, undefined);
  assert.equal((await (await cluster({ a: proxy() })).deploy({ machine: 'a' })).pin, 'node.id==a');
});

test('a service stays attached while its node does not respond, and is detached with a warning when the network is removed', async () => {
  const { agents, deploy } = await cluster({ a: [], b: proxy({ has_ipv6: true, is_internal: true }) });
  const { record } = await deploy();
  assert.deepEqual([record.run?.ipv6, record.run?.internal], [true, true]);
  delete agents.nodes['b'];
  const silent = await deploy();
  assert.deepEqual(silent.record, record);
  assert.match(silent.said, /could not ask b whether its Docker has the network proxy/);
  agents.nodes['b'] = {};
  const { networks, pin, said } = await deploy();
  assert.deepEqual([networks, pin], [undefined, undefined]);
  assert.match(said, /shop-web is no longer attached to Docker's network proxy/);
});

test('a deployer keeps the networks of an operator, and gets a note that it finds none itself', async () => {
  const granted = await cluster({ a: [], b: proxy() });
  const { record } = await granted.deploy();
  granted.becomeDeployer();
  assert.deepEqual((await granted.deploy({ machine: 'laptop' })).record, record);
  const fresh = await cluster({ a: [], b: proxy() });
  fresh.becomeDeployer();
  const { networks, said } = await fresh.deploy();
  assert.deepEqual([networks, /proxy connects only stacks.*ask an operator/.test(said)], [undefined, true]);
});

test('a network that the project has created is attached once another project has joined it', async () => {
  const found = proxy({ containers: [{ container: 'shop-web-1', project: 'shop', service: 'web' }] });
  const { deploy } = await cluster({ a: [], b: found }, { web }, { name: 'proxy' });
  assert.equal((await deploy()).networks, undefined);
  found[0]?.containers.push({ container: 'ghost', project: 'blog', service: 'ghost' });
  const { networks } = await deploy();
  assert.deepEqual(networks, [{ name: 'proxy', aliases: ['web', 'shop-web-1'] }]);
  found[0]?.containers.pop();
  assert.deepEqual((await deploy()).networks, networks);
});

test('a service that shares a volume with an attached one runs on the same node', async () => {
  const volumes = ['data:/data'];
  const { deploy, read } = await cluster(
    { a: [], b: proxy() },
    { web: { ...web, volumes }, cron: { image: 'cron', volumes } },
  );
  await deploy();
  assert.deepEqual((await read<Service>('service', 'cron'))?.placement?.constraints, ['node.id==b']);
});

test('a deployment warns if another project on the network has the name of a service', async () => {
  const containers = ['web', 'db'].map((service) => ({ container: service, project: 'blog', service }));
  const { deploy } = await cluster({ a: [], b: proxy({ containers }) }, { web, db: { image: 'db' } });
  assert.deepEqual((await deploy()).said.match(/In shop-web, the name \w+|use shop-\w+/g), [
    'In shop-web, the name db',
    'use shop-db',
  ]);
});

test("a service with Traefik's labels on only that network names it for Traefik", async () => {
  const labelFor = async (keys: object): Promise<string | undefined> => {
    const { deploy } = await cluster({ a: [], b: proxy() }, { web: { ...web, ...keys } });
    return (await deploy()).record.run?.labels?.['traefik.docker.network'];
  };
  const labels = { 'traefik.enable': 'true' };
  const all = [
    { labels },
    {},
    { labels, networks: ['default', 'proxy'] },
    { labels: { 'traefik.docker.network': 'own' } },
  ];
  assert.deepEqual(await Promise.all(all.map(labelFor)), ['proxy', undefined, undefined, 'own']);
});

test('an answer with missing fields is not a network', () => {
  const [valid] = proxy();
  assert.deepEqual([valid, null, { ...valid, containers: [null] }, { name: 'a' }].map(isExternalNetwork), [
    true,
    false,
    false,
    false,
  ]);
});

test('an answer in which a shell would interpret the name of a container is not a network', () => {
  const answers = ['edge-web_1.old', 'x; reboot', '--force'].flatMap((container) =>
    proxy({ containers: [{ container, project: '', service: '' }] }),
  );
  assert.deepEqual(answers.map(isExternalNetwork), [true, false, false]);
});
