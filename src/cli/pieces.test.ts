import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { parse } from 'yaml';
import { PhotonError } from '#model/core/errors.ts';
import type { ServiceInstance, ServiceStatus } from '#model/core/generated.ts';
import { kinds } from '#model/core/kinds.ts';
import { describeDifference, differences } from '#ops/store/differences.ts';
import { sameJson } from '#model/core/json.ts';
import { age, parseDuration } from '#model/core/duration.ts';
import { allKinds, documentKind, findKind, kindOf, parseIds, parseWholeIds } from '#ops/store/kinds.ts';
import { segmentsOf } from '#ops/write/manifest.ts';
import { clusterOf, resolveSettings } from '#cli/core/options.ts';
import { progressOf } from '#plan/apps/rollouts/progress.ts';
import { renderData } from '#cli/output/result.ts';
import { statusText, recordTable } from './output/columns.ts';
import { viewOf } from './output/view.ts';
import { type Cell, renderTable } from './output/table.ts';
import { visible } from '#platform/terminal.ts';
import { mergeEdit } from '#ops/records/edit.ts';
import { runHere } from './testing/run.ts';
import fc from '#model/testing/fast-check.ts';

const dir = mkdtempSync(join(tmpdir(), 'photoncloud-cli-'));
after(() => rmSync(dir, { recursive: true }));

test('a kind is found by its name, title and aliases, and a typo gets a hint', () => {
  for (const kind of allKinds) {
    assert.equal(findKind(kind), kind);
    assert.equal(findKind(kind.toUpperCase()), kind);
    assert.equal(findKind(documentKind(kind)), kind, `the kind of its own documents is not ${kind}`);
    for (const alias of kinds[kind].aliases) assert.equal(findKind(alias), kind);
  }
  assert.equal(findKind('MTLSPolicy'), 'policy');
  assert.equal(findKind('CertificateBinding'), undefined);
  assert.throws(() => kindOf('servise'), /did you mean service/);
});

test('an id has as many path parts as its kind requires', () => {
  assert.deepEqual(parseIds('instance', 'credit'), ['credit']);
  assert.deepEqual(parseWholeIds('instance', 'credit/credit-0'), ['credit', 'credit-0']);
  // The kind may precede the ids, as ctl prints it.
  assert.deepEqual(parseWholeIds('instance', 'instance/credit/credit-0'), ['credit', 'credit-0']);
  assert.deepEqual(parseIds('instance', 'instance/credit-0'), ['credit-0']);
  assert.deepEqual(parseWholeIds('service', 'svc/credit'), ['credit']);
  assert.deepEqual(parseWholeIds('service', 'service'), ['service']);
  for (const bad of ['a/b/c', '', '/a', 'a/']) assert.throws(() => parseIds('instance', bad), PhotonError);
  assert.throws(
    () => parseWholeIds('instance', 'credit'),
    (error: PhotonError) => /SERVICE\/INSTANCE_ID/.test(error.explain()),
  );
});

test('durations', () => {
  assert.deepEqual(
    ['90s', '2m', '1h30m', '500ms', '15', '1.5s'].map((text) => parseDuration(text, 'x')),
    [90_000, 120_000, 5_400_000, 500, 15_000, 1500],
  );
  for (const bad of ['', 's', '5x', '-1s', '1s 2m', '1e3', '99999d'])
    assert.throws(() => parseDuration(bad, '--wait'), /is not a duration/);
  assert.deepEqual([-5, 0, 119_999, 120_000, 7_200_000, 200_000_000].map(age), ['0s', '0s', '119s', '2m', '2h', '2d']);
});

