// Host access on the command line, as an operator and as a deployer of a simulated store.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { revisionOf } from '#model/apps/revision.ts';
import type { Grant, Service } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import type { Kind } from '#model/core/kinds.ts';
import { putAs, settle } from '#ops/testing/context.ts';
import { requestGap, workloadOfService } from '#plan/grants/grants.ts';
import type { TestContext } from '#cli/testing/context.ts';
import { answering, checked, cluster, deployerOf, expect, run } from '#cli/testing/users.ts';
import { nothingReserved } from '#plan/grants/reserved.ts';

const directory = mkdtempSync(join(tmpdir(), 'photoncloud-grant-'));
after(() => rmSync(directory, { recursive: true }));

const socket = { source: '/run/docker.sock', target: '/s' };
const web: Service = { name: 'web', protocol: 'http', ports: { http: 80 }, run: { image: 'web:1', volumes: [socket] } };
const withRun = (run: Service['run'], service = web): Service => ({ ...service, run: { ...service.run, ...run } });
const evil = withRun({ command: ['evil'] });
const plain = { ...web, name: 'plain', run: { image: 'web:1' } };
const allow = '--allow-host-access';
const digest = `web@sha256:${'1'.repeat(64)}`;
const createdAt = '2026-01-01T00:00:00Z';

const textOf = (records: readonly object[]): string =>
  JSON.stringify(records.map((record) => ({ kind: 'Service', ...record })));
const apply = (context: TestContext, records: readonly object[], ...flags: string[]) =>
  run(context, ['apply', '-f', '-', ...flags], { input: textOf(records) });
const edit = (context: TestContext, editor: string, ...flags: string[]) =>
  run(context, ['edit', 'service', 'web', ...flags], { env: { EDITOR: editor } }).finally(() => {
    const kept = /is kept in (.*)\//.exec(context.printed.err)?.[1];
    if (kept !== undefined) rmSync(kept, { recursive: true });
  });

/** Exit code 2, and no write to the store. */
async function refused(
  context: TestContext,
  command: () => Promise<[number, string]>,
  pattern: RegExp,
): Promise<string> {
  const { revision } = await context.store.get('any');
  const text = await expect(command(), 2, pattern);
  assert.equal((await context.store.get('any')).revision, revision);
  return text;
}

const stored = async (context: TestContext, kind: Kind, id = 'web') =>
  (await context.store.get(keyOf('demo', kind, id))).kv;
const grantIn = async (context: TestContext, id = 'web') =>
  JSON.parse((await stored(context, 'grant', id))?.value ?? 'null') as Grant | null;

/** The service is granted, and the controller has pinned its image. */
async function granted(service = web): Promise<TestContext> {
  const context = await cluster();
  await expect(apply(context, [service], allow), 0);
  await putAs(context, keyOf('demo', 'grant', 'web'), { ...(await grantIn(context)), image: digest });
  return context;
}

test('without a confirmation, apply lists the access and writes no document', async () => {
  const context = await cluster();
  const listed = /the Docker socket \/run\/docker.sock: full control of the machine\n.*--allow-host-access/s;
  await refused(context, () => apply(context, [plain, web]), listed);
  await refused(context, () => run(context, ['put', 'service'], { input: JSON.stringify(web) }), listed);
  const declining = answering(context, () => Promise.resolve(''));
  await refused(context, () => apply(declining, [plain, web]), listed);
  await refused(context, () => apply(deployerOf(context), [plain, web]), /Ask an operator/);
  await refused(context, () => apply(deployerOf(context), [plain, web], allow), /Ask an operator/);
  await expect(run(context, ['diff', '-f', '-'], { input: textOf([web]) }), 1, /\+ grant\/web.*the Docker socket/s);
});

