import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ctl, ctlWith, testContext } from '#cli/testing/context.ts';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { readRecord } from '#ops/store/read.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { putAs, settle } from '#ops/testing/context.ts';
import { MemoryGit, putBuilder } from '#ops/testing/git.ts';

const url = 'https://git.example/shop.git';
const since = '2026-12-01T00:00:00Z';
const from = ['stack', 'deploy', 'shop', '--from', url];

async function bed() {
  const git = new MemoryGit();
  const agents = new MemoryAgents({ n1: { git, buildLog: ['compiling \u001b[2J'] } });
  const context = testContext({ openAgents: agents.openAgents });
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'prod', created_at: since });
  await putBuilder(context, 'n1');
  const commit = git.push(url, { 'compose.yaml': 'services: { web: { image: web } }' });
  const source = async () => (await readRecord(context, 'stack', ['shop']))?.source?.git;
  /** Runs a command, and reports this attempt for its request, as the controller would. */
  const answered = async (start: () => Promise<number>, attempt: object): Promise<number> => {
    const before = (await source())?.request;
    const running = start();
    while ((await source())?.request === before) await Promise.race([running, context.clock.advance(10)]);
    await putAs(context, keyOf('demo', 'stack-status', 'shop'), {
      stack: 'shop',
      attempt: { commit, since, request: (await source())?.request, ...attempt },
    });
    return settle(context, running);
  };
  return { agents, answered, context, git, source };
}

test('stack deploy --from shows the build, and exits with 0 only if its own commit is deployed', async () => {
  const { answered, context, source } = await bed();
  const deploy =
    (...flags: string[]) =>
    () =>
      ctl(context, ...from, ...flags);
  assert.equal(await answered(deploy('--host', 'shop.example.org'), { state: 'deployed', has_build_log: true }), 0);
  assert.match(context.printed.out, /follows main of \S+, host shop.example.org\n[^]*compiling [^]*is deployed\n$/);
  assert.ok(!context.printed.out.includes('\u001b'));
  assert.equal(await answered(deploy(), { state: 'deployed', commit: 'a'.repeat(40) }), 1);
  assert.equal(await answered(deploy(), { state: 'failed', message: 'no compiler' }), 1);
  assert.match(context.printed.out, /has failed: no compiler\n$/);
  assert.match(context.printed.err, /stack resume shop\n$/);
  assert.equal((await source())?.routes?.length, 1);
  assert.equal(await answered(deploy('--no-host', '--wait=10s'), { state: 'fetching' }), 3);
  assert.deepEqual((await source())?.routes, []);
});

test("a deployed commit warns of a cron job's failed run, and the status marks a host that only redirects", async () => {
  const { answered, context } = await bed();
  const common = { stack: 'shop', protocol: 'tcp', ports: {}, run: { image: 'web' } };
  const job = { ...common, name: 'shop-report', kind: 'job', schedule: { cron: '@daily' } };
  await putAs(context, keyOf('demo', 'service', job.name), job);
  const status = { observed_mod_revision: 1000, desired: 0, ready: 0, updated: 0, blocked: [], conditions: [] };
  await putAs(context, keyOf('demo', 'service-status', job.name), status);
  const run = { service: job.name, run_id: 'r', trigger: 'operator', created_at: since, state: 'failed' };
  await putAs(context, keyOf('demo', 'job-run', job.name, 'r'), run);
  assert.equal(
    await answered(() => ctl(context, ...from, '--prune', '--host', 'a.example.org', '--host', 'b.example.org'), {
      state: 'deployed',
    }),
    0,
  );
  assert.match(context.printed.err, /^shop-report has failed: r: failed/m);
  const routes = [{ host: 'a.example.org', redirect: { to: 'https://b.example.org' } }, { host: 'b.example.org' }];
  await putAs(context, keyOf('demo', 'service', 'shop-web'), {
    ...common,
    name: 'shop-web',
    protocol: 'http',
    ports: { http: 80 },
    routes,
  });
  assert.equal(await ctl(context, 'stack', 'status', 'shop'), 0);
  assert.match(context.printed.out, /host a\.example\.org \(only a redirect\), host b\.example\.org\n/);
});

