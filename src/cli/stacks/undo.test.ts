// `rollout undo` for the services of a stack, with a real vault in a simulated store.
import assert from 'node:assert/strict';
import { type TestContext as Test, test } from 'node:test';
import { expect, run } from '#cli/testing/people.ts';
import { stackProject } from '#cli/testing/stack-project.ts';
import { revisionOf } from '#model/apps/revision.ts';
import { keyOf } from '#model/core/keys.ts';
import { changeStackRecord } from '#ops/stacks/record.ts';
import { readRecords } from '#ops/store/read.ts';
import { collect, putAs } from '#ops/testing/context.ts';
import { revisionSpecOf } from '#plan/apps/rollouts/spec.ts';

const files = (web = 1, worker = 1) => ({
  'compose.yaml': `services:
  web: { image: "localhost/web:${web}", environment: { MODE: demo, URL: none, LEVEL: "\${LEVEL:-low}" }, x-photoncloud: { routes: [{ host: a.test, port: 80 }] } }
  worker: { image: "localhost/worker:${worker}", environment: { LEVEL: "\${LEVEL:-low}" } }`,
});

/** Returns the deployed stack. `ctl` runs a command, and then records the revision of `shop-web` as a controller does. */
async function deployed(t: Test) {
  const project = await stackProject(t);
  const { context, service } = project;
  async function recorded<T>(change: Promise<T>): Promise<T> {
    const result = await change;
    const [record, known] = [await service(), await readRecords(context, 'revision', ['shop-web'])];
    const revision = revisionOf(record) ?? '';
    const fields = { service: 'shop-web', revision, number: known.length + 1, created_at: '2026-12-01T00:00:00Z' };
    if (!known.some((one) => one.revision === revision))
      await putAs(context, keyOf('demo', 'revision', 'shop-web', revision), { ...fields, spec: revisionSpecOf(record) });
    return result;
  }
  await recorded(project.deploy(files()));
  const ctl = (line: string, input = '', code = 0) => recorded(expect(run(context, line.split(' '), { input }), code));
  return { ...project, ctl, recorded };
}

test('after the undo of an environment variable, the next change does not bring it back, and the scale stays', async (t) => {
  const { ctl, service } = await deployed(t);
  await ctl('env set shop-web URL', 'good');
  const good = revisionOf(await service());
  await ctl('env set shop-web URL', 'bad');
  await ctl('env set shop-web MODE', 'bad');
  await ctl('env set shop-worker OTHER', 'stays');
  await ctl('scale shop-web=3 shop-worker=2');
  assert.match(await ctl('rollout undo shop-web --to-revision 2'), /URL changed\n +the stack shop restores shop-web:MODE, shop-web:URL\n/);
  assert.deepEqual([revisionOf(await service()), (await service()).replicas, (await service('worker')).replicas], [good, 3, 2]);
  assert.match(await ctl('stack history shop'), /\n6 .* rollback of shop-web, which restored .* web\n/);
  await ctl('domain add shop-web shop.example.org');
  assert.equal(revisionOf(await service()), good);
  assert.match(await ctl('stack env shop'), /MODE=demo\nURL=good\n.*OTHER=stays/s);
});

test('the undo of files keeps a later domain, and pauses a repository only for files', async (t) => {
  const { context, ctl, deploy, record, recorded, service } = await deployed(t);
  await recorded(deploy(files(2)));
  await ctl('domain add shop-web shop.example.org');
  const git = { url: 'https://git.example.org/shop.git', ref: 'main', request: 'a' };
  await changeStackRecord(context, 'shop', (one) => ({ ...one, source: { git } }));
  await ctl('env set shop-web MODE', 'bad');
  await ctl('rollout undo shop-web');
  assert.deepEqual([(await record())?.source, Object.keys((await record())?.revisions ?? {})], [{ git }, ['shop-web', 'shop-worker']]);
  assert.match(await ctl('rollout undo shop-web --to-revision 1'), /restores the files of deployment 1\n.*stack resume shop/s);
  await ctl('env set shop-web OTHER', '1');
  assert.partialDeepStrictEqual(await service(), {
    run: { image: 'localhost/web:1' },
    routes: [{ host: 'a.test' }, { host: 'shop.example.org' }],
  });
  assert.equal((await record())?.source?.git?.paused?.cause, 'rollback');
});

test('an undo that would change another service needs a scope', async (t) => {
  const { ctl, record } = await deployed(t);
  await ctl('stack set-env shop LEVEL', 'bad');
  assert.match(
    await ctl('rollout undo shop-web', '', 2),
    /has also changed shop-worker; nothing was written.*--scope stack.*--scope service/s,
  );
  assert.match(await ctl('rollout undo shop-web --scope service'), /the next deployment of the stack shop undoes this rollback/);
  assert.equal((await record())?.deployments?.length, 2);
  assert.match(await ctl('rollout undo shop-web --to-revision 1 --scope stack'), /also rolls back shop-worker/);
  assert.equal((await record())?.variables, undefined);
  assert.doesNotMatch(await ctl('stack env shop'), /bad/);
});

