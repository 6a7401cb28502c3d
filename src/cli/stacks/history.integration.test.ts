// The history of a stack, and its changes without its files, with a real vault in a simulated store.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import tar from 'tar-stream';
import { textOf } from '#model/core/advice.ts';
import { revisionOf } from '#model/apps/revision.ts';
import { confirmRestore } from '#ops/install/restore.ts';
import { stackUrls } from '#ops/stacks/urls.ts';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { deploymentsSecret } from '#model/secrets/secrets.ts';
import { editStack, readStackFile } from '#ops/stacks/redeploy.ts';
import { changeStackRecord, type Content, encodeContent, readContent, readHistory } from '#ops/stacks/record.ts';
import { secretNames } from '#ops/stacks/secrets.ts';
import { readRecord, readRecords } from '#ops/store/read.ts';
import { collect, putAs } from '#ops/testing/context.ts';
import { carryOutDeployments, type Verdict } from '#ops/testing/deployments.ts';
import { vaultOf } from '#ops/testing/secrets.ts';
import { whyForbidden } from '#plan/access/authorize.ts';
import { Owners } from '#plan/access/owners.ts';
import type { TestContext } from '#cli/testing/context.ts';
import { answering, deployerOf, expect, run } from '#cli/testing/users.ts';
import { stackProject } from '#cli/testing/stack-project.ts';

const web = (keys = '', tag: number | string = 1, rest = '') => ({
  'compose.yaml': `services:\n  web:\n    image: localhost/web:${tag}\n    ${keys}\n${rest}`,
});
const withPassword = 'environment: { PASSWORD: "${PASSWORD:?}" }';
const editor = (script: string) => ({ env: { EDITOR: `sed -i '${script}'` } });
const historyOf = (context: TestContext) => readHistory(context, { stack: 'shop' });
const numbersOf = async (context: TestContext) => (await historyOf(context)).map(({ number }) => number);
/** The services of a deployment do not become ready, and it is not rolled back. */
const staysFailed: Verdict = ({ type }) =>
  type === 'verifying' ? { state: 'failed', failure: { message: 'shop-web: it crashes' } } : undefined;

test('the history has who, when and from where, keeps 20 deployments with their files, and no deployment that changes nothing', async (t) => {
  const { context, deploy, root, service, stack } = await stackProject(t);
  for (let tag = 1; tag <= 23; tag++) await deploy({ ...web('', tag), '.env': `UNUSED=hunter${tag}` });
  const { revision } = await context.store.list('');
  await deploy({});
  assert.equal((await context.store.list('')).revision, revision);
  assert.doesNotMatch(JSON.stringify(await context.store.list('')), /hunter|services:/);
  await expect(
    stack(['rollout history']),
    0,
    new RegExp(`CHANGED\n23 +\\w+ +anna@ops-1 +succeeded, current +0s +files of \\S+:${root}/shop +web\n22 `),
  );
  assert.deepEqual([(await numbersOf(context)).length, (await numbersOf(context)).at(-1)], [20, 4]);
  assert.ok(((await readRecord(context, 'secret', ['shop', 'stack:deployments']))?.versions.length ?? 0) <= 21);
  rmSync(join(root, 'shop'), { recursive: true });
  await expect(stack(['rollout undo', '--to', '3']), 1, /has no deployment 3/);
  await expect(stack(['rollout undo', '--to', '4']), 0, /rolls back to deployment 4\n/);
  assert.equal((await service()).run?.image, 'localhost/web:4');
  await expect(stack(['rollout history']), 0, /\n24 .* rollback to deployment 4 +web\n/);
});

test('a deployment writes a database, then starts the job that depends on it, then writes the app that depends on the job', async (t) => {
  const { context, deploy } = await stackProject(t);
  const files = (tag: number) =>
    web(
      'depends_on: { migrate: { condition: service_completed_successfully } }',
      tag,
      `  migrate: { image: localhost/web:${tag}, depends_on: [xdb] }\n  xdb: { image: localhost/db:${tag} }\n`,
    );
  await deploy(files(1));
  const writtenAt = async (prefix: string) =>
    (await context.store.list(prefix)).kvs[0]?.modRevision ?? assert.fail(prefix);
  const [db, job, app] = await Promise.all(
    [keyOf('demo', 'service', 'shop-xdb'), prefixOf('demo', 'job-run'), keyOf('demo', 'service', 'shop-web')].map(
      writtenAt,
    ),
  );
  assert.ok(Number(db) < Number(job) && Number(job) < Number(app), `${db}, ${job}, ${app}`);
});

test('a note about a job, downtime or variables is printed when it is new and in a dry run, and a rollback names the job that it runs', async (t) => {
  const { context, deploy, stack } = await stackProject(t);
  const keys = `${withPassword}\n    ports: ["81:80"]\n    x-photoncloud: { routes: [{ host: shop.example.org }] }\n    depends_on: { migrate: { condition: service_completed_successfully } }`;
  const files = (tag: number, jobTag: number) => web(keys, tag, `  migrate: { image: localhost/web:${jobTag} }\n`);
  const notesIn = (text: string) =>
    ['the job: ', 'short downtime', 'Uses variables'].filter((note) => text.includes(note));
  const succeed = async () => {
    const revision = revisionOf((await readRecord(context, 'service', ['shop-migrate'])) ?? assert.fail());
    for (const { key, value } of (await context.store.list(prefixOf('demo', 'job-run'))).kvs)
      await putAs(context, key, { revision, ...(JSON.parse(value) as object), state: 'succeeded' });
    await context.clock.advance(1000);
  };
  await expect(stack(['env set', 'PASSWORD'], { input: 'first' }), 0);
  assert.equal(notesIn(await deploy(files(1, 1))).length, 3);
  await succeed();
  assert.deepEqual(notesIn(await expect(stack(['env set', 'PASSWORD'], { input: 'second' }), 0)), []);
  assert.equal(notesIn(await deploy(files(2, 1), '--dry-run')).length, 3);
  assert.deepEqual(notesIn(await deploy(files(2, 1))), ['Uses variables']);
  assert.doesNotMatch(await expect(stack(['rollout undo']), 0), /runs again/);
  await deploy(files(2, 2));
  await succeed();
  const printed = await expect(
    stack(['rollout undo']),
    0,
    /shop-migrate runs again, .* does not undo a schema migration/,
  );
  assert.deepEqual((await historyOf(context))[0]?.jobs, ['shop-migrate']);
  assert.deepEqual(notesIn(printed), []);
});

