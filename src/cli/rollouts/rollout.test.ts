import assert from 'node:assert/strict';
import { test } from 'node:test';
import { revisionOf } from '#model/apps/revision.ts';
import type { PhotonError } from '#model/core/errors.ts';
import type { Service, ServiceRevision, ServiceStatus } from '#model/core/generated.ts';
import { reasonFields, reasonOf } from '#model/explain/reasons.ts';
import { keyOf } from '#model/core/keys.ts';
import { validateRecord } from '#model/validation/validate.ts';
import { ctl, type TestContext, testContext } from '#cli/testing/context.ts';
import { stackProject } from '#cli/testing/stack-project.ts';
import { expect, run } from '#cli/testing/users.ts';
import { putAs } from '#ops/testing/context.ts';

const web = (image: string, change: Partial<Service> = {}): Service => ({
  name: 'web',
  ports: { http: 8080 },
  protocol: 'http',
  replicas: 3,
  run: { image },
  ...change,
});
const serviceKey = keyOf('demo', 'service', 'web');

async function recordOf(context: TestContext): Promise<Service> {
  const { kv } = await context.store.get(serviceKey);
  const record = JSON.parse(kv?.value ?? 'null') as Service;
  assert.ok(validateRecord('service', record, { unknownFields: 'refuse' }).ok);
  return record;
}

async function putRevision(
  context: TestContext,
  image: string,
  number: number,
  change: Partial<ServiceRevision> = {},
): Promise<string> {
  const service = web(image);
  const revision = revisionOf(service) ?? '';
  const { run, ports, protocol } = service;
  const record: ServiceRevision = {
    service: 'web',
    revision,
    number,
    created_at: '2026-12-01T00:00:00Z',
    spec: { run: run ?? {}, ports, protocol },
    ...change,
  };
  await putAs(context, keyOf('demo', 'revision', 'web', revision), record);
  return revision;
}

const statusKey = keyOf('demo', 'service-status', 'web');

async function putStatus(
  context: TestContext,
  rollout: ServiceStatus['rollout'],
  change: Partial<ServiceStatus> = {},
): Promise<void> {
  const service = (await context.store.get(serviceKey)).kv;
  const status: ServiceStatus = {
    observed_mod_revision: service?.modRevision ?? 0,
    desired: 3,
    ready: 3,
    updated: 3,
    blocked: [],
    conditions: [],
    ...(rollout && { rollout, revision: rollout.revision }),
    ...change,
  };
  await putAs(context, statusKey, status);
}

test('pause and resume change one field of the service, and report if there is nothing to change', async () => {
  const context = testContext();
  await putAs(context, serviceKey, web('app:1', { update: { max_surge: 2 }, drain_s: 7 }));
  assert.equal(await ctl(context, 'rollout', 'pause', 'web'), 0);
  assert.deepEqual(await recordOf(context), web('app:1', { update: { max_surge: 2, paused: true }, drain_s: 7 }));
  assert.equal(await ctl(context, 'rollout', 'pause', 'web'), 0);
  assert.equal(await ctl(context, 'rollout', 'resume', 'web'), 0);
  assert.deepEqual(await recordOf(context), web('app:1', { update: { max_surge: 2 }, drain_s: 7 }));
  assert.equal(await ctl(context, 'rollout', 'resume', 'web'), 0);
  assert.equal(
    context.printed.out,
    'service/web paused\nservice/web is paused already\nservice/web resumed\nservice/web is not paused\n',
  );
});

test('restart raises the counter by one each time, and the spec stays unchanged', async () => {
  const context = testContext();
  await putAs(context, serviceKey, web('app:1'));
  for (let times = 1; times <= 2; times++) {
    assert.equal(await ctl(context, 'rollout', 'restart', 'web'), 0);
    assert.deepEqual(await recordOf(context), web('app:1', { restart: times }));
  }
});

test('for a paused service restart is refused, and undo reports that the pause ends', async () => {
  const context = testContext();
  await putRevision(context, 'app:1', 1);
  await putAs(context, serviceKey, web('app:2', { update: { paused: true } }));
  await assert.rejects(ctl(context, 'rollout', 'restart', 'web'), (thrown: PhotonError) => {
    assert.match(thrown.explain(), /is paused.*photoncloud-ctl rollout resume web/);
    return thrown.exitCode === 4;
  });
  assert.deepEqual(await recordOf(context), web('app:2', { update: { paused: true } }));
  await ctl(context, 'rollout', 'undo', 'web');
  assert.match(context.printed.out, /rolls back to revision 1 .*; the paused rollout continues\n/);
});

