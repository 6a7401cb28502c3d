import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeRecord, validateRecord } from '#model/validation/validate.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { JobOutput, JobRun, Service } from '#model/core/generated.ts';
import { keyOf, prefixOf, reportedKeyOf } from '#model/core/keys.ts';
import { newOutput, runProgress } from '#plan/jobs/progress.ts';
import { parseManifests } from '#ops/write/manifest.ts';
import { printable } from '#ops/store/read.ts';
import { renderData } from '#cli/output/result.ts';
import { ctl, type TestContext, testContext } from '#cli/testing/context.ts';
import { putAs, settle } from '#ops/testing/context.ts';
import { exitCodeOfRun } from './job.ts';
import { planChanges, writeChanges } from '#ops/write/write.ts';

const job: Service = { name: 'report', kind: 'job', ports: {}, protocol: 'tcp', run: { image: 'report:1' } };
const serviceKey = keyOf('demo', 'service', 'report');

async function contextWithJob(options: Parameters<typeof testContext>[0] = {}): Promise<TestContext> {
  const context = testContext(options);
  await putAs(context, serviceKey, job);
  return context;
}

async function runsOf(context: TestContext): Promise<{ key: string; run: JobRun }[]> {
  const { kvs } = await context.store.list(prefixOf('demo', 'job-run', 'report'));
  return kvs.map((kv) => ({ key: kv.key, run: JSON.parse(kv.value) as JobRun }));
}

/** Changes the only run, as a controller does. */
async function advance(context: TestContext, change: Partial<JobRun>): Promise<void> {
  const [first] = await runsOf(context);
  assert.ok(first);
  const record = { ...first.run, ...change };
  assert.ok(validateRecord('job-run', record, { unknownFields: 'refuse' }).ok);
  await putAs(context, first.key, encodeRecord(record));
}

const tasks: JobRun['tasks'] = [{ index: 0, state: 'running', attempts: 1, instance_id: 'report-0-a', node_id: 'n1' }];
const times = { started_at: '2026-12-01T00:00:01Z', ended_at: '2026-12-01T00:00:05Z' };

test('run waits for the end, shows the progress, and returns the exit code of the task', async () => {
  for (const [end, code] of [
    [{ state: 'succeeded', exit_code: 0 }, 0],
    [{ state: 'failed', ending: 'task_failed', exit_code: 7, message: 'task 0 failed: the app exited with code 7' }, 7],
    [{ state: 'failed', ending: 'task_failed', message: 'task 0 failed: node n1 has stopped responding' }, 125],
    [{ state: 'failed', ending: 'deadline', message: 'it did not end before its deadline' }, 124],
    [{ state: 'stopped', ending: 'stopped', message: 'stopped by the operator' }, 130],
  ] as [Partial<JobRun>, number][]) {
    const context = await contextWithJob();
    const running = ctl(context, 'job', 'run', 'report');
    await context.clock.advance(500);
    await advance(context, { state: 'running', tasks, ...times });
    await context.clock.advance(500);
    await advance(context, end);
    assert.equal(await settle(context, running), code);
    const [{ run } = { run: undefined }] = await runsOf(context);
    assert.match(run?.run_id ?? '', /^report-20261201-000000-[0-9a-f]{4}$/);
    assert.deepEqual([run?.trigger, run?.desired], ['operator', 'running']);
    assert.match(context.printed.out, /created\n.*waiting for a controller\n.*running: 0\/1 succeeded, 1 running\n/);
    if (code !== 0) assert.match(context.printed.err, /photoncloud-ctl logs --run report-/);
  }
});