test('table columns are aligned, and a record cannot move the cursor', async () => {
  const text = renderTable(
    ['A', 'LONG'],
    [
      [{ text: 'x' }, { text: '' }],
      [{ text: 'yyyy' }, { text: '\u001b[2Jz\n' }],
    ],
    false,
  );
  assert.equal(text, 'A      LONG\nx      -\nyyyy   \\u001b[2Jz\\u000a\n');
  await fc.assert(fc.property(fc.string({ unit: 'binary' }), (value) => !/\p{Cc}/u.test(visible(value))));
  const coloured = renderTable(['STATE', 'X'], [[{ text: 'ready', tone: 'good' }, { text: 'y' }]], true);
  assert.ok(coloured.includes('\u001b[32mready\u001b[39m   y'), coloured);
});

test('differences name each change, and are empty exactly if two values are equal', async () => {
  assert.deepEqual(
    differences({ a: 1, b: [1, 2], c: { d: 1 } }, { a: 2, b: [1, 3], c: { d: 1, 'e f': 2 } }).map(describeDifference),
    ['$.a: 1 → 2', '$.b[1]: 2 → 3', '$.c["e f"]: 2 added'],
  );
  assert.deepEqual(differences({ a: [1] }, { a: [1, 2] }).map(describeDifference), ['$.a: [1] → [1,2]']);
  assert.deepEqual(differences({ a: 1 }, {}).map(describeDifference), ['$.a: 1 removed']);
  const before = { DB_PASSWORD: 'geheim', MODE: 'a' };
  const after = { DB_PASSWORD: 'geheimer', MODE: 'b', DB_URL: 'db://me:geheim@db/x' };
  const lines = ['$.run.env.DB_PASSWORD: "(hidden)" → "(hidden)"', '$.run.env.MODE: "a" → "b"'];
  const added = '$.run.env.DB_URL: "db://me:(hidden)@db/x" added';
  assert.deepEqual(differences({ run: { env: before } }, { run: { env: after } }).map(describeDifference), [
    ...lines,
    added,
  ]);
  for (const fields of [{}, { run: {} }])
    assert.match(
      differences(fields, { run: { env: before } })
        .map(describeDifference)
        .join(),
      /"DB_PASSWORD":"\(hidden\)","MODE":"a"/,
    );
  await fc.assert(
    fc.property(fc.jsonValue(), fc.jsonValue(), (a, b) => {
      assert.equal(differences(a, b).length === 0, sameJson(a, b));
      assert.deepEqual(differences(a, structuredClone(a)), []);
    }),
  );
});

test('a changed password in a command is listed, and hidden', () => {
  const lines = (...args: string[]) =>
    differences({ args: ['--requirepass', 'old', 'a'] }, { args }).map(describeDifference);
  const shown = '["--requirepass","(hidden)","a"]';
  assert.deepEqual(lines('--requirepass', 'new', 'a'), [`$.args: ${shown} → ${shown}`]);
  assert.deepEqual(lines('--requirepass', 'old', 'b'), ['$.args[2]: "a" → "b"']);
});

test('segments of JSON paths', () => {
  assert.deepEqual(segmentsOf('$.routes[0].host'), ['routes', 0, 'host']);
  assert.deepEqual(segmentsOf('$.labels["a.b/c"]'), ['labels', 'a.b/c']);
  assert.deepEqual(segmentsOf('$'), []);
});

test('settings come from flag, environment, file and default, in this order', async () => {
  const file = join(dir, 'config.toml');
  writeFileSync(file, '[cluster]\ncluster_id = "from-file"\nendpoints = ["http://file:1"]\nusername = "u"\n');
  const env = { PHOTONCLOUD_CONFIG: file, HOME: dir };
  assert.deepEqual(await resolveSettings({}, env), {
    cluster_id: 'from-file',
    endpoints: ['http://file:1'],
    username: 'u',
    timeoutMs: 10_000,
  });
  const both = { ...env, PHOTONCLOUD_CLUSTER: 'from-env', PHOTONCLOUD_ENDPOINTS: 'http://a:1, http://b:2/' };
  assert.deepEqual((await resolveSettings({}, both)).endpoints, ['http://a:1', 'http://b:2']);
  assert.equal(clusterOf(await resolveSettings({ cluster: 'from-flag' }, both)), 'from-flag');
  assert.equal(clusterOf(await resolveSettings({}, both)), 'from-env');
  const empty = join(dir, 'empty.toml');
  writeFileSync(empty, '');
  const bare = await resolveSettings({ config: empty, timeout: '3s' }, { HOME: dir });
  assert.deepEqual([bare.endpoints, bare.timeoutMs], [['http://127.0.0.1:2379'], 3000]);
  assert.throws(() => clusterOf(bare), /you are not logged in, and no cluster id is set/);
});

