import assert from 'node:assert/strict';
import { test } from 'node:test';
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
  const channel = { name: 'ops', format: 'json', host: 'hooks.example', delay_s: 0, url_version: '0'.repeat(16) } as const;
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
