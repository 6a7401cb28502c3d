// `rollout undo` for the services of a stack, with a real vault in a simulated store.
import assert from 'node:assert/strict';
import { type TestContext as Test, test } from 'node:test';
import { expect, run } from '#cli/testing/people.ts';
import { stackProject } from '#cli/testing/stack-project.ts';
import { revisionOf } from '#model/apps/revision.ts';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { deploymentSecretName } from '#model/secrets/secrets.ts';
import { changeStackRecord } from '#ops/stacks/record.ts';
import { diffUndo } from '#ops/stacks/undo.ts';
import { readRecords } from '#ops/store/read.ts';
import { collect, putAs } from '#ops/testing/context.ts';
import { memorySecrets } from '#ops/testing/secrets.ts';
import { withPromotion } from '#plan/apps/rollouts/requested-revision.ts';
import { revisionSpecOf } from '#plan/apps/rollouts/spec.ts';

const files = (web = 1, worker = 1) => ({
  'compose.yaml': `services:
  web: { image: "localhost/web:${web}", environment: { MODE: demo, URL: none, LEVEL: "\${LEVEL:-low}" }, x-photoncloud: { routes: [{ host: a.test, port: 80 }] } }
  worker: { image: "localhost/worker:${worker}", environment: { LEVEL: "\${LEVEL:-low}" } }`,
});

/** Returns the files with a text replaced. */
const edited = (web: number, from: string | RegExp, to: string) => ({
  'compose.yaml': files(web)['compose.yaml'].replace(from, to),
});

/**
 * Returns the deployed stack. `ctl` runs a command, and then records the revision of `shop-web` as a controller does.
 */
async function deployed(t: Test, first = files(), env: Record<string, string> = {}) {
  const project = await stackProject(t);
  const { context, service } = project;
  const registry = { digit: '1' };
  context.openSecrets = memorySecrets(context, (image) => ({
    digest: `${image.split(':')[0]}@sha256:${registry.digit.repeat(64)}`,
  }));
  async function recorded<T>(change: Promise<T>): Promise<T> {
    const result = await change;
    const [record, known] = [await service(), await readRecords(context, 'revision', ['shop-web'])];
    const revision = revisionOf(record) ?? '';
    const fields = { service: 'shop-web', revision, number: known.length + 1, created_at: '2026-12-01T00:00:00Z' };
    if (!known.some((one) => one.revision === revision))
      await putAs(context, keyOf('demo', 'revision', 'shop-web', revision), {
        ...fields,
        spec: revisionSpecOf(record),
      });
    return result;
  }
  project.write(first);
  await recorded(expect(project.stack(['deploy', '-f', project.file], { env }), 0));
  const ctl = (line: string, input = '', code = 0) => recorded(expect(run(context, line.split(' '), { input }), code));
  return { ...project, ctl, recorded, registry };
}

test('after the undo of an environment variable, the next change does not bring it back, and the scale stays', async (t) => {
  const { ctl, service } = await deployed(t);
  await ctl('env set shop-web URL', 'good');
  const good = revisionOf(await service());
  await ctl('env set shop-web URL', 'bad');
  await ctl('env set shop-web MODE', 'bad');
  await ctl('env set shop-worker OTHER', 'stays');
  await ctl('scale shop-web=3 shop-worker=2');
  assert.match(
    await ctl('rollout undo shop-web --to-revision 2'),
    /URL changed\n +the stack shop restores shop-web:MODE, shop-web:URL\n/,
  );
  assert.deepEqual(
    [revisionOf(await service()), (await service()).replicas, (await service('worker')).replicas],
    [good, 3, 2],
  );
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
  assert.deepEqual(
    [(await record())?.source, Object.keys((await record())?.revisions ?? {})],
    [{ git }, ['shop-web', 'shop-worker']],
  );
  assert.match(
    await ctl('rollout undo shop-web --to-revision 1'),
    /restores the files of deployment 1\n.*stack resume shop/s,
  );
  await ctl('env set shop-web OTHER', '1');
  assert.partialDeepStrictEqual(await service(), {
    run: { image: 'localhost/web:1' },
    routes: [{ host: 'a.test' }, { host: 'shop.example.org' }],
  });
  assert.equal((await record())?.source?.git?.paused?.cause, 'rollback');
});

