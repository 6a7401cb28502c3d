// What a commit of a real Gitea brings to one server: its id, its submodules, and changes of files that are mounted
// without :ro. Gitea gets the outcome of each as its status.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { type Changes, type Gitea, startGitea } from '#testing/gitea.ts';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import type { CommitAttempt, StackStatus } from '#model/core/generated.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';

let cluster: InstalledCluster;
let gitea: Gitea;
let repository: Awaited<ReturnType<Gitea['createRepository']>>;

const base = `FROM scratch
COPY busybox /bin/busybox
RUN ["/bin/busybox", "--install", "-s", "/bin"]
`;
const web = `${base}COPY theme /theme
RUN cat /proc/sys/kernel/random/uuid >/cached
ARG SOURCE_COMMIT
RUN echo "$SOURCE_COMMIT" >/commit
CMD trap exit TERM; httpd -f -p 8080 -h /theme & wait
`;
const worker = `${base}CMD chown -R 1000 /conf /app.ini; trap exit TERM; grep -q crash /app.ini && exit 3; sleep 9999 & wait
`;
const compose = `services:
  web:
    build: { context: ., dockerfile: web.Dockerfile }
    expose: [8080]
    x-photoncloud: { drain_s: 1 }
  worker:
    build: { context: ., dockerfile: worker.Dockerfile }
    volumes: [./conf:/conf, ./app.ini:/app.ini]
    healthcheck: { test: [CMD, "true"], interval: 1s }
`;

before(async () => {
  cluster = await installCluster({ name: 'commits', machines: [{ roles: 'ingress' }] });
  gitea = await startGitea(await cluster.net.addHost('gitea', 50));
  await cluster.first.must('mkdir -p /etc/ssl/certs; cat >>/etc/ssl/certs/ca-certificates.crt', { input: gitea.caPem });
  repository = await gitea.createRepository('shop');
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  await gitea?.close();
  await cluster?.stop();
});

async function ctl(args: string[], input?: string): Promise<string> {
  const { code, stderr, stdout } = await cluster.admin.ctl(args, input);
  assert.equal(code, 0, stdout + stderr);
  return stdout + stderr;
}

const connect = (token: string) =>
  ctl(['stack', 'deploy', 'shop', '--from', repository.https, '--token-file', '-', '--host', 'shop.test=web'], token);
const status = () => readRecord<StackStatus>(cluster, 'status/stacks/shop');

/** Returns the id of the one running container of a service. */
function containerOf(service: string): Promise<string> {
  return waitFor(`one container of ${service}`, async () => {
    const ids = (
      await cluster.first.must(`docker ps --quiet --filter label=photoncloud.service=shop-${service}`)
    ).trim();
    return /^\w+$/.test(ids) && ids;
  });
}

const runIn = async (service: string, script: string): Promise<string> =>
  (await cluster.first.must(`docker exec -i ${await containerOf(service)} sh -e`, { input: script })).trim();

async function push(changes: Changes): Promise<CommitAttempt> {
  const commit = await repository.push('Change it', changes);
  return waitFor(`the outcome of ${commit}`, async () => {
    const { attempt } = (await status()) ?? {};
    return attempt?.commit === commit && ['deployed', 'failed'].includes(attempt.state) && attempt;
  });
}

async function deploy(changes: Changes): Promise<string> {
  const { commit, message, state } = await push(changes);
  assert.equal(state, 'deployed', `${message}\n${(await cluster.admin.ctl(['stack', 'status', 'shop'])).stderr}`);
  return commit;
}

/** Waits until Gitea has an outcome for a commit, and returns all its statuses. */
function statusesOf(commit: string) {
  return waitFor(`the status of ${commit}`, async () => {
    const statuses = await repository.statuses(commit);
    return statuses.some(({ status }) => status !== 'pending') && statuses;
  });
}

