// A stack follows a repository of a real Gitea: builds, webhooks, broken and hostile commits, and faults of the server
// and the controller. A client requests the app over HTTPS during all of it, trusts only the ACME server, and no
// request may fail.
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { after, afterEach, before, test } from 'node:test';
import { type Changes, type Gitea, startGitea } from '#testing/gitea.ts';
import { entering } from '#testing/net.ts';
import { readRecord, readStore, revokeLease } from '#testing/records.ts';
import { createScratch, type Scratch, waitFor } from '#testing/scratch.ts';
import { type AcmeServer, startAcme } from '#testing/servers/acme.ts';
import type { CommitAttempt, Stack, StackStatus } from '#model/core/generated.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';

let cluster: InstalledCluster;
let scratch: Scratch | undefined;
let acme: AcmeServer;
let gitea: Gitea;
let repository: Awaited<ReturnType<Gitea['createRepository']>>;
let token: string;
let revokeKey: () => Promise<void>;
let client: ChildProcess | undefined;
/** The page of each response to the client, or its error. */
const responses: string[] = [];
const alerts: string[] = [];
/** The paths that the receiver refuses: a build or an app waits for them. */
const gates = new Set<string | undefined>();
const receiver = createServer(
  (request, response) =>
    void text(request).then(
      (body) => alerts.push(body) && response.writeHead(gates.has(request.url) ? 503 : 200).end(),
    ),
);
const receiverUrl = (): string => `http://${cluster.net.gateway}:${(receiver.address() as AddressInfo).port}`;

const dockerfile = `FROM scratch
COPY busybox /bin/busybox
RUN ["/bin/busybox", "--install", "-s", "/bin"]
COPY page /www/page
RUN echo "building $(cat /www/page)"
CMD trap exit TERM; httpd -f -p 8080 -h /www & wait
`;
const composeWith = (more = ''): string => `services:
  web:
    build: .
    expose: [8080]
    healthcheck: { test: [CMD, wget, -qO-, "http://127.0.0.1:8080/page"], interval: 1s }
    deploy: { replicas: 2 }
    x-photoncloud: { drain_s: 1 }
${more}`;
const good: Changes = { Dockerfile: dockerfile, 'compose.yaml': composeWith() };
const crashing: Changes = { Dockerfile: `${dockerfile}CMD exit 3\n` };

const load = `const [, host, ca] = process.argv;
const options = { host, ca, path: '/page', servername: 'shop.example.org', headers: { host: 'shop.example.org' } };
const again = (line) => { console.log(line); setTimeout(call, 100); };
const call = () => require('node:https').get(options, (response) =>
  require('node:stream/consumers').text(response).then((body) => again(response.statusCode === 200 ? body : 'failed: ' + response.statusCode), fail)).on('error', fail);
const fail = (error) => again('failed: ' + error.message);
call();`;

before(async () => {
  cluster = await installCluster({ name: 'following', machines: [{ roles: 'ingress' }, {}] });
  gitea = await startGitea(await cluster.net.addHost('gitea', 50));
  await cluster.first.must('mkdir -p /etc/ssl/certs; cat >>/etc/ssl/certs/ca-certificates.crt', { input: gitea.caPem });
  scratch = await createScratch('following');
  acme = await startAcme(scratch, cluster.first.ip, undefined, cluster.net.gateway);
  const meta = { ...(await readRecord(cluster, 'meta')), acme: { directory: acme.directory, roots_pem: acme.ownRoot } };
  await ctl(['apply', 'cluster', '-f', '-'], JSON.stringify(meta));
  repository = await gitea.createRepository('shop');
  await once(receiver.listen(0, cluster.net.gateway), 'listening');
  await ctl(['cluster', 'alert', 'add', 'ops', '--delay=1s'], `${receiverUrl()}/`);
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  client?.kill();
  receiver.close();
  await scratch?.close();
  await gitea?.close();
  await cluster?.stop();
});

