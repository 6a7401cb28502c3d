// The recreator with the controller's real permissions and vault, on a store in memory. The agents and the planner are
// simulated.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import type { VolumeArchive } from '#api/agent-protocol.ts';
import { startTestApi } from '#controller/api/users/testing/api.ts';
import { patienceMs } from '#testing/scratch.ts';
import { memoryDisk } from '#loop/testing/kills.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import { clusterPrefix, keyOf, leaderKey } from '#model/core/keys.ts';
import * as ops from '#ops/index.ts';
import { deployCommit } from '#ops/stacks/commit.ts';
import { readContent, recordOrEmpty } from '#ops/stacks/record.ts';
import { readEntries, readRecord } from '#ops/store/read.ts';
import { tableReader } from '#ops/store/snapshot.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { collect } from '#ops/testing/context.ts';
import { MemoryGit, putBuilder } from '#ops/testing/git.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import type { Principal } from '#plan/access/principal.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { openMirror } from '#store/mirror.ts';
import { Recreator } from './recreator.ts';

const stack = 'shop';
const url = 'https://git.example/shop.git';
const withWeb = (keys: string, more = '') => ({
  'compose.yaml': `services: { web: { ${keys} }, ${more} }`,
  Dockerfile: 'FROM scratch',
});

class Agents extends MemoryAgents {
  /** The commit of each build. */
  readonly built: string[] = [];
  /** Each one gives other ids, as a builder does that has lost its cache. */
  generation = 0;

  override async *builds(...[node, name, question]: Parameters<MemoryAgents['builds']>): AsyncGenerator<Uint8Array> {
    if (question.type !== 'build') return yield* super.builds(node, name, question);
    this.built.push(question.commit);
    yield* super.builds(node, `${name} ${this.generation}`, question);
  }

  override async sendArchive(node: string, archive: VolumeArchive, read?: () => AsyncIterable<Uint8Array>) {
    assert.equal(sha256Hex(await buffer(read?.() ?? assert.fail())), archive.sha256);
    return super.sendArchive(node, archive);
  }
}

/** Deploys these files as a commit, pushes a later one, and starts the recreator. */
async function bed(t: TestContext, files: Record<string, string>) {
  const api = await startTestApi(1);
  const carriedOut = await api.carryOutDeployments();
  const git = new MemoryGit();
  const agents = new Agents({ n1: { git }, n2: {} });
  const builder = agents.nodes['n1'] ?? assert.fail();
  const clock = new SimulatedClock(Date.now());
  const end = new AbortController();
  const contextOf = (principal: Principal, signal = end.signal) => {
    const { parse: _inWorker, ...context } = api.apis[0]?.contextOf(principal, signal) ?? assert.fail();
    return { ...context, openAgents: agents.openAgents };
  };
  const admin = contextOf({ name: 'anna', roles: [{ role: 'admin' }] });
  await putBuilder({ ...admin, store: api.store }, 'n1');
  const mirror = openMirror(api.store, [clusterPrefix('demo')], api);
  await mirror.ready;

  const readTables = tableReader('demo', [clusterPrefix('demo')]);
  const fence = { key: leaderKey('demo'), modRevision: (await api.put(leaderKey('demo'), 'c')).revision };
  const recreator = new Recreator({
    ...api,
    clock,
    contextOf,
    kills: await memoryDisk(clock)(),
    lead: () => ({ term: fence, fence, entries: (prefix) => mirror.entries(prefix) }),
    tables: () => readTables(mirror),
  });
  t.after(async () => {
    await recreator.close();
    end.abort();
    mirror.close();
    await api.close();
  });

  /** Reports the images of the builder, and that each service is ready if the builder has its image. */
  async function report(): Promise<void> {
    const { images = [] } = builder;
    await api.put(keyOf('demo', 'node', 'n1'), { ...(await readRecord(api, 'node', ['n1'])), images });
    for (const { modRevision, record } of await readEntries(api, 'service')) {
      const ready = images.includes(record.run?.image ?? '') ? 1 : 0;
      const status = { observed_mod_revision: modRevision, desired: 1, ready, updated: ready };
      await api.put(keyOf('demo', 'service-status', record.name), { ...status, blocked: [], conditions: [] });
    }
  }

  async function until(isDone: () => unknown): Promise<void> {
    for (const endMs = performance.now() + patienceMs; !(await isDone()); await pause(5)) {
      assert.ok(performance.now() < endMs, `it never happened: ${String(isDone)}`);
      await report();
      await clock.advance(1000);
    }
  }

  const commit = git.push(url, files);
  await collect(ops.connectStack(admin, { stack, url }));
  const record = await recordOrEmpty(admin, stack);
  const input = { record, git: record.source?.git ?? assert.fail(), remote: { url }, commit, variables: {} };
  let isDeployed = false;
  const deploy = (confirmed: string[]) => collect(deployCommit(admin, { ...input, confirmed }));
  const deployed = deploy([]).catch((error: unknown) => {
    if (!(error instanceof GrantNeeded)) throw error;
    return deploy(error.requests.map(({ id }) => id));
  });
  await Promise.all([deployed.finally(() => (isDeployed = true)), until(() => isDeployed)]);
  await carriedOut();
  git.push(url, { ...files, 'assets/film': 'later' });
  agents.received.length = 0;
  agents.built.length = 0;
  agents.generation++;

  return {
    admin,
    agents,
    builder,
    clock,
    commit,
    git,
    until,
    imageOf: async (name = 'shop-web') => (await readRecord(api, 'service', [name]))?.run?.image,
    deployment: async () => (await readContent(admin, await recordOrEmpty(admin, stack))).deployment,
    failure: async () => (await ops.listProblems(admin)).find(({ reason }) => reason === 'rebuild_failed')?.message,
    isPaused: async () => (await recordOrEmpty(admin, stack)).source?.git?.paused !== undefined,
    /** Lets an instance on the new node n2 wait for its files. */
    awaitFiles: async (): Promise<void> => {
      await api.put(keyOf('demo', 'node', 'n2'), { node_id: 'n2', ip: '10.0.0.2', api_port: 9102 });
      const instance = { instance_id: 'a', service: 'shop-web', node_id: 'n2', ip: '10.0.0.2', port: 8080 };
      const key = keyOf('demo', 'instance', 'shop-web', 'a');
      await api.put(key, { ...instance, state: 'starting', reason_code: 'files_missing' });
    },
  };
}