test('invalid settings are refused with their place', async () => {
  const env = { HOME: dir };
  const fails = async (flags: object, expected: RegExp): Promise<void> => {
    await assert.rejects(resolveSettings(flags, env), (error: PhotonError) => {
      assert.match(error.explain(), expected);
      assert.equal(error.exitCode, 2);
      return true;
    });
  };
  const file = join(dir, 'typo.toml');
  writeFileSync(file, '[cluster]\nendpoint = ["http://a:1"]\n');
  await fails({ config: file }, /typo\.toml.*endpoint.*did you mean endpoints/s);
  await fails({ config: join(dir, 'none.toml') }, /none\.toml/);
  await fails({ endpoints: 'ftp://x' }, /ftp:\/\/x/);
  await fails({ cluster: 'Bad Name' }, /Bad Name/);
  await fails({ certFile: 'a' }, /cert_file and key_file must be set together/);
  await fails({ timeout: 'soon' }, /is not a duration/);
});

const ready: ServiceStatus = {
  observed_mod_revision: 7,
  revision: '0'.repeat(16),
  desired: 2,
  ready: 2,
  updated: 2,
  blocked: [],
  conditions: [],
};
const instance = (part: Partial<ServiceInstance>): ServiceInstance => ({
  instance_id: 'a-0',
  service: 'a',
  node_id: 'n',
  ip: '10.0.0.1',
  port: 1,
  state: 'ready',
  revision: '0'.repeat(16),
  ...part,
});

test('a wait ends only when the controller saw the write and exactly the updated instances are ready', () => {
  const stateOf = (
    status: ServiceStatus | undefined,
    instances: ServiceInstance[] = [],
    service: number | undefined = 7,
    unreadable = 0,
  ): string => progressOf({ service: 'a', modRevision: 7 }, { service, status, instances, unreadable }).state;
  assert.equal(stateOf(ready, [instance({})]), 'done');
  assert.equal(stateOf(undefined), 'waiting');
  assert.equal(stateOf({ ...ready, observed_mod_revision: 6 }), 'waiting');
  assert.equal(stateOf({ ...ready, ready: 1 }), 'waiting');
  assert.equal(stateOf({ ...ready, updated: 1 }), 'waiting');
  assert.equal(stateOf(ready, [instance({ desired: 'draining' })]), 'waiting');
  assert.equal(stateOf(ready, [instance({ revision: '1'.repeat(16) })]), 'waiting');
  assert.equal(stateOf(ready, [], 7, 1), 'waiting');
  assert.equal(
    stateOf({ ...ready, rollout: { state: 'progressing', revision: '0'.repeat(16), since: '' } }),
    'waiting',
  );
  assert.equal(stateOf({ ...ready, rollout: { state: 'rolled_back', revision: '0'.repeat(16), since: '' } }), 'failed');
  assert.equal(
    progressOf({ service: 'a', modRevision: 7 }, { service: undefined, status: ready, instances: [], unreadable: 0 })
      .state,
    'failed',
  );
  assert.equal(stateOf({ ...ready, desired: 0, ready: 0, updated: 0 }), 'done');
  const stopping = {
    service: 7,
    status: { ...ready, desired: 0, ready: 0, updated: 0 },
    instances: [instance({})],
    unreadable: 0,
    replicas: 0,
  };
  assert.deepEqual(progressOf({ service: 'a', modRevision: 7 }, stopping), {
    state: 'waiting',
    text: '1 still stopping',
  });
  const blocked = {
    ...ready,
    ready: 1,
    blocked: [{ slot: 1, reason: 'no_node_fits', message: 'memory removed 3 of 3 nodes', since: '' }],
  };
  const { text } = progressOf(
    { service: 'a', modRevision: 7 },
    { service: 7, status: blocked, instances: [], unreadable: 0 },
  );
  assert.equal(text, '1/2 ready, 2 updated: slot 1: no_node_fits: memory removed 3 of 3 nodes');
});