test("a variable that an operator's undo restores counts as a deployer's only if one has changed the stack", async (t) => {
  for (const hasDeployer of [false, true]) {
    const { context, ctl, deploy, service } = await deployed(t);
    await ctl('stack set-env shop LEVEL', 'good');
    await ctl('stack set-env shop LEVEL', 'bad');
    await ctl('rollout undo shop-web --scope stack');
    if (hasDeployer) await changeStackRecord(context, 'shop', (stack) => ({ ...stack, by_deployer: true }));
    await deploy(files(2));
    assert.equal((await service()).run?.by_deployer === true, hasDeployer);
  }
});

test('an undo that would change another service needs a scope', async (t) => {
  const { ctl, record } = await deployed(t);
  await ctl('stack set-env shop LEVEL', 'bad');
  assert.match(
    await ctl('rollout undo shop-web', '', 2),
    /service\/shop-worker: variable LEVEL changed; nothing was written.*--scope stack.*--scope service/s,
  );
  assert.match(
    await ctl('rollout undo shop-web --scope service'),
    /the next deployment of the stack shop undoes this rollback/,
  );
  assert.equal((await record())?.deployments?.length, 2);
  assert.match(
    await ctl('rollout undo shop-web --to-revision 1 --scope stack'),
    /also changes service\/shop-worker: variable LEVEL changed/,
  );
  assert.equal((await record())?.variables, undefined);
  assert.doesNotMatch(await ctl('stack env shop'), /bad/);
});

test('the undo of an attached database detaches it, and restores the environment variable that it replaced', async (t) => {
  const { context, ctl, record, recorded, service } = await deployed(t);
  await ctl('env set shop-web URL', 'external');
  await context.ops.createDatabaseServer({ image: 'postgres:17', name: 'main', resources: {} });
  await recorded(collect(context.ops.changeService({ service: 'shop-web', databases: { URL: { server: 'main' } } })));
  assert.match(await ctl('rollout undo shop-web', '', 2), /policy\/\S+: deleted/);
  assert.match(await ctl('rollout undo shop-web --scope stack'), /also changes policy\/\S+: deleted/);
  assert.deepEqual(
    [(await record())?.overrides, (await service()).databases, (await service()).after],
    [undefined, undefined, undefined],
  );
  await ctl('env set shop-web OTHER', '1');
  assert.match(await ctl('stack env shop web'), /URL=external/);
});

test('the undo of a change outside the stack leaves an earlier edit alone, and one to such a change says that it does not last', async (t) => {
  const { context, ctl, deploy, record, recorded, service } = await deployed(t);
  await recorded(deploy(files(2)));
  const second = await service();
  await recorded(
    putAs(context, keyOf('demo', 'service', 'shop-web'), { ...second, run: { ...second.run, command: ['bad'] } }),
  );
  assert.doesNotMatch(await ctl('rollout undo shop-web'), /stack/);
  assert.deepEqual([await service(), (await record())?.deployments?.length], [second, 2]);
  assert.match(
    await ctl('rollout undo shop-web --to-revision 3'),
    /the next deployment of the stack shop undoes this rollback/,
  );
  await ctl('env set shop-web MODE', 'bad');
  assert.match(
    await ctl('rollout undo shop-web --to-revision 3'),
    /restores shop-web:MODE\n.*settings that are not from its stack/,
  );
  assert.deepEqual((await service()).run?.command, ['bad']);
});