test('run prints data on stdout and progress on stderr; --detach does not wait; after a timeout the run continues', async () => {
  const context = await contextWithJob({ output: 'json' });
  const running = ctl(context, 'job', 'run', 'report');
  await context.clock.advance(500);
  await advance(context, {
    state: 'succeeded',
    exit_code: 0,
    tasks: [{ index: 0, state: 'succeeded', attempts: 1 }],
    ...times,
  });
  assert.equal(await settle(context, running), 0);
  assert.deepEqual((JSON.parse(context.printed.out) as { kind: string; state: string }).state, 'succeeded');
  assert.match(context.printed.err, /created/);

  const detached = await contextWithJob();
  assert.equal(await ctl(detached, 'job', 'run', 'report', '--detach'), 0);
  assert.match(detached.printed.out, /^job-run\/report\/report-[0-9a-f-]+ created\n$/);

  const late = await contextWithJob();
  assert.equal(await settle(late, ctl(late, 'job', 'run', 'report', '--wait', '5s')), 3);
  assert.match(late.printed.err, /timed out after 5s.*the run continues/s);
  assert.equal((await runsOf(late))[0]?.run.desired, 'running');
});

test('a run that is deleted during the wait is a failure; a service that is not a job has no runs', async () => {
  const context = await contextWithJob();
  const running = ctl(context, 'job', 'run', 'report');
  await context.clock.advance(500);
  const [first] = await runsOf(context);
  await context.store.transact([], [{ type: 'delete', key: first?.key ?? '' }]);
  assert.equal(await settle(context, running), 1);
  await putAs(context, keyOf('demo', 'service', 'web'), {
    name: 'web',
    ports: { http: 80 },
    protocol: 'http',
    run: { image: 'x' },
  });
  await assert.rejects(ctl(context, 'job', 'run', 'web', '--detach'), { code: 'unsupported', exitCode: 2 });
  await assert.rejects(ctl(context, 'job', 'list', 'web'), { code: 'unsupported' });
  assert.equal((await runsOf(context)).length, 0);
});

test('stop requests the end once, accepts the id of the run alone, and waits', async () => {
  const context = await contextWithJob();
  await ctl(context, 'job', 'run', 'report', '--detach');
  const [first] = await runsOf(context);
  const id = first?.run.run_id ?? '';
  const stopping = ctl(context, 'job', 'stop', id, '--wait', '60s');
  await context.clock.advance(500);
  await advance(context, { state: 'stopped', ending: 'stopped', ended_at: times.ended_at });
  assert.equal(await settle(context, stopping), 0);
  assert.equal((await runsOf(context))[0]?.run.desired, 'stopped');
  assert.equal(await ctl(context, 'job', 'stop', `report/${id}`), 0);
  assert.match(context.printed.out, /has ended or is being stopped already\n$/);
  await assert.rejects(ctl(context, 'job', 'stop', 'nope'), { code: 'not_found' });
});

test('list shows all jobs with schedule and last run, or the runs of one job, newest first', async () => {
  const context = await contextWithJob();
  await putAs(context, serviceKey, { ...job, schedule: { cron: '30 2 * * *', time_zone: 'Europe/Berlin' } });
  await putAs(context, keyOf('demo', 'service', 'web'), { name: 'web', ports: { http: 80 }, protocol: 'http' });
  const status = {
    observed_mod_revision: 1,
    desired: 0,
    ready: 0,
    updated: 0,
    blocked: [],
    conditions: [],
    next_run_at: '2026-12-02T01:30:00.000Z',
  };
  await putAs(context, keyOf('demo', 'service-status', 'report'), status);
  const run: JobRun = {
    service: 'report',
    run_id: 'first',
    trigger: 'schedule',
    created_at: '2026-11-30T00:00:00Z',
    state: 'succeeded',
    exit_code: 0,
    ...times,
  };
  await putAs(context, keyOf('demo', 'job-run', 'report', 'first'), run);
  await putAs(context, keyOf('demo', 'job-run', 'report', 'a-second'), {
    ...run,
    run_id: 'a-second',
    state: 'running',
    tasks,
    ended_at: undefined,
  });
  assert.equal(await ctl(context, 'job', 'list'), 0);
  assert.match(
    context.printed.out,
    /^JOB .*\nreport +30 2 \* \* \* Europe\/Berlin +1 +a-second +running +24h? .*2026-12-02T01:30:00.000Z\n$/,
  );
  context.printed.out = '';
  await ctl(context, 'job', 'list', 'report');
  assert.match(context.printed.out, /\na-second +running +0\/1 succeeded, 1 running.*\nfirst +succeeded.*4s/);
  context.printed.out = '';
  await ctl(context, 'get', 'jobs');
  assert.ok(/report/.test(context.printed.out) && !/web/.test(context.printed.out));
});