test('an edit is merged with concurrent changes; a change of the same field is a conflict', () => {
  const base = { node_id: 'n', ip: '10.0.0.1', labels: { a: '1' }, hostname: 'h' };
  const edited = { node_id: 'n', ip: '10.0.0.1', labels: { a: '2' } };
  const current = { ...base, last_heartbeat: '2026-12-01T00:00:00Z' };
  assert.deepEqual(mergeEdit('node/n', base, edited, current), {
    node_id: 'n',
    ip: '10.0.0.1',
    labels: { a: '2' },
    last_heartbeat: '2026-12-01T00:00:00Z',
  });
  assert.throws(
    () => mergeEdit('node/n', base, edited, { ...base, labels: { a: '3' } }),
    (error: PhotonError) => error.exitCode === 4 && /\$\.labels\.a: "1" → "3"/.test(error.message),
  );
  assert.deepEqual(mergeEdit('node/n', base, edited, { ...base, labels: { a: '2' } }), {
    node_id: 'n',
    ip: '10.0.0.1',
    labels: { a: '2' },
  });
});

test('the help of a command names the way to the global options', async () => {
  const { ended, printed } = runHere(['top', '--help'], { env: {} });
  assert.equal(await ended, 0);
  assert.match(printed.out, /\nFor global options, such as -o json: photoncloud-ctl --help\n$/);
});

test('data in JSON and YAML has no characters that change a terminal, and is read unchanged', () => {
  const value = { text: 'a\u001b[2J\u009b2J\u007f\tb' };
  for (const format of ['json', 'yaml'] as const) {
    const text = renderData(format, value);
    assert.doesNotMatch(text, /[^\P{Cc}\n]/u);
    assert.deepEqual(parse(text), value);
  }
});

test('a service is ok only if each desired instance is ready or completed', () => {
  const textOf = (counts: Partial<ServiceStatus>): string => statusText({ ...ready, ...counts }).text;
  assert.deepEqual(
    [
      { desired: 1, ready: 0 },
      { desired: 3, ready: 1, completed: 1 },
      { desired: 1, ready: 1 },
      { desired: 0, ready: 0 },
    ].map(textOf),
    ['1 not ready', '1 not ready', 'ok', 'ok'],
  );
});

test('a job is not ok if its last completed run has failed', () => {
  const listed = (kind: 'job-run' | 'service-status', id: string, record: object) => ({
    kind,
    id,
    key: '',
    valid: true,
    record: { ...record },
  });
  const job = {
    id: 'web',
    valid: true,
    record: { kind: 'Job', name: 'web', protocol: 'tcp', ports: {}, run: { image: 'web' } },
  };
  const textAfter = (...states: string[]): string | undefined => {
    const runs = states.map((state, at) =>
      listed('job-run', `web/r${at}`, { service: 'web', run_id: `r${at}`, created_at: `${at}`, state }),
    );
    const view = viewOf(0, [listed('service-status', 'web', { ...ready, desired: 0, ready: 0 }), ...runs]);
    return (recordTable('service', [job], view, false).rows[0]?.at(-1) as Cell | undefined)?.text;
  };
  assert.deepEqual(
    [textAfter(), textAfter('failed', 'succeeded'), textAfter('succeeded', 'failed', 'running')],
    ['ok', 'ok', 'run r1 failed'],
  );
});