test('a confirmed grant is written in the transaction of its service, and audited', async () => {
  const context = await cluster();
  const placed = { ...web, placement: { roles: ['edge'], max_per_node: 1 } };
  const agreeing = answering(context, () => Promise.resolve('y'));
  await expect(apply(agreeing, [placed]), 0, /grant\/web created.*nodes with the role edge/s);
  assert.deepEqual(await grantIn(context), {
    service: 'web',
    access: ['write:/run/docker.sock'],
    spec_sha256: workloadOfService(web, nothingReserved).spec,
    placement: { roles: ['edge'] },
    granted_by: 'anna@ops-1',
    granted_at: '2026-12-01T00:00:00.000Z',
  });
  assert.equal((await stored(context, 'grant'))?.modRevision, (await stored(context, 'service'))?.modRevision);
  await expect(
    run(context, ['user', 'audit', 'list', '-o', 'wide']),
    0,
    /host_access_granted +grant\/web .*none → "write:\/run\/docker.sock"/,
  );
  await expect(
    run(context, ['why', 'web']),
    0,
    /asks for the Docker socket.*spec_sha256 is \w{64}.*granted by anna@ops-1.*for this spec/s,
  );
  await expect(run(context, ['describe', 'service', 'web']), 0, /Grant:\n.*\n +web +write:/);
});

test("an operator's change renews the grant without a question, unless it asks for more", async () => {
  const context = await granted();
  await expect(apply(context, [evil]), 0, /grant\/web updated/);
  assert.deepEqual(
    [
      requestGap((await grantIn(context)) ?? undefined, evil, workloadOfService(evil, nothingReserved)),
      (await grantIn(context))?.image,
    ],
    [undefined, digest],
  );
  await refused(
    context,
    () => apply(context, [withRun({ pid: 'host' })]),
    /the machine's processes.*\n.*\(granted before\)/,
  );
  await expect(apply(context, [withRun({ volumes: [] })]), 0, /grant\/web deleted/);
});

test('a deployer changes what the grant does not cover only if it holds for later revisions', async () => {
  const context = await granted();
  const deployer = deployerOf(context);
  await expect(apply(deployer, [{ ...web, replicas: 3 }]), 0);
  await refused(context, () => apply(deployer, [evil]), /Ask an operator/);
  await refused(
    context,
    () => apply(context, [web], '--later-revisions'),
    /every image and command that a deployer chooses/,
  );
  await expect(apply(context, [web], '--later-revisions', allow), 0);
  await expect(apply(deployer, [evil]), 0);
  await refused(context, () => apply(deployer, [withRun({ privileged: true })]), /Ask an operator/);
  await expect(apply(context, [withRun({ privileged: true })], allow), 0);
  assert.equal((await grantIn(context))?.later_revisions, undefined);
});

test("only an operator's restart lets the controller pin the image again", async () => {
  const context = await granted();
  await expect(run(deployerOf(context), ['rollout', 'restart', 'web']), 0);
  assert.equal((await grantIn(context))?.image, digest);
  await expect(run(context, ['rollout', 'restart', 'web']), 0);
  assert.equal((await grantIn(context))?.image, undefined);
});

test("no command of an operator grants a deployer's record without showing it", async () => {
  const context = await granted();
  const before = await grantIn(context);
  await putAs(context, keyOf('demo', 'service', 'web'), withRun({ env: { GIT_ASKPASS: 'a\n\u001b[2Kb' } }, evil));
  await expect(run(context, ['rollout', 'pause', 'web']), 0);
  await refused(context, () => edit(context, 'echo "replicas: 2" >>'), /--allow-host-access/);
  await refused(context, () => run(context, ['rollout', 'resume', 'web']), /grant add web/);
  await refused(context, () => run(context, ['rollout', 'restart', 'web']), /grant add web/);
  await refused(
    context,
    () => run(context, ['cluster', 'grant', 'add', 'web']),
    /- "evil".*GIT_ASKPASS: "a\\n\\u001b\[2Kb"/s,
  );
  assert.deepEqual(await grantIn(context), before);
  await expect(
    run(context, ['cluster', 'grant', 'list']),
    0,
    /web +write:\/run\/docker.sock +one +pinned +anna@ops-1 .*outdated: other spec/,
  );
  await expect(run(context, ['cluster', 'grant', 'add', 'web', allow]), 0, /grant\/web updated/);
  await expect(run(context, ['cluster', 'grant', 'list']), 0, /covers/);
});