const output: JobOutput = {
  service: 'report',
  run_id: 'r',
  task: '0',
  node_id: 'n1',
  instance_id: 'i-1',
  attempt: 1,
  text: 'one\ntwo\n',
  written_at: '2026-12-01T00:00:00Z',
};
const outputKey = (task: string, node = 'n1'): string => reportedKeyOf('demo', node, 'job-output', 'report', 'r', task);

test('logs prints one task unchanged, several with their numbers, or only the task of --task', async () => {
  const context = await contextWithJob();
  const run: JobRun = {
    service: 'report',
    run_id: 'r',
    trigger: 'operator',
    created_at: '2026-12-01T00:00:00Z',
    state: 'running',
    tasks,
  };
  const runKey = keyOf('demo', 'job-run', 'report', 'r');
  await putAs(context, runKey, run);
  assert.equal(await ctl(context, 'logs', '--run', 'r'), 0);
  assert.deepEqual(context.printed, { out: '', err: 'no output yet\n' });
  await putAs(context, outputKey('0'), output);
  await putAs(context, outputKey('0', 'n2'), {
    ...output,
    node_id: 'n2',
    attempt: 9,
    text: 'from a node without this task',
  });
  await ctl(context, 'logs', '--run', 'r');
  assert.equal(context.printed.out, 'one\ntwo\n');
  await putAs(context, runKey, {
    ...run,
    tasks: [...(tasks ?? []), { index: 1, state: 'running', attempts: 1, node_id: 'n1' }],
  });
  await putAs(context, outputKey('1'), { ...output, task: '1', text: 'other', cut: true });
  context.printed.out = '';
  await ctl(context, 'logs', '--run', 'report/r');
  assert.equal(context.printed.out, '[0] one\n[0] two\n[1] other\n');
  assert.match(context.printed.err, /task 1: earlier output is missing/);
  context.printed.out = '';
  await ctl(context, 'logs', '--run', 'r', '--task', '1');
  assert.equal(context.printed.out, 'other\n');
  await assert.rejects(ctl(context, 'logs', '--run', 'r', '--task', '5'), { code: 'invalid_argument' });
  await putAs(context, keyOf('demo', 'job-run', 'report', 'a'), { ...run, run_id: 'a' });
  await putAs(context, reportedKeyOf('demo', 'n1', 'job-output', 'report', 'a', '0'), {
    ...output,
    run_id: 'a',
    text: 'newest',
  });
  context.printed.out = '';
  for (const name of ['report', 'job/report']) await ctl(context, 'job', 'logs', name);
  assert.equal(context.printed.out, 'newest\nnewest\n');
  assert.match(context.printed.err, /the newest run: job-run\/report\/a\n$/);
});

test('logs -f prints new output once, and ends with the run', async () => {
  const context = await contextWithJob();
  const run: JobRun = {
    service: 'report',
    run_id: 'r',
    trigger: 'operator',
    created_at: '2026-12-01T00:00:00Z',
    state: 'running',
    tasks,
  };
  const runKey = keyOf('demo', 'job-run', 'report', 'r');
  await putAs(context, runKey, run);
  await putAs(context, outputKey('0'), output);
  const following = ctl(context, 'logs', '--run', 'r', '-f');
  await context.clock.advance(500);
  await putAs(context, outputKey('0'), { ...output, text: 'one\ntwo\nthree\n' });
  await context.clock.advance(500);
  await putAs(context, outputKey('0'), { ...output, text: 'again\n', instance_id: 'i-2', attempt: 2 });
  await context.clock.advance(500);
  await putAs(context, runKey, { ...run, state: 'succeeded' });
  assert.equal(await settle(context, following), 0);
  assert.equal(context.printed.out, 'one\ntwo\nthree\nagain\n');
  assert.match(context.printed.err, /task 0: attempt 2/);
});