test('a node gets kept files even without the git server, and large ones from the deployed commit', async (t) => {
  const { agents, awaitFiles, git, until } = await bed(t, {
    ...withWeb('build: ., volumes: ["./assets:/assets:ro", "./conf:/conf:ro"]'),
    'assets/film': randomBytes(1 << 19).toString('hex'),
    'conf/app': 'setting',
  });
  const received = () => new Set(agents.received.map((text) => text.replace(/^shop_dir_([a-z]+)\S+/, '$1')));
  git.failure = new PhotonError('git_unreachable', 'the server does not respond');
  await awaitFiles();
  await until(() => agents.received.length > 0);
  assert.deepEqual(received(), new Set(['conf on n2']));

  git.failure = undefined;
  await until(() => received().has('assets on n2'));
});

test('a lost image is built from the deployed commit, and other images and a pause stay', async (t) => {
  const files = withWeb('build: .', 'worker: { build: . }');
  const { admin, agents, builder, commit, deployment, imageOf, isPaused, until } = await bed(t, files);
  await ops.pauseStack(admin, { stack });
  const lost = await imageOf();
  const kept = (await imageOf('shop-worker')) ?? '';
  builder.images = [kept];
  await until(async () => (await imageOf()) !== lost);

  assert.ok(builder.images.includes((await imageOf()) ?? ''));
  assert.deepEqual([await imageOf('shop-worker'), await isPaused(), agents.built], [kept, true, [commit]]);
  assert.partialDeepStrictEqual(await deployment(), { number: 2, created_by: 'git/shop' });
});

test('a failed build is a problem without its text, is retried with growing pauses, and the problem ends', async (t) => {
  const { agents, builder, clock, failure, imageOf, until } = await bed(t, withWeb('build: .'));
  const lost = await imageOf();
  builder.buildFailure = new PhotonError(
    'process_failed',
    'process "login hunter2" did not complete successfully: exit code: 7',
  );
  builder.images = [];
  await until(failure);
  assert.match((await failure()) ?? '', /images: its build has failed: a RUN step has exited with code 7$/);
  const sinceMs = clock.now();
  await until(() => agents.built.length >= 5);
  assert.ok(clock.now() - sinceMs >= 39_000);

  builder.buildFailure = undefined;
  await until(async () => (await imageOf()) !== lost && !(await failure()));
});

test('a service with a grant gets no new image without an operator', async (t) => {
  const { builder, failure, imageOf, until } = await bed(t, withWeb('build: ., volumes: ["/srv/media:/media:ro"]'));
  const lost = await imageOf();
  builder.images = [];
  await until(failure);
  assert.match((await failure()) ?? '', /needs the grant of an operator/);
  assert.equal(await imageOf(), lost);
});

test('a lost image starts no service that a user has stopped', async (t) => {
  const { admin, builder, imageOf, until } = await bed(t, withWeb('build: .', 'worker: { build: . }'));
  await collect(ops.stopStack(admin, { stack, services: ['worker'] }));
  const lost = await imageOf();
  builder.images = [];
  await until(async () => (await imageOf()) !== lost);
  assert.equal((await readRecord(admin, 'service', ['shop-worker']))?.stopped, true);
});
