import assert from 'node:assert/strict';
import type { ComposeBundle } from '#compose/bundle.ts';
import { keyOf } from '#model/core/keys.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { collect, putAs, settle } from '#ops/testing/context.ts';
import { noDirectories } from '#ops/testing/directories.ts';
import type { Tour } from '#ops/testing/tour.ts';

const bundleOf = (text: string): ComposeBundle => ({
  names: ['compose.yaml'],
  directory: '/shop',
  env_files: [],
  profiles: [],
  variables: { TAG: '1' },
  files: { '/shop/compose.yaml': { kind: 'file', text } },
});

export const tour: Tour = async (ops, cluster) => {
  const context = { ...cluster, directories: noDirectories, openAgents: new MemoryAgents().openAgents };
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'prod',
    created_at: '2026-12-01T00:00:00Z',
  });
  const stack = 'shop';
  const bundle = bundleOf('services: { db: { image: "db:${TAG}" } }');
  assert.deepEqual((await collect(ops.convertBundle(context, { bundle }))).result[0]?.['run'], {
    image: 'db:1',
    image_volumes: 'shop_db',
    restart_policy: 'on-failure',
  });
  const refused = bundleOf('services: { db: { image: db, runtime: other } }');
  await assert.rejects(collect(ops.deployStack(context, { stack, bundle: refused })), { code: 'invalid_record' });
  assert.equal((await collect(ops.diffStack(context, { stack, bundle }))).result.changes[0]?.action, 'create');

  const { result: deployed } = await collect(ops.deployStack(context, { stack, bundle }));
  assert.deepEqual(
    deployed.map(({ action, id }) => [id, action]),
    [['shop/1', 'created']],
  );
  const destination = await ops.findTunnelDestination(context, { subject: 'shop-db', ports: [{ local: 5432 }] });
  assert.deepEqual(destination, { service: 'shop-db', same_ports: true });
  const waited = await settle(context, collect(ops.waitDeployed(context, { deployed, timeoutMs: 1000 })));
  assert.deepEqual([waited.result.outcome, waited.result.pending], ['timed_out', { about: 'shop-db' }]);
  assert.deepEqual(await ops.listStacks(context), [{ stack, ready: 0, services: 1, state: 'waiting' }]);
  assert.deepEqual(
    (await ops.listServices(context, { stack })).map((service) => [service.service, service.stack, service.state]),
    [['shop-db', stack, 'waiting']],
  );
  assert.deepEqual(
    [await ops.listServices(context, { stack: 'other' }), await ops.listServices(context, { service: 'shop' })],
    [[], []],
  );
  assert.deepEqual(await ops.summarizeApps(context, { stack: 'other' }), []);
  assert.partialDeepStrictEqual(await ops.summarizeApps(context, {}), [
    { kind: 'stack', name: stack, deployment: { state: 'succeeded' }, backup: { state: 'no_data' } },
  ]);
  assert.equal((await collect(ops.stackStatus(context, { stack }))).result[0]?.image, 'db:1');
  assert.deepEqual((await collect(ops.stackVariables(context, { stack }))).result, [
    { service: 'shop-db', variables: {} },
  ]);
  const { file, number, text = '' } = await ops.readStackFile(context, { stack });
  await collect(ops.editStack(context, { stack, basedOn: number, file, text: text.replace('db:$', 'other:$') }));
  const { variables } = await ops.parseVariables(context, { text: 'TAG=2' });
  await collect(ops.setStackVariables(context, { stack, setVariables: variables }));
  assert.deepEqual((await ops.readStackVariables(context, { stack })).values, { TAG: '2' });
  assert.equal((await ops.compareDeployments(context, { stack, from: 1 })).changes[0]?.name, file);
  assert.equal((await ops.exportStack(context, { stack })).files.length, 2);
  const { result: rolledBack } = await collect(ops.rollbackStack(context, { stack, to: 1 }));
  assert.equal(rolledBack[0]?.id, 'shop/4');
  assert.equal((await ops.stackHistory(context, { stack })).length, 4);
  assert.deepEqual(await ops.listRollbackBackups(context, { stack }), []);
  const names = ['TZ'];
  await ops.setDefaults(context, { values: { TZ: 'UTC' } });
  assert.deepEqual((await ops.readDefaults(context, { names })).values, { TZ: 'UTC' });
  await ops.shareDefaults(context, { stack, names });
  assert.deepEqual((await ops.listDefaults(context)).outdated, [stack]);
  await collect(ops.deployDefaults(context, { stack }));
  await ops.unshareDefaults(context, { stack, names });
  await ops.deleteDefaults(context, { names });
  await collect(
    ops.changeService(context, { service: 'shop-db', domains: { 'db.example.org': { port: 80 } }, dryRun: true }),
  );
  await assert.rejects(collect(ops.setTraefikRoutes(context, { stack })), /no label becomes a route/);
  await collect(ops.setTraefikRoutes(context, { stack, off: true }));
  await collect(ops.setBackupSchedule(context, { stack, schedule: '@hourly' }));
  assert.deepEqual((await ops.readBackupSchedule(context, { stack })).overrides, { schedule: '@hourly' });
  const resolveHost = () => Promise.resolve([]);
  assert.equal((await ops.checkDomain({ ...context, resolveHost }, { host: 'db.example.org' })).state, 'unknown');
  await settle(context, collect(ops.waitDeployed(context, { deployed: rolledBack, timeoutMs: 1000 })));
  const { result: redeployed } = await collect(ops.redeployStack(context, { stack }));
  await settle(context, collect(ops.waitDeployed(context, { deployed: redeployed, timeoutMs: 1000 })));
  assert.equal((await ops.stackHistory(context, { stack }))[0]?.description, 'redeployment');
  assert.equal((await collect(ops.selectServices(context, { stack }))).result[0]?.restart, 1);
  assert.equal((await collect(ops.cloneStack(context, { stack, name: 'copy' }))).result[0]?.id, 'copy/1');
  await settle(context, collect(ops.deleteStack(context, { stack: 'copy', confirm: true })));
  await collect(ops.stopStack(context, { stack }));
  await assert.rejects(collect(ops.redeployStack(context, { stack })), /none of its services runs/);
  assert.equal((await collect(ops.deleteStack(context, { stack, confirm: true }))).result[0]?.action, 'deleted');
  assert.deepEqual(await ops.listStacks(context), []);

  const takeover = {
    stack,
    node_id: 'a',
    project: stack,
    containers: [],
    services: {},
    timeout_s: 300,
    since: '2026-12-01T00:00:00Z',
  };
  await putAs(context, keyOf('demo', 'takeover', stack), { ...takeover, phase: 'starting' });
  assert.equal((await ops.handBackStack(context, { stack })).changed, true);
  await putAs(context, keyOf('demo', 'takeover', stack), { ...takeover, phase: 'returned', failed_service: 'shop-db' });
  const { result } = await settle(context, collect(ops.followActivity(context, { kind: 'takeover', name: stack })));
  assert.deepEqual([result.outcome, result.unfinished], ['failed', ['shop-db']]);
};