test('another --host names the route that it removes, and the wait says why a service is not ready', async () => {
  const { answered, context } = await bed();
  await answered(() => ctl(context, ...from, '--host', 'a.example.org'), { state: 'deployed' });
  await putAs(context, keyOf('demo', 'deployment-status', 'shop', '1'), {
    stack: 'shop',
    number: 1,
    uid: '0123456789abcdef',
    state: 'verifying',
    started_at: since,
    since,
    services: ['shop-web'],
  });
  const deploying = { state: 'deploying', deployment: 1 } as const;
  await putAs(context, keyOf('demo', 'service', 'shop-web'), {
    name: 'shop-web',
    protocol: 'http',
    ports: { http: 80 },
  });
  const blocked = [{ slot: 0, reason: 'no_node', message: 'it needs a GPU', since }];
  const status = { observed_mod_revision: 1000, desired: 1, ready: 0, updated: 0, blocked, conditions: [] };
  await putAs(context, keyOf('demo', 'service-status', 'shop-web'), status);
  assert.equal(await answered(() => ctl(context, ...from, '--host', 'b.example.org', '--wait=5s'), deploying), 3);
  assert.match(context.printed.err, /removes the route for a\.example\.org/);
  assert.match(context.printed.out, /deploying; shop-web: \w+: it needs a GPU/);

  await putAs(context, keyOf('demo', 'service-status', 'shop-web'), { ...status, blocked: [] });
  const liveness = {
    session: '0123456789abcdef',
    agent_uid: '0123456789abcdef',
    machine_id: 'm',
    boot_id: 'b',
    version: '1',
  };
  const route = {
    id: 'r',
    host: 'b.example.org',
    path: '/',
    service: 'shop-web',
    upstream_addr: '10.0.0.1:1',
    created_revision: 1,
  };
  const caddy = {
    listen: [':443'],
    features: [],
    unusable_certificates: [{ host: route.host, problem: 'it has no key' }],
  };
  await putAs(context, keyOf('demo', 'liveness', 'edge'), liveness);
  await putAs(context, keyOf('demo', 'ingress', 'edge'), { revision: 1, listen: [], routes: [route] });
  await putAs(context, keyOf('demo', 'node', 'edge'), { node_id: 'edge', ip: '10.0.0.9', roles: ['ingress'], caddy });
  assert.equal(await answered(() => ctl(context, 'stack', 'resume', 'shop', '--wait=5s'), deploying), 3);
  assert.match(context.printed.out, /deploying; shop-web: https_unusable: .*it has no key/);
});

test('stack resume --wait does not print the log of an earlier build while the next one has not begun', async (t) => {
  const { agents, answered, context } = await bed();
  await answered(() => ctl(context, ...from), { state: 'deployed' });
  const builds = agents.builds.bind(agents);
  t.mock.method(agents, 'builds', (...given: Parameters<typeof builds>) => {
    if ('running' in given[2] && given[2].running) throw new PhotonError('not_found', 'no build is running');
    return builds(...given);
  });
  assert.equal(
    await answered(() => ctl(context, 'stack', 'resume', 'shop', '--wait=5s'), {
      state: 'building',
      has_build_log: true,
    }),
    3,
  );
  assert.doesNotMatch(context.printed.out, /compiling/);
});