test('undo returns to the revision before the current rollout, or else to the newest that did not fail', async () => {
  const context = testContext();
  await putRevision(context, 'app:1', 1);
  await putRevision(context, 'app:2', 2);
  await putRevision(context, 'app:3', 3, { failed: true });
  const current = await putRevision(context, 'app:4', 4);
  await putAs(context, serviceKey, web('app:4', { update: { paused: true }, drain_s: 9 }));
  await putStatus(context, { state: 'complete', revision: current, since: '2026-12-01T00:00:00Z' });
  assert.equal(await ctl(context, 'rollout', 'undo', 'web'), 0);
  assert.deepEqual(await recordOf(context), web('app:2', { drain_s: 9 }));
  assert.match(context.printed.out, /rolls back to revision 2 \([0-9a-f]{16}\), app:2/);
  await putAs(context, serviceKey, web('app:4'));
  const from_revision = revisionOf(web('app:1')) ?? '';
  await putStatus(context, { state: 'progressing', revision: current, from_revision, since: '2026-12-01T00:00:00Z' });
  assert.equal(await ctl(context, 'rollout', 'undo', 'web'), 0);
  assert.deepEqual(await recordOf(context), web('app:1'));
});

test('undo restores the health check if a command belongs to either revision, and keeps the current one otherwise', async () => {
  const context = testContext();
  const command = { command: ['/check'] };
  const { run = {}, ports, protocol } = web('app:1');
  await putRevision(context, 'app:1', 1, { spec: { run, ports, protocol, health: { path: '/old' } } });
  for (const [current, restored] of [
    [
      { ...command, restart_after_s: 9 },
      { path: '/old', restart_after_s: 9 },
    ],
    [{ path: '/new' }, { path: '/new' }],
  ]) {
    await putAs(context, serviceKey, web('app:2', current && { health: current }));
    await ctl(context, 'rollout', 'undo', 'web');
    assert.deepEqual((await recordOf(context)).health, restored);
  }
});

test('undo removes the extra ports that the revision did not have', async () => {
  const context = testContext();
  const first = await putRevision(context, 'app:1', 1);
  await putAs(context, serviceKey, web('app:2', { extra_ports: [{ port: 9443, protocol: 'http' }] }));
  assert.equal(await ctl(context, 'rollout', 'undo', 'web'), 0);
  assert.equal(revisionOf(await recordOf(context)), first);
  const routes = [{ host: 'a.example', port: 9443 }];
  await putAs(context, serviceKey, web('app:2', { extra_ports: [{ port: 9443, protocol: 'http' }], routes }));
  await assert.rejects(ctl(context, 'rollout', 'undo', 'web'), /revision 1: it has no HTTP port for a\.example/);
});

test('undo to a revision from before domain add keeps the domain at its port', async (t) => {
  const { context, deploy, service } = await stackProject(t);
  await deploy({ 'compose.yaml': 'services: { web: { image: localhost/web, expose: [80] } }' });
  const first = await service();
  const { ports, protocol, run: firstRun } = first;
  const revision = revisionOf(first) ?? '';
  const spec = { run: firstRun, ports, protocol };
  const record = { service: 'shop-web', revision, number: 1, created_at: '2026-12-01T00:00:00Z', spec };
  await putAs(context, keyOf('demo', 'revision', 'shop-web', revision), record);
  await expect(run(context, ['domain', 'add', 'shop-web', 'shop.example']), 0);
  await deploy({ 'compose.yaml': 'services: { web: { image: localhost/web:2, expose: [80] } }' });
  assert.deepEqual((await service()).routes, [{ host: 'shop.example' }]);

  await expect(run(context, ['rollout', 'undo', 'shop-web', '--to-revision', '1']), 0);
  assert.equal(revisionOf(await service()), revision);
  assert.deepEqual((await service()).routes, [{ host: 'shop.example', port: 80 }]);
});

test('undo accepts a revision by number, id or unique prefix, and restores its resources and restart counter', async () => {
  const context = testContext();
  const spec = {
    run: { image: 'app:1' },
    ports: { http: 81 },
    protocol: 'http' as const,
    resources: { memory_bytes: 2 ** 26 },
    restart: 3,
  };
  const first = await putRevision(context, 'app:1', 1, { spec });
  await putRevision(context, 'app:2', 2);
  for (const requested of ['1', first, first.slice(0, 6)]) {
    await putAs(context, serviceKey, web('app:2', { resources: { cpu_millicores: 100 } }));
    assert.equal(await ctl(context, 'rollout', 'undo', 'web', '--to', requested), 0);
    assert.deepEqual(await recordOf(context), { ...web('app:1'), ...spec });
  }
  assert.doesNotMatch(context.printed.out, /failed/);
  await putRevision(context, 'app:5', 5, { failed: true });
  assert.equal(await ctl(context, 'rollout', 'undo', 'web', '--to', '5'), 0);
  assert.match(context.printed.out, /rolls back to revision 5 .*; its last rollout failed, and is tried again/);
  // Digits mean the number of a revision, even if an id begins with them.
  await putRevision(context, 'app:3', 3, { revision: '4'.repeat(16) });
  for (const requested of ['7', '4', '4444444', first.slice(0, 5)]) {
    await assert.rejects(ctl(context, 'rollout', 'undo', 'web', '--to', requested), (thrown: PhotonError) => {
      assert.equal(thrown.exitCode, 2);
      assert.match(thrown.explain(), new RegExp(`has no revision "${requested}".*1 \\([0-9a-f]{16}\\)`, 's'));
      return true;
    });
  }
});

