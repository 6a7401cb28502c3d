import assert from 'node:assert/strict';
import { keyOf, reportedKeyOf } from '#model/core/keys.ts';
import { collect, putAs, settle } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, context) => {
  const job = 'report';
  await putAs(context, keyOf('demo', 'service', job), {
    name: job,
    kind: 'job',
    ports: {},
    protocol: 'tcp',
    run: { image: 'report:1' },
  });
  const { id: run } = await ops.runJob(context, { job });
  assert.equal((await ops.stopRun(context, { run })).changed, true);
  const [{ active, last_run: last } = assert.fail()] = await ops.listJobs(context);
  assert.deepEqual([active, last?.desired], [1, 'stopped']);

  const ids = { service: job, run_id: last?.run_id ?? '' };
  const tasks = [{ index: 0, state: 'stopped', attempts: 1, node_id: 'n1' }];
  await putAs(context, keyOf('demo', 'job-run', job, ids.run_id), { ...last, state: 'stopped', tasks });
  const output = {
    ...ids,
    task: '0',
    node_id: 'n1',
    instance_id: 'i-1',
    attempt: 1,
    text: 'one\n',
    written_at: '2026-12-01T00:00:00Z',
  };
  await putAs(context, reportedKeyOf('demo', 'n1', 'job-output', job, ids.run_id, '0'), output);
  const { result } = await settle(context, collect(ops.waitRun(context, { run })));
  assert.deepEqual([result.outcome, result.run?.state], ['failed', 'stopped']);
  assert.deepEqual(await ops.listRuns(context, { job }), [result.run]);
  assert.equal((await collect(ops.readJobOutput(context, { run: job }))).result[0]?.text, 'one\n');
  const { events } = await settle(context, collect(ops.followJobOutput(context, { run })));
  assert.deepEqual(events.at(-1), {
    type: 'output',
    task: '0',
    attempt: 1,
    tasks: 1,
    retried: false,
    text: 'one\n',
    missed: false,
  });
};
