// What a commit of a real Gitea brings to a cluster: its id, its submodules, its labels for Traefik, and changes of
// files that are mounted without :ro. Gitea gets the outcome of each as its status.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { type Changes, type Gitea, startGitea } from '#testing/gitea.ts';
import { readRecord, revokeLease } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import type { CommitAttempt, Service, StackStatus } from '#model/core/generated.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';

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
const worker = `${base}CMD chown -R 1000 /conf /app.ini; trap '[ -e /conf/saves ] && printf saved >/conf/changed; exit' TERM; \\
  grep -q crash /app.ini && exit 3; sleep 9999 & wait
`;
const onNode = (node: string): string => `deploy: { placement: { constraints: [node.id == ${node}] } }`;
const compose = `services:
  web:
    build: { context: ., dockerfile: web.Dockerfile }
    expose: [8080]
    ${onNode('node-1')}
    x-photoncloud: { drain_s: 1 }
  worker:
    build: { context: ., dockerfile: worker.Dockerfile }
    volumes: [./conf:/conf, ./app.ini:/app.ini]
    healthcheck: { test: [CMD, "true"], interval: 1s }
    ${onNode('node-1')}
  remote:
    image: ${busyboxImage}
    command: [sh, -c, "trap exit TERM; sleep 9999 & wait"]
    volumes: [./remote:/remote]
    healthcheck: { test: [CMD, "true"], interval: 1s }
    ${onNode('node-2')}
`;

before(async () => {
  cluster = await installCluster({
    name: 'commits',
    machines: [{ roles: 'ingress' }, {}],
  });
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

const push = async (changes: Changes): Promise<CommitAttempt> => outcomeOf(await repository.push('Change it', changes));

function outcomeOf(commit: string): Promise<CommitAttempt> {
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
    'remote/file': 'one',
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

test('a commit fails and rolls back if the app changes one of its files when it stops', async () => {
  await ctl(['stack', 'resume', 'shop']);
  await deploy({ 'app.ini': 'five' });
  await runIn('worker', 'touch /conf/saves');
  const { message = '' } = await push({ 'app.ini': 'six', 'conf/changed': 'six' });
  assert.match(message, /\.\/conf\/changed can't be updated.*rolled back to deployment \d+$/);
  assert.equal(await runIn('worker', 'rm /conf/saves; cat /app.ini /conf/changed'), 'fivesaved');
  await deploy({ 'conf/changed': 'saved' });
});

test('after one confirmation, each commit brings the routes of its labels, and removes one that would lose a rule', async () => {
  const curl = "curl -s -o /dev/null -w '%{http_code}' --connect-to ::127.0.0.1:";
  const statusAt = (host: string) => cluster.first.must(`${curl} http://${host}/healthz`);
  const routeTo = (host: string, ...more: string[]) => {
    const labels = ['enable=true', `http.routers.web.rule=Host(\`${host}\`)`, ...more];
    // Not `web`, which keeps only its route from `--host`.
    const labelled = `  labelled:
    image: ${busyboxImage}
    expose: [8080]
    labels: ${JSON.stringify(labels.map((label) => `traefik.${label}`))}
    ${onNode('node-1')}
`;
    return deploy({ 'compose.yaml': compose + labelled });
  };
  await routeTo('a.example');
  assert.equal(await statusAt('a.example'), '404');

  await ctl(['domain', 'import-traefik', 'shop', '--yes', '--wait']);
  assert.equal(await statusAt('a.example'), '200');
  await routeTo('b.example');
  assert.deepEqual([await statusAt('a.example'), await statusAt('b.example')], ['404', '200']);
  await routeTo('b.example', 'http.routers.web.middlewares=sso@file');
  await waitFor('the removal of the route', async () => (await statusAt('b.example')) === '404');
});

test('a lost node blocks no commit, and gets the changed files before its app starts', async () => {
  const node = cluster.machine(2);
  await node.must('systemctl stop photoncloud-agent');
  await revokeLease(cluster, 'liveness/node-2');
  const commit = await repository.push('Change it', { 'remote/file': 'two' });
  await waitFor('the changed record', async () => {
    const service = await readRecord<Service>(cluster, 'services/shop-remote');
    return service?.run?.volumes?.[0]?.previous_content;
  });

  await node.must('systemctl start photoncloud-agent');
  assert.equal((await outcomeOf(commit)).state, 'deployed');
  const container = '$(docker ps --quiet --filter label=photoncloud.service=shop-remote)';
  assert.equal(await node.must(`docker exec ${container} cat /remote/file`), 'two');
});