test('if the output window moves, logs continue at the same place or report the gap', () => {
  assert.deepEqual(newOutput('a\nb\n', 'b\nc\n'), { text: 'b\nc\n', missed: true });
  const long = 'x'.repeat(2000);
  assert.deepEqual(newOutput(`0\n${long}`, `${long}new`), { text: 'new', missed: false });
  assert.deepEqual(newOutput('', 'a'), { text: 'a', missed: false });
});

test('runs without tasks have a progress, and exit codes beyond one byte are replaced', () => {
  assert.equal(
    runProgress({ service: 'a', run_id: 'b', trigger: 'operator', created_at: '' }).text,
    'waiting for a controller',
  );
  assert.equal(runProgress(undefined).state, 'failed');
  const run: JobRun = {
    service: 'a',
    run_id: 'b',
    trigger: 'operator',
    created_at: '',
    state: 'failed',
    ending: 'task_failed',
  };
  assert.deepEqual([exitCodeOfRun({ ...run, exit_code: -1 }), exitCodeOfRun({ ...run, exit_code: 255 })], [125, 255]);
});

test('kind Job: omitted fields get defaults, and the printed document can be applied again', async () => {
  const context = testContext();
  const text =
    'kind: Job\nname: report\nrun: { image: "report:1" }\nschedule: { cron: "30 2 * * *", time_zone: Europe/Berlin }\n';
  const apply = async (source: string): Promise<string[]> =>
    (
      await writeChanges(
        context,
        await planChanges(context, parseManifests([{ file: 'f', text: source }], { clusterId: 'demo' })),
      )
    ).map(({ action }) => action);
  assert.deepEqual(await apply(text), ['created']);
  const { kv } = await context.store.get(serviceKey);
  assert.deepEqual(JSON.parse(kv?.value ?? ''), {
    ...job,
    schedule: { cron: '30 2 * * *', time_zone: 'Europe/Berlin' },
  });
  const found = kv && parseEntry('demo', kv);
  assert.ok(found);
  const document = printable(found);
  assert.equal(document['kind'], 'Job');
  assert.deepEqual(await apply(renderData('yaml', document)), ['unchanged']);
  assert.deepEqual(await apply(renderData('json', document)), ['unchanged']);
  // The text of the record in the store, as an input for put.
  const [raw] = parseManifests([{ file: 'f', text: kv?.value ?? '' }], {
    clusterId: 'demo',
    expected: { kind: 'service' },
  });
  assert.equal((raw?.record as Service | undefined)?.kind, 'job');
});

test('an invalid schedule and fields that only services have are refused with their path', () => {
  const refused = (text: string): string => {
    try {
      parseManifests([{ file: 'f.yaml', text }], { clusterId: 'demo' });
    } catch (thrown) {
      assert.ok(thrown instanceof PhotonError && thrown.exitCode === 2);
      return thrown.explain();
    }
    return assert.fail(`accepted: ${text}`);
  };
  const head = 'kind: Job\nname: report\nrun: { image: "report:1" }\n';
  assert.match(
    refused(`${head}schedule:\n  cron: "61 * * * *"\n`),
    /f\.yaml:5: service\/report: \$\.schedule\.cron must be five fields/,
  );
  assert.match(
    refused(`${head}schedule: { cron: "@daily", time_zone: Mars/Olympus }\n`),
    /\$\.schedule\.time_zone must be a time zone/,
  );
  assert.match(refused(`${head}replicas: 2\n`), /\$\.replicas is for long-running services/);
});
