// Changes of one service, with a real vault in a simulated store.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { expect, run } from '#cli/testing/users.ts';
import { stackProject } from '#cli/testing/stack-project.ts';
import { revisionOf } from '#model/apps/revision.ts';
import { keyOf } from '#model/core/keys.ts';
import { protocolAt } from '#model/network/ports.ts';
import { convertedUid } from '#model/stacks/deployments.ts';
import { changeService } from '#ops/stacks/change-service.ts';
import { changeStackRecord } from '#ops/stacks/record.ts';
import { readRecord } from '#ops/store/read.ts';
import { collect, putAs } from '#ops/testing/context.ts';
import { textsOf } from '#plan/stacks/deployment-records.ts';

const files = (tag = 1, keys = 'expose: [8080]') => ({
  'compose.yaml': `services:
  web: { image: "localhost/web:${tag}", environment: { MODE: demo, URL: none }, ${keys} }
  worker: { image: localhost/worker, env_file: .env }`,
  '.env': 'SHARED=1',
});

test('a variable of one service replaces that of the files, reaches no other service, and outlasts deployments and rollbacks', async (t) => {
  const { context, deploy, root, stack } = await stackProject(t);
  await deploy(files());
  await expect(run(context, ['env', 'set', 'shop-web', 'MODE=hunter2']), 2, /must not be an argument/);
  await expect(run(context, ['env', 'set', 'shop-web', 'MODE'], { input: 'hunter2\n' }), 0);
  assert.doesNotMatch(JSON.stringify(await context.store.list('')), /hunter2/);
  await deploy(files(2));
  await expect(stack(['rollout undo', '--to', '1']), 0, /keeps the later change of shop-web:MODE/);
  await expect(stack(['env list']), 0, /^# shop-web\nMODE=hunter2\nURL=none\n# shop-worker\nSHARED=1\n$/);
  await expect(stack(['export', join(root, 'out')]), 0, /lacks the variable shop-web:MODE/);
  assert.equal(readFileSync(join(root, 'out/.env'), 'utf8'), 'SHARED=1');
  await expect(
    run(context, ['env', 'unset', 'shop-web', 'URL']),
    2,
    /variable URL was not added in the cluster.*stack edit shop/s,
  );
  await expect(stack(['rollout undo', '--to', '1', '--restore-all-env']), 0);
  await expect(stack(['env list', 'web']), 0, /MODE=demo/);
});

test('the preview of a further domain does not warn of downtime', async (t) => {
  const { context, deploy } = await stackProject(t);
  const keys = 'ports: ["81:80"], x-photoncloud: { routes: [{ host: shop.example.org }] }';
  assert.match(await deploy(files(1, keys)), /short downtime/);
  const input = { service: 'shop-web', domains: { 'www.example.org': {} }, dryRun: true };
  const printed = JSON.stringify(await collect(changeService(context, input)));
  assert.match(printed, /www\.example\.org/);
  assert.doesNotMatch(printed, /short downtime/);
});

test('after an upgrade from format 3, an edit keeps earlier scaling, unless it changes the replicas', async (t) => {
  for (const [edit, input, replicas] of [
    [['env', 'set', 'shop-worker', 'A'], '1', 5],
    [['env', 'set', 'stack/shop', 'COUNT'], '3', 3],
  ] as const) {
    const { context, deploy, service } = await stackProject(t);
    await deploy(files(1, 'deploy: { replicas: "${COUNT:-2}" }'));
    const scaled = { ...(await service()), replicas: 5 };
    await putAs(context, keyOf('demo', 'service', 'shop-web'), scaled);
    const converted = { uid: convertedUid, services: textsOf([scaled, await service('worker')]) };
    for (const kind of ['deployment-status', 'deployment'] as const) {
      const fields = kind === 'deployment' ? converted : { uid: convertedUid };
      const record = await readRecord(context, kind, ['shop', '1']);
      await putAs(context, keyOf('demo', kind, 'shop', '1'), { ...record, ...fields });
    }

    await expect(run(context, [...edit], { input }), 0);
    await expect(run(context, ['env', 'set', 'shop-worker', 'B'], { input }), 0);
    assert.equal((await service()).replicas, replicas);
  }
});

test('a domain outlasts deployments, does not pause a repository, and goes with domain delete or with the stack', async (t) => {
  const { context, deploy, record, service, stack } = await stackProject(t);
  const domain = (...args: string[]) => run(context, ['domain', ...args]);
  await deploy(files(1, 'expose: [8080, 9090]'));
  await expect(domain('add', 'shop-web', 'https://shop.example.org'), 2, /not a host name/);
  await expect(domain('add', 'shop-web', 'shop.example.org'), 2, /has the ports 8080, 9090/);
  assert.equal((await record())?.overrides, undefined);
  await expect(domain('add', 'shop-web', 'Shop.example.org', '--port', '9090'), 0, /no node has the role ingress/);
  await expect(domain('add', 'shop-web', 'shop.example.org'), 2, /has the domain shop.example.org already/);
  await deploy(files(2, 'expose: [8080, 9090]'));
  const git = { url: 'https://git.example.org/shop.git', ref: 'main', request: 'a' };
  await changeStackRecord(context, 'shop', (stack) => ({ ...stack, source: { git } }));
  await expect(domain('add', 'shop-web', 'www.example.org'), 0);
  assert.deepEqual((await record())?.source, { git });
  await expect(domain('delete', 'shop-web', 'shop.example.org'), 0);
  assert.deepEqual((await service()).routes, [{ host: 'www.example.org', port: 9090 }]);
  assert.deepEqual((await context.ops.listServices({ service: 'shop-web' }))[0]?.urls, ['https://www.example.org']);
  await expect(stack(['rollout history']), 0, /new domain www.example.org +web\n/);
  await expect(stack(['diff']), 0, /\ndomain shop.example.org of shop-web removed\n$/);
  await expect(stack(['delete', '--yes']), 0);
  await deploy(files());
  assert.equal((await service()).routes, undefined);
});

test('a domain beside a protected one is named as open, and one of the files is not removed', async (t) => {
  const { context, deploy } = await stackProject(t);
  await deploy(files(1, 'expose: [8080], x-photoncloud: { routes: [{ host: a.example.org, allow: [10.0.0.0/8] }] }'));
  await expect(
    run(context, ['domain', 'add', 'shop-web', 'b.example.org']),
    0,
    /b.example.org is open to every client/,
  );
  await expect(run(context, ['domain', 'delete', 'shop-web', 'a.example.org']), 2, /was not added in the cluster/);
});

test('a refused domain is not named as open, with and without a stack', async (t) => {
  const { context, deploy } = await stackProject(t);
  await deploy(files(1, 'expose: [8080], x-photoncloud: { routes: [{ host: a.example.org, allow: [10.0.0.0/8] }] }'));
  const routes = [{ host: 'bank.example.org', allow: ['10.0.0.0/8'] }];
  await putAs(context, keyOf('demo', 'service', 'bank'), {
    name: 'bank',
    protocol: 'http',
    ports: { http: 80 },
    routes,
  });
  assert.doesNotMatch(await expect(run(context, ['domain', 'add', 'shop-web', 'bank.example.org']), 2), /is open/);
  assert.doesNotMatch(await expect(run(context, ['domain', 'add', 'bank', 'a.example.org']), 2), /is open/);
  await expect(run(context, ['domain', 'add', 'bank', 'c.example.org']), 0, /c.example.org is open/);
});

test("overrides that a deployer has planted take neither a host name nor a database with an operator's deployment", async (t) => {
  const { context, deploy, file, service, stack } = await stackProject(t);
  await deploy(files());
  await context.ops.createDatabaseServer({ image: 'postgres:17', name: 'main', resources: {} });
  const bank = { name: 'bank', protocol: 'http', ports: { http: 80 }, routes: [{ host: 'bank.example.org' }] };
  await putAs(context, keyOf('demo', 'service', 'bank'), bank);
  for (const planted of [{ routes: bank.routes }, { databases: [{ server: 'main', env: 'URL' }] }]) {
    await changeStackRecord(context, 'shop', (stack) => ({ ...stack, overrides: { 'shop-web': planted } }));
    await expect(stack(['deploy', '-f', file]), 2, /in use outside its stack|has no stack/);
  }
  await putAs(context, keyOf('demo', 'service', 'shop-web'), {
    ...(await service()),
    databases: [{ server: 'main', env: 'URL' }],
  });
  await expect(stack(['deploy', '-f', file]), 2, /has no stack/);
});

test("an added domain and database restrict nothing else in an operator's own files, even after a deletion", async (t) => {
  const { context, deploy, file, stack, write } = await stackProject(t);
  await deploy(files());
  await context.ops.createDatabaseServer({ image: 'postgres:17', name: 'main', resources: {} });
  await collect(context.ops.changeService({ service: 'shop-web', databases: { URL: { server: 'main' } } }));
  await expect(run(context, ['domain', 'add', 'shop-web', 'shop.example.org']), 0);
  const agent =
    '  agent: { image: localhost/agent, cap_add: [NET_ADMIN], networks: [proxy] }\nnetworks: { proxy: { name: proxy } }';
  write({ 'compose.yaml': `${files()['compose.yaml']}\n${agent}` });
  await expect(stack(['deploy', '-f', file, '--allow-host-access']), 0);
  await expect(stack(['delete', '--yes']), 0);
  await expect(stack(['deploy', '-f', file, '--allow-host-access']), 0);
});

test('a database replaces the variable of the files, outlasts deployments, and can be removed', async (t) => {
  const { context, deploy, service, stack } = await stackProject(t);
  await deploy(files());
  await context.ops.createDatabaseServer({ image: 'postgres:17', name: 'main', resources: {} });
  await collect(context.ops.changeService({ service: 'shop-web', databases: { URL: { server: 'main' } } }));
  await deploy(files(2));
  assert.ok((await service()).run?.secrets?.some(({ env }) => env === 'URL'));
  assert.doesNotMatch(await expect(stack(['env list', 'web']), 0), /URL=/);
  await expect(run(context, ['env', 'set', 'shop-web', 'URL'], { input: 'other' }), 2, /comes from the secret/);
  await collect(context.ops.changeService({ service: 'shop-web', databases: { URL: null } }));
  await expect(stack(['env list', 'web']), 0, /URL=none/);
});

test('a later deployment warns of a domain that lacks new access rules, and moves it to the new port', async (t) => {
  const { context, deploy, service } = await stackProject(t);
  await deploy(files(1, 'x-photoncloud: { routes: [{ host: a.example.org, port: 3000 }] }'));
  await expect(run(context, ['domain', 'add', 'shop-web', 'b.example.org']), 0);
  const printed = await deploy(
    files(1, 'x-photoncloud: { routes: [{ host: a.example.org, port: 8080, allow: [10.0.0.0/8] }] }'),
  );
  assert.match(printed, /b.example.org is open to every client/);
  const { extra_ports: extra, ports, routes } = await service();
  assert.deepEqual([ports, extra, routes?.[1]], [{ http: 8080 }, undefined, { host: 'b.example.org' }]);
});

test('an attached database outlasts the deletion of its stack, stops a rename, and can be detached from a deleted service', async (t) => {
  const { context, deploy, file, record, service, stack, write } = await stackProject(t);
  await deploy(files());
  await context.ops.createDatabaseServer({ image: 'postgres:17', name: 'main', resources: {} });
  await expect(run(context, ['env', 'set', 'shop-web', 'URL'], { input: 'external' }), 0);
  await collect(context.ops.changeService({ service: 'shop-web', databases: { URL: { server: 'main' } } }));
  await expect(stack(['delete', '--yes']), 0, /its services get the domains and databases/);
  await deploy(files());
  assert.deepEqual((await service()).databases, [{ server: 'main', env: 'URL' }]);
  write({ 'compose.yaml': files()['compose.yaml'].replace('web:', 'app:') });
  await expect(stack(['deploy', '-f', file]), 2, /shop-app would start without its database/);
  await expect(run(context, ['delete', 'service', 'shop-web']), 0);
  await expect(stack(['deploy', '-f', file]), 0, /The files do not have shop-web, so no service gets its URL/);
  await expect(run(context, ['db', 'detach', 'shop-web', '--env', 'URL']), 0);
  assert.equal((await record())?.overrides, undefined);
});

test('--allow-host-access does not cover a variable that an attached database gives', async (t) => {
  const { context, deploy, file, stack, write } = await stackProject(t);
  await deploy(files());
  await context.ops.createDatabaseServer({ image: 'postgres:17', name: 'db', stack: 'shop', resources: {} });
  await collect(context.ops.changeService({ service: 'shop-web', databases: { NODE_OPTIONS: { server: 'shop-db' } } }));
  write(files(1, 'cap_add: [NET_ADMIN]'));
  await expect(stack(['deploy', '-f', file, '--allow-host-access']), 2, /a deployer may have set/);
});

test("an operator's change of a service creates no database that its record asks for", async (t) => {
  const { context } = await stackProject(t);
  await context.ops.createDatabaseServer({ image: 'postgres:17', name: 'main', resources: {} });
  const planted = {
    name: 'shop-x',
    stack: 'shop',
    protocol: 'http',
    ports: { http: 80 },
    run: { image: 'localhost/x' },
  };
  await putAs(context, keyOf('demo', 'service', 'shop-x'), { ...planted, databases: [{ server: 'main', env: 'URL' }] });
  await expect(run(context, ['domain', 'add', 'shop-x', 'x.example.org']), 2, /asks for a new database/);
});

test('a service without compose files gets each change in its record, and loses it again', async (t) => {
  const { context } = await stackProject(t);
  const record = {
    name: 'api',
    protocol: 'http',
    ports: { http: 80 },
    run: { image: 'localhost/api', env: { MODE: 'demo' } },
  };
  await putAs(context, keyOf('demo', 'service', 'api'), record);
  await context.ops.createDatabaseServer({ image: 'postgres:17', name: 'main', resources: {} });
  await expect(run(context, ['env', 'set', 'api', 'log.level'], { input: 'debug' }), 0, /Every viewer can read/);
  await expect(run(context, ['domain', 'add', 'api', 'api.example.org', '--port', '80']), 0);
  await collect(context.ops.changeService({ service: 'api', databases: { URL: { server: 'main' } } }));
  const changed = await readRecord(context, 'service', ['api']);
  assert.partialDeepStrictEqual(changed, {
    run: { env: { MODE: 'demo', 'log.level': 'debug' }, secrets: [{ env: 'URL' }] },
  });
  assert.deepEqual(changed?.routes, [{ host: 'api.example.org' }]);
  await expect(run(context, ['env', 'unset', 'api', 'OTHER']), 2, /does not have the variable OTHER/);
  const removal = { variables: { 'log.level': null }, domains: { 'api.example.org': null }, databases: { URL: null } };
  await collect(context.ops.changeService({ service: 'api', ...removal }));
  assert.deepEqual(await readRecord(context, 'service', ['api']), record);
});

test('a dry run of a change, an edit, a variable or a rollback shows the change, and writes no record', async (t) => {
  const { context, deploy, record, service } = await stackProject(t);
  await deploy(files());
  await deploy(files(2));
  const { ops } = context;
  const stack = 'shop';
  const dryRun = true;
  const before = [await record(), await service()];
  for (const running of [
    ops.changeService({
      service: 'shop-web',
      variables: { MODE: 'other' },
      domains: { 'shop.example.org': {} },
      dryRun,
    }),
    ops.editStack({ stack, basedOn: 2, file: 'compose.yaml', text: files(3)['compose.yaml'], dryRun }),
    ops.setStackVariables({ stack, setVariables: { SHARED: '2' }, dryRun }),
    ops.rollbackStack({ stack, to: 1, dryRun }),
  ]) {
    const last = (await collect(running)).events.at(-1);
    assert.ok(
      last?.type === 'preview' && last.preview.changes.some(({ action }) => action === 'update'),
      JSON.stringify(last),
    );
  }
  await collect(ops.setStackVariables({ stack: 'new', setVariables: { A: '1' }, dryRun }));
  assert.deepEqual(
    [await record(), await service(), await readRecord(context, 'stack', ['new'])],
    [...before, undefined],
  );
});

test('domain check compares the DNS with the ingress nodes, and reports a private name as a missing one', async (t) => {
  const { context } = await stackProject(t);
  await putAs(context, keyOf('demo', 'node', 'a'), { node_id: 'a', ip: '10.0.0.1', roles: ['ingress'] });
  const check = (found: string[] | undefined, host = 'a.example.org') =>
    run({ ...context, resolveHost: () => Promise.resolve(found) }, ['domain', 'check', host]);
  await expect(check(['10.0.0.1']), 1, /resolves to 10.0.0.1, a private address of an ingress node/);
  await expect(check(['10.0.0.1', '2a00::1']), 1, /resolves to 2a00::1, not to an ingress node/);
  await expect(check(['10.0.0.1', '10.9.9.9']), 1, /but also to another address/);
  await expect(check(undefined), 1, /could not look up/);
  await expect(check(undefined, 'shop.local'), 1, /was not checked/);
  const missing = await expect(check([]), 1, /Add a DNS record that points to 10.0.0.1/);
  assert.equal(
    await expect(check(['10.0.0.2', '172.20.0.1', '100.100.1.1', '127.0.0.1', '169.254.169.254', 'fd00::1']), 1),
    missing,
  );
  await putAs(context, keyOf('demo', 'node', 'b'), { node_id: 'b', ip: '203.0.113.7', roles: ['ingress'] });
  await expect(check(['203.0.113.7']), 0, /resolves to 203.0.113.7\n/);
});

test('a domain that another service has is refused before any write, in a stack and in a record', async (t) => {
  const { context, deploy, record } = await stackProject(t);
  await deploy(files());
  const plain = { protocol: 'http', ports: { http: 80 }, run: { image: 'localhost/app' } };
  await putAs(context, keyOf('demo', 'service', 'bank'), {
    ...plain,
    name: 'bank',
    routes: [{ host: 'bank.example.org' }],
  });
  await putAs(context, keyOf('demo', 'service', 'api'), { ...plain, name: 'api' });
  await expect(run(context, ['domain', 'add', 'shop-web', 'bank.example.org']), 2, /in use/);
  await expect(
    run(context, ['domain', 'add', 'api', 'bank.example.org']),
    2,
    /in use by service\/bank; nothing was written/,
  );
  assert.equal((await record())?.deployment, 1);
});

test('a rollback to a deployment during which a service was stopped starts that service', async (t) => {
  const { context, deploy, service, stack } = await stackProject(t);
  await deploy(files(1, 'deploy: { replicas: 2 }'));
  await expect(stack(['stop']), 0);
  await expect(run(context, ['env', 'set', 'shop-web', 'A'], { input: '1' }), 0);
  await deploy(files(2, 'deploy: { replicas: 2 }'));

  await expect(stack(['rollout undo']), 0, /rolls back to deployment 2/);
  const { replicas, stopped } = await service();
  assert.deepEqual([replicas, stopped], [2, undefined]);
});

test('an edit that deploys an undone variable again says so, even if it keeps other drift', async (t) => {
  const { context, deploy, service, stack } = await stackProject(t);
  const set = (name: string, variable: string) => run(context, ['env', 'set', name, variable], { input: 'new' });
  await deploy(files());
  const before = await service();
  await expect(set('shop-web', 'MODE'), 0);
  await putAs(context, keyOf('demo', 'service', 'shop-web'), { ...before, replicas: 5 });

  assert.doesNotMatch(await expect(set('shop-worker', 'A'), 0), /This replaces/);
  assert.deepEqual((await service()).run, before.run);

  await expect(set('shop-web', 'A'), 0, /This replaces what was changed in shop-web since deployment 3: run.env\n/);
  await expect(stack(['env list', 'web']), 0, /MODE=new/);
  assert.equal((await service()).replicas, 5);
});

/** Records a ready instance of `shop-web` that listens at these ports. */
function putInstance(context: Parameters<typeof putAs>[0], ports: number[]) {
  const instance = { instance_id: 'web-1', service: 'shop-web', node_id: 'a', ip: '10.0.0.1', port: 20_000 };
  const record = { ...instance, state: 'ready', listening_ports: ports };
  return putAs(context, keyOf('demo', 'instance', 'shop-web', 'web-1'), record);
}

test('a domain keeps the revision of a service, and its port is declared with the next image', async (t) => {
  for (const keys of ['', 'expose: [8080]', 'x-photoncloud: { routes: [{ host: a.example.org, port: 9000 }] }']) {
    const { context, deploy, service } = await stackProject(t);
    await deploy(files(1, keys));
    await putInstance(context, [8080, 9000]);
    const revision = revisionOf(await service());

    await expect(
      run(context, ['domain', 'add', 'shop-web', 'b.example.org', '--port', '81']),
      2,
      /listens at 8080, 9000/,
    );
    await expect(run(context, ['domain', 'add', 'shop-web', 'b.example.org', '--port', '8080']), 0);
    await deploy(files(1, keys));
    assert.equal(revisionOf(await service()), revision, keys);
    assert.deepEqual((await service()).routes?.at(-1), { host: 'b.example.org', port: 8080 });

    await deploy(files(2, keys));
    assert.equal(protocolAt(await service(), 8080), 'http');
  }
});

test('a domain without a port gets the only one at which the app listens', async (t) => {
  const { context, deploy, service } = await stackProject(t);
  await deploy(files(1, ''));
  await expect(run(context, ['domain', 'add', 'shop-web', 'a.example.org']), 2, /needs a port.*--port/s);
  await putInstance(context, [3000]);
  await expect(run(context, ['domain', 'add', 'shop-web', 'a.example.org']), 0);
  assert.deepEqual((await service()).routes, [{ host: 'a.example.org', port: 3000 }]);
});

test('a domain for a further port leaves an earlier one at the declared port', async (t) => {
  const { context, deploy, service } = await stackProject(t);
  await deploy(files());
  await expect(run(context, ['domain', 'add', 'shop-web', 'a.example.org']), 0);
  await expect(run(context, ['domain', 'add', 'shop-web', 'b.example.org', '--port', '9000']), 0);
  assert.deepEqual(
    (await service()).routes?.map(({ port }) => port),
    [8080, 9000],
  );
});

test("an operator's domain renews a grant for its own port, and not for one that a deployer has planted", async (t) => {
  const { context, deploy, file, stack } = await stackProject(t);
  const add = (host: string, port: string) => run(context, ['domain', 'add', 'shop-web', host, '--port', port]);
  await deploy(files(1, 'privileged: true'), '--allow-host-access');
  await expect(add('a.example.org', '8080'), 0);
  assert.ok((await readRecord(context, 'grant', ['shop-web']))?.access.includes('port:8080'));

  const routes = [
    { host: 'a.example.org', port: 8080 },
    { host: 'b.example.org', port: 9000 },
  ];
  await changeStackRecord(context, 'shop', (record) => ({ ...record, overrides: { 'shop-web': { routes } } }));
  await expect(add('c.example.org', '8081'), 2, /a route to port 9000/);
  await expect(stack(['deploy', '-f', file]), 2, /needs a grant/);
});
