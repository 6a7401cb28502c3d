// What a stream yields after it has continued at another controller.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { JobRun } from '#model/core/generated.ts';
import type { EventDocument } from '#ops/explain/events.ts';
import { testContext } from '#cli/testing/context.ts';
import { resumptions as rows } from './resume.ts';

const resumptions = rows as Required<typeof rows>;

test('a wait continues with the rest of its time, and times out without a controller', async () => {
  const context = testContext();
  const wait = resumptions.followActivity({ kind: 'drain', name: 'a', timeoutMs: 5000 }, context);
  await context.clock.advance(2000);
  assert.deepEqual(await wait.again?.(), { input: { kind: 'drain', name: 'a', timeoutMs: 3000 } });
  await context.clock.advance(3000);
  assert.deepEqual(await wait.again?.(), { result: { outcome: 'timed_out' } });
});

test('the wait for a reboot continues with the whole time of a machine, and times out a whole time after the last one', async () => {
  const context = testContext();
  const input = { kind: 'reboot', name: 'a', timeoutMs: 5000 } as const;
  const wait = resumptions.followActivity(input, context);
  await context.clock.advance(4000);
  const rows = (['done', 'waiting'] as const).map((state) => ({ name: state, state, text: '' }));
  wait.pass?.({ type: 'progress', rows });
  await context.clock.advance(4000);
  assert.deepEqual(await wait.again?.(), { input });
  await context.clock.advance(1000);
  assert.deepEqual(await wait.again?.(), { result: { outcome: 'timed_out' } });
});

test('a watch reports what has changed meanwhile, and nothing else', async () => {
  const context = testContext();
  const listRecords = () =>
    Promise.resolve(['same', 'changed', 'new'].map((key) => ({ ...present(key), kind: 'node' as const })));
  const present = (key: string, at = 1) => ({
    type: 'present' as const,
    kind: 'Node',
    id: key,
    key,
    valid: true,
    record: { at },
  });
  const watch = resumptions.watchRecords({ kind: 'node' }, { ...context, ops: { ...context.ops, listRecords } });
  for (const key of ['same', 'changed', 'gone']) watch.pass?.(present(key));
  assert.deepEqual(await watch.again?.(), {
    input: { kind: 'node' },
    missed: [{ type: 'deleted', kind: 'Node', id: 'gone', key: 'gone' }],
  });
  const types = [present('same'), present('changed', 2), present('new')].map((event) => watch.pass?.(event)?.type);
  assert.deepEqual(types, [undefined, 'changed', 'created']);
});

test('events and the output of a job are not repeated', async () => {
  const batch = (...revisions: number[]) => ({
    type: 'events' as const,
    events: revisions.map((revision) => ({ mod_revision: revision }) as EventDocument),
  });
  const events = resumptions.followEvents({}, testContext());
  assert.deepEqual([events.pass?.(batch(2, 1)), events.pass?.(batch(1, 2, 3))], [batch(2, 1), batch(3)]);
  const output = (text: string) => ({
    type: 'output' as const,
    task: '0',
    tasks: 1,
    retried: false,
    missed: false,
    text,
  });
  const job = resumptions.followJobOutput({ run: 'backup' }, testContext());
  job.pass?.({ type: 'run', run: { service: 'backup', run_id: 'r1' } as JobRun, newest: true });
  for (const text of ['a\n', 'b\n']) job.pass?.(output(text));
  assert.deepEqual(await job.again?.(), { input: { run: 'backup/r1' } });
  assert.deepEqual([job.pass?.(output('a\nb\nc\n')), job.pass?.(output('c\n'))], [output('c\n'), output('c\n')]);
});

test('logs continue after the last line of each instance, and without their tail', async () => {
  const context = testContext();
  const line = { type: 'line', service: 'web', instance_id: 'a', node_id: 'n', time: '', text: '' } as const;
  const logs = resumptions.readLogs({ subjects: ['web'], follow: true, tail: 2 }, context);
  assert.deepEqual(logs.pass?.({ ...line, at: '7' }), line);
  const input = {
    subjects: ['web'],
    follow: true,
    after: { a: '7' },
    tail: undefined,
    since: new Date(context.clock.now()).toISOString(),
  };
  assert.deepEqual(await logs.again?.(), { input });
});
