import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timestamp } from '#model/core/time.ts';
import { type AlertInput, planAlert } from './alerts.ts';
import type { ClusterProblem } from './problem.ts';

const problem = (subject: string, severity: ClusterProblem['severity']): ClusterProblem => ({
  subject,
  severity,
  reason: 'odd',
  message: '',
  advice: '',
});

test('thousands of failing services hold back no alert about the cluster, and none about a problem that becomes critical', () => {
  const channel = {
    name: 'ops',
    format: 'json',
    host: 'hooks.example',
    delay_s: 0,
    url_version: '0'.repeat(16),
  } as const;
  const services = Array.from({ length: 2100 }, (_, at) => problem(`service/s${at}`, 'warning'));
  const start = { state: { name: 'ops', open: [] }, memory: { startMs: 0, seen: new Map() } };
  const input: AlertInput = { ...start, channel, problems: services, nowMs: 0, monotonicMs: 0, id: 'a' };
  const { memory, state } = planAlert(input);
  const problems = [problem('store', 'critical'), problem('service/s0', 'critical'), ...services];
  const next = planAlert({ ...input, memory, state: { name: 'ops', open: state.open }, problems });
  assert.deepEqual(
    next.state.pending?.firing.map(({ subject }) => subject),
    ['store', 'service/s0'],
  );
});

test('a crash that repeats within the delay gets an alert that dates from the first one, and a later crash starts the delay again', () => {
  const channel = {
    name: 'ops',
    format: 'json',
    host: 'hooks.example',
    delay_s: 60,
    url_version: '0'.repeat(16),
  } as const;
  /** Each crash is a problem for ten seconds. */
  const alertAfter = (...crashes: number[]) => {
    let last: Pick<AlertInput, 'memory' | 'state'> = {
      state: { name: 'ops', open: [] },
      memory: { startMs: 0, seen: new Map() },
    };
    for (let ms = 0; ms < 200_000; ms += 5000) {
      const current = crashes.filter((at) => at <= ms && ms < at + 10_000);
      const problems = current.map((at) => ({ ...problem('service/web', 'critical'), since: timestamp(at) }));
      last = planAlert({ ...last, channel, problems, nowMs: ms, monotonicMs: ms, id: 'a' });
    }
    const { pending } = last.state;
    return pending && [pending.at, pending.firing[0]?.since];
  };
  assert.deepEqual(alertAfter(0, 57_000), [timestamp(60_000), timestamp(0)]);
  assert.deepEqual([alertAfter(0), alertAfter(0, 80_000)], [undefined, undefined]);
});
