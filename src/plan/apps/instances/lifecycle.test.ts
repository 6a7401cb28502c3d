// Tests what an agent does with an instance by itself: restarts of unready apps, the stop in a long outage, and
// `pre_stop`.
import { localInstancesOf } from './local-instances.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { reasonFields, reasonOf, sentenceOf } from '#model/explain/reasons.ts';
import type { Assignment } from '#model/core/generated.ts';
import { crashBackoff } from '#plan/core/backoff.ts';
import { firstProbeState, runKey } from '#plan/apps/health/readiness-and-crashes.ts';
import { remember } from './remembered.ts';
import { instanceVerdictOf } from './report.ts';
import type { InstanceMemory, NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { applied, assignment, later, running as runningOn, unit } from '#plan/loops/node/testing/fixtures.ts';
import { planAgainInMs, planNode } from '#plan/loops/node/node.ts';

const none: Partial<Assignment> = { mesh: { mode: 'none' } };
const kinds = (snapshot: NodeSnapshot): string[] => planNode(snapshot).actions.map(({ kind }) => kind);
const record = (id: string, change: object = {}) =>
  ({ instance_id: id, service: 'web', node_id: 'n', ip: '10.0.0.1', port: 1, state: 'ready', ...change }) as const;

/** Only the instance, without a sidecar or known bridges. */
function running(assignment: Assignment): NodeSnapshot {
  const snapshot = runningOn(assignment);
  return { ...snapshot, mesh: { ...snapshot.mesh, enabled: false }, networks: { known: false, reason: 'not asked' } };
}

/** A running instance with a probe state for its current unit run. */
function probed(
  assignment: Assignment,
  probe: Partial<NonNullable<InstanceMemory['probe']>>,
  change: Partial<NodeSnapshot> = {},
): NodeSnapshot {
  const snapshot = running(assignment);
  const memory = new Map([
    [
      `web/${assignment.instance_id}`,
      { probe: { ...firstProbeState(runKey(unit(assignment.instance_id)), false, 0), probes: 3, ...probe } },
    ],
  ]);
  return { ...snapshot, memory, ...change };
}

/** The next snapshot with unchanged probe states. */
function look(snapshot: NodeSnapshot): NodeSnapshot {
  const probes = new Map([...snapshot.memory].flatMap(([name, { probe }]) => (probe ? [[name, probe] as const] : [])));
  return { ...snapshot, memory: remember(snapshot, localInstancesOf(snapshot), probes, () => 0.5) };
}

const live = assignment('a', { ...none, health: { type: 'http', path: '/', start_period_s: 10, restart_after_s: 60 } });

test('an instance that is not ready for too long is restarted, counted from its last ready time or its start period', () => {
  const at = (probe: Partial<NonNullable<InstanceMemory['probe']>>, monotonicMs: number): string[] =>
    kinds(look(probed(live, probe, { monotonicMs })));
  assert.deepEqual(at({ sinceMs: 0 }, 69_999), []);
  assert.deepEqual(at({ sinceMs: 0 }, 70_000), ['stop_unit']);
  assert.deepEqual(at({ sinceMs: 0, unreadySinceMs: 100_000 }, 159_999), []);
  assert.deepEqual(at({ sinceMs: 0, unreadySinceMs: 100_000 }, 160_000), ['stop_unit']);
  assert.deepEqual(at({ sinceMs: 0, ready: true }, 900_000), [], 'what is ready is left alone');
  assert.deepEqual(at({ sinceMs: 0, unit: 'another run' }, 900_000), [], 'the probe is of a previous run');
  const other = assignment('a', { ...none, health: { type: 'http', path: '/', start_period_s: 10 } });
  assert.deepEqual(
    kinds(look(probed(other, { sinceMs: 0 }, { monotonicMs: 900_000 }))),
    [],
    'restart_after_s is not set',
  );
  const waiting = look(probed(live, { sinceMs: 0 }, { monotonicMs: 50_000 }));
  assert.equal(planAgainInMs(waiting, localInstancesOf(waiting)), 20_000);
});

test('a restart for liveness is reported as such, waits like a crash, and counts as one crash', () => {
  let now = look(probed(live, { sinceMs: 0, reason: 'GET / answered 503' }, { monotonicMs: 70_000 }));
  const verdict = (snapshot: NodeSnapshot) => {
    const [work] = localInstancesOf(snapshot);
    assert.ok(work);
    return instanceVerdictOf(snapshot, planNode(snapshot), work, record('a'));
  };
  const why = reasonOf('restarting', { after_s: 60, problem: 'GET / answered 503' });
  const reported = { state: 'unhealthy', ...reasonFields(why) };
  assert.deepEqual(verdict(now), reported);
  const [stop] = planNode(now).actions;
  assert.equal(stop?.reason, sentenceOf(why));
  assert.ok(stop);
  now = look(applied(now, stop));
  assert.deepEqual(verdict(now), reported);
  assert.deepEqual(kinds(now), []);
  assert.equal(now.memory.get('web/a')?.crash?.failures, 1);
  assert.ok((planAgainInMs(now, localInstancesOf(now)) ?? 0) >= crashBackoff.firstMs / 2);
  now = look({ ...now, monotonicMs: now.monotonicMs + crashBackoff.firstMs });
  assert.equal(now.memory.get('web/a')?.crash?.failures, 1);
  const [start] = planNode(now).actions;
  assert.equal(start?.kind, 'start_unit');
  assert.equal(start.reason, sentenceOf(why));
});

test('an instance is restarted while the store is unreachable, but not before the first read or during a drain', () => {
  const due = (change: Partial<NodeSnapshot>): string[] =>
    kinds(look(probed(live, { sinceMs: 0 }, { monotonicMs: 70_000, ...change })));
  assert.deepEqual(due({ trustLevel: 'frozen' }), ['stop_unit']);
  assert.deepEqual(due({ trustLevel: 'waiting' }), []);
  assert.deepEqual(due({ assignments: [{ ...live, desired: 'draining' }] }), []);
  assert.deepEqual(due({ engines: { docker: { known: false, reason: 'no response' }, process: undefined } }), []);
});

test('an instance that becomes ready during its stop is reported as restarting until the stop ends', () => {
  const due = look(probed(live, { sinceMs: 0 }, { monotonicMs: 70_000 }));
  const name = 'web/a';
  const ready = { ...firstProbeState(runKey(unit('a')), true, 0), probes: 9 };
  const memory = new Map([[name, { ...due.memory.get(name), probe: ready }]]);
  const busy = look({ ...due, memory, busy: new Set([`instance/${name}`]) });
  assert.ok(busy.memory.get(name)?.restarting);
  assert.equal(look({ ...busy, busy: new Set() }).memory.get(name)?.restarting, undefined);
});

// ---------------------------------------------------------------- outages of the store

const cut = assignment('a', { ...none, stop_after_s: 60, drain_s: 20 });
const storeOutage = (forS: number, triedForS = forS): Partial<NodeSnapshot> => ({
  trustLevel: 'frozen',
  distrustReason: 'it does not respond',
  storeOutage: { forMs: forS * 1000, triedForMs: triedForS * 1000 },
});

test('after stop_after_s without the store an instance is drained and stopped; it starts again with the store', () => {
  let now = look({ ...running(cut), ...storeOutage(59) });
  assert.deepEqual(kinds(now), []);
  assert.equal(planAgainInMs(now, localInstancesOf(now)), 1000);
  now = look({ ...now, ...storeOutage(60) });
  assert.deepEqual(kinds(now), [], 'it drains first');
  now = look({ ...now, ...storeOutage(79), monotonicMs: now.monotonicMs + 19_000 });
  assert.deepEqual(kinds(now), []);
  now = look({ ...now, ...storeOutage(80), monotonicMs: now.monotonicMs + 1000 });
  const [stop, ...more] = planNode(now).actions;
  assert.equal(stop?.kind, 'stop_unit');
  assert.equal(more.length, 0, 'it is kept');
  assert.ok(stop);
  now = look(applied(now, stop));
  for (const s of [81, 500, 5000]) {
    now = look({ ...now, ...storeOutage(s) });
    assert.deepEqual(kinds(now), []);
    assert.equal(planNode(now).blocked[0]?.reason, 'store_outage');
  }
  now = look({ ...now, trustLevel: 'trusted', storeOutage: { forMs: 0, triedForMs: 0 } });
  const [start] = planNode(now).actions;
  assert.equal(start?.kind, 'start_unit');
  assert.equal(now.memory.get('web/a')?.crash, undefined, 'it is no crash');
  const [work] = localInstancesOf(now);
  assert.ok(work);
  assert.equal(instanceVerdictOf(now, planNode(now), work, record('a')).reason_code, 'store_outage');
  assert.ok(start);
  now = later(applied(now, start), 1000);
  assert.equal(now.memory.get('web/a')?.drainingSinceMs, undefined);
});

test('if the store returns and no longer needs a stopped instance, the agent removes it', () => {
  const stopped = unit('a', { state: 'exited', exitCode: 0 });
  const base: NodeSnapshot = {
    ...running(cut),
    ...storeOutage(100),
    engines: { docker: { known: true, value: [stopped] }, process: undefined },
  };
  const now = look({ ...look(base), trustLevel: 'trusted', assignments: [{ ...cut, desired: 'draining' }] });
  assert.deepEqual(kinds(now), ['remove_unit']);
});

test('a draining instance is also stopped during a store outage, and removed when the store returns', () => {
  const ending: Assignment = { ...cut, desired: 'draining' };
  const begun = look({ ...running(cut), assignments: [ending] });
  const drained = { ...begun, monotonicMs: begun.monotonicMs + 20_000 };
  assert.deepEqual(kinds(look({ ...drained, ...storeOutage(59) })), [], 'frozen, as anything else');
  const over = look({ ...drained, ...storeOutage(60) });
  const [stop, ...more] = planNode(over).actions;
  assert.equal(stop?.kind, 'stop_unit');
  assert.deepEqual(more, []);
  assert.ok(stop);
  const stopped = look({ ...applied(over, stop), ...storeOutage(100) });
  assert.deepEqual(kinds(stopped), []);
  assert.deepEqual(kinds(look({ ...stopped, trustLevel: 'trusted', storeOutage: { forMs: 0, triedForMs: 0 } })), [
    'remove_unit',
  ]);
});

test('a new agent stops no instance before it has tried to reach the store, and starts no stopped one', () => {
  const fresh = look({ ...running(cut), ...storeOutage(3600, 0) });
  assert.deepEqual(kinds(fresh), []);
  assert.deepEqual(
    localInstancesOf(fresh).map(({ outage }) => outage),
    ['stay'],
  );
  assert.equal(planAgainInMs(fresh, localInstancesOf(fresh)), 10_000);
  assert.deepEqual(
    localInstancesOf({ ...fresh, ...storeOutage(3610, 10) }).map(({ outage }) => outage),
    ['stop'],
  );
  const stopped = unit('a', { state: 'exited', exitCode: 0 });
  const found = look({ ...fresh, engines: { docker: { known: true, value: [stopped] }, process: undefined } });
  assert.deepEqual(kinds(found), []);
});

test('an instance without stop_after_s is never stopped, however long the store is unreachable', () => {
  const now = look({ ...running(assignment('a', none)), ...storeOutage(10_000_000) });
  assert.deepEqual(kinds(now), []);
  assert.deepEqual(
    localInstancesOf(now).map(({ outage }) => outage),
    ['none'],
  );
});

// ---------------------------------------------------------------- pre_stop

const reported = assignment('a', {
  ...none,
  desired: 'draining',
  drain_s: 0,
  pre_stop: { path: '/bye', timeout_s: 7 },
});

/** An instance whose drain has just ended. */
function drainedNow(assignment: Assignment, change: Partial<NodeSnapshot> = {}): NodeSnapshot {
  const first = look({ ...running({ ...assignment, desired: 'running' }), assignments: [assignment], ...change });
  return look({ ...first, monotonicMs: first.monotonicMs + 3000 });
}

test('an app gets one pre_stop call per run; after any result of the call the agent stops the app', () => {
  const now = drainedNow(reported);
  const [call, ...more] = planNode(now).actions;
  assert.ok(call?.kind === 'pre_stop');
  assert.deepEqual(call.target, { addr: '127.0.0.11', port: reported.app?.port, path: '/bye', timeoutMs: 7000 });
  assert.deepEqual(more, [], 'the stop waits');
  const under = { ...now, hooks: new Map([['web/a', { unit: call.unit, over: false }]]) };
  assert.deepEqual(kinds(under), []);
  assert.equal(planNode(under).blocked[0]?.reason, 'pre_stop');
  const failed = {
    ...now,
    hooks: new Map([['web/a', { unit: call.unit, over: true, problem: 'POST /bye: it answered 500' }]]),
  };
  assert.deepEqual(kinds(failed), ['stop_unit', 'remove_unit']);
  const [work] = localInstancesOf(failed);
  assert.ok(work);
  assert.deepEqual(instanceVerdictOf(failed, planNode(failed), work, record('a')), {
    state: 'draining',
    ...reasonFields(reasonOf('pre_stop_failed', { problem: 'POST /bye: it answered 500' })),
  });
  const previous = { ...now, hooks: new Map([['web/a', { unit: 'u-a@0', over: true }]]) };
  assert.deepEqual(kinds(previous), ['pre_stop']);
});

test('every removal of a running app calls pre_stop: a deleted record, another revision, a long outage', () => {
  const desired: Assignment = { ...reported, desired: 'running' };
  const leaving = look({ ...running(desired), assignments: [], leaving: [desired] });
  assert.deepEqual(kinds(look({ ...leaving, monotonicMs: leaving.monotonicMs + 3000 })), ['pre_stop']);
  const outdated = look({ ...running(desired), assignments: [{ ...desired, revision: 'f'.repeat(16) }] });
  assert.deepEqual(kinds(outdated), ['pre_stop']);
  const outage = drainedNow({ ...desired, stop_after_s: 60 }, storeOutage(100));
  assert.deepEqual(kinds(outage), ['pre_stop']);
  const ended = drainedNow(reported, {
    engines: { docker: { known: true, value: [unit('a', { state: 'exited' })] }, process: undefined },
  });
  assert.deepEqual(kinds(ended), ['remove_unit']);
  const restarted = look(probed({ ...live, pre_stop: { path: '/bye' } }, { sinceMs: 0 }, { monotonicMs: 70_000 }));
  assert.deepEqual(kinds(restarted), ['stop_unit'], 'one that does not respond is not asked');
});

test('the removal of an instance whose record is deleted names its stack, for the archive of its output', () => {
  const assigned = assignment('a', { ...none, stack: 'shop' });
  const engines = {
    docker: { known: true, value: [unit('a', { state: 'exited' })] },
    process: undefined,
  } satisfies NodeSnapshot['engines'];
  const leaving = look({ ...running(assigned), assignments: [], leaving: [assigned], engines });
  assert.partialDeepStrictEqual(planNode(later(leaving, 3000)).actions, [{ kind: 'remove_unit', stack: 'shop' }]);
});

// ---------------------------------------------------------------- restarts have pauses

/** How an app behaves after each start: how long it runs, or that it never becomes ready. */
const livesArb = fc.array(
  fc.oneof(fc.constantFrom(0, 1, 50, 1000, 30_000, 299_000, 700_000), fc.constant('hangs' as const)),
  {
    minLength: 1,
    maxLength: 40,
  },
);

/**
 * Lets the planner run an app that behaves like this. Returns the times of its starts, its failures in a row at each
 * start, and the number of pulls and new units.
 */
function startsOf(
  lives: readonly (number | 'hangs')[],
  chance: () => number,
): { starts: number[]; failures: number[]; creates: number } {
  const assigned = assignment('a', {
    ...none,
    health: { type: 'http', path: '/', start_period_s: 1, restart_after_s: 1 },
  });
  let now: NodeSnapshot = {
    ...running(assigned),
    engines: {
      docker: { known: true, value: [unit('a', { state: 'exited', startedAt: 0, exitCode: 1 })] },
      process: undefined,
    },
  };
  const starts: number[] = [];
  const failures: number[] = [];
  let creates = 0;
  let life = 0;
  let endsAtMs = 0;
  for (let turn = 0; turn < 4000 && life < lives.length; turn++) {
    const engine = now.engines.docker;
    const current = engine?.known ? engine.value[0] : undefined;
    assert.ok(current);
    if (current.state === 'running' && now.monotonicMs >= endsAtMs) {
      now = {
        ...now,
        engines: { docker: { known: true, value: [{ ...current, state: 'exited', exitCode: 1 }] }, process: undefined },
      };
    }
    const probe = firstProbeState(runKey(current), lives[life - 1] !== 'hangs', starts.at(-1) ?? 0);
    now = { ...now, memory: remember(now, localInstancesOf(now), new Map([['web/a', probe]]), chance) };
    for (const action of planNode(now).actions) {
      if (action.kind === 'create_unit' || action.kind === 'ensure_image') creates++;
      now = applied(now, action);
      if (action.kind !== 'start_unit') continue;
      starts.push(now.monotonicMs);
      failures.push(now.memory.get('web/a')?.crash?.failures ?? 0);
      const lived = lives[life++] ?? 0;
      endsAtMs = lived === 'hangs' ? Number.POSITIVE_INFINITY : now.monotonicMs + lived;
      now = {
        ...now,
        engines: { docker: { known: true, value: [unit('a', { startedAt: now.monotonicMs })] }, process: undefined },
      };
    }
    const due = planAgainInMs(now, localInstancesOf(now));
    const endMs = endsAtMs > now.monotonicMs ? endsAtMs - now.monotonicMs : 30_000;
    const stepMs = Math.min(due ?? 30_000, 30_000, endMs);
    now = { ...now, monotonicMs: now.monotonicMs + Math.max(1, stepMs) };
  }
  return { starts, failures, creates };
}

test('an app that keeps failing starts less and less often and is never recreated; a stable run resets the pause', async () => {
  await fc.assert(
    fc.property(livesArb, fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }), (lives, luck) => {
      const { starts, failures, creates } = startsOf(lives, () => luck);
      assert.equal(creates, 0);
      assert.ok(starts.length > 0);
      for (let at = 1; at < starts.length; at++) {
        const apartMs = (starts[at] ?? 0) - (starts[at - 1] ?? 0);
        const count = failures[at] ?? 0;
        const step = Math.min(crashBackoff.capMs, crashBackoff.firstMs * crashBackoff.factor ** (count - 1));
        assert.ok(apartMs >= Math.floor(step / 2), `start ${at} after ${apartMs} ms, with ${count} failures in a row`);
        const lived = lives[at - 1];
        if (lived === 700_000) assert.equal(count, 1, 'a stable run forgives');
        else if (lived !== 'hangs' && (lived ?? 0) < 1000)
          assert.equal(count, (failures[at - 1] ?? 0) + 1, 'a short one counts on');
      }
    }),
    { numRuns: 200 },
  );
});