test('a build gets its commit and a private submodule, and a token that only reads does not fail it', async () => {
  const theme = await (await gitea.createRepository('theme')).push('Paint it', { 'index.html': 'blue' });
  const commit = await repository.push('Open the shop', {
    busybox: Buffer.from(await cluster.first.must('base64 -w0 /bin/busybox'), 'base64'),
    'compose.yaml': compose,
    'web.Dockerfile': web,
    'worker.Dockerfile': worker,
    '.gitmodules': '[submodule "theme"]\npath = theme\nurl = ../theme.git\n',
    theme: { submodule: theme },
    'app.ini': 'one',
    'conf/changed': 'one',
    'conf/removed': 'one',
    'conf/edited': 'one',
  });
  await connect(await gitea.createToken('reads'));
  assert.equal(await runIn('web', 'cat /commit /theme/index.html'), `${commit}\nblue`);

  await waitFor('the refusal', async () => (await status())?.posted?.state === 'success');
  assert.match(await ctl(['stack', 'status', 'shop']), /commits get no status.*may not write them.*403/);
  assert.deepEqual(await repository.statuses(commit), []);
});

test('a new commit restarts only the service that uses its id, keeps the cache, and gets its status', async () => {
  const token = await gitea.createToken('writes', 'write:repository');
  await connect(token);
  const { secret, url } = JSON.parse((await cluster.admin.ctl(['stack', 'webhook', 'shop', '-o', 'json'])).stdout);
  await repository.addWebhook(url, secret);
  const cached = await runIn('web', 'cat /cached');
  const container = await containerOf('worker');

  const commit = await deploy({ 'README.md': 'The shop' });
  assert.equal(await runIn('web', 'cat /commit /cached'), `${commit}\n${cached}`);
  assert.equal(await containerOf('worker'), container);

  const [pending, success] = await statusesOf(commit);
  assert.deepEqual(
    [pending?.status, success?.status, success?.context],
    ['pending', 'success', 'photoncloud/prod/shop'],
  );
  assert.equal(pending?.target_url, '');
  assert.match(success?.target_url ?? '', /^https?:\/\/shop\.test/);
  assert.ok(!(await cluster.first.journal()).includes(token));
});

test('changed files without :ro are deployed beside what the app has written', async () => {
  await runIn('worker', 'printf own >/conf/own; printf own >/conf/edited');
  await deploy({ 'app.ini': 'two', 'conf/changed': 'two', 'conf/removed': null, 'conf/new/file': 'two' });
  assert.equal(
    await runIn('worker', 'grep -r . /app.ini /conf | sort'),
    '/app.ini:two\n/conf/changed:two\n/conf/edited:own\n/conf/new/file:two\n/conf/own:own',
  );
});

test('a commit that changes a file that the app has changed fails, and stops nothing', async () => {
  const container = await containerOf('worker');
  const { commit, state } = await push({ 'conf/edited': 'three', 'conf/changed': 'three' });
  assert.equal(state, 'failed');
  assert.match((await cluster.admin.ctl(['stack', 'status', 'shop'])).stderr, /\.\/conf\/edited can't be updated/);
  assert.equal(await containerOf('worker'), container);
  assert.equal(await runIn('worker', 'cat /conf/edited /conf/changed'), 'owntwo');
  assert.equal((await statusesOf(commit)).at(-1)?.status, 'failure');

  await deploy({ 'conf/edited': 'own' });
  assert.equal(await runIn('worker', 'cat /conf/edited /conf/changed'), 'ownthree');
});

test("a rollback restores the files, whether it is automatic or a user's", async () => {
  assert.match((await push({ 'app.ini': 'crash' })).message ?? '', /rolled back to deployment \d+$/);
  await ctl(['rollout', 'status', 'shop-worker', '--wait']);
  assert.equal(await runIn('worker', 'cat /app.ini'), 'two');

  await deploy({ 'app.ini': 'four' });
  await ctl(['rollout', 'undo', 'shop', '--wait']);
  assert.equal(await runIn('worker', 'cat /app.ini /conf/own'), 'twoown');
});