test('after an automatic rollback, a change names the failed revision, and an undo removes it from the stack', async (t) => {
  const { context, ctl, service } = await deployed(t);
  const good = revisionOf(await service());
  await ctl('env set shop-web MODE', 'bad');
  const rollout = {
    state: 'rolled_back',
    revision: revisionOf(await service()),
    from_revision: good,
    since: '2026-12-01T00:00:00Z',
  };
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
  for (const shown of [events, await context.ops.compareRevisions({ service, showValues })].map((one) =>
    JSON.stringify(one),
  )) {
    assert.match(shown, /"\$.run.env.MODE","before":"demo","after":"live".*app:\(hidden\)@db/);
    assert.doesNotMatch(shown, /hunter2/);
  }
  assert.match(
    JSON.stringify(await collect(context.ops.diffUndo({ service, showValues }))),
    /"before":"live","after":"demo"/,
  );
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

test('the undo of stack set-env restores the value that came from the shell', async (t) => {
  const { ctl } = await deployed(t, files(), { LEVEL: 'piped' });
  await ctl('stack set-env shop LEVEL', 'bad');
  await ctl('rollout undo shop-web --scope stack');
  await ctl('env set shop-web OTHER', '1');
  for (const service of ['web', 'worker']) assert.match(await ctl(`stack env shop ${service}`), /LEVEL=piped/);
});

for (const [what, later, shown] of [
  [
    'a backup setting',
    edited(2, /$/, '\nx-photoncloud: { backup: { keep: { last: 9 } } }'),
    /stack\/shop: \$.backup.keep/,
  ],
  ['an access rule', edited(2, 'port: 80', 'port: 80, allow: [10.0.0.0/8]'), /a.test loses its access rule allow/],
  ['another setting of the service', edited(2, 'routes:', 'drain_s: 7, routes:'), /service\/shop-web: \$.drain_s/],
] as const)
  test(`restored files change ${what} only with --scope stack, and the preview and the result say so`, async (t) => {
    const { context, ctl, deploy, record, recorded, service } = await deployed(t);
    await recorded(deploy(files(2)));
    await deploy(later);
    const [stack, web] = [await record(), await service()];
    assert.match(await ctl('rollout undo shop-web', '', 2), shown);
    assert.deepEqual([await record(), await service()], [stack, web]);
    const { events } = await collect(context.ops.diffUndo({ service: 'shop-web', scope: 'stack' }));
    assert.match(JSON.stringify(events.filter(({ type }) => type === 'warning')), shown);
    await ctl('rollout undo shop-web --scope service');
    assert.deepEqual(
      [await record(), await service()],
      [stack, { ...web, run: { ...web.run, image: 'localhost/web:1' } }],
    );
    assert.match(await ctl('rollout undo shop-web --to-revision 1 --scope stack'), shown);
  });

test('restored files change the accounts of a route only with --scope stack', async (t) => {
  const route = `port: 80, basic_auth: ${deploymentSecretName('secret', 'users')}`;
  const text = edited(1, 'port: 80', route)['compose.yaml'].replace('environment:', 'secrets: [users], environment:');
  const guarded = (user: string) => ({
    'compose.yaml': `${text}\nsecrets: { users: { file: ./users } }`,
    users: `${user}:$2y$05$${'a'.repeat(53)}\n`,
  });
  const { ctl, deploy, recorded } = await deployed(t, guarded('ada'));
  await recorded(deploy(guarded('bob')));
  assert.match(await ctl('rollout undo shop-web', '', 2), /secret\/\S+users: other accounts/);
});

test('an undo keeps the image that a later pull has given another service', async (t) => {
  const withDatabase = (web: number) => edited(web, 'localhost/worker:1', 'example.org/db:1');
  const { ctl, deploy, recorded, registry, service } = await deployed(t, withDatabase(1));
  await recorded(deploy(withDatabase(2)));
  registry.digit = '2';
  await ctl('stack pull shop worker');
  const pulled = await service('worker');
  assert.match(pulled.run?.pinned_image ?? '', /sha256:2222/);
  await ctl('rollout undo shop-web');
  assert.deepEqual(await service('worker'), pulled);
});

test('an incomplete undo and its repetition fail, name the pause, and advise the command that completes it', async (t) => {
  const { context, ctl, deploy, recorded, service } = await deployed(t);
  await recorded(deploy(files(2, 2)));
  const git = { url: 'https://git.example.org/shop.git', ref: 'main', request: 'a' };
  await changeStackRecord(context, 'shop', (one) => ({ ...one, source: { git } }));
  const [key, worker] = [keyOf('demo', 'service', 'shop-worker'), await service('worker')];
  const transact = context.store.transact.bind(context.store);
  const racing: { mock: { restore(): void } } = t.mock.method(
    context.store,
    'transact',
    async (...[guards, operations]: Parameters<typeof transact>) => {
      if (operations.some((one) => one.key === keyOf('demo', 'stack', 'shop'))) {
        racing.mock.restore();
        await putAs(context, key, { ...worker, replicas: 5 });
      }
      return transact(guards, operations);
    },
  );
  const advice = /incomplete.*stack rollback shop --to 3.*stack resume shop/s;
  assert.match(await ctl('rollout undo shop-web --scope stack', '', 4), advice);
  assert.match(await ctl('rollout undo shop-web --to-revision 1', '', 4), advice);
  await ctl('rollout undo shop-web --to-revision 1 --scope service');
  await ctl('stack rollback shop --to 3');
  assert.deepEqual(
    [(await service()).run?.image, (await service('worker')).run?.image],
    ['localhost/web:1', 'localhost/worker:1'],
  );
});

for (const broken of ['secrets', 'record'])
  test(`if the ${broken} of the stack can't be read, errors name --scope service, and that rolls back`, async (t) => {
    const { context, ctl, service } = await deployed(t);
    const good = revisionOf(await service());
    await ctl('env set shop-web MODE', 'bad');
    if (broken === 'record') await putAs(context, keyOf('demo', 'stack', 'shop'), { stack: 'shop', deployments: 1 });
    else context.openSecrets = () => Promise.reject(new PhotonError('too_many_requests', 'too many reads'));
    const input = { service: 'shop-web', showValues: true };
    assert.match((await run(context, ['rollout', 'undo', 'shop-web']))[1], /--scope service/);
    await assert.rejects(collect(diffUndo(context, input)), { next: /--scope service/ });
    await collect(diffUndo(context, { ...input, scope: 'service' }));
    assert.match(await ctl('rollout undo shop-web --scope service'), /next deployment of the stack shop undoes/);
    assert.equal(revisionOf(await service()), good);
  });

test('the undo of a paused rollout names what it restores, and the database that another service loses', async (t) => {
  const { context, ctl, deploy, recorded } = await deployed(t);
  await context.ops.createDatabaseServer({ image: 'postgres:17', name: 'main', resources: {} });
  await recorded(
    deploy(edited(2, 'worker:1",', 'worker:1", x-photoncloud: { databases: [{ server: main, env: DB }] },')),
  );
  await ctl('rollout pause shop-web');
  const printed = await ctl('rollout undo shop-web --scope stack');
  assert.match(printed, /restores the files of deployment 1/);
  assert.match(printed, /service\/shop-worker: it (restarts without|loses) DB/);
});

test('an undo that leaves a service without its files advises a command that exists', async (t) => {
  const { ctl, deploy, recorded } = await deployed(t);
  await recorded(deploy(edited(2, /$/, '\n  extra: { image: localhost/extra }')));
  assert.match(await ctl('rollout undo shop-web'), /any more: shop-extra; .*photoncloud-ctl delete service shop-extra/);
  await ctl('delete service shop-extra');
});

test('the undo of a promoted revision with a health check needs no scope', async (t) => {
  const withCanary = (web: number) =>
    edited(web, 'routes:', 'update: { canary: 1 }, health: { type: http, path: /healthz }, routes:');
  const { context, ctl, deploy, recorded, service } = await deployed(t, withCanary(1));
  await recorded(deploy(withCanary(2)));
  const second = await service();
  const promoted = withPromotion(
    second,
    revisionOf(second) ?? '',
    await readRecords(context, 'revision', ['shop-web']),
  );
  await putAs(context, keyOf('demo', 'service', 'shop-web'), promoted);
  assert.doesNotMatch(await ctl('rollout undo shop-web'), /also changes/);
});
