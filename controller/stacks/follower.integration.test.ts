// The follower and the deployments with the controller's real permissions, vault and API, on a store in memory. The
// builder, the pulls and the rollouts are simulated.
import assert from 'node:assert/strict';
import { createHmac } from 'node:crypto';
import { type TestContext, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import type { VolumeArchive } from '#api/agent-protocol.ts';
import { webhookPath } from '#model/stacks/git.ts';
import { startTestApi } from '#controller/api/users/testing/api.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { memoryDisk } from '#loop/testing/kills.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { CommitAttempt } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { clusterPrefix, keyOf, leaderKey, prefixOf } from '#model/core/keys.ts';
import { revisionOf } from '#model/apps/revision.ts';
import { gitSecret } from '#model/secrets/secrets.ts';
import * as ops from '#ops/index.ts';
import { putCommitNotes, putText } from '#ops/stacks/commit.ts';
import type { ConnectInput } from '#ops/stacks/following.ts';
import { readHistory } from '#ops/stacks/record.ts';
import { readEntries, readRecord, readRecords } from '#ops/store/read.ts';
import { resendFiles } from '#ops/stacks/recreate.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { collect } from '#ops/testing/context.ts';
import { MemoryGit, putBuilder } from '#ops/testing/git.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import type { Principal } from '#plan/access/principal.ts';
import type { Clock, Store } from '#platform/ports.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { openMirror } from '#store/mirror.ts';
import { overriding } from '#store/overriding.ts';
import { Deployments } from './deployments.ts';
import { Disposables } from './disposables.ts';
import { Follower, type FollowerOptions } from './follower.ts';

const stack = 'shop';
const url = 'https://git.example/shop.git';
const composeOf = (image: string, more = ''): Record<string, string> => ({
  'compose.yaml': `services:\n  web:\n    image: ${image}\n    ${more}\n`,
});
const ends: CommitAttempt['state'][] = ['deployed', 'failed', 'needs_grant'];

async function bed(t: TestContext, controllers = 1) {
  const api = await startTestApi(controllers);
  const git = new MemoryGit();
  const agents = new MemoryAgents({ n1: { git } });
  // Time passes for the follower while a test waits, and for operations only when the test says so.
  const polls = new SimulatedClock(Date.now());
  const clock = new SimulatedClock(Date.now());
  const end = new AbortController();
  const contextOf = (principal: Principal, signal = end.signal) => {
    const { parse: _inWorker, ...context } = api.apis[0]?.contextOf(principal, signal) ?? assert.fail();
    const openSecrets = async () =>
      Object.assign(await context.openSecrets(), {
        digestsOf: async (_stack: string, tags: readonly unknown[]) =>
          tags.map(() => ({ problem: 'no registry answers' })),
      });
    return { ...context, clock, openSecrets, openAgents: agents.openAgents };
  };
  const admin = contextOf({ name: 'anna', roles: [{ role: 'admin' }] });
  await putBuilder({ ...admin, store: api.store }, 'n1');
  const mirror = openMirror(api.store, [clusterPrefix('demo')], api);
  await mirror.ready;
  const running: (Deployments | Disposables | Follower)[] = [];
  const stop = () => Promise.all(running.splice(0).map((part) => part.close()));
  t.after(async () => {
    await stop();
    end.abort();
    mirror.close();
    await api.close();
  });

  /** Starts a leader. After this number of writes it writes nothing more, as if it had been killed. */
  async function lead(writes = Infinity, start = memoryDisk(polls)) {
    const kills = await start();
    await stop();
    const life = { writes, isKilled: false };
    const mortal =
      <A extends unknown[], R>(write: (...given: A) => Promise<R>) =>
      (...given: A): Promise<R> => {
        life.isKilled ||= life.writes-- <= 0;
        return life.isKilled ? Promise.reject(new PhotonError('store_unreachable', 'killed')) : write(...given);
      };
    const storeOf = (store: Store): Store =>
      overriding(store, { transact: mortal((...given) => store.transact(...given)) });
    const fence = { key: leaderKey('demo'), modRevision: (await api.put(leaderKey('demo'), 'c')).revision };
    const options: FollowerOptions = {
      ...api,
      store: storeOf(api.store),
      clock: polls,
      kills,
      lead: () => ({ term: life, fence, entries: (prefix) => mirror.entries(prefix) }),
      contextOf: (principal, signal) => {
        const { audit, openSecrets, store, ...context } = contextOf(principal, signal);
        return {
          ...context,
          store: storeOf(store),
          audit: { ...audit, commit: mortal(audit.commit.bind(audit)) },
          openSecrets: mortal(openSecrets),
        };
      },
    };
    // A status has the time of the operations, which measure its age.
    const timers: Clock = {
      now: () => clock.now(),
      trustedNow: () => clock.now(),
      monotonic: () => polls.monotonic(),
      after: (delayMs, run) => polls.after(delayMs, run),
      deadline: (delayMs, onLate) => polls.deadline(delayMs, onLate),
      sleep: (delayMs, signal) => polls.sleep(delayMs, signal),
    };
    running.push(
      new Follower(options),
      new Disposables(options),
      new Deployments({ ...options, clock: timers, mirror }),
    );
    return life;
  }

  /** Ends each pull and each rollout at once: that of the image `bad` fails, and that of `slow` never ends. */
  async function rollOut(): Promise<void> {
    const node = await readRecord(api, 'node', ['n1']);
    const { images } = agents.nodes['n1'] ?? {};
    if (images && !sameJson(node?.images, images)) await api.put(keyOf('demo', 'node', 'n1'), { ...node, images });
    // A deployment polls for this report.
    if (images) await clock.advance(20);
    for (const { key, record } of await readEntries(api, 'deployment-status')) {
      if (record.state !== 'preparing') continue;
      const { rehearses = false } = (await readRecord(api, 'deployment', [record.stack, String(record.number)])) ?? {};
      await api.put(key, { ...record, state: rehearses ? 'rehearsing' : 'rolling_out' });
    }
    for (const { modRevision, record } of await readEntries(api, 'service')) {
      const { name, run } = record;
      if (
        run?.image === 'slow' ||
        (await readRecord(api, 'service-status', [name]))?.observed_mod_revision === modRevision
      )
        continue;
      const revision = revisionOf(record);
      const rollout = run?.image?.startsWith('bad') && {
        rollout: { state: 'failed', revision, message: 'it crashes', since: '2026-12-01T00:00:00Z' },
      };
      const counts = { desired: 1, ready: 1, updated: 1, blocked: [], conditions: [] };
      await api.put(keyOf('demo', 'service-status', name), {
        observed_mod_revision: modRevision,
        revision,
        ...counts,
        ...rollout,
      });
    }
  }

  /** Reports that the rollout of a service has ended. */
  async function report(name: string, hasFailed = false): Promise<void> {
    const { modRevision, record } =
      (await readEntries(api, 'service')).find((entry) => entry.record.name === name) ?? assert.fail();
    const revision = revisionOf(record);
    await api.put(keyOf('demo', 'service-status', name), {
      ...(await readRecord(api, 'service-status', ['shop-web'])),
      observed_mod_revision: modRevision,
      revision,
      ...(hasFailed && {
        rollout: { state: 'failed', revision, message: 'it crashes', since: '2026-12-01T00:00:00Z' },
      }),
    });
  }

  const status = (name = stack) => readRecord(api, 'stack-status', [name]);
  async function until<T>(look: () => Promise<T> | T): Promise<NonNullable<T>> {
    // Not a number of turns: a deployment loads modules and reads keys from the disk, which takes any number of them.
    for (const endMs = performance.now() + patienceMs; performance.now() < endMs;) {
      const found = await look();
      if (found) return found;
      await polls.advance(2000);
      await rollOut();
      await pause(1);
    }
    return assert.fail(`it never happened: ${JSON.stringify(await status())}`);
  }
  const attemptOf = async (commit: string, states = ends, name = stack) => {
    await until(async () => {
      const attempt = (await status(name))?.attempt;
      const record = await readRecord(api, 'stack', [name]);
      return (
        attempt?.commit === commit && attempt.request === record?.source?.git?.request && states.includes(attempt.state)
      );
    });
    return (await status(name))?.attempt ?? assert.fail();
  };
  const connect = (more: Partial<ConnectInput> = {}, context = admin) =>
    collect(ops.connectStack(context, { stack, url, ...more }));
  const push = (image: string, more?: string) => attemptOf(git.push(url, composeOf(image, more)));
  return {
    admin,
    agents,
    api,
    attemptOf,
    clock,
    connect,
    contextOf,
    crash: (name = 'shop-web') => report(name, true),
    report,
    git,
    lead,
    polls,
    push,
    status,
    until,
    /** Connects the stack, and deploys `web:1`. */
    open: async () => {
      const commit = git.push(url, composeOf('web:1'), { subject: 'Open the shop' });
      const { result } = await connect();
      await lead();
      assert.partialDeepStrictEqual(await attemptOf(commit), { state: 'deployed' });
      return { ...result, commit };
    },
    /** Waits until two more polls have begun. */
    polled: async (): Promise<void> => {
      const count = () => git.requests.filter(({ type }) => type === 'resolve').length;
      const enough = count() + 2;
      await until(() => count() >= enough);
    },
    /**
     * Returns the revisions of all keys, except that of the API's own record, which it writes when it has read its
     * keys.
     */
    revisions: async () =>
      (await api.store.list('')).kvs.flatMap(({ key, modRevision }) =>
        key.startsWith(prefixOf('demo', 'controller')) ? [] : modRevision,
      ),
    notes: async () => (await ops.commitNotes(admin, { stack })).join('\n'),
    image: async () => (await readRecord(api, 'service', ['shop-web']))?.run?.image,
    history: () => readHistory(admin, { stack }),
    problems: async () =>
      (await ops.listProblems(admin))
        .filter(({ subject }) => subject === 'stack/shop')
        .map(({ reason, severity }) => `${severity} ${reason}`),
    described: async () =>
      (await collect(ops.stackStatus(admin, { stack }))).events.map(({ message }) => message).join('\n'),
  };
}

test('a connected stack gets each new commit, and a poll that finds none writes nothing', async (t) => {
  const { admin, described, history, image, open, polled, problems, push, revisions } = await bed(t);
  const first = await open();
  const wait = async () => (await collect(ops.waitCommit(admin, { stack, ...first, timeoutMs: 1000 }))).result.outcome;
  assert.equal(await wait(), 'done');
  assert.match(
    await described(),
    new RegExp(`follows main of ${url}\ndeployment 1 has commit ${first.commit.slice(0, 12)}: Open the shop$`),
  );
  const before = await revisions();
  await polled();
  assert.deepEqual(await revisions(), before);
  const { commit } = await push('web:2');
  assert.deepEqual([await image(), await problems(), await wait()], ['web:2', [], 'failed']);
  assert.partialDeepStrictEqual((await history())[0], {
    number: 2,
    created_by: 'git/shop',
    origin: { type: 'commit', commit },
  });
});

test('a refused commit changes nothing, only a deployer sees why, and only a user retries it', async (t) => {
  const { admin, api, attemptOf, contextOf, git, image, lead, notes, open, polled, problems, push } = await bed(t);
  await open();
  await collect(
    ops.setStackVariables(admin, { stack, setVariables: { PORT: 'hunter2-secret', PAIR: 'ada:hunter2:x' } }),
  );
  await push('web:2', 'volumes: ["${PAIR}"]');
  assert.match(await notes(), /hunter2/);
  const { commit, state } = await push('web:2', 'ports: ["${PORT}"]');
  assert.deepEqual([state, await image(), await problems()], ['failed', 'web:1', ['warning commit_failed']]);
  assert.match(await notes(), /compose\.yaml:4/);
  const [problem] = await ops.listProblems(admin);
  assert.match(problem?.message ?? '', /has failed: it is refused$/);
  assert.match(problem?.advice ?? '', /^push a fix\. .*sees the details: photoncloud-ctl stack status shop$/);
  assert.doesNotMatch(JSON.stringify((await api.store.list('')).kvs), /hunter2/);
  await assert.rejects(ops.commitNotes(contextOf({ name: 'vera', roles: [{ role: 'viewer' }] }), { stack }), {
    code: 'api_denied',
  });
  git.requests.length = 0;
  await lead();
  await collect(ops.setStackVariables(admin, { stack, setVariables: { PORT: '8080:80' } }));
  await polled();
  assert.deepEqual(new Set(git.requests.map(({ type }) => type)), new Set(['resolve']));
  await ops.resumeStack(admin, { stack });
  assert.deepEqual([(await attemptOf(commit)).state, await image(), await problems()], ['deployed', 'web:2', []]);
});

test('a failed rollout restores the commit before it, and following continues', async (t) => {
  const { described, image, open, push } = await bed(t);
  const { commit } = await open();
  assert.match((await push('bad')).message ?? '', /^shop-web: .*it crashes.*; rolled back to deployment 1$/);
  assert.equal(await image(), 'web:1');
  assert.match(await described(), new RegExp(`deployment 1 has commit ${commit.slice(0, 12)}`));
  assert.deepEqual([(await push('web:2')).state, await image()], ['deployed', 'web:2']);
});

test('a commit that still waits is rolled back when it fails, even after a refused commit, and during a pause', async (t) => {
  const { admin, attemptOf, crash, described, git, history, image, open, problems, push, until } = await bed(t);
  await open();
  const disturbances = [() => push('web:2', 'ports: [x]'), () => ops.pauseStack(admin, { stack })];
  for (const [at, disturb] of disturbances.entries()) {
    await attemptOf(git.push(url, composeOf('slow', `command: ["${at}"]`)), ['deploying']);
    await until(async () => (await image()) === 'slow');
    await disturb();
    await crash();
    await until(async () => (await history())[0]?.status?.state === 'rolled_back');
    assert.equal(await image(), 'web:1');
    assert.match(await described(), /failed after \w+: shop-web: .*it crashes.*; rolled back to deployment 1/);
  }
  assert.deepEqual(await problems(), ['notice following_paused']);
});

test('a dropped service is deleted when its commit is ready, even after a refused commit and a pause', async (t) => {
  const { admin, api, attemptOf, git, open, push, report, until } = await bed(t);
  await open();
  await attemptOf(git.push(url, { 'compose.yaml': 'services: { app: { image: slow } }' }), ['deploying']);
  await push('web:2', 'ports: [x]');
  await ops.pauseStack(admin, { stack });
  await until(() => readRecord(api, 'service', ['shop-app']));
  assert.ok(await readRecord(api, 'service', ['shop-web']));
  await report('shop-app');
  await until(async () => !(await readRecord(api, 'service', ['shop-web'])));
});

test('a hotfix during a rollout fails the commit, and is not rolled back', async (t) => {
  const { api, attemptOf, git, history, image, open, polled } = await bed(t);
  await open();
  const commit = git.push(url, composeOf('slow'));
  await attemptOf(commit, ['deploying']);
  await polled();
  const service = (await readRecord(api, 'service', ['shop-web'])) ?? assert.fail();
  await api.put(keyOf('demo', 'service', 'shop-web'), { ...service, run: { ...service.run, image: 'web:fixed' } });
  assert.deepEqual(
    [(await attemptOf(commit)).state, await image(), (await history()).length],
    ['failed', 'web:fixed', 2],
  );
});

test('a user who rolls back a service during its rollout also rolls back the variable that has changed it', async (t) => {
  const { admin, api, history, image, open, push, until } = await bed(t);
  await open();
  await push('${IMAGE:-web:1}');
  const service = (await readRecord(api, 'service', ['shop-web'])) ?? assert.fail();
  await collect(ops.setStackVariables(admin, { stack, setVariables: { IMAGE: 'slow' } }));
  await until(async () => (await history())[0]?.status?.state === 'verifying');

  await api.put(keyOf('demo', 'service', 'shop-web'), service);
  await until(async () => (await history())[0]?.status?.state === 'rolled_back');
  assert.deepEqual([await image(), (await readRecord(api, 'stack', [stack]))?.variables], ['web:1', undefined]);
});

test('a stop that only the next leader finds does not count as a deployed commit', async (t) => {
  const { api, attemptOf, git, history, lead, open, polled } = await bed(t);
  await open();
  const commit = git.push(url, composeOf('slow'));
  await attemptOf(commit, ['deploying']);
  await polled();
  await lead(0);
  const service = (await readRecord(api, 'service', ['shop-web'])) ?? assert.fail();
  const { revision } = await api.put(keyOf('demo', 'service', 'shop-web'), { ...service, stopped: true });
  const counts = { desired: 0, ready: 0, updated: 0, blocked: [], conditions: [] };
  await api.put(keyOf('demo', 'service-status', 'shop-web'), {
    observed_mod_revision: revision,
    revision: revisionOf(service),
    ...counts,
  });
  await lead();
  const { message = '', state } = await attemptOf(commit);
  assert.deepEqual([state, (await history()).length], ['failed', 2]);
  assert.match(message, /^cancelled; a user has changed or deleted shop-web$/);
});

test('a first commit that fails stays, and is observed again after a resume', async (t) => {
  const { admin, api, attemptOf, connect, git, history, lead, problems } = await bed(t);
  const commit = git.push(url, composeOf('bad'));
  await connect();
  await lead();
  assert.match((await attemptOf(commit)).message ?? '', /^shop-web: .*it crashes/);
  await ops.resumeStack(admin, { stack });
  assert.equal((await attemptOf(commit)).state, 'failed');
  await api.put(keyOf('demo', 'service-status', 'shop-web'), {
    ...(await readRecord(api, 'service-status', ['shop-web'])),
    rollout: undefined,
  });
  await ops.resumeStack(admin, { stack });
  assert.deepEqual([(await attemptOf(commit)).state, (await history()).length, await problems()], ['deployed', 3, []]);
});

test('a variable that is set during a rollout is not lost by the rollback of a later commit', async (t) => {
  const { admin, api, attemptOf, git, history, image, open, report, until } = await bed(t);
  await open();
  const uses = 'command: ["${COLOR:-red}"]';
  const commit = git.push(url, composeOf('slow', uses));
  await until(async () => (await image()) === 'slow');
  await collect(ops.setStackVariables(admin, { stack, setVariables: { COLOR: 'blue' } }));
  await until(async () => (await history())[0]?.status?.state === 'verifying');
  await report('shop-web');
  assert.equal((await attemptOf(commit)).state, 'deployed');

  const failed = git.push(url, composeOf('bad', uses));
  await until(async () => (await history())[0]?.status?.state === 'verifying_rollback');
  await report('shop-web');
  assert.deepEqual([(await attemptOf(failed)).state, await image()], ['failed', 'slow']);
  assert.deepEqual((await readRecord(api, 'stack', [stack]))?.variables?.names, ['COLOR']);
});

test('a broken service that a commit does not change causes no rollback, but fails the wait for that commit', async (t) => {
  const { admin, crash, image, open, push } = await bed(t);
  const { request } = await open();
  const worker = '\n  worker: { image: worker }';
  await push('web:1', worker);
  await crash('shop-worker');
  assert.deepEqual([(await push('web:2', worker)).state, await image()], ['deployed', 'web:2']);
  const { result } = await collect(ops.waitCommit(admin, { stack, request, timeoutMs: 1000 }));
  assert.partialDeepStrictEqual(result, { outcome: 'failed', unfinished: ['shop-worker'] });
});

test('a commit is retried if a node could not be asked for data, or get its files', async (t) => {
  const { agents, attemptOf, api, git, notes, open, until } = await bed(t);
  await open();
  await api.put(keyOf('demo', 'node', 'n1'), {
    ...(await readRecord(api, 'node', ['n1'])),
    last_heartbeat: '2026-12-01T00:00:00Z',
  });
  const lost = () => Promise.reject(new PhotonError('api_unreachable', 'it restarts'));
  const asks = t.mock.method(agents, 'hasProject', lost);
  const sends = t.mock.method(agents, 'sendArchive', lost);
  const more = '\n  db: { image: db, volumes: ["./html:/html", "data:/data"] }\nvolumes: { data: {} }';
  const commit = git.push(url, { 'compose.yaml': `services:${more}\n`, 'html/index.html': 'one' });
  await until(async () => (await notes()).includes('could not ask n1'));
  asks.mock.restore();
  await until(() => sends.mock.callCount() > 1);
  sends.mock.restore();
  const { state } = await attemptOf(commit);
  assert.deepEqual([state, agents.received.length], ['deployed', 1]);
});

test('a failed build is a failed commit, and a lost builder is not', async (t) => {
  const { admin, agents, attemptOf, git, history, open, problems, status, until } = await bed(t);
  await open();
  const builder = agents.nodes['n1'] ?? assert.fail();
  const files = { 'compose.yaml': 'services: { web: { build: . } }', Dockerfile: 'FROM scratch' };
  builder.buildFailure = new PhotonError('process_failed', 'the build has failed');
  assert.deepEqual(
    [(await attemptOf(git.push(url, files))).message, (await history()).length],
    ['its build has failed', 1],
  );
  const [problem] = await ops.listProblems(admin);
  assert.match(problem?.message ?? '', /^commit \w+ was not deployed: its build has failed$/);
  assert.match(problem?.advice ?? '', /^read the build log: photoncloud-ctl logs --build --stack shop\./);
  builder.buildFailure = new PhotonError('api_unreachable', 'the builder is lost');
  const commit = git.push(url, files);
  await until(async () => (await status())?.attempt?.retry);
  assert.deepEqual(await problems(), ['notice following_retries']);
  builder.buildFailure = undefined;
  assert.deepEqual([(await attemptOf(commit)).state, await problems()], ['deployed', []]);
});

test('a commit that is refused although it has builds sends the user to its notes, not to the build log', async (t) => {
  const { admin, agents, attemptOf, git, open } = await bed(t);
  await open();
  const builder = agents.nodes['n1'] ?? assert.fail();
  builder.buildFailure = new PhotonError('invalid_argument', 'the image is for arm64');
  const compose = 'services: { web: { build: . } }';
  const attempt = await attemptOf(git.push(url, { 'compose.yaml': compose, Dockerfile: 'FROM scratch' }));
  assert.deepEqual([attempt.message, attempt.has_build_log], ['it is refused', false]);
  assert.match((await ops.listProblems(admin))[0]?.advice ?? '', /^push a fix.*A deployer sees the details/);
});

test("the problem of a failed build has the error from its log, but only for the stack's deployers", async (t) => {
  const { agents, api, attemptOf, contextOf, git, open } = await bed(t);
  await open();
  const builder = agents.nodes['n1'] ?? assert.fail();
  builder.buildFailure = new PhotonError('process_failed', 'the build has failed');
  await attemptOf(git.push(url, { 'compose.yaml': 'services: { web: { build: . } }', Dockerfile: 'FROM scratch' }));
  builder.buildLog = ['#4 0.512 no package flaskk', '#4 ERROR: exit code: 1', 'ERROR: failed to solve'];

  const messageFor = async (...roles: Principal['roles']) =>
    (await ops.listProblems(contextOf({ name: 'vera', roles }))).find(({ reason }) => reason === 'commit_failed')
      ?.message ?? '';
  assert.match(await messageFor({ role: 'deployer', stack }), /its build has failed; last output: no package flaskk$/);
  assert.match(await messageFor({ role: 'viewer' }, { role: 'deployer', stack: 'blog' }), /its build has failed$/);
  assert.doesNotMatch(JSON.stringify((await api.store.list('')).kvs), /flaskk/);

  delete builder.buildLog;
  assert.match(await messageFor({ role: 'deployer' }), /its build has failed$/);
});

test("each earlier failed commit leads to its build log or its notes, which only the stack's deployers read", async (t) => {
  const { admin, agents, api, attemptOf, contextOf, git, open } = await bed(t);
  await open();
  const builder = agents.nodes['n1'] ?? assert.fail();
  const push = async (compose: string): Promise<string> => {
    const { commit } = await attemptOf(git.push(url, { 'compose.yaml': compose, Dockerfile: 'FROM scratch' }));
    await api.eventLog.setProblems(await ops.listProblems(contextOf({ name: 'vera', roles: [{ role: 'viewer' }] })));
    return commit;
  };
  const failBuild = (cause: string): Promise<string> => {
    builder.buildFailure = new PhotonError('process_failed', cause);
    return push(`services: { web: { build: . } } # ${cause}`);
  };
  const ids = [await failBuild('no flaskk'), await failBuild('no flaskkk'), await push('services: { web: {} }')];
  await push('services: { web: { image: web } }');

  const viewer = contextOf({
    name: 'vera',
    roles: [
      { role: 'viewer', stack },
      { role: 'deployer', stack: 'blog' },
    ],
  });
  const problems = await ops.listPastProblems(viewer, { subject: `stack/${stack}` });
  const commits = problems.flatMap(({ commit }) => commit ?? []);
  assert.deepEqual(
    commits.map(({ has_build_log: hasLog, id }) => [id, hasLog]),
    ids.map((id, at) => [id, at < 2]),
  );
  assert.doesNotMatch(JSON.stringify(problems), /flaskk/);

  const [first, , refused] = commits.map(({ notes_version: version }) => ({ stack, version }));
  assert.deepEqual(await ops.commitNotes(admin, first ?? assert.fail()), ['no flaskk']);
  assert.match((await ops.commitNotes(admin, refused ?? assert.fail())).join(), /image/);
  await assert.rejects(ops.commitNotes(viewer, first ?? assert.fail()), { code: 'api_denied' });
  const headers = await api.token([{ role: 'viewer' }, { role: 'deployer', stack: 'blog' }]);
  assert.equal((await api.call('buildLog', { stack, commit: ids[0], failed: true }, { headers })).status, 403);

  for (let count = 1; count <= 10; count++) await putCommitNotes(admin, stack, [`note ${count}`]);
  await assert.rejects(ops.commitNotes(admin, first ?? assert.fail()), { message: /details .* are no longer kept/ });
});

test("the duration of a commit's deployment includes its build, even if another leader has continued that", async (t) => {
  const { admin, agents, attemptOf, clock, git, lead, open, status, until } = await bed(t);
  await open();
  await clock.advance(3_600_000);
  const builder = agents.nodes['n1'] ?? assert.fail();
  builder.buildFailure = new PhotonError('engine_unreachable', 'Docker is starting');
  const commit = git.push(url, { 'compose.yaml': 'services: { web: { build: . } }', Dockerfile: 'FROM scratch' });
  await until(async () => (await status())?.attempt?.retry);
  await clock.advance(120_000);
  await lead();
  delete builder.buildFailure;
  await attemptOf(commit);

  const [{ duration_s: seconds = 0, summary } = assert.fail()] = await ops.stackHistory(admin, { stack });
  assert.ok(seconds >= 120 && seconds < 3600, `it took ${seconds} s`);
  assert.match(summary, /^succeeded in \d+m/);
});

test('a build that reaches no registry ends the wait with its cause, and is retried', async (t) => {
  const { admin, agents, attemptOf, described, git, notes, open, status, until } = await bed(t);
  await open();
  const builder = agents.nodes['n1'] ?? assert.fail();
  builder.buildFailure = new PhotonError('image_missing', 'lookup registry.example: no such host');
  const commit = git.push(url, { 'compose.yaml': 'services: { web: { build: . } }', Dockerfile: 'FROM a' });
  await until(async () => (await status())?.attempt?.retry);
  const request = (await status())?.attempt?.request ?? '';
  assert.equal((await collect(ops.waitCommit(admin, { stack, request, timeoutMs: 1000 }))).result.outcome, 'failed');
  assert.match(await notes(), /no such host/);
  assert.match(await described(), /could not get an image from its registry\n/);
  assert.match(JSON.stringify(await ops.listProblems(admin)), /sees the details: photoncloud-ctl stack status shop/);
  builder.buildFailure = undefined;
  assert.equal((await attemptOf(commit)).state, 'deployed');
});

test('the notes of a refused commit are listed apart from its errors', async (t) => {
  const { notes, open, push } = await bed(t);
  await open();
  await push('web:2', 'deploy: { update_config: { parallelism: 1 } }\n    ports: [x]');
  assert.match(await notes(), /is refused: .*\nThese notes are no errors:\n.*update_config/);
});

test('a rollout that never ends delays no other stack, and fails after its time, even with other leaders', async (t) => {
  const { attemptOf, clock, connect, git, image, lead, open, status, until } = await bed(t);
  await open();
  await attemptOf(git.push(url, composeOf('slow')), ['deploying']);
  const other = git.push('https://git.example/blog.git', composeOf('blog'));
  await connect({ stack: 'blog', url: 'https://git.example/blog.git' });
  assert.deepEqual(
    [(await attemptOf(other, ends, 'blog')).state, (await status())?.attempt?.state],
    ['deployed', 'deploying'],
  );
  await clock.advance(28 * 60_000);
  await lead();
  const lateMs = clock.now() + 10 * 60_000;
  await until(
    async () => (clock.now() < lateMs && (await clock.advance(10_000)), (await status())?.attempt?.state === 'failed'),
  );
  assert.match((await status())?.attempt?.message ?? '', /not ready after 30m/);
  assert.equal(await image(), 'web:1');
});

test('a leader that is killed before any one of its writes is continued by the next one, with the same result', async (t) => {
  const { attemptOf, git, history, image, lead, open, status, until } = await bed(t);
  await open();
  for (const isGood of [true, false]) {
    const states = new Set<string | undefined>();
    for (let writes = 0, wasKilled = true; wasKilled; writes++) {
      const before = await image();
      const life = await lead(writes);
      const commit = git.push(
        url,
        composeOf(isGood ? `web:${writes + 2}` : 'bad', `environment: { N: "${writes}" }\n  worker: { build: . }`),
      );
      await until(
        async () =>
          life.isKilled ||
          ((await status())?.attempt?.commit === commit &&
            ends.includes((await status())?.attempt?.state ?? 'fetching')),
      );
      wasKilled = life.isKilled;
      states.add((await status())?.attempt?.state);
      await lead();
      const { message, state } = await attemptOf(commit);
      assert.deepEqual(
        [state, await image()],
        isGood ? ['deployed', `web:${writes + 2}`] : ['failed', before],
        `${writes}: ${message}`,
      );
      assert.equal((await history())[0]?.status?.state, isGood ? 'succeeded' : 'rolled_back');
    }
    for (const state of ['fetching', 'building', 'deploying']) assert.ok(states.has(state), state);
  }
});

test('an unreachable server is a problem after a while, refused credentials at once, and both end by themselves', async (t) => {
  const { git, open, polled, polls, problems, push, revisions, status, until } = await bed(t);
  await open();
  git.failure = new PhotonError('git_unreachable', 'the server does not respond');
  await until(async () => (await status())?.poll);
  assert.deepEqual(await problems(), ['notice following_retries']);
  const sinceMs = Date.parse((await status())?.poll?.since ?? '');
  const before = await revisions();
  await polled();
  assert.deepEqual(await revisions(), before);
  await until(async () => (await status())?.poll?.is_lasting);
  assert.ok(polls.now() - sinceMs > 290_000);
  git.failure = undefined;
  assert.deepEqual([(await push('web:2')).state, await problems()], ['deployed', []]);
  git.failure = new PhotonError('git_denied', 'the key is refused');
  await until(async () => (await status())?.poll);
  assert.deepEqual(await problems(), ['warning following_blocked']);
});

test('a rollback pauses the following until a user resumes it, and a variable does not', async (t) => {
  const { admin, attemptOf, git, image, open, polls, problems, push, until } = await bed(t);
  await open();
  await collect(ops.setStackVariables(admin, { stack, setVariables: { A: 'b' } }));
  await push('web:2');
  await collect(ops.rollbackStack(admin, { stack, to: 1 }));
  const commit = git.push(url, composeOf('web:3'));
  const laterMs = polls.now() + 180_000;
  await until(() => polls.now() > laterMs);
  assert.deepEqual([await image(), await problems()], ['web:1', ['notice following_paused']]);
  await ops.resumeStack(admin, { stack });
  assert.deepEqual([(await attemptOf(commit)).state, await image(), await problems()], ['deployed', 'web:3', []]);
});

test("a commit has the rights of the stack's deployer, even if an admin connected the repository", async (t) => {
  const { api, image, notes, open, push } = await bed(t);
  await open();
  const { state } = await push('web:2', 'volumes: [data:/data]\nvolumes: { data: { name: bank_data } }');
  assert.deepEqual([state, await image()], ['failed', 'web:1']);
  assert.match(await notes(), /bank_data/);
  assert.equal((await push('web:2', 'privileged: true')).state, 'needs_grant');
  assert.deepEqual([await readRecords(api, 'grant'), await image()], [[], 'web:1']);
});

test('host access waits for an operator, who approves exactly the commit that was checked', async (t) => {
  const { admin, api, attemptOf, described, history, image, lead, open, problems, push } = await bed(t);
  await open();
  const pinned = `web@sha256:${'a'.repeat(64)}`;
  const first = await push(pinned, 'cap_add: [NET_ADMIN]');
  const { commit } = await push(pinned, 'privileged: true\n    container_name: of-operators');
  assert.deepEqual(await problems(), ['warning commit_needs_grant']);
  const approve = (id: string, confirmed: string[] = []) =>
    collect(ops.approveCommit(admin, { stack, commit: id, confirmed }));
  await assert.rejects(approve(first.commit), { code: 'conflict' });
  await lead(0);
  await collect(ops.setStackVariables(admin, { stack, setVariables: { UNCHECKED: '1' } }));
  await assert.rejects(approve(commit), { code: 'conflict' });
  await lead();
  await ops.resumeStack(admin, { stack });
  await attemptOf(commit);
  const asked = await approve(commit).catch((thrown: unknown) => thrown);
  assert.ok(asked instanceof GrantNeeded, String(asked));
  await assert.rejects(approve(commit.slice(0, 39)), { code: 'invalid_argument' });
  assert.match(await described(), new RegExp(`stack approve shop ${commit}`));
  await approve(
    commit,
    asked.requests.map(({ id }) => id),
  );
  await attemptOf(commit, ['deployed']);
  assert.deepEqual([await image(), await problems(), (await history())[0]?.created_by], [pinned, [], 'anna']);
  assert.equal((await readRecord(api, 'service', ['shop-web']))?.run?.container_name, undefined);
  assert.equal((await push(pinned, 'privileged: true\n    command: [evil]')).state, 'needs_grant');
});

test('an approval gives a commit no data of the Compose project that it names', async (t) => {
  const { admin, agents, api, open, push } = await bed(t);
  await open();
  await api.put(keyOf('demo', 'node', 'n1'), {
    ...(await readRecord(api, 'node', ['n1'])),
    last_heartbeat: '2026-12-01T00:00:00Z',
  });
  const uses = [{ container: 'bank-web-1', project: 'bank', service: 'web', target: '/data' }];
  Object.assign(agents.nodes['n1'] ?? {}, { foreign: [{ source: 'bank_db', is_empty: false, writers: [], uses }] });
  const searches = t.mock.method(agents, 'findData');
  const { commit } = await push(
    `web@sha256:${'a'.repeat(64)}`,
    'cap_add: [NET_ADMIN]\n    volumes: [db:/data]\nname: bank\nvolumes: { db: {} }',
  );
  const asked = await collect(ops.approveCommit(admin, { stack, commit })).catch((thrown: unknown) => thrown);
  assert.ok(asked instanceof GrantNeeded, String(asked));
  assert.doesNotMatch(JSON.stringify([asked.requests, searches.mock.calls.map((call) => call.arguments[1])]), /bank/);
});

test('if an approved commit fails, and its rollback needs a grant, the status names the command for the operator', async (t) => {
  const { admin, attemptOf, described, open, push } = await bed(t);
  await open();
  const { commit } = await push(`bad@sha256:${'a'.repeat(64)}`, 'privileged: true');
  const asked = await collect(ops.approveCommit(admin, { stack, commit })).catch((thrown: unknown) => thrown);
  assert.ok(asked instanceof GrantNeeded, String(asked));
  await collect(ops.approveCommit(admin, { stack, commit, confirmed: asked.requests.map(({ id }) => id) }));
  assert.match((await attemptOf(commit, ['deployed', 'failed'])).message ?? '', /shop-web needs a grant now$/);
  assert.match(await described(), /rollout undo stack\/shop --allow-host-access/);
});

test('a token is stored only after it has worked, never in plaintext, and goes to no other URL', async (t) => {
  const { admin, api, connect, contextOf, git, open, polled, status, until } = await bed(t);
  const token = 'very-secret-token';
  await assert.rejects(connect({ token }), { code: 'git_denied' });
  await assert.rejects(connect({ url: `https://${token}@git.example/shop.git` }), { code: 'invalid_argument' });
  assert.deepEqual([await readRecords(api, 'stack'), await readRecords(api, 'secret', [stack])], [[], []]);
  await open();
  await connect({ token, path: '.', routes: [{ host: 'shop.internal', port: 80 }] });
  await polled();
  assert.equal(git.requests.at(-1)?.remote.token, token);
  assert.ok(!JSON.stringify((await api.store.list('')).kvs).includes(token));
  const thief = 'https://thief.example/shop.git';
  git.push(thief, composeOf('web:1'));
  await connect({ url: thief }, contextOf({ name: 'eve', roles: [{ role: 'deployer', stack }] }));
  await polled();
  assert.deepEqual(
    git.requests.filter(({ remote }) => remote.url === thief && remote.token),
    [],
  );
  assert.equal((await readRecord(api, 'stack', [stack]))?.source?.git?.routes?.length, 1);
  await collect(ops.deleteStack(admin, { stack, confirm: true }));
  await until(async () => !(await status()));
  assert.deepEqual(
    (await readRecords(api, 'secret', [stack])).filter(({ name }) => name.startsWith('git:')),
    [],
  );
});

test('the host key is pinned, and the deploy key stays until it is replaced', async (t) => {
  const { admin, connect, git } = await bed(t);
  const ssh = { url: 'git@git.example:shop.git' };
  const keyOfRefusal = async (more = {}) => {
    const error = await connect({ ...ssh, ...more }).then(() => undefined, asPhotonError);
    return /ssh-ed25519 \S+ shop@demo$/.exec(error?.next ?? '')?.[0] ?? assert.fail(String(error));
  };
  const key = await keyOfRefusal();
  assert.equal(await keyOfRefusal(), key);
  assert.notEqual(await keyOfRefusal({ newKey: true }), key);
  git.push(ssh.url, composeOf('web:1'));
  await assert.rejects(connect({ ...ssh, fingerprint: 'SHA256:other' }), { code: 'host_key_changed' });
  const [fingerprint = ''] = /SHA256:[\w+/]+/.exec((await connect(ssh)).events[0]?.message ?? '') ?? [];
  const record = await readRecord(admin, 'stack', [stack]);
  const source = { git: { ...record?.source?.git, host_key: `ssh-ed25519 ${'B'.repeat(68)}` } };
  await admin.store.transact(
    [],
    [{ type: 'put', key: keyOf('demo', 'stack', stack), value: JSON.stringify({ ...record, source }) }],
  );
  await assert.rejects(connect(ssh), { code: 'host_key_changed' });
  await connect({ ...ssh, fingerprint });
});

test('a path that the repository does not have is refused, and the stack keeps its own', async (t) => {
  const { api, connect, open } = await bed(t);
  await open();
  const before = await readRecord(api, 'stack', [stack]);
  for (const path of ['missing', 'compose.yaml']) await assert.rejects(connect({ path }), /has no directory/);
  assert.deepEqual(await readRecord(api, 'stack', [stack]), before);
  await connect({ path: '.' });
});

test('a repository replaces the services of local files only with a confirmation', async (t) => {
  const { admin, connect, open } = await bed(t);
  await open();
  assert.deepEqual(
    [await ops.disconnectStack(admin, { stack }), await ops.disconnectStack(admin, { stack })],
    [true, false],
  );
  await assert.rejects(ops.pauseStack(admin, { stack }), { code: 'not_found' });
  await assert.rejects(connect(), /services from other files/);
  await connect({ prune: true });
});

test('a signed webhook at any controller causes a poll, and no other request does', async (t) => {
  const { admin, api, git, open, polled, polls, status } = await bed(t, 2);
  await open();
  // The example of GitHub's documentation. The secret is split, because docs/words.md lists its last word.
  const secret = ["It's a Secret to", 'Everybody'].join(' ');
  const body = 'Hello, World!';
  const github = { 'x-hub-signature-256': 'sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17' };
  await putText(admin, gitSecret(stack, 'webhook'), secret);
  const send = async (headers: Record<string, string>, name = stack, sent = body) =>
    (await api.send(webhookPath(name), { method: 'POST', body: sent, headers, controller: 1 })).resume().statusCode;
  const signed = (text: string): string => createHmac('sha256', secret).update(text).digest('hex');
  const refused = [
    await send({}),
    await send({ 'x-gitlab-token': '' }),
    await send(github, 'blog'),
    await send(github, '..%2Fa'),
    await send(github, stack, '{}'),
  ];
  assert.deepEqual([refused, (await status())?.webhook_at], [[401, 401, 401, 401, 401], undefined]);
  const form = `payload=${encodeURIComponent('{"zen": "Grüße"}')}`;
  const large = 'ä'.repeat(12_500_000);
  const ping = { 'x-github-event': 'ping', 'content-type': 'application/x-www-form-urlencoded' };
  const requests: [Record<string, string>, string][] = [
    [github, body],
    [{ ...ping, 'x-hub-signature-256': `sha256=${signed(form)}` }, form],
    [{ 'x-gitea-signature': signed(large) }, large],
    [{ 'x-gitlab-token': secret }, '{}'],
  ];
  for (const [headers, text] of requests) {
    await polled();
    const before = git.requests.length;
    const lateMs = polls.now() + 40_000;
    assert.equal(await send(headers, stack, text), 204);
    // The follower's time stops before its next regular poll.
    await waitFor(
      'a poll',
      async () => (polls.now() < lateMs && (await polls.advance(500)), git.requests.length > before),
    );
  }
  assert.notEqual(await send({ 'x-gitlab-token': secret }, stack, 'a'.repeat(27_000_000)).catch(() => 'closed'), 204);
  const statuses = [];
  for (let sent = 0; sent < 5; sent++)
    statuses.push(await send({ 'x-gitlab-token': secret }, stack, 'a'.repeat(2_000_000)).catch(() => 0));
  assert.notDeepEqual(new Set(statuses), new Set([204]), 'large bodies have a limit for all senders');
  assert.equal(await send(github), 204);
  assert.notEqual((await ops.stackWebhook(admin, { stack, rotate: true })).secret, secret);
  assert.equal(await send(github), 401);
  assert.ok((await Promise.all(Array.from({ length: 150 }, () => send({})))).includes(429));
});

test('a service that a commit drops runs until that commit is ready, unless another one needs its port', async (t) => {
  const { api, attemptOf, git, history, open } = await bed(t);
  await open();
  const names = async () => (await readEntries(api, 'service')).map(({ record }) => record.name);
  const commit = (services: string) => attemptOf(git.push(url, { 'compose.yaml': `services: { ${services} }` }));
  const [before] = await readEntries(api, 'service');
  assert.equal((await commit('app: { image: bad }')).state, 'failed');
  assert.deepEqual(await readEntries(api, 'service'), [before]);
  assert.deepEqual(
    [(await commit('app: { image: app, ports: ["8080:80"] }')).state, await names()],
    ['deployed', ['shop-app']],
  );
  assert.partialDeepStrictEqual((await history())[0], { changed: ['shop-app', 'shop-web'], dropped: ['shop-web'] });
  assert.equal((await commit('site: { image: app, ports: ["8080:80"] }')).state, 'deployed');
  assert.deepEqual([(await history())[0]?.dropped, await names()], [undefined, ['shop-site']]);
});

test('a commit changes a writable mount, unless the app has done so too, even late; :ro then deploys its files', async (t) => {
  const { admin, agents, api, attemptOf, git, open } = await bed(t);
  await open();
  const mounted = async () => (await readRecord(api, 'service', ['shop-web']))?.run?.volumes?.[0] ?? assert.fail();
  const commit = (page: string, mode = 'rw', image = 'web:1') =>
    attemptOf(git.push(url, { ...composeOf(image, `volumes: ["./html:/html:${mode}"]`), 'html/index.html': page }));
  await commit('one');
  const { origin = '', source } = await mounted();
  const volume = { service: 'shop-web', slot: '0', node_id: 'n1', sources: [source], origins: { [origin]: source } };
  await api.put(keyOf('demo', 'volume', 'shop-web', '0'), { ...volume, created_at: '2026-12-01T00:00:00Z' });
  assert.equal((await commit('two')).state, 'deployed');
  assert.deepEqual(agents.received.slice(-2), [`previous ${source} on n1`, `changed ${source} on n1`]);

  const instance = { instance_id: 'a', service: 'shop-web', node_id: 'n1', ip: '10.0.0.1', port: 8080, state: 'ready' };
  await api.put(keyOf('demo', 'instance', 'shop-web', 'a'), instance);
  Object.assign(agents.nodes['n1'] ?? {}, { unapplied: ['index.html'] });
  const before = await mounted();
  const { message = '', state } = await commit('late');
  assert.deepEqual([state, await mounted()], ['failed', before]);
  assert.match(message, /\.\/html\/index\.html can't be updated.*rolled back to deployment \d+$/);

  const { content = '', previous_content: previous = '' } = before;
  const changes = new Map([[source, { content, previous }]]);
  agents.received.length = 0;
  await resendFiles(admin, { stack, service: 'shop-web', node: 'n1', archives: new Map(), changes });
  assert.deepEqual(agents.received, [`previous ${source} on n1`, `missed ${source} on n1`]);

  Object.assign(agents.nodes['n1'] ?? {}, { conflicts: ['index.html'] });
  assert.deepEqual([(await commit('three')).state, (await commit('two', 'rw', 'web:2')).state], ['failed', 'deployed']);
  assert.equal((await commit('three', 'ro')).state, 'deployed');
  assert.notEqual((await mounted()).source, source);
});

/** Deploys a page in a writable volume on n1. Returns a function that commits another one, and the mount. */
async function deployPage({ api, attemptOf, git, open }: Awaited<ReturnType<typeof bed>>, more = '') {
  await open();
  const mounted = async () => (await readRecord(api, 'service', ['shop-web']))?.run?.volumes?.[0] ?? assert.fail();
  const commit = (page: string, readme = '') =>
    attemptOf(git.push(url, { ...composeOf('web:1', `volumes: ["./html:/html"]${more}`), 'html/page': page, readme }));
  await commit('one');
  const { origin = '', source } = await mounted();
  const volume = { service: 'shop-web', slot: '0', node_id: 'n1', sources: [source], origins: { [origin]: source } };
  await api.put(keyOf('demo', 'volume', 'shop-web', '0'), { ...volume, created_at: '2026-12-01T00:00:00Z' });
  return { commit, mounted };
}

test('a node that has missed two changes gets the archive that its volume has as the previous one', async (t) => {
  const stage = await bed(t);
  const { commit, mounted } = await deployPage(stage);
  const { content: first } = await mounted();
  await commit('two');
  await commit('three');
  const { content = '', previous_content: previous = '', source } = await mounted();

  const sentIfApplied = async (applied: string | undefined): Promise<string[]> => {
    const sent: string[] = [];
    t.mock.method(stage.agents, 'sendArchive', async (_node: string, { sha256, version }: VolumeArchive) => {
      if (version !== 'applied') sent.push(sha256);
      else if (sha256 !== applied) throw new PhotonError('policy_refused', 'the volume has other files');
      return [];
    });
    const changes = new Map([[source, { content, previous }]]);
    await resendFiles(stage.admin, { stack, service: 'shop-web', node: 'n1', archives: new Map(), changes });
    return sent;
  };
  assert.deepEqual(await sentIfApplied(first), [first, content]);
  assert.deepEqual(await sentIfApplied(undefined), [previous, content]);
});

test('after a late conflict without a rollback, the same files fail again, unless their volume has moved', async (t) => {
  const stage = await bed(t);
  const { commit } = await deployPage(stage, '\n    x-photoncloud: { update: { auto_rollback: false } }');
  const instance = { instance_id: 'a', service: 'shop-web', node_id: 'n1', ip: '10.0.0.1', port: 8080, state: 'ready' };
  await stage.api.put(keyOf('demo', 'instance', 'shop-web', 'a'), instance);
  Object.assign(stage.agents.nodes['n1'] ?? {}, { unapplied: ['page'] });
  assert.match((await commit('late')).message ?? '', /can't be updated.*it is not rolled back/);
  assert.match((await commit('late', 'again')).message ?? '', /\.\/html\/page can't be updated/);

  t.mock.method(stage.agents, 'sendArchive', () => Promise.reject(new PhotonError('policy_refused', 'no such update')));
  assert.equal((await commit('late', 'moved')).state, 'deployed');
});

test('a commit that was in progress at two kills is frozen and named, and the next one is deployed', async (t) => {
  const { admin, git, image, lead, open, polled, polls, problems, push, until } = await bed(t);
  await open();
  const start = memoryDisk(polls);
  await lead(Infinity, start);
  const fatal = git.push(url, composeOf('web:2'));
  const answer = git.answer.bind(git);
  const seen = { attempts: 0 };
  git.answer = async function* (name, request) {
    if (!('commit' in request) || request.commit !== fatal) return yield* answer(name, request);
    // The end of this attempt does not reach the disk.
    await start();
    seen.attempts++;
    throw new PhotonError('timeout', 'killed');
  };
  for (const attempts of [1, 2]) {
    await until(() => seen.attempts >= attempts);
    await lead(Infinity, start);
    seen.attempts = attempts;
  }
  await until(async () => (await problems()).includes('warning following_blocked'));
  const messages = (await ops.listProblems(admin)).map(({ message }) => message);
  assert.match(messages.join('\n'), new RegExp(`commit ${fatal.slice(0, 12)} was in progress at 2 kills`));
  await polled();
  assert.equal(seen.attempts, 2);

  await push('web:3');
  assert.deepEqual([await image(), await problems()], ['web:3', []]);
});

test("a commit is not deployed to Podman before the node's policy allows its stack", async (t) => {
  const { api, attemptOf, connect, git, lead, notes, push } = await bed(t);
  const node = await readRecord(api, 'node', ['n1']);
  const allow = (...deployers: string[]) => api.put(keyOf('demo', 'node', 'n1'), { ...node, policy: { deployers } });
  await allow();
  const commit = git.push(url, composeOf('web:1'));
  await connect();
  await lead();
  assert.equal((await attemptOf(commit)).state, 'failed');
  assert.match(await notes(), /policy\.deployers/);
  assert.deepEqual(await readRecords(api, 'service'), []);

  await allow(stack);
  assert.equal((await push('web:2')).state, 'deployed');
});

test('with a token, the outcome of each commit is posted once, and no failure of a post affects a deployment', async (t) => {
  const { admin, api, attemptOf, connect, git, lead, push, status, until } = await bed(t);
  const posts = () => git.requests.flatMap((request) => (request.type === 'status' ? request : []));
  const posted = (state: string, { commit }: CommitAttempt) =>
    until(async () => {
      const found = (await status())?.posted;
      return found?.commit === commit && found.state === state ? found : undefined;
    });
  await lead();
  const first = git.push(url, composeOf('web:1'));
  await connect();
  await attemptOf(first);
  await push('web:2');
  assert.deepEqual(posts(), []);

  await connect({ token: 'token' });
  const deployed = await push('web:3');
  await posted('success', deployed);
  await lead();
  await posted('failure', await push('bad'));
  const successes = posts().filter(({ commit, status }) => commit === deployed.commit && status.state === 'success');
  assert.equal(successes.length, 1);
  assert.equal(posts().at(-1)?.status.target_url, undefined);

  const cluster = await readRecord(api, 'cluster', []);
  await api.put(keyOf('demo', 'cluster'), { ...cluster, dashboard_host: 'cloud.example.org' });
  await posted('failure', await push('bad:2'));
  assert.equal(posts().at(-1)?.status.target_url, 'https://cloud.example.org/stacks/shop');

  git.statusFailure = new PhotonError('git_unreachable', 'the server responds with 502');
  const delayed = await push('web:4');
  assert.equal(delayed.state, 'deployed');
  git.statusFailure = undefined;
  await posted('success', delayed);

  git.statusFailure = new PhotonError('git_denied', 'the token may not write them');
  const refused = await push('web:5');
  assert.equal(refused.state, 'deployed');
  await posted('success', refused);
  const { events } = await collect(ops.stackStatus(admin, { stack }));
  assert.match(JSON.stringify(events), /commits get no status at the git server: the token may not write them/);
});

const withCheck = 'healthcheck: { test: [CMD, "true"] }';

test('a commit is deployed only after its rehearsal has verified it, and the clone is deleted', async (t) => {
  const { api, attemptOf, connect, git, open, push, until } = await bed(t);
  await attemptOf((await open()).commit);
  await connect({ rehearses: true });
  const imageOf = async (name: string) => (await readRecord(api, 'service', [name]))?.run?.image;

  const { message } = await push('bad', withCheck);
  assert.match(message ?? '', /^its rehearsal has failed: shop-rehearsal-web: .*it crashes.*nothing was changed$/);
  assert.equal(await imageOf('shop-web'), 'web:1');
  assert.match((await push('web:2')).message ?? '', /could not verify it: no job, health check or route tests web;/);
  assert.equal(await imageOf('shop-web'), 'web:1');

  const { deployment } = await attemptOf(git.push(url, composeOf('web:2', withCheck)), ['deployed', 'failed']);
  const status = await readRecord(api, 'deployment-status', [stack, String(deployment)]);
  assert.partialDeepStrictEqual(status, { state: 'succeeded', rehearsed: 'the rehearsal has verified web' });
  assert.equal(await imageOf('shop-web'), 'web:2');
  await until(async () => (await readRecords(api, 'secret', ['shop-rehearsal'])).length === 0);
  assert.equal(await readRecord(api, 'stack', ['shop-rehearsal']), undefined);
  assert.equal(await imageOf('shop-rehearsal-web'), undefined);
});

test('a rehearsal runs the image that was built for its stack', async (t) => {
  const { api, attemptOf, connect, git, open, until } = await bed(t);
  await open();
  await connect({ rehearses: true });
  const commit = git.push(url, {
    'compose.yaml': `services: { web: { build: ., ${withCheck} } }`,
    Dockerfile: 'FROM a',
  });

  const rehearsed = await until(async () => {
    const image = (await readRecord(api, 'service', ['shop-rehearsal-web']))?.run?.image;
    return image === 'web:1' ? undefined : image;
  });
  assert.equal((await attemptOf(commit)).state, 'deployed');
  assert.equal(rehearsed, (await readRecord(api, 'service', ['shop-web']))?.run?.image);
});

test('a rehearsal fails if its database would be empty, and names other data that its clone lacks', async (t) => {
  const { api, attemptOf, connect, git, open } = await bed(t);
  await open();
  const pushWith = (image: string) => {
    const web = `{ image: "${image}", volumes: ["data:/data"], ${withCheck}, x-photoncloud: { backup: { enabled: false } } }`;
    return attemptOf(git.push(url, { 'compose.yaml': `{ services: { web: ${web} }, volumes: { data: {} } }` }));
  };
  await pushWith('redis:7');
  const volume = { service: 'shop-web', slot: '0', node_id: 'n1', sources: ['shop_data'] };
  await api.put(keyOf('demo', 'volume', 'shop-web', '0'), { ...volume, created_at: '2026-12-01T00:00:00Z' });
  await connect({ rehearses: true });

  const { deployment } = await pushWith('redis:8');
  const status = await readRecord(api, 'deployment-status', [stack, String(deployment)]);
  assert.equal(status?.rehearsed, 'the rehearsal has verified web; its clone lacked the data of shop_data');
  assert.match((await pushWith('postgres:18')).message ?? '', /could not verify it: the stack's backup lacks shop-web/);
});

test("a rehearsal leaves a user's stack with its name alone", async (t) => {
  const { admin, api, connect, open, push } = await bed(t);
  await open();
  await collect(ops.setStackVariables(admin, { stack: 'shop-rehearsal', setVariables: { MINE: '1' } }));
  await connect({ rehearses: true });
  assert.match((await push('web:2', withCheck)).message ?? '', /the name shop-rehearsal is in use/);
  assert.deepEqual((await readRecord(api, 'stack', ['shop-rehearsal']))?.variables?.names, ['MINE']);
});

test('a preview follows its pull request with no secret or role of its parent, and ends only with it', async (t) => {
  const { admin, api, attemptOf, connect, contextOf, git, open, status, until } = await bed(t);
  await open();
  await connect({ token: 'token-of-shop', variables: { DB_PASSWORD: 'of-production', REGION: 'eu' } });
  const deployer = contextOf({ name: 'dora', roles: [{ role: 'deployer', stack }] });
  await assert.rejects(ops.setPreviews(deployer, { stack, state: 'on', dataFrom: stack }), /for the cluster/);
  await ops.setPreviews(admin, { stack, state: 'on', limit: 1 });
  git.push(`${url}/other`, composeOf('web:1'));
  await assert.rejects(connect({ url: `${url}/other` }, deployer), /for the cluster/);

  const preview = 'shop-pr-7';
  const pushBranch = (image: string) => git.push(url, composeOf(image), { branch: 'cart' });
  const first = pushBranch('cart:1');
  git.pullRequests = [7, 6].map((number) => ({ number, head: 'cart', base: 'main' }));
  assert.equal((await attemptOf(first, ends, preview)).state, 'deployed');
  assert.equal((await attemptOf(pushBranch('cart:2'), ends, preview)).state, 'deployed');
  assert.deepEqual((await status())?.previews, { waiting: [6] });

  const { values } = await ops.readStackVariables(admin, { stack: preview });
  assert.deepEqual(Object.keys(values), ['DB_PASSWORD']);
  assert.notEqual(values['DB_PASSWORD'], 'of-production');
  assert.equal(await readRecord(api, 'secret', [preview, gitSecret(preview, 'token').name]), undefined);
  for (const { remote } of git.requests.filter((request) => request.stack === preview))
    assert.deepEqual(remote, { url, token: 'token-of-shop', base_ref: 'main' });
  assert.deepEqual((await readRecord(api, 'deployment', [preview, '1']))?.roles, [
    { role: 'deployer', stack: preview },
  ]);

  git.failure = new PhotonError('git_denied', 'the token has expired');
  assert.match(await until(async () => (await status())?.previews?.problem), /list the pull requests: the token has/);
  assert.ok(await readRecord(api, 'service', [`${preview}-web`]));

  await until(async () => (await status(preview))?.poll);
  git.failure = undefined;
  await connect({ token: 'next-token' });
  git.failure = new PhotonError('git_denied', 'the token has expired');
  await until(() => git.requests.some((request) => request.stack === preview && request.remote.token === 'next-token'));

  git.failure = undefined;
  git.pullRequests.shift();
  await until(() => readRecord(api, 'service', ['shop-pr-6-web']));
  assert.equal(await readRecord(api, 'stack', [preview]), undefined);
  await ops.disconnectStack(admin, { stack });
  await until(async () => (await readRecords(api, 'stack')).length === 1);
});

test('the polls for pull requests write nothing, not even to the audit log', async (t) => {
  const { admin, connect, git, open, revisions, until, attemptOf } = await bed(t);
  const { commit } = await open();
  await connect({ token: 'token-of-shop' });
  await ops.setPreviews(admin, { stack, state: 'on' });
  await attemptOf(commit);
  const listings = () => git.requests.filter(({ type }) => type === 'pull_requests').length;
  await until(() => listings() >= 3);
  const before = await revisions();
  await until(() => listings() >= 5);
  assert.deepEqual(await revisions(), before);
});