test('a new password of a database gets a warning with the plan', async (t) => {
  const { deploy, stack } = await stackProject(t);
  const db =
    '  db: { image: localhost/postgres:15, environment: { POSTGRES_PASSWORD: "${PASSWORD}" }, volumes: ["data:/data"] }\n';
  assert.doesNotMatch(
    await deploy({ ...web('', 1, `${db}volumes: { data: {} }\n`), '.env': 'PASSWORD=leaked' }),
    /stays valid/,
  );
  await expect(
    stack(['env set', 'PASSWORD'], { input: 'new' }),
    0,
    /db: .*the old password stays valid.* exec shop-db sh -c 'psql /,
  );
});

test('after two deployments that have failed, a rollback restores the last one that has worked, also later', async (t) => {
  const { context, deploy, service, stack } = await stackProject(t);
  await deploy(web('', 1));
  context.controller.verdict = staysFailed;
  for (const tag of [2, 3]) await deploy(web('', tag));
  await expect(stack(['rollout history']), 0, /\n3 .* failed, current .*\n2 .* failed .*\n1 .* succeeded /);
  await expect(stack(['status']), 0, /deployment 3.* failed after 0s: shop-web: it crashes/);

  context.controller.verdict = undefined;
  await expect(stack(['rollout undo']), 0, /rolls back to deployment 1\n/);
  assert.equal((await service()).run?.image, 'localhost/web:1');
  await deploy(web('', 4));
  await expect(stack(['rollout undo']), 0, /rolls back to deployment 1\n/);
  assert.equal((await service()).run?.image, 'localhost/web:1');
});

test('an automatic rollback restores a granted service with its grant, and the variable that has broken it', async (t) => {
  const { context, deploy, service, stack } = await stackProject(t);
  const grantOf = async () => (await readRecord(context, 'grant', ['shop-web']))?.spec_sha256;
  await expect(stack(['env set', 'PASSWORD'], { input: 'right' }), 0);
  await deploy(web(`privileged: true\n    ${withPassword}`), '--allow-host-access');
  const before = [await service(), await grantOf()];

  context.controller.verdict = ({ type }) =>
    type === 'verifying' ? { state: 'rolling_back', failure: { message: 'shop-web: it crashes' } } : undefined;
  await expect(stack(['env set', 'PASSWORD', '--allow-host-access'], { input: 'wrong' }), 0);
  await expect(stack(['rollout history']), 0, /\n2 .* rolled back .*\n1 .* succeeded, current /);
  assert.deepEqual([await service(), await grantOf()], before);
  await expect(stack(['env list']), 0, /^PASSWORD=right$/m);
});

test('a change of one service keeps the replicas of another, and new files say that they replace them', async (t) => {
  const { context, deploy, service, stack } = await stackProject(t);
  const files = web('', 1, '  api: { image: localhost/api:1 }\n');
  await deploy(files);
  await expect(run(context, ['scale', 'shop-web=5']), 0);
  const scaled = await context.store.get(keyOf('demo', 'service', 'shop-web'));
  await expect(stack(['rollout history']), 0, /\n2 .* succeeded, current .* scaling of web to 5 +web\n/);

  await expect(run(context, ['env', 'set', 'shop-api', 'A'], { input: 'b' }), 0);
  assert.deepEqual((await historyOf(context))[0]?.changed, ['shop-api']);
  assert.deepEqual((await context.store.get(keyOf('demo', 'service', 'shop-web'))).kv, scaled.kv);

  assert.match(await deploy(files), /This replaces what was changed in shop-web .*: replicas/);
  assert.equal((await service()).replicas ?? 1, 1);
});