test('a record that is missing, broken or without rollouts is refused with the fix, and nothing is written', async () => {
  const context = testContext();
  await putAs(context, serviceKey, { name: 'web', ports: { http: 80 }, protocol: 'http' });
  await assert.rejects(ctl(context, 'rollout', 'restart', 'web'), { code: 'unsupported', exitCode: 2 });
  await putAs(context, serviceKey, { name: 'web', kind: 'job', ports: {}, protocol: 'tcp', run: { image: 'job:1' } });
  await assert.rejects(ctl(context, 'rollout', 'pause', 'web'), { code: 'unsupported' });
  await assert.rejects(ctl(context, 'rollout', 'pause', 'wob'), (thrown: PhotonError) =>
    /did you mean web/.test(thrown.explain()),
  );
  await putAs(context, serviceKey, '{"replicas": "many"}');
  await assert.rejects(ctl(context, 'rollout', 'pause', 'web'), (thrown: PhotonError) =>
    /photoncloud-ctl edit service web/.test(thrown.explain()),
  );
  assert.equal((await context.store.get(serviceKey)).kv?.value, '{"replicas": "many"}');
  await putAs(context, serviceKey, web('app:1'));
  await assert.rejects(ctl(context, 'rollout', 'undo', 'web'), { code: 'not_found' });
});

test('status shows what keeps instances from being ready; history shows the running revision after a rollback', async () => {
  const context = testContext();
  const previous = await putRevision(context, 'app:1', 1);
  const revision = await putRevision(context, 'app:2', 2, { failed: true });
  await putAs(context, serviceKey, web('app:2'));
  const rollout = { revision, from_revision: previous, since: '2026-12-01T00:00:00Z' };
  await putStatus(context, { ...rollout, state: 'progressing' }, { updated: 0 });
  const reasonParts = reasonFields(reasonOf('image_missing', { problem: 'no such image app:2' }));
  const stuck = { service: 'web', node_id: 'n', ip: '10.0.0.1', port: 1, state: 'starting', ...reasonParts };
  for (const id of ['web-0', 'web-1'])
    await putAs(context, keyOf('demo', 'instance', 'web', id), { ...stuck, instance_id: id });
  await ctl(context, 'rollout', 'status', 'web');
  assert.match(context.printed.out, /progressing.*image_missing: no such image app:2/);
  await ctl(context, 'status');
  assert.match(
    context.printed.out,
    /Needs attention:\n.*no_meta.*\n.*\n.*no_leader.*\n.*\n {2}service\/web: image_missing: web-0 and 1 more: no such image app:2\n {4}do: push the image/,
  );
  await putStatus(context, { ...rollout, state: 'rolled_back' });
  context.printed.out = '';
  await ctl(context, 'rollout', 'history', 'web');
  assert.match(context.printed.out, new RegExp(`2 +${revision} .*failed\n1 +${previous} .*current\n`));
});

test('status shows why a rollout waits, and ends with 1 if it failed; history marks current and failed revisions', async () => {
  const context = testContext();
  const previous = await putRevision(context, 'app:1', 1, { failed: true });
  const current = await putRevision(context, 'app:2', 2);
  await putAs(context, serviceKey, web('app:2'));
  const rollout = {
    state: 'failed' as const,
    revision: current,
    from_revision: previous,
    since: '2026-12-01T00:00:00Z',
    message: 'too late',
  };
  await putStatus(context, rollout, { ready: 2, updated: 0 });
  assert.equal(await ctl(context, 'rollout', 'status', 'web'), 1);
  assert.match(context.printed.out, new RegExp(`web +failed +${previous} → ${current} +2/3 +0 .*too late`));
  const blocked = [{ reason: 'rollout_paused', message: 'no replacement', since: '2026-12-01T00:00:00Z' }];
  await putStatus(context, { state: 'paused', revision: current, since: '2026-12-01T00:00:00Z' }, { blocked });
  assert.equal(await ctl(context, 'rollout', 'status', 'web'), 0);
  assert.match(context.printed.out, /paused.*no replacement/);
  context.printed.out = '';
  assert.equal(await ctl(context, 'rollout', 'history', 'web'), 0);
  assert.match(context.printed.out, new RegExp(`2 +${current} +app:2.*current\n1 +${previous} +app:1.*failed\n`));
  const data = testContext({ output: 'json' });
  await putRevision(data, 'app:2', 2);
  await putAs(data, serviceKey, web('app:2'));
  await ctl(data, 'rollout', 'history', 'web');
  const [entry] = JSON.parse(data.printed.out) as { number: number; current: boolean; spec: object }[];
  assert.deepEqual([entry?.number, entry?.current], [2, true]);
});