async function ctl(args: string[], input?: string): Promise<string> {
  const { code, stderr, stdout } = await cluster.admin.ctl(args, input);
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

const status = () => readRecord<StackStatus>(cluster, 'status/stacks/shop');
const history = async () => [...(await readStore(cluster, 'deployments/shop/')).records.keys()];
const current = async () => (await readRecord<Stack>(cluster, 'stacks/shop'))?.deployment;
const ends: CommitAttempt['state'][] = ['deployed', 'failed', 'needs_grant'];

function attemptOf(commit: string, states = ends): Promise<CommitAttempt> {
  return waitFor(`${commit} to be ${states.join(' or ')}`, async () => {
    const { attempt } = (await status()) ?? {};
    return attempt?.commit === commit && states.includes(attempt.state) && attempt;
  });
}

/** Waits until the client gets only this page, and checks that none of its requests has failed. */
async function served(page: string): Promise<void> {
  const from = responses.length + 10;
  await waitFor(
    `the page ${page}`,
    () => responses.length >= from && responses.slice(-10).every((response) => response === page),
  );
  assert.deepEqual(
    responses.filter((response) => response.startsWith('failed')),
    [],
  );
}

async function deployed(commit: string, page: string): Promise<void> {
  const { message, state } = await attemptOf(commit);
  assert.equal(state, 'deployed', message);
  await served(page);
}

const deploy = async (page: string): Promise<void> =>
  deployed(await repository.push(`Show ${page}`, { ...good, page }), page);

/** Waits until only ready instances of the image that the stack asks for are left. */
const restored = () => ctl(['rollout', 'status', 'shop-web', '--wait']);

async function refused(changes: Changes): Promise<string> {
  const { message = '', state } = await attemptOf(
    await repository.push('Break it', { ...good, page: 'broken', ...changes }),
  );
  assert.equal(state, 'failed', message);
  return message;
}

test('one command leads from a repository to an app on HTTPS that follows its branch', async () => {
  const busybox = Buffer.from(await cluster.first.must('base64 -w0 /bin/busybox'), 'base64');
  const commit = await repository.push('Open the shop', { ...good, busybox, page: 'one' });
  token = await gitea.createToken('cluster');
  const printed = await ctl(
    ['stack', 'deploy', 'shop', '--from', repository.https, '--token-file', '-', '--host', 'shop.example.org'],
    token,
  );
  assert.match(printed, /building one.*^shop is at https:\/\/shop\.example\.org$/ms);
  await waitFor('the certificate', async () => /shop\.example\.org .* acme +valid/.test(await ctl(['domain', 'list'])));
  const { netns } = await cluster.net.addHost('client', 60);
  const [enter, where] = entering(netns);
  const started = spawn(enter, [where, process.execPath, '-e', load, '--', cluster.first.ip, acme.root], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  client = started;
  createInterface(started.stdout).on('line', (line) => responses.push(line));
  await served('one');
  assert.match(await ctl(['stack', 'status', 'shop']), new RegExp(`commit ${commit.slice(0, 12)}: Open the shop`));
  // It has no webhook yet.
  await deploy('polled');
});

test('over SSH, the command pins the host key, and works once the server has the deploy key', async () => {
  const command = ['stack', 'deploy', 'shop', '--from', repository.ssh];
  const { code, stderr, stdout } = await cluster.admin.ctl(command);
  assert.equal(code, 1, stderr);
  assert.ok(stdout.includes(gitea.fingerprint), stdout);
  revokeKey = await repository.addKey(/ssh-ed25519 \S+ shop@prod/.exec(stderr)?.[0] ?? assert.fail(stderr));
  await ctl(command);
  await served('polled');
});

test("Gitea's webhook deploys a push without a failed request; the last of three commits wins, and so does a force-push", async () => {
  const { secret, url } = JSON.parse(await ctl(['stack', 'webhook', 'shop', '-o', 'json']));
  await repository.addWebhook(url, secret);
  await repository.push('Two', { page: 'two' });
  await repository.push('Three', { page: 'three' });
  await deploy('four');
  await waitFor('the webhook', async () => (await status())?.webhook_at);
  await repository.git('reset', '--hard', 'HEAD~3');
  await deploy('rewritten');
});

test('a commit that does not build, or whose app crashes, leaves the running one alone, and alerts', async () => {
  const before = await history();
  await refused({ Dockerfile: `${dockerfile}RUN echo no compiler; exit 1\n` });
  assert.deepEqual(await history(), before);
  assert.match(await ctl(['logs', '--stack', 'shop', '--build']), /no compiler/);
  await waitFor('the alert', () => alerts.some((alert) => alert.includes('commit_failed')));
  assert.match((await cluster.admin.ctl(['problems'])).stdout, /no compiler/);
  assert.doesNotMatch(alerts.join(), /no compiler/);
  const working = await current();
  assert.match(await refused(crashing), new RegExp(`rolled back to deployment ${working}$`));
  await restored();
  await served('rewritten');
  assert.ok(!responses.includes('broken'));
});

test('a hostile commit reads no file of the builder, takes nothing of another stack, and gets no host access', async () => {
  await cluster.first.write('/etc/leak.env', 'LEAK=of-the-builder\n');
  await cluster.first.write('/etc/leak.yaml', 'services: { leak: { image: leak } }\n');
  const before = await history();
  const withKey = (line: string): Changes => ({ 'compose.yaml': composeWith(`    ${line}\n`), page: 'rewritten' });
  await refused({ ...withKey('env_file: leak'), leak: { symlink: '/etc/leak.env' } });
  await refused({ ...withKey('env_file: ../../../../etc/leak.env'), leak: null });
  await refused({ 'compose.yaml': composeWith('include: [/etc/leak.yaml]\n') });
  await refused(withKey('volumes: [other:/data]\nvolumes: { other: { name: bank_data } }'));
  assert.match((await cluster.admin.ctl(['stack', 'status', 'shop'])).stderr, /bank_data/);
  const waiting = await attemptOf(await repository.push('Mount it', withKey('volumes: ["/etc:/host:ro"]')));
  assert.equal(waiting.state, 'needs_grant', waiting.message);
  assert.deepEqual([await history(), (await readStore(cluster, 'grants/')).records.size], [before, 0]);
  for (const url of ['https://127.0.0.1:2379/a.git', 'http://169.254.169.254/a.git', 'ssh://git@localhost/a.git']) {
    const { code, stderr } = await cluster.admin.ctl(['stack', 'deploy', 'other', '--from', url]);
    assert.notEqual(code, 0);
    assert.match(stderr, /loopback|link-local|metadata|address/);
  }
  await served('rewritten');
});

test('a revoked key is a problem until the stack gets a token, and a push arrives after Gitea was down', async () => {
  await revokeKey();
  const commit = await repository.push('Five', { ...good, page: 'five' });
  await waitFor('the alert', () => alerts.some((alert) => alert.includes('following_blocked')));
  await served('rewritten');
  await ctl(['stack', 'deploy', 'shop', '--from', repository.https, '--token-file', '-'], token);
  await deployed(commit, 'five');
  assert.ok(
    ![...(await readStore(cluster, '')).records.values(), await cluster.first.journal()].join().includes(token),
  );
  await gitea.stop();
  await ctl(['stack', 'resume', 'shop']);
  await waitFor('the failed poll', async () => (await status())?.poll?.code === 'git_unreachable');
  assert.match(await ctl(['stack', 'status', 'shop']), /new commits are delayed/);
  await served('five');
  await gitea.start();
  await deploy('six');
  assert.equal((await status())?.poll, undefined);
});

test('a controller that is killed in each phase of a commit finishes it, and also its rollback', async () => {
  const kill = async (): Promise<string | undefined> => {
    await cluster.first.must(
      'systemctl reset-failed photoncloud-controller; systemctl kill --signal=KILL photoncloud-controller',
    );
    const state = (await status())?.attempt?.state;
    await revokeLease(cluster, 'controller/leader');
    return state;
  };
  const waitsFor = (path: string): string => `until wget -qO- ${receiverUrl()}${path}; do sleep 1; done`;
  const closeGate = (path: string): (() => void) => {
    gates.add(path);
    return () => gates.delete(path);
  };
  const holds = {
    fetching: () => gitea.holdFetches(),
    building: () => closeGate('/build'),
    deploying: () => closeGate('/start'),
  };
  const held = dockerfile.replace('CMD ', `RUN ${waitsFor('/build')}\nCMD ${waitsFor('/start')}; `);
  // Each phase has its own commit, because one that was in progress at two kills is frozen (ADR 49).
  for (const phase of ['fetching', 'building', 'deploying'] as const) {
    const release = holds[phase]();
    const commit = await repository.push('Seven', { Dockerfile: held, page: phase });
    await attemptOf(commit, [phase, ...ends]);
    assert.equal(await kill(), phase);
    release();
    await deployed(commit, phase);
  }

  // The previous instances serve on, so the rollback is short: the simulation has a kill at each of its writes.
  const broken = await repository.push('Eight', { ...crashing, page: 'broken' });
  await attemptOf(broken, ['deploying', ...ends]);
  assert.equal(await kill(), 'deploying');
  assert.match((await attemptOf(broken)).message ?? '', /rolled back to deployment \d+$/);
  await restored();
  await served('deploying');
});