test('a failed job has its advice in the status, and a redirect is no address of the stack', async (t) => {
  const { context, deploy, stack } = await stackProject(t);
  const routes =
    '[{ host: store.example.org }, { host: shop.example.org, redirect: { to: "https://store.example.org" } }]';
  const keys = `expose: [80]\n    x-photoncloud: { routes: ${routes} }\n    depends_on: { migrate: { condition: service_completed_successfully } }`;
  await deploy(web(keys, 1, '  migrate: { image: localhost/web:1 }\n'));
  assert.deepEqual(await stackUrls(context, { stack: 'shop' }), ['https://store.example.org']);
  const { key, value } =
    (await context.store.list(prefixOf('demo', 'job-run'))).kvs[0] ?? assert.fail('the job has no run');
  await putAs(context, key, { ...(JSON.parse(value) as object), state: 'failed' });
  await expect(stack(['status']), 0, /shop-migrate: do: .*job run shop-migrate.*logs --run shop-migrate\//);
  await expect(run(context, ['job', 'run', 'shop-migrate', '--detach', '--wait']), 0);
});

test('a variable of the cluster is deployed at once, survives the next deployment, which says so, and goes with unset-env', async (t) => {
  const { context, deploy, stack } = await stackProject(t);
  await deploy({ ...web(withPassword), '.env': 'PASSWORD=local' });
  await expect(stack(['env set', 'PASSWORD'], { input: "swordfish's $1\n" }), 0, /environment\.PASSWORD: changed/);
  assert.match(await deploy(web(withPassword, 2)), /Uses variables that are set in the cluster, .*: PASSWORD\n/);
  await expect(stack(['env list']), 0, /^PASSWORD=swordfish's \$1$/m);
  assert.doesNotMatch(JSON.stringify(await context.store.list('')), /swordfish/);
  await expect(stack(['env set', 'DEBUG'], { input: '1' }), 0, /No compose file uses DEBUG/);
  await expect(run(context, ['get', 'stacks']), 0, /shop +3 +DEBUG,PASSWORD/);
  await expect(stack(['env unset', 'PASSWORD']), 0, /Removes PASSWORD/);
  await expect(stack(['env list']), 0, /^PASSWORD=local$/m);
  await expect(stack(['env unset', 'PASSWORD']), 1, /not set in the cluster/);
});

test('set-env refuses an empty value and one among the arguments, which it does not repeat', async (t) => {
  const { context, record, stack } = await stackProject(t);
  for (const args of [['A', 'hunter2'], ['A=hunter2'], ['hunter2!'], ['A']])
    assert.doesNotMatch(await expect(stack(['env set', ...args], { input: '\n' }), 2), /hunter2/);
  assert.equal(await record(), undefined);
  const asking = answering(context, (_question, isSecret) => Promise.resolve(`hidden ${isSecret}`));
  await expect(stack(['env set', 'A'], {}, { ...context, terminal: asking.terminal }), 0);
  assert.deepEqual(await context.ops.readStackVariables({ stack: 'shop' }), {
    values: { A: 'hidden true' },
    of_operators: ['A'],
  });
});

test('variables can be set before the first deployment, decide which files it reads, and stand in for a missing .env', async (t) => {
  const { context, deploy, stack } = await stackProject(t);
  await expect(stack(['env set', 'STAGE', '--wait'], { input: 'prod' }), 0, /has no services yet, .* next deployment/);
  await expect(run(context, ['stack', 'list']), 0, /shop +0\/0 +waiting/);
  await expect(stack(['status']), 0);
  await deploy({ ...web('env_file: [.env, "${STAGE:?}.env"]'), 'prod.env': 'LEVEL=3' });
  await expect(stack(['env list']), 0, /^# shop-web\nLEVEL=3\nSTAGE=prod\n$/);
});

test('a rollback keeps a rotated password, and says so', async (t) => {
  const { context, deploy, service, stack } = await stackProject(t);
  await stack(['env set', 'PASSWORD'], { input: 'leaked' });
  for (const tag of [1, 2]) await deploy(web(withPassword, tag));
  await stack(['env set', 'PASSWORD'], { input: 'rotated' });
  await expect(
    stack(['rollout undo', '--to', '1']),
    0,
    /keeps the later change of PASSWORD .* --to 1 --restore-env PASSWORD/,
  );
  await expect(stack(['env list']), 0, /^PASSWORD=rotated$/m);
  assert.equal((await service()).run?.image, 'localhost/web:1');
  assert.deepEqual(await context.ops.readStackVariables({ stack: 'shop' }), {
    values: { PASSWORD: 'rotated' },
    of_operators: ['PASSWORD'],
  });
});

test("a rollback undoes the change of a variable only if it is named, and the old value is not an operator's", async (t) => {
  const { context, deploy, record, stack } = await stackProject(t);
  await deploy({ ...web(withPassword), '.env': 'PASSWORD=local' });
  for (const input of ['first', 'broken']) await stack(['env set', 'PASSWORD'], { input });
  await stack(['env set', 'UNUSED'], { input: 'stays' });
  const before = await record();
  await expect(stack(['rollout undo']), 2, /last change was that of PASSWORD[^]*--to 2 --restore-env PASSWORD/);
  await expect(
    stack(['rollout undo', '--restore-env', 'UNUSED']),
    2,
    /has not changed since deployment 2[^]*these have: PASSWORD/,
  );
  assert.deepEqual(await record(), before);
  await expect(
    stack(['rollout undo', '--restore-env', 'PASSWORD']),
    0,
    /deployment 2\n[^]*Restores the previous value of PASSWORD/,
  );
  await expect(stack(['env list']), 0, /^PASSWORD=first$/m);
  assert.deepEqual((await context.ops.readStackVariables({ stack: 'shop' })).of_operators, ['UNUSED']);
  await expect(stack(['rollout undo', '--to', '1', '--restore-env', 'PASSWORD']), 0, /Removes PASSWORD/);
  await expect(stack(['env list']), 0, /^PASSWORD=local$/m);
});

test('a rollback says that it undoes scale and stop', async (t) => {
  const { context, deploy, stack } = await stackProject(t);
  for (const tag of [1, 2]) await deploy(web('', tag));
  await expect(run(context, ['scale', 'shop-web=3']), 0);
  await expect(stack(['stop']), 0);
  await expect(
    stack(['rollout undo']),
    0,
    /(?=[^]*shop-web is stopped, and this deployment starts it again)[^]*deploy\.replicas: 3 → 1/,
  );
});

test('a rollback passes over a deployment that has failed, ends a pause, and needs no promotion', async (t) => {
  const { context, deploy, service, stack } = await stackProject(t);
  const canary = 'x-photoncloud: { update: { canary: 1 } }';
  await deploy(web(canary, 1));
  context.controller.verdict = staysFailed;
  await deploy(web(canary, 2));
  context.controller.verdict = undefined;
  await deploy(web(canary, 3));
  await run(context, ['rollout', 'pause', 'shop-web']);
  await expect(stack(['rollout undo']), 0, /rolls back to deployment 1\n/);
  const { promoted, run: { image } = {}, update } = await service();
  assert.deepEqual([image, update?.paused, promoted !== undefined], ['localhost/web:1', false, true]);
});

test('an edit is rehearsed only with --rehearse', async (t) => {
  const { context, deploy, stack } = await stackProject(t);
  await deploy(web());
  await expect(stack(['edit'], editor('s/web:1/web:2/')), 0);
  await expect(stack(['edit', '--rehearse', '--detach'], editor('s/web:2/web:3/')), 0);
  const deployments = await readRecords(context, 'deployment');
  assert.deepEqual(
    deployments.flatMap(({ number, rehearses }) => (rehearses ? number : [])),
    [3],
  );
});

test('edit deploys a changed file, keeps a text that is refused, and a deployment of files says that it replaces the edit', async (t) => {
  const { context, deploy, service, stack } = await stackProject(t);
  await deploy({ ...web('', '${TAG}'), '.env': 'TAG=1\n' });
  await expect(stack(['edit'], editor('')), 0, /^compose.yaml unchanged\n$/);
  await expect(stack(['edit', '.env'], editor('s/1/2/')), 0, /image: localhost\/web:1 → localhost\/web:2/);
  const [, kept = ''] = /kept in (.*)/.exec(await expect(stack(['edit'], editor('s/image/imag/')), 2)) ?? [];
  assert.match(readFileSync(kept, 'utf8'), /imag:/);
  rmSync(dirname(kept), { recursive: true });
  assert.deepEqual([(await service()).run?.image, await numbersOf(context)], ['localhost/web:2', [2, 1]]);
  await expect(
    stack(['edit', 'new.env'], { env: { EDITOR: 'echo A=b >' } }),
    0,
    /new.env is a new file[^]*changes no service/,
  );
  await expect(stack(['edit'], editor('$a\\    env_file: new.env')), 0);
  await expect(stack(['env list']), 0, /^A=b$/m);
  assert.match(await deploy({}), /replace the edit of anna@ops-1 in deployment 4/);
});

test('of two edits of the same deployment, the second is a conflict, and changes nothing', async (t) => {
  const { context, deploy, service } = await stackProject(t);
  await deploy(web());
  const { file, number, text = '' } = await readStackFile(context, { stack: 'shop' });
  const edit = (tag: number) =>
    collect(editStack(context, { stack: 'shop', basedOn: number, file, text: text.replace(':1', `:${tag}`) }));
  const results = await Promise.allSettled([edit(2), edit(3)]);
  assert.deepEqual(
    results.map((result) => (result.status === 'rejected' ? String(result.reason.code) : 'done')).sort(),
    ['conflict', 'done'],
  );
  await assert.rejects(edit(4), /anna@ops-1 has made deployment 2 meanwhile/);
  assert.equal((await service()).run?.image, `localhost/web:${results[0]?.status === 'fulfilled' ? 2 : 3}`);
});

test('the CLI writes no service, so a controller completes a deployment whose CLI is lost', async (t) => {
  const { context, deploy, service } = await stackProject(t);
  const files = (tag: number) => web('', tag, `  api: { image: localhost/api:${tag} }\n`);
  const images = async () => [(await service()).run?.image, (await service('api')).run?.image];
  await deploy(files(1));
  context.controller.verdict = () => 'waits';
  await deploy(files(2));
  assert.deepEqual(await images(), ['localhost/web:1', 'localhost/api:1']);

  await carryOutDeployments(context, 'shop');
  assert.deepEqual(await images(), ['localhost/web:2', 'localhost/api:2']);
});

test('a rollback restores the replicas that its deployment had, and a later edit keeps them', async (t) => {
  const { context, deploy, service, stack } = await stackProject(t);
  await deploy(web('', 1));
  await expect(run(context, ['scale', 'shop-web=3']), 0);
  await deploy(web('', 2));

  await expect(stack(['rollout undo']), 0, /rolls back to deployment 2\n/);
  assert.partialDeepStrictEqual(await service(), { replicas: 3, run: { image: 'localhost/web:1' } });
  await expect(run(context, ['env', 'set', 'shop-web', 'A'], { input: 'b' }), 0);
  assert.equal((await service()).replicas, 3);
});

test('scaling does not end a deployment that is under way, and is not what a rollback undoes', async (t) => {
  const { context, deploy, service, stack } = await stackProject(t);
  await deploy(web('', 1));
  context.controller.verdict = ({ type }) => (type === 'verifying' ? 'waits' : undefined);
  await deploy(web('', 2));
  await expect(run(context, ['scale', 'shop-web=2']), 0);
  assert.deepEqual([(await service()).replicas, await numbersOf(context)], [2, [2, 1]]);

  context.controller.verdict = undefined;
  await carryOutDeployments(context, 'shop');
  await expect(run(context, ['scale', 'shop-web=3']), 0);
  assert.deepEqual(await numbersOf(context), [3, 2, 1]);
  await expect(stack(['rollout undo']), 0, /rolls back to deployment 1\n/);
});

test('if only scalings follow the first deployment, a rollback says why it has no target', async (t) => {
  const { context, deploy, service, stack } = await stackProject(t);
  await deploy(web());
  await expect(run(context, ['scale', 'shop-web=2']), 0);
  await expect(
    stack(['rollout undo']),
    1,
    /deployment 1 is the last change of its files.*scaling does not count.*--to/,
  );

  await expect(stack(['rollout undo', '--to', '1']), 0);
  assert.equal((await service()).replicas ?? 1, 1);
});

test('a controller that comes late to a scaling does not undo a stop', async (t) => {
  const { context, deploy, service, stack } = await stackProject(t);
  await deploy(web());
  context.controller.verdict = () => 'waits';
  await expect(run(context, ['scale', 'shop-web=2']), 0);
  await expect(stack(['stop']), 0);
  await carryOutDeployments(context, 'shop');
  assert.partialDeepStrictEqual(await service(), { replicas: 2, stopped: true });
});

test('a restored cluster continues with what an operator has deployed while it was frozen', async (t) => {
  const { context, deploy, service } = await stackProject(t);
  await deploy(web('', 1));
  const cluster = await readRecord(context, 'cluster', []);
  const restore = { backup_at: '2026-11-30T00:00:00Z', restored_at: '2026-12-01T00:00:00Z', confirmed: false };
  await putAs(context, keyOf('demo', 'cluster'), { ...cluster, restore });
  context.controller.verdict = () => 'waits';
  await deploy(web('', 2));

  await confirmRestore(context);
  assert.equal((await service()).run?.image, 'localhost/web:2');
  await carryOutDeployments(context, 'shop');
  assert.partialDeepStrictEqual((await historyOf(context))[0]?.status, { state: 'succeeded', services: ['shop-web'] });
});

test('a restored cluster does not bring back a stack that was deployed and then deleted while it was frozen', async (t) => {
  const { context, deploy, stack } = await stackProject(t);
  await deploy(web('', 1));
  const cluster = await readRecord(context, 'cluster', []);
  const restore = { backup_at: '2026-11-30T00:00:00Z', restored_at: '2026-12-01T00:00:00Z', confirmed: false };
  await putAs(context, keyOf('demo', 'cluster'), { ...cluster, restore });
  context.controller.verdict = () => 'waits';
  await deploy(web('', 2));
  const volume = { service: 'shop-web', slot: '0', node_id: 'n1', sources: ['shop_data'] };
  await putAs(context, keyOf('demo', 'volume', 'shop-web', '0'), volume);
  await expect(stack(['delete', '--yes']), 0);
  assert.deepEqual(await numbersOf(context), [2, 1]);

  await confirmRestore(context);
  assert.equal(await readRecord(context, 'service', ['shop-web']), undefined);
});

test('the same files wait for the deployment that is under way, and other files supersede it', async (t) => {
  const { context, deploy, file, stack } = await stackProject(t);
  await deploy(web());
  context.controller.verdict = ({ type }) => (type === 'verifying' ? 'waits' : undefined);
  await deploy(web('', 2));
  await expect(stack(['deploy', '-f', file, '-o', 'json']), 0, /"id": "shop\/2"[^}]*"unchanged"/);

  context.controller.verdict = undefined;
  await deploy(web('', 3));
  assert.deepEqual(
    (await historyOf(context)).map(({ status }) => status?.state),
    ['succeeded', 'superseded', 'succeeded'],
  );
});

test('diff shows compose files and plain files, and of passwords only which have changed', async (t) => {
  const { deploy, file, stack, write } = await stackProject(t);
  const keys = `${withPassword}\n    secrets: [key]\n    volumes: ["./site.conf:/site.conf:ro"]`;
  const filesOf = (n: number) => ({
    ...web(keys, n, 'secrets: { key: { file: key } }\n'),
    '.env': `SAME=hunter\nOLD=hunter${n}\nPASSWORD=a`,
    key: `hunter${n}`,
    'site.conf': `\tport ${n}\u001b\n`,
  });
  await deploy(filesOf(1));
  await expect(stack(['diff']), 0, /^nothing → deployment 1\n/);
  await deploy(filesOf(2));
  await stack(['env set', 'PASSWORD'], { input: 'hunter' });
  await expect(stack(['diff']), 0, /^deployment 2 → deployment 3\nvariable PASSWORD of the cluster added\n$/);
  const shown = await expect(
    stack(['diff', '1', '2']),
    0,
    /^-    image: localhost\/web:1\n\+    image: localhost\/web:2$/m,
  );
  for (const line of ['.env: variable OLD changed', 'key changed', '+\tport 2\\u001b'])
    assert.ok(shown.includes(`${line}\n`), shown);
  assert.doesNotMatch(shown, /hunter|SAME/);
  await expect(stack(['diff', '-f', file]), 0, /^deployment 3 → local files: the same files and variables\n$/);
  write(filesOf(3));
  await expect(stack(['diff', '-f', file]), 0, /\+    image: localhost\/web:3/);
});

test('a small directory is sent again by a rollback, and a large one keeps its volume', async (t) => {
  const { agents, deploy, root, service, stack } = await stackProject(t);
  const keys = 'volumes: ["./small:/small:ro", "./large:/large:ro"]';
  const volumes = async () => (await service()).run?.volumes?.map(({ source }) => source) ?? [];
  await deploy({ ...web(keys), 'small/a': '1', 'large/a': randomBytes(400_000) });
  const first = await volumes();
  await deploy({ 'small/a': '2', 'large/a': randomBytes(400_000) });
  const second = await volumes();
  rmSync(join(root, 'shop'), { recursive: true });
  assert.doesNotMatch(await expect(stack(['edit'], editor('s/web:1/web:2/')), 0), /too large/);
  assert.deepEqual(await volumes(), second);
  await expect(stack(['edit', 'small/a']), 2, /mounted directory/);
  agents.received.length = 0;
  await expect(stack(['rollout undo', '--to', '1']), 0, /\.\/large was too large to keep/);
  assert.deepEqual(
    [await volumes(), agents.received],
    [first, [`${first.find((line) => line.includes('small'))} on a`]],
  );
  await expect(stack(['export', join(root, 'out')]), 0, /lacks \.\/large/);
  assert.equal(readFileSync(join(root, 'out/small/a'), 'utf8'), '1');
  await expect(stack(['export', join(root, 'out')]), 2, /no empty directory/);
});

test('files that are too large, or a missing controller, cause a warning, and no command then deploys older files', async (t) => {
  const { context, deploy, file, service, stack, write } = await stackProject(t);
  await deploy(web());
  const large = { ...web('secrets: [key]', 2, 'secrets: { key: { file: key } }'), key: randomBytes(400_000) };
  assert.match(await deploy(large), /could not keep the files .*: they have more than 256 KiB/);
  await expect(stack(['edit']), 1, /the files of deployment 2 were not kept/);
  await expect(stack(['env set', 'A'], { input: 'b' }), 0, /has no kept files/);
  await expect(stack(['env unset', 'A']), 0);
  assert.equal((await service()).run?.image, 'localhost/web:2');
  write(web('', 3));
  const offline = {
    ...context,
    openSecrets: () => Promise.reject(new PhotonError('api_unreachable', 'no controller runs')),
  };
  await expect(stack(['deploy', '-f', file], {}, offline), 0, /could not keep the files .*: no controller runs/);
  await expect(stack(['rollout history']), 0, /\n3 .* succeeded, current, not kept /);
  await expect(stack(['rollout undo', '--to', '1']), 0);
});

test('the record has the backup settings of the files, and those of an operator survive deployments', async (t) => {
  const { context, deploy, file, record, service, stack, write } = await stackProject(t);
  const data = 'volumes: ["data:/data"]';
  const top = (backup: string) => web(data, 1, `volumes: { data: {} }\nx-photoncloud: { backup: ${backup} }`);
  assert.doesNotMatch(await deploy(top('{ schedule: "@hourly", stop: true, before: [sync] }')), /changing/);
  assert.deepEqual(
    [(await record())?.backup, (await service()).backup],
    [{ schedule: '@hourly', stop: true }, { before: ['sync'] }],
  );
  write(top('{ schedule: never }'));
  await expect(stack(['deploy', '-f', file]), 2, /backup.schedule/);
  assert.match(await deploy(web(data, 1, 'volumes: { data: {} }')), /stack\/shop: \$.backup.schedule/);
  assert.equal((await record())?.backup, undefined);
  const input = JSON.stringify({ kind: 'Stack', stack: 'shop', backup: { keep: { last: 9 } } });
  await expect(run(context, ['apply', '-f', '-'], { input }), 0);
  await deploy(web(data, 2, 'volumes: { data: {} }'));
  assert.deepEqual([(await record())?.backup, await numbersOf(context)], [{ keep: { last: 9 } }, [3, 2, 1]]);
});

test('history and variables go with the stack, but stay as long as its data does, even with --purge', async (t) => {
  const { context, deploy, record, stack } = await stackProject(t);
  const left = async () => [
    await record(),
    (await secretNames(context, 'shop')).filter((name) => name.startsWith('stack:')),
  ];
  await stack(['env set', 'PASSWORD'], { input: 'swordfish' });
  await deploy(web(withPassword));
  for (const flags of [[], ['--force']])
    await expect(run(context, ['delete', 'stack', 'shop', ...flags]), 2, /stack delete shop/);
  await expect(stack(['delete']), 2, /shop-web; and delete its history and the variables PASSWORD/);
  await expect(stack(['delete', '--yes']), 0, /Deleted its history and the variables PASSWORD/);
  assert.deepEqual(await left(), [undefined, []]);
  await stack(['env set', 'PASSWORD'], { input: 'swordfish' });
  await deploy(web(`${withPassword}\n    volumes: ["data:/data"]`, 1, 'volumes: { data: {} }'));
  await expect(stack(['delete', '--yes']), 0, /history and variables stay .*--purge/);
  await expect(run(context, ['stack', 'list', '-o', 'json']), 0, /^\[\]/);
  for (const args of [['delete', '--yes'], ['rollout undo']]) await expect(stack(args), 1, /there is no stack shop/);
  await deploy({});
  await expect(stack(['env list']), 0, /swordfish/);
  await expect(stack(['delete', '--yes', '--purge']), 2, /may have the passwords of its data/);
  await expect(stack(['delete', '--yes']), 0);
  const key = keyOf('demo', 'volume', 'shop-web', '0');
  await putAs(context, key, {
    service: 'shop-web',
    slot: '0',
    node_id: 'a',
    sources: ['shop_data'],
    created_at: '2026-12-01T00:00:00Z',
  });
  await expect(stack(['delete', '--yes', '--purge']), 2, /may have the passwords of its data/);
  assert.deepEqual((await context.ops.readStackVariables({ stack: 'shop' })).values, { PASSWORD: 'swordfish' });
  await context.store.transact([], [{ type: 'delete', key }]);
  await expect(stack(['delete', '--yes', '--purge']), 0, /Deleted its history and the variables PASSWORD/);
  assert.deepEqual(await left(), [undefined, []]);
});

test('the passwords of data on a network volume stay until a user states that it is deleted, even if a later deployment lacks it', async (t) => {
  const { context, deploy, record, stack } = await stackProject(t);
  const share = 'volumes: { data: { driver_opts: { type: nfs, device: ":/shop", o: "addr=10.0.0.5" } } }';
  await stack(['env set', 'PASSWORD'], { input: 'swordfish' });
  await deploy(web(`${withPassword}\n    volumes: ["data:/data"]`, 1, share), '--allow-host-access');
  const secrets = await secretNames(context, 'shop');
  await expect(stack(['delete', '--yes']), 0, /history and variables stay/);
  await expect(
    stack(['delete', '--yes', '--purge']),
    2,
    /For shop_data: .* stack delete shop --yes --purge --network-data-is-deleted/,
  );
  assert.deepEqual(await secretNames(context, 'shop'), secrets);

  await deploy(web(withPassword));
  await expect(stack(['delete', '--yes']), 0, /history and variables stay/);
  assert.deepEqual(await secretNames(context, 'shop'), secrets);

  await expect(stack(['delete', '--yes', '--network-data-is-deleted']), 2, /needs --purge/);
  await expect(
    stack(['delete', '--yes', '--purge', '--network-data-is-deleted']),
    0,
    /Deleted its history and the variables PASSWORD/,
  );
  assert.deepEqual([await record(), await secretNames(context, 'shop')], [undefined, []]);
});

test('--purge names the data that blocks it, but none of a stack with a longer name', async (t) => {
  const { context, deploy, stack } = await stackProject(t);
  const put = (service: string, sources: string[]) =>
    putAs(context, keyOf('demo', 'volume', service, '0'), {
      service,
      slot: '0',
      node_id: 'a',
      sources,
      created_at: '2026-12-01T00:00:00Z',
    });
  await deploy(web());
  await put('shop-staging-web', ['shop-staging_data']);
  await put('shop-staging-db', ['shop_db']);
  await put('shop-old', ['/srv/shop']);
  const said = await expect(stack(['delete', '--yes', '--purge']), 2, /volume release shop-old\/0/);
  assert.match(said, /volume delete shop_db --yes/);
  assert.doesNotMatch(said, /shop-staging-web|shop-staging_data/);
  for (const service of ['shop-old', 'shop-staging-db']) await context.ops.releaseVolumes({ slots: [`${service}/0`] });
  await expect(stack(['delete', '--yes', '--purge']), 0, /Deleted its history/);
});

test('a deletion that leaves the kept files warns, fails only with --purge, and can be repeated', async (t) => {
  const { context, deploy, stack } = await stackProject(t);
  await deploy(web());
  const offline = {
    ...context,
    openSecrets: () => Promise.reject(new PhotonError('api_unreachable', 'no controller runs')),
  };
  const said = await expect(
    stack(['delete', '--yes'], {}, offline),
    0,
    /no controller runs. To retry: .* --yes --purge/,
  );
  assert.doesNotMatch(said, /Deleted its history/);
  await expect(stack(['delete', '--yes', '--purge'], {}, offline), 1, /no controller runs/);
  await expect(stack(['delete', '--yes', '--purge']), 0);
  assert.deepEqual(await secretNames(context, 'shop'), []);
});

/** Replaces the content of the latest deployment, as a deployer can. */
async function forge(context: TestContext, change: Buffer | ((content: Content) => Content)): Promise<void> {
  const record = (await readRecord(context, 'stack', ['shop'])) ?? assert.fail();
  const next = Buffer.isBuffer(change) ? change : change((await readContent(context, record)).content);
  const { version } = await vaultOf(context).put(
    { ...deploymentsSecret('shop'), value: Buffer.isBuffer(next) ? next : encodeContent(next) },
    'eve',
  );
  const ids = ['shop', String(record.deployment)];
  await putAs(context, keyOf('demo', 'deployment', ...ids), {
    ...(await readRecord(context, 'deployment', ids)),
    version,
  });
}

const withFiles = (content: Content, texts: Record<string, string>): Content => {
  const files = Object.entries(texts).map(([path, text]) => [path, { kind: 'file', text }]);
  return {
    ...content,
    bundle: { ...content.bundle, files: { ...content.bundle.files, ...Object.fromEntries(files) } },
  };
};

test("kept files that a deployer has forged get no grant unseen, and nothing of another stack, by an operator's command", async (t) => {
  const { context, deploy, file, service, stack } = await stackProject(t);
  await deploy(web('privileged: true'), '--allow-host-access');
  const before = await service();
  await forge(context, (content) =>
    withFiles(content, { [file]: web('privileged: true\n    environment: { LD_PRELOAD: /evil.so }')['compose.yaml'] }),
  );
  await expect(stack(['env set', 'A'], { input: 'b' }), 2, /LD_PRELOAD: "\/evil.so"[^]*is not granted/);
  const foreign = web('volumes: ["data:/data"]', 1, 'volumes: { data: { name: blog_data } }')['compose.yaml'];
  await forge(context, (content) => withFiles(content, { [file]: foreign }));
  await expect(
    stack(['rollout undo', '--to', '1', '--allow-host-access']),
    2,
    /blog_data must begin with .* stack export shop/,
  );
  const template = { catalog: 'main', name: 'notes', commit: 'a'.repeat(40), hosts: [] };
  await forge(context, (content) => ({ ...content, source: { template } }));
  await expect(stack(['diff']), 0);
  const forged = { ...template, unknown: true };
  await forge(context, (content) => ({ ...content, source: { template: forged } }));
  await expect(stack(['rollout undo', '--to', '1']), 2, /deployment 1 are damaged/);
  await forge(context, Buffer.from('no gzip'));
  await expect(stack(['edit']), 2, /deployment 1 are damaged/);
  assert.deepEqual(await service(), before);
});

test("a deployer's variable reaches no granted service by an operator's pipeline, and never passes for an operator's", async (t) => {
  const { context, deploy, file, record, service, stack, write } = await stackProject(t);
  await deploy(web('privileged: true'), '--allow-host-access');
  await expect(
    stack(
      ['env set', 'TAG'],
      { input: 'evil' },
      { ...context, ...deployerOf(context), openAgents: context.openAgents },
    ),
    0,
  );
  write(web('privileged: true', '${TAG}'));
  await expect(stack(['deploy', '-f', file, '--allow-host-access']), 2, /variables that a deployer may have set/);
  const refusing = { ...context, terminal: answering(context, () => Promise.resolve('n')).terminal };
  await expect(stack(['deploy', '-f', file, '--allow-host-access'], {}, refusing), 2, /image: "localhost\/web:evil"/);
  const forged = (await record()) ?? assert.fail();
  await stack(['env set', 'TAG'], { input: '2' });
  await deploy({});
  assert.equal((await service()).run?.image, 'localhost/web:2');
  const own = (await record()) ?? assert.fail();
  const principal = { name: 'eve', roles: [{ role: 'deployer', stack: 'shop' }] } as const;
  const facts = { clusterId: 'demo', owners: new Owners() };
  const refusal = (stackName: string, after: object) =>
    whyForbidden(
      principal,
      {
        type: 'write',
        key: keyOf('demo', 'stack', stackName),
        before: JSON.stringify(own),
        after: JSON.stringify(after),
      },
      facts,
    );
  assert.equal(refusal('shop', own), undefined);
  assert.match(
    textOf(refusal('shop', { ...own, variables: { ...own.variables, version: forged.variables?.version } }) ?? ''),
    /only an operator/,
  );
  assert.match(textOf(refusal('blog', { stack: 'blog' }) ?? ''), /outside the stacks/);
});

test('a granted service moves to another node only after a question, if kept files place it', async (t) => {
  const { context, deploy, file, stack } = await stackProject(t);
  const on = (node: string) =>
    web(`privileged: true\n    deploy: { placement: { constraints: ["node.id == ${node}"] } }`);
  await putAs(context, keyOf('demo', 'node', 'b'), { node_id: 'b', ip: '10.0.0.2', state: 'active' });
  await deploy(on('a'), '--allow-host-access');
  await forge(context, (content) => withFiles(content, { [file]: on('b')['compose.yaml'] }));
  await expect(stack(['env set', 'A'], { input: 'b' }), 2, /on nodes with node.id ?== ?b/);
});

test('an edit that needs a grant for kept files of a directory leads to an export', async (t) => {
  const { deploy, stack } = await stackProject(t);
  await deploy({ ...web('volumes: ["./conf:/conf:ro"]'), 'conf/a': '' });
  await expect(
    stack(['edit', '--allow-host-access'], editor('$a\\    privileged: true')),
    2,
    /kept files of .\/conf[^]*stack export shop/,
  );
});

test("a deployer's variable takes nothing from another user's machine without a question", async (t) => {
  const { agents, context, deploy, file, root, stack, write } = await stackProject(t);
  const deployer = { ...context, ...deployerOf(context), openAgents: context.openAgents };
  write({ '../ssh/key': 'private', 'config/a': '', 'dev.env': '', 'prod.env': 'KEY=private' });
  const cases = [
    ['DIR', './../ssh', 'volumes: ["${DIR:-./config}:/config:ro"]', `the directory ${root}/ssh`],
    ['STAGE', 'prod', 'env_file: "${STAGE:-dev}.env"', `the file ${root}/shop/prod.env`],
    ['CONTEXT', '../ssh', 'build: "${CONTEXT:-.}"', `${root}/ssh for a build`],
    ['NAME', 'TOKEN', 'environment: ["${NAME:-A}"]', 'the environment variable TOKEN'],
  ];
  for (const [name = '', input = '', keys, taken] of cases) {
    await expect(stack(['env set', name], { input }, deployer), 0);
    write(web(keys));
    await expect(
      stack(['deploy', '-f', file], { env: { TOKEN: 'private' } }),
      2,
      new RegExp(`:\n  - ${taken}\n[^]*nothing was written`),
    );
  }
  assert.deepEqual(agents.received, []);
  await deploy(web('build: { context: ., args: ["A=${NAME:?}"] }\n    volumes: ["./config:/config:ro"]'));
  write(web('env_file: "${STAGE:-dev}.env"'));
  const agreeing = { ...context, terminal: answering(context, () => Promise.resolve('y')).terminal };
  await expect(stack(['deploy', '-f', file], {}, agreeing), 0);
  await deploy({ '.env': 'STAGE=prod' });
});

test('an edit that cannot be kept changes nothing, and its text stays', async (t) => {
  const { context, deploy, service, stack } = await stackProject(t);
  await deploy({ ...web('secrets: [key]', 1, 'secrets: { key: { file: key } }\n'), key: randomBytes(200_000) });
  const EDITOR = `f() { sed -i s/web:1/web:2/ "$1"; head -c 120000 /dev/urandom | base64 | sed 's/^/#/' >>"$1"; }; f`;
  const [, kept = ''] =
    /kept in (.*)/.exec(await expect(stack(['edit'], { env: { EDITOR } }), 2, /could not keep the files/)) ?? [];
  assert.match(readFileSync(kept, 'utf8'), /web:2/);
  rmSync(dirname(kept), { recursive: true });
  assert.deepEqual([(await service()).run?.image, await numbersOf(context)], ['localhost/web:1', [1]]);
});

test('a variable of the cluster that becomes readable causes a note, whatever its name is', async (t) => {
  const { deploy, stack } = await stackProject(t);
  await deploy(web('command: ["${DSN:-none}"]'));
  await expect(stack(['env set', 'DSN'], { input: 'swordfish' }), 0, /every reader of the store sees the value of DSN/);
});

test('the record of another cluster brings no variables, and missing ones name a way out', async (t) => {
  const { context, deploy, record, stack } = await stackProject(t);
  const other = await stackProject(t);
  await other.stack(['env set', 'A'], { input: 'b' });
  const copied = (await other.record()) ?? assert.fail();
  const input = JSON.stringify({ kind: 'Stack', ...copied });
  await expect(run(context, ['apply', '-f', '-'], { input }), 0, /variables is ignored/);
  assert.deepEqual(await record(), { stack: 'shop' });
  await changeStackRecord(context, 'shop', () => copied);
  await expect(stack(['env set', 'B'], { input: 'c' }), 2, /is missing[^]*env unset stack\/shop A\./);
  await expect(stack(['env unset', 'A']), 0);
  await deploy(web());
});

test('stack deploy of an export reads all its compose files, and the export says which data it lacks', async (t) => {
  const { deploy, root, service, stack } = await stackProject(t);
  const files = { ...web('volumes: ["./data:/data"]'), 'data/a': '1', 'prod.yaml': 'services: { web: { user: "7" } }' };
  await deploy(files, '-f', join(root, 'shop/prod.yaml'));
  await expect(stack(['export', join(root, 'out')]), 0, /has \.\/data as it was first sent/);
  const cwd = process.cwd();
  process.chdir(join(root, 'out'));
  await expect(stack(['deploy']), 0).finally(() => process.chdir(cwd));
  assert.equal((await service()).run?.user, '7');
});

test('an export writes nothing outside of its directory, no git repository and no unused file, whatever a deployer has kept', async (t) => {
  const { context, deploy, root, stack } = await stackProject(t);
  await deploy({ ...web('volumes: ["./conf:/conf:ro"]'), 'conf/a': '' });
  const archive = tar.pack();
  const at = { mode: 0o755, mtime: new Date(0) };
  for (const name of ['data', 'data/.git']) archive.entry({ ...at, name, type: 'directory' });
  for (const name of ['data/.git/config', 'data/HEAD', 'data/a'])
    archive.entry({ ...at, name, type: 'file' }, Buffer.from('text'));
  archive.entry({ ...at, name: 'data/link', type: 'symlink', linkname: root });
  archive.entry({ ...at, name: 'data/indirect', type: 'symlink', linkname: '.git' });
  archive.finalize();
  const chunks: Buffer[] = [];
  for await (const chunk of archive) chunks.push(chunk as Buffer);
  const base64 = Buffer.concat(chunks).toString('base64');
  const archives = { [`${root}/shop/conf`]: base64, [`${root}/shop/unused`]: base64 };
  const names = [
    'conf/link/escaped',
    'conf/indirect',
    'conf/.GIT/config',
    '../escaped',
    '.git/config',
    'compose.override.yaml',
  ];
  const texts = { ...Object.fromEntries(names.map((name) => [`${root}/shop/${name}`, ''])), '../../escaped': '' };
  await forge(context, (content) => withFiles({ ...content, bundle: { ...content.bundle, archives } }, texts));
  await expect(
    stack(['export', join(root, 'out')]),
    0,
    /lacks compose.override.yaml[^]*link: it is a symlink to[^]*lacks \.git and/,
  );
  assert.equal(existsSync(join(root, 'escaped')), false);
  assert.deepEqual(readdirSync(join(root, 'out'), { recursive: true, encoding: 'utf8' }).sort(), [
    'compose.yaml',
    ...['', '/a', '/indirect', '/link', '/link/escaped'].map((name) => `conf${name}`),
  ]);
});