test('the undo of an attached database detaches it, and restores the environment variable that it replaced', async (t) => {
  const { context, ctl, record, recorded, service } = await deployed(t);
  await ctl('env set shop-web URL', 'external');
  await context.ops.createDatabaseServer({ image: 'postgres:17', name: 'main', resources: {} });
  await recorded(collect(context.ops.changeService({ service: 'shop-web', databases: { URL: { server: 'main' } } })));
  await ctl('rollout undo shop-web');
  assert.deepEqual([(await record())?.overrides, (await service()).databases, (await service()).after], [undefined, undefined, undefined]);
  await ctl('env set shop-web OTHER', '1');
  assert.match(await ctl('stack env shop web'), /URL=external/);
});

test('the undo of a change outside the stack leaves an earlier edit alone, and one to such a change says that it does not last', async (t) => {
  const { context, ctl, deploy, record, recorded, service } = await deployed(t);
  await recorded(deploy(files(2)));
  const edited = await service();
  await recorded(putAs(context, keyOf('demo', 'service', 'shop-web'), { ...edited, run: { ...edited.run, command: ['bad'] } }));
  assert.doesNotMatch(await ctl('rollout undo shop-web'), /stack/);
  assert.deepEqual([await service(), (await record())?.deployments?.length], [edited, 2]);
  assert.match(await ctl('rollout undo shop-web --to-revision 3'), /the next deployment of the stack shop undoes this rollback/);
  await ctl('env set shop-web MODE', 'bad');
  assert.match(await ctl('rollout undo shop-web --to-revision 3'), /restores shop-web:MODE\n.*settings that are not from its stack/);
  assert.deepEqual((await service()).run?.command, ['bad']);
});

test('after an automatic rollback, a change names the failed revision, and an undo removes it from the stack', async (t) => {
  const { context, ctl, service } = await deployed(t);
  const good = revisionOf(await service());
  await ctl('env set shop-web MODE', 'bad');
  const rollout = { state: 'rolled_back', revision: revisionOf(await service()), from_revision: good, since: '2026-12-01T00:00:00Z' };
  const status = { observed_mod_revision: 1, desired: 1, ready: 1, updated: 0, blocked: [], conditions: [], rollout };
  await putAs(context, keyOf('demo', 'service-status', 'shop-web'), status);
  assert.match(await ctl('domain add shop-web shop.example.org'), /builds on that revision; .*rollout undo shop-web/);
  await ctl('rollout undo shop-web');
  await ctl('env set shop-web OTHER', '1');
  assert.match(await ctl('stack env shop web'), /MODE=demo/);
});

test('on request, a preview and the revisions have the values of environment variables, but no password', async (t) => {
  const { context, ctl, recorded } = await deployed(t);
  const variables = { MODE: 'live', URL: 'postgres://app:hunter2@db/app', API_TOKEN: 'hunter2' };
  const [service, showValues] = ['shop-web', true];
  const { events } = await collect(context.ops.changeService({ service, variables, dryRun: true, showValues }));
  await recorded(collect(context.ops.changeService({ service, variables })));
  for (const shown of [events, await context.ops.compareRevisions({ service, showValues })].map((one) => JSON.stringify(one))) {
    assert.match(shown, /"\$.run.env.MODE","before":"demo","after":"live".*app:\(hidden\)@db/);
    assert.doesNotMatch(shown, /hunter2/);
  }
  assert.match(JSON.stringify(await collect(context.ops.diffUndo({ service, showValues }))), /"before":"live","after":"demo"/);
  assert.doesNotMatch(JSON.stringify(await context.ops.compareRevisions({ service })), /live/);
  assert.match(await ctl('stack env shop web'), /MODE=live/);
});

test('the undo to a revision with host access needs the grant that its preview has shown, with or without the stack', async (t) => {
  for (const scope of ['stack', 'service'] as const) {
    const { context, ctl, deploy, recorded, service } = await deployed(t);
    const withAccess = files()['compose.yaml'].replace('environment:', 'pid: host, environment:');
    await recorded(deploy({ 'compose.yaml': withAccess }, '--allow-host-access'));
    await deploy(files());
    await run(context, ['grant', 'revoke', 'shop-web', '--yes']);
    assert.match(await ctl(`rollout undo shop-web --to-revision 2 --scope ${scope}`, '', 2), /--allow-host-access/);
    const input = { service: 'shop-web', toRevision: '2', scope };
    const confirmed = (await collect(context.ops.diffUndo(input))).result.host_access.map(({ id }) => id);
    assert.equal((await context.ops.undoRollout({ ...input, confirmed })).grant, 'created');
    assert.equal((await service()).run?.pid, 'host');
  }
});