test('the token comes from stdin, or from a prompt after a refusal', async () => {
  const { answered, context, git } = await bed();
  await answered(() => ctlWith(context, { input: 'piped\n' }, ...from, '--token-file', '-'), { state: 'deployed' });
  assert.equal(git.requests.at(-1)?.remote.token, 'piped');
  git.failure = new PhotonError('git_denied', 'the server refuses the token');
  await assert.rejects(ctl(context, ...from), (error: PhotonError) => /--token-file/.test(error.explain()));
  const ask = async (_question: string, isSecret?: boolean): Promise<string> => {
    git.failure = undefined;
    return isSecret ? 'typed' : 'echoed';
  };
  await answered(() => ctl({ ...context, terminal: { ...context.terminal, ask } }, ...from), { state: 'deployed' });
  assert.equal(git.requests.at(-1)?.remote.token, 'typed');
});

test('an option that would be ignored is refused, and nothing is written', async () => {
  const { context, source } = await bed();
  for (const flag of ['--keep-images', '--build', '--allow-host-access'])
    assert.equal(await ctl(context, ...from, flag).catch((error: { exitCode: number }) => error.exitCode && 2), 2);
  await assert.rejects(ctl(context, 'stack', 'deploy', 'shop', '--ref', 'main'), /--ref needs --from/);
  await assert.rejects(ctl(context, ...from, '--new-key'), { code: 'invalid_argument' });
  await assert.rejects(ctl(context, ...from, '--ref', 'mian'), { code: 'not_found' });
  assert.equal(await source(), undefined);
});

test('stack deploy --from --dry-run shows the services of the latest commit, and neither builds nor writes', async () => {
  const { context, git } = await bed();
  git.push(url, {
    'compose.yaml': 'services: { web: { build: . }, agent: { image: localhost/agent, pid: host } }',
    Dockerfile: 'FROM a',
  });
  const before = await context.store.list('');
  assert.equal(await ctl(context, ...from, '--dry-run'), 0);
  assert.match(context.printed.out, /\+ web\n/);
  assert.match(context.printed.err, /waits for an operator's approval: shop-agent/);
  assert.deepEqual(await context.store.list(''), before);
});

test('a file that the repository lacks is refused before it is stored, and --no-env-file removes a stored one', async () => {
  const { answered, context, git, source } = await bed();
  await assert.rejects(ctl(context, ...from, '--env-file', '/home/anna/prod.env'), (error: PhotonError) =>
    /the repository has no file \/home\/anna\/prod.env[^]*env set stack\/shop/.test(error.explain()),
  );
  await assert.rejects(ctl(context, ...from, '-f', 'other.yaml'), /the repository has no file other.yaml/);
  assert.equal(await source(), undefined);
  git.push(url, { 'app/compose.yaml': '', 'prod.env': '' });
  await answered(() => ctl(context, ...from, '--path', 'app', '--env-file', '../prod.env'), { state: 'failed' });
  assert.deepEqual((await source())?.env_files, ['../prod.env']);
  git.push(url, { 'app/compose.yaml': '' });
  await assert.rejects(ctl(context, ...from), (error: PhotonError) => /--no-env-file/.test(error.explain()));
  await answered(() => ctl(context, ...from, '--no-env-file'), { state: 'failed' });
  assert.deepEqual((await source())?.env_files, []);
  await assert.rejects(ctl(context, 'stack', 'deploy', 'shop', '--no-env-file'), /needs --from/);
});

test('a route to the only instance with a volume or a published port warns of downtime', async () => {
  const { context, git } = await bed();
  const routed = (name: string, more: string) =>
    `${name}: { image: web, expose: [80], x-photoncloud: { routes: [{ host: ${name}.example.org }] }, ${more} }`;
  const services = [
    routed('a', 'volumes: ["a:/a"]'),
    routed('b', 'ports: ["81:80"]'),
    routed('c', ''),
    'db: { image: db, volumes: ["db:/a"] }',
  ];
  git.imageVolumes = { web: [], db: [] };
  git.push(url, { 'compose.yaml': `services: { ${services.join(', ')} }\nvolumes: { a: {}, db: {} }` });
  assert.equal(await ctl(context, ...from, '--dry-run'), 0);
  assert.deepEqual(context.printed.err.match(/\S+(?= has a short downtime)/g), ['shop-a', 'shop-b']);
});