test('an undo asks before it returns to a revision that was never granted', async () => {
  const context = await granted();
  const revision = revisionOf(evil) ?? '';
  const { name: service, ...spec } = evil;
  await putAs(context, keyOf('demo', 'revision', 'web', revision), {
    service,
    revision,
    number: 1,
    spec,
    created_at: createdAt,
  });
  await refused(context, () => run(context, ['rollout', 'undo', 'web', '--to-revision=1']), /- "evil"/);
  await expect(run(context, ['rollout', 'undo', 'web', '--to-revision=1', allow]), 0, /^grant\/web updated$/m);
});

test('a record that changes during the question is not granted', async () => {
  const context = await cluster();
  const key = keyOf('demo', 'service', 'web');
  await putAs(context, key, web);
  const racing = answering(context, () => putAs(context, key, evil).then(() => 'y'));
  await expect(run(racing, ['cluster', 'grant', 'add', 'web']), 4, /changed after it was listed/);
  await putAs(context, key, web);
  await expect(edit(racing, 'echo "replicas: 2" >>'), 4, /changed meanwhile/);
  assert.equal(await grantIn(context), null);
});

test('a renewal is planned again if the controller changes the grant first', async () => {
  const context = await cluster();
  await expect(apply(context, [web], allow), 0);
  const pinned = { ...(await grantIn(context)), image: digest };
  const once = [pinned];
  const racing = checked(context, () =>
    Promise.all(once.splice(0).map((grant) => putAs(context, keyOf('demo', 'grant', 'web'), grant))),
  );
  await expect(apply(racing, [evil]), 0);
  assert.deepEqual(
    [(await grantIn(context))?.image, (await grantIn(context))?.spec_sha256],
    [digest, workloadOfService(evil, nothingReserved).spec],
  );
});

test('a revocation needs a confirmation; after it, an unchanged service and a run of a job are refused', async () => {
  const job = { name: 'web', kind: 'job', ports: {}, protocol: 'tcp', run: web.run ?? {} } as const;
  const context = await granted(job);
  await refused(
    context,
    () => run(context, ['cluster', 'grant', 'revoke', 'web']),
    /loses this access.*the Docker socket.*--yes/s,
  );
  await refused(context, () => run(context, ['delete', 'grant', 'web']), /grant revoke web/);
  await expect(run(deployerOf(context), ['cluster', 'grant', 'revoke', 'web', '--yes']), 1);
  await expect(run(context, ['cluster', 'grant', 'revoke', 'web', '--yes']), 0, /grant\/web deleted/);
  await expect(
    run(context, ['user', 'audit', 'list', '-o', 'wide']),
    0,
    /host_access_revoked +grant\/web .*"write:\/run\/docker.sock" → none/,
  );
  await refused(context, () => apply(context, [job]), /--allow-host-access/);
  await refused(context, () => run(context, ['job', 'run', 'web']), /grant add web/);
  await refused(
    context,
    () => apply(context, [{ kind: 'JobRun', service: 'web', run_id: 'one' }]),
    /--allow-host-access/,
  );
  await expect(apply(context, [job], allow), 0, /service\/web unchanged\ngrant\/web created/);
});

test("an operator's deletion of a service deletes its grant, and a deployer's does not", async () => {
  const context = await granted();
  await expect(run(deployerOf(context), ['delete', 'service', 'web']), 0, /its grant stays/);
  await expect(run(context, ['cluster', 'grant', 'list']), 0, /unused/);
  await expect(apply(deployerOf(context), [web]), 0);
  await expect(run(context, ['delete', 'service', 'web']), 0, /its grant is deleted too/);
  assert.equal(await grantIn(context), null);
});

test('a Grant document counts for the service in its file, and keeps the pinned image', async () => {
  const context = await cluster();
  const grant = {
    kind: 'Grant',
    service: 'web',
    access: ['write:/run/docker.sock'],
    spec_sha256: workloadOfService(web, nothingReserved).spec,
  };
  await refused(
    context,
    () => apply(context, [evil, grant], allow),
    /grant\/web: does not cover service\/web.*expected spec_sha256/,
  );
  await refused(context, () => apply(deployerOf(context), [web, grant]), /Ask an operator/);
  await expect(apply(context, [web, grant]), 0);
  const narrower = { ...grant, access: ['read:/run/docker.sock'] };
  await refused(
    context,
    () => apply(context, [narrower]),
    /grant\/web: does not cover service\/web.*expected access: write:\/run/,
  );
  await putAs(context, keyOf('demo', 'grant', 'web'), { ...(await grantIn(context)), image: digest });
  await expect(apply(context, [web, grant]), 0, /grant\/web unchanged/);
});

test("access that every node's policy refuses is not granted", async () => {
  const context = await cluster();
  const node = (id: string, ceiling: string[]) =>
    putAs(context, keyOf('demo', 'node', id), { node_id: id, ip: '10.0.0.1', policy: { host_access: ceiling } });
  await node('a', ['read:/run']);
  await refused(
    context,
    () => apply(context, [web], allow),
    /the policy of every node refuses it: a refuses write:\/run\/docker.sock/,
  );
  await node('b', ['write:/run']);
  await expect(apply(context, [web], allow), 0);
});

test('an instance that is registered at loopback needs a grant for each port but its own', async () => {
  const context = await cluster();
  const db = { name: 'db', protocol: 'tcp', ports: { tcp: 5432 }, extra_ports: [{ port: 80, host_port: 8080 }] };
  const record = { service: 'db', instance_id: 'db-1', node_id: 'a', ip: '10.0.0.1', port: 5432 };
  const instance = { kind: 'ServiceInstance', ...record };
  await refused(context, () => apply(context, [db, instance]), /port 8080 on the machine's loopback/);
  await expect(apply(context, [db]), 0);
  await expect(apply(context, [instance, { ...instance, instance_id: 'db-2', port: 5433 }], allow), 0);
  const { access, spec_sha256: spec } = (await grantIn(context, 'db')) ?? {};
  assert.deepEqual([access, spec], [['loopback:8080'], undefined]);
  await refused(
    context,
    () => apply(deployerOf(context), [{ ...db, extra_ports: [{ port: 2379 }] }]),
    /port 2379.*Ask an operator/s,
  );
  await expect(
    apply(context, [
      { ...instance, service: 'plain' },
      { ...db, name: 'plain', extra_ports: [] },
    ]),
    0,
  );
  assert.equal(await grantIn(context, 'plain'), null);
  const revisionAt = async (key: string): Promise<number> =>
    (await context.store.get(key)).kv?.modRevision ?? assert.fail(key);
  assert.ok(
    (await revisionAt(keyOf('demo', 'service', 'plain'))) <
      (await revisionAt(keyOf('demo', 'instance', 'plain', 'db-1'))),
  );
  await putAs(context, keyOf('demo', 'instance', 'plain', 'db-1'), {
    ...record,
    service: 'plain',
    state: 'ready',
    granted_for: 'tcp',
  });
  const asHttp = { name: 'plain', protocol: 'http', ports: { http: 80 } };
  await refused(context, () => apply(deployerOf(context), [asHttp]), /port 5432.*Ask an operator/s);
});

test('a stack asks once for all its services, before it writes one', async () => {
  const context = await cluster();
  const file = join(directory, 'compose.yaml');
  const services = 'setup: { image: setup }, web: { image: web, expose: [80], privileged: true, oom_score_adj: 1, ';
  writeFileSync(
    file,
    `services: { ${services}depends_on: { setup: { condition: service_completed_successfully } } } }`,
  );
  const deploy = (...flags: string[]) => run(context, ['stack', 'deploy', 'shop', '-f', file, ...flags]);
  await expect(
    deploy('--dry-run'),
    0,
    /service\/shop-web asks for access to the machine:\n.* anonymous volumes of shop_web.*\n {2}- a privileged container/,
  );
  await refused(context, deploy, /a privileged container: full control of the machine/);
  const text = await expect(deploy(allow), 0, /deployment\/shop\/1 created/);
  assert.ok(await grantIn(context, 'shop-web'));
  assert.equal(text.match(/oom_score_adj is ignored/g)?.length, 1);
  await expect(run(context, ['stack', 'delete', 'shop', '--yes']), 0);
  assert.equal(await grantIn(context, 'shop-web'), null);
});

test("a deployer's dry run ends as the real command does", async () => {
  const context = await cluster();
  const deployer = deployerOf(context);
  const file = join(directory, 'privileged.yaml');
  writeFileSync(file, 'services: { web: { image: web, privileged: true } }');
  const quota = { kind: 'Quota', stack: 'shop' };
  for (const flags of [['--dry-run'], []]) {
    await refused(context, () => apply(deployer, [web], ...flags), /only an operator can grant it.*Ask an operator/s);
    await refused(
      context,
      () => run(deployer, ['stack', 'deploy', 'shop', '-f', file, ...flags]),
      /only an operator can grant it/,
    );
    const [code, text] = await apply(deployer, [plain, quota], ...flags);
    assert.deepEqual([code === 0, /needs the role operator/.test(text)], [false, true], text);
    await expect(apply(deployer, [plain], ...flags), 0);
  }
  await expect(apply(context, [web, quota], '--dry-run'), 0);
  await expect(run(deployer, ['diff', '-f', '-'], { input: textOf([web]) }), 1);
});

test('a wait fails at once without a grant, but not for a status that is older than the grant', async () => {
  const context = await cluster();
  const observed = await putAs(context, keyOf('demo', 'service', 'web'), web);
  const details = { service: 'web', lacks: 'grant', access: ['write:/run/docker.sock'] };
  const blocked = [{ reason: 'grant_missing', details, message: 'needs access', since: createdAt }];
  const status = { desired: 1, ready: 0, updated: 0, conditions: [], blocked, observed_mod_revision: observed };
  await putAs(context, keyOf('demo', 'service-status', 'web'), status);
  await expect(
    settle(context, run(context, ['rollout', 'status', 'web', '--wait'])),
    1,
    /grant_missing.*grant add web/s,
  );
  await expect(settle(context, apply(context, [web], allow, '--wait=5s')), 3);
});

const data = { source: 'data', target: '/data' };
const trusting = withRun({ volumes: [socket, data] });
const sharing = withRun({ volumes: [data] }, plain);

test('services that share a volume with a granted one are granted with it, and a deployer adds none', async () => {
  const context = await cluster();
  const [code, printed] = await apply(context, [trusting, sharing], allow);
  assert.equal(code, 0, printed);
  assert.match(printed, /service\/plain asks for access to the machine:\n {2}- the cluster's volume data: /);
  assert.deepEqual((await grantIn(context))?.access, ['data:data', 'write:/run/docker.sock']);
  assert.equal((await apply(deployerOf(context), [trusting, { ...sharing, replicas: 2 }]))[0], 0);
  for (const record of [
    { ...sharing, name: 'third' },
    withRun({ command: ['evil'] }, sharing),
    { ...sharing, name: 'web' },
  ])
    assert.match((await apply(deployerOf(context), [record], allow)).join(), /^2,.*Ask an operator/s);
});

test("a deployer's service is never granted along with the service whose volume or stack it uses", async () => {
  const context = await cluster();
  const answering = { ...plain, name: 'mon-other', stack: 'mon', aliases: ['updates.example'] };
  const both = { ...trusting, name: 'mon-web' };
  assert.equal((await apply(deployerOf(context), [sharing, answering]))[0], 0);
  const refused =
    /^2,.*service\/mon-other uses name:updates.example; service\/plain uses data:data; nothing was written/s;
  assert.match((await apply(context, [both], allow)).join(), refused);
  await putAs(context, keyOf('demo', 'service', 'mon-web'), both);
  assert.match((await run(context, ['cluster', 'grant', 'add', 'mon-web', allow])).join(), refused);
  assert.equal((await run(context, ['cluster', 'grant', 'add', 'mon-web', 'mon-other', 'plain', allow]))[0], 0);
  assert.equal((await run(context, ['cluster', 'grant', 'list']))[1].match(/ covers$/gm)?.length, 3);
});

test('only an operator frees a service from the grant of its alias', async () => {
  const context = await cluster();
  const other = { ...plain, name: 'mon-other', stack: 'mon' };
  assert.equal(
    (
      await apply(
        context,
        [
          { ...web, name: 'mon-web' },
          { ...other, aliases: ['updates.example'] },
        ],
        allow,
      )
    )[0],
    0,
  );
  const changed = withRun({ command: ['other'] }, other);
  assert.match((await apply(deployerOf(context), [changed])).join(), /^2,.*the name updates.example.*Ask an operator/s);
  assert.match((await apply(context, [other])).join(), /^0,.*grant\/mon-other deleted/s);
  assert.equal((await apply(deployerOf(context), [changed]))[0], 0);
});

test('a volume that a new grant reserves is no longer open to the later revisions of another service', async () => {
  const context = await cluster();
  await putAs(context, keyOf('demo', 'grant', 'plain'), {
    service: 'plain',
    access: ['data:data'],
    later_revisions: true,
  });
  await apply(context, [sharing]);
  assert.match((await apply(context, [trusting], allow)).join(), /^2,.*service\/plain uses data:data/s);
  assert.equal((await apply(context, [trusting, sharing], allow))[0], 0);
  assert.equal((await apply(deployerOf(context), [withRun({ command: ['evil'] }, sharing)]))[0], 2);
});

test('a stack is granted as a whole: with its jobs, and without the services that it prunes', async () => {
  const context = await cluster();
  const file = join(directory, 'shared.yaml');
  const deploy = (services: object, ...flags: string[]) => {
    writeFileSync(file, JSON.stringify({ services, volumes: { data: {} } }));
    return run(context, ['stack', 'deploy', 'shop', '-f', file, ...flags]);
  };
  const writer = { image: 'app:1', expose: [80], volumes: ['data:/data'] };
  assert.equal((await deploy({ old: writer }))[0], 0);
  const waits = { init: { condition: 'service_completed_successfully' } };
  const services = { init: writer, web: { ...writer, volumes: ['data:/data', '/srv:/srv'], depends_on: waits } };
  assert.match((await deploy(services, allow)).join(), /^2,.*service\/shop-old uses data:shop_data/s);
  assert.equal((await deploy(services, allow, '--prune'))[0], 0);
  for (const service of ['shop-init', 'shop-web']) assert.ok(await grantIn(context, service), service);
});

test('two operators grant unrelated services at the same time', async () => {
  for (let lead = 0; lead < 40; lead++) {
    const context = await cluster();
    const other = { ...context, printed: { out: '', err: '' } };
    const first = apply(context, [trusting], allow);
    for (let step = 0; step < lead * 5; step++) await Promise.resolve();
    const codes = await Promise.all([first, apply(other, [{ ...web, name: 'other' }], allow)]);
    assert.deepEqual(
      codes.map(([code]) => code),
      [0, 0],
      context.printed.err,
    );
  }
});

test('run needs a grant of its own: a deployer gets no access by it, and an interrupted one leaves no record', async () => {
  const context = await cluster();
  const data = withRun({ volumes: [socket, { source: 'data', target: '/data' }] });
  await apply(context, [data], allow);
  await putAs(
    context,
    keyOf('demo', 'service', 'plain'),
    withRun({ volumes: [{ source: 'data', target: '/data' }] }, plain),
  );
  const keys = async (): Promise<string[]> => {
    const lists = await Promise.all(
      (['service', 'grant'] as const).map((kind) => context.store.list(prefixOf('demo', kind))),
    );
    return lists.flatMap(({ kvs }) => kvs.map(({ key }) => key));
  };
  const before = await keys();
  const interrupted = { ...context, signal: AbortSignal.abort() };
  const audit = async (): Promise<string> => (await run(context, ['user', 'audit', 'list']))[1];
  for (const service of ['web', 'plain']) {
    const [code, text] = await settle(context, run(deployerOf(interrupted), ['run', allow, service, 'evil']));
    assert.deepEqual([code, /asks for access/.test(text)], [2, true], text);
  }
  assert.doesNotMatch(await audit(), /-run-/);
  await run(context, ['delete', 'service', 'plain']);
  const [code, brief] = await settle(context, run(interrupted, ['run', allow, 'web', 'id']));
  assert.deepEqual([code, /asks for access/.test(brief), /args:/.test(brief)], [130, true, false], brief);
  await putAs(context, keyOf('demo', 'service', 'web'), withRun({ env: { LD_PRELOAD: '/data/evil' } }, data));
  assert.match((await settle(context, run(interrupted, ['run', 'web', 'id'])))[1], /LD_PRELOAD/);
  assert.match(await audit(), /grant\/web-run-/);
  assert.deepEqual(
    await keys(),
    before.filter((key) => !key.endsWith('/plain')),
  );
});

const tool: Service = {
  name: 'tool',
  protocol: 'http',
  ports: { http: 80 },
  run: { driver: 'process', command: ['/opt/tool'] },
};

test('a process and a module need a grant, which an operator confirms once', async () => {
  const context = await cluster();
  const module = {
    kind: 'Job',
    name: 'report',
    run: { driver: 'wasi', command: ['/opt/a.wasm'], digest: `sha256:${'0'.repeat(64)}` },
  };
  await refused(
    context,
    () => apply(deployerOf(context), [tool], allow),
    /a process outside of a container.*only an operator/s,
  );
  await refused(context, () => apply(context, [module]), /a WebAssembly module outside of a container/);
  await refused(context, () => apply(context, [tool]), /--allow-host-access/);
  await expect(apply(context, [tool], allow), 0, /grant\/tool/);
  await expect(apply(context, [withRun({ args: ['2'] }, tool)]), 0);
  await refused(context, () => apply(deployerOf(context), [withRun({ args: ['3'] }, tool)]), /only an operator/);
});

test("in a cluster for development, an operator's file grants a process without a question, but no other access", async () => {
  const context = await cluster();
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'dev',
    created_at: createdAt,
    uid: 'uid00000',
  });
  await refused(context, () => apply(deployerOf(context), [tool]), /only an operator/);
  await refused(context, () => apply(context, [withRun({ user: 'root' }, tool)]), /--allow-host-access/);
  await refused(context, () => apply(context, [tool], '--later-revisions'), /--allow-host-access/);
  await putAs(context, keyOf('demo', 'service', 'other'), { ...tool, name: 'other' });
  await refused(context, () => run(context, ['cluster', 'grant', 'add', 'other']), /--allow-host-access/);
  await expect(apply(context, [tool]), 0, /grant\/tool/);
});

test('for a record from etcdctl, why prints the key and the value of a grant that covers it', async () => {
  const context = await cluster();
  await putAs(context, keyOf('demo', 'service', 'tool'), { ...tool, placement: { roles: ['edge'] } });
  const text = await expect(
    run(context, ['why', 'tool']),
    0,
    /what executes.*grant add tool\n +only if you wrote this record yourself/,
  );
  const [, key = '', value = ''] = /put the key (\S+)\n +with the value (.*)/.exec(text) ?? [];
  await putAs(context, key, JSON.parse(value) as Grant);
  await expect(run(context, ['cluster', 'grant', 'list']), 0, /tool +process .*covers/);
  assert.doesNotMatch(await expect(run(context, ['why', 'tool']), 0), /put the key/);
});
