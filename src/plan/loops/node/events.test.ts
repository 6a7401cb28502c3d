import { localInstancesOf } from '#plan/apps/instances/local-instances.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeReport, ServiceInstance } from '#model/core/generated.ts';
import { type ReasonFields, reasonFields, reasonOf } from '#model/explain/reasons.ts';
import { timestamp } from '#model/core/time.ts';
import { validateRecord } from '#model/validation/validate.ts';
import type { EventNote } from '#plan/core/event.ts';
import {
  crashNote,
  eventsOfInstance,
  eventsOfNode,
  eventsOfOutcome,
  eventsOfPass,
  type LastPass,
  lastPassOf,
  newCrashes,
} from './events.ts';
import type { NodeAction, NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { assignment, later, nodeState, running, unit } from '#plan/loops/node/testing/fixtures.ts';

function valid(notes: EventNote[]): EventNote[] {
  for (const note of notes) {
    const at = '2026-12-01T00:00:00.000Z';
    const checked = validateRecord(
      'event',
      { ...note, count: 1, first_at: at, last_at: at },
      { unknownFields: 'refuse' },
    );
    assert.ok(checked.ok, JSON.stringify(checked));
  }
  return notes;
}

const start: NodeAction = {
  kind: 'start_unit',
  key: 'instance/web/web-0',
  service: 'web',
  instance: 'web-0',
  driver: 'docker',
  restart: false,
  reason: 'assigned to this node',
};
const pull: NodeAction = { ...start, kind: 'ensure_image', image: 'app:1' };
const issue: NodeAction = {
  kind: 'issue_certificate',
  key: 'mesh/web',
  service: 'web',
  first: true,
  reason: 'the service needs a certificate on this node',
};

test('an outcome is reported for its instance, or else for the node', () => {
  const [started] = valid(eventsOfOutcome('n', start, { ok: true }));
  assert.deepEqual(started, {
    kind: 'instance',
    id: 'web-0',
    service: 'web',
    reason: 'started',
    message: 'started',
    cause: 'assigned to this node',
  });
  assert.equal(
    valid(eventsOfOutcome('n', { ...start, restart: true, reason: 'exited: with code 1' }, { ok: true }))[0]?.reason,
    'restarted',
  );
  assert.equal(valid(eventsOfOutcome('n', pull, { ok: true }))[0]?.reason, 'image_ready');
  const [issued] = valid(eventsOfOutcome('n', issue, { ok: true }));
  assert.deepEqual(
    [issued?.kind, issued?.id, issued?.service, issued?.reason],
    ['node', 'n', 'web', 'certificate_issued'],
  );
  assert.equal(valid(eventsOfOutcome('n', { ...issue, first: false }, { ok: true }))[0]?.reason, 'certificate_renewed');
  assert.deepEqual(
    eventsOfOutcome('n', { kind: 'reload_sidecar', key: 'mesh/web', service: 'web', reason: 'x' }, { ok: true }),
    [],
  );
  for (const restart of [true, false]) {
    const [caddy] = valid(
      eventsOfOutcome('n', { kind: 'start_caddy', key: 'caddy', restart, reason: 'x' }, { ok: true }),
    );
    assert.equal(caddy?.reason, restart ? 'caddy_restarted' : 'caddy_started');
  }
  const [sidecar] = valid(
    eventsOfOutcome(
      'n',
      {
        kind: 'start_sidecar',
        key: 'process/mesh-agent',
        process: 'mesh-agent',
        service: '',
        replaces: false,
        restart: true,
        reason: 'x',
      },
      { ok: true },
    ),
  );
  assert.deepEqual([sidecar?.reason, sidecar?.service], ['sidecar_restarted', undefined]);
});

test('a failure is reported with its code, unless it may pass within seconds', () => {
  const failed = (action: NodeAction, code: string, failures: number): EventNote[] =>
    valid(eventsOfOutcome('n', action, { ok: false, code, message: 'says why', failures }));
  assert.deepEqual(
    failed(pull, 'image_missing', 1).map(({ kind, id, reason, message }) => ({ kind, id, reason, message })),
    [{ kind: 'instance', id: 'web-0', reason: 'image_missing', message: 'says why' }],
  );
  assert.deepEqual(failed(start, 'port_taken', 1), []);
  assert.equal(failed(start, 'port_taken', 6)[0]?.reason, 'port_taken');
  assert.deepEqual(
    failed(issue, 'api_unreachable', 1).map(({ kind, reason }) => `${kind} ${reason}`),
    ['node certificate_failed'],
  );
  assert.deepEqual(
    failed(
      { kind: 'prune_certificates', key: 'mesh/web', service: 'web', directories: [], reason: 'x' },
      'disk_full',
      1,
    ),
    [],
  );
});

/** Events for the changes between two snapshots. */
function reported(
  before: LastPass | undefined,
  snapshot: NodeSnapshot,
): { notes: string[]; lastPass: LastPass; all: EventNote[] } {
  const work = localInstancesOf(snapshot);
  const printed = '1\n2\n3\n\n4\r\n5\n\u001b[31mred\u001b[0m\n';
  const crashes = newCrashes(before, work).flatMap((instance) => crashNote(instance, snapshot, printed));
  const all = valid([...eventsOfPass(before, snapshot, work), ...crashes]);
  return {
    all,
    notes: all.map(({ kind, id, reason }) => `${kind}/${id} ${reason}`),
    lastPass: lastPassOf(before, snapshot, work),
  };
}

test('an agent that starts reports once what it adopted', () => {
  const waiting = reported(undefined, nodeState({ trustLevel: 'waiting' }));
  assert.deepEqual(waiting.notes, []);
  const first = reported(waiting.lastPass, running(assignment('web-0'), assignment('web-1')));
  assert.deepEqual(first.notes, ['node/n agent_started']);
  assert.deepEqual(first.all[0]?.details, { adopted: 2 });
  assert.deepEqual(reported(first.lastPass, later(running(assignment('web-0')), 1000)).notes, []);
});

test('the loss and the return of the store are reported once each', () => {
  const first = reported(undefined, nodeState());
  const frozen = reported(first.lastPass, nodeState({ trustLevel: 'frozen', distrustReason: 'it does not respond' }));
  assert.deepEqual(frozen.notes, ['node/n store_lost']);
  assert.deepEqual(frozen.all[0]?.details, { problem: 'it does not respond' });
  const still = reported(frozen.lastPass, nodeState({ trustLevel: 'frozen', distrustReason: 'it does not respond' }));
  assert.deepEqual(still.notes, []);
  assert.deepEqual(reported(still.lastPass, nodeState()).notes, ['node/n store_back']);
});

test('each crash is reported with the time of the next start', () => {
  const assigned = assignment('web-0');
  const crashed = (startedAt: number, change: object = {}): NodeSnapshot =>
    later(
      {
        ...running(assigned),
        engines: {
          docker: { known: true, value: [unit('web-0', { state: 'exited', exitCode: 3, startedAt, ...change })] },
          process: undefined,
        },
      },
      0,
    );
  const first = reported(undefined, running(assigned));
  const snapshot = crashed(5);
  const down = reported(first.lastPass, snapshot);
  assert.deepEqual(down.notes, ['instance/web-0 crashed']);
  const retryAt = snapshot.memory.get('web/web-0')?.crash?.retryAt ?? 0;
  assert.deepEqual(down.all[0]?.details, {
    problem: 'the app exited with code 3',
    failures: 1,
    retry_at: timestamp(snapshot.nowMs + retryAt - snapshot.monotonicMs),
    output: '2 | 3 | 4 | 5 | red',
  });
  assert.deepEqual(reported(down.lastPass, snapshot).notes, [], 'seen again, it is the same crash');
  assert.deepEqual(reported(down.lastPass, crashed(9)).notes, ['instance/web-0 crashed']);
  assert.deepEqual(reported(first.lastPass, crashed(7, { exitCode: 137, oomKills: 1 })).notes, [
    'instance/web-0 out_of_memory',
  ]);
});

test('the stop of a new database is reported as no crash, and without a next start', () => {
  const snapshot = running(assignment('db-0'));
  const [work = assert.fail()] = localInstancesOf(snapshot);
  const reason = reasonOf('database_new', { slot: 'db/0', path: '/data' });
  const crash = { unit: 'u0', failures: 1, failedAt: 0, retryAt: 0, reason };

  const [note] = valid(crashNote({ ...work, memory: { ...work.memory, crash } }, snapshot, 'shut down\n'));

  assert.deepEqual(
    [note?.reason, note?.cause, note?.details],
    ['database_new', undefined, { slot: 'db/0', path: '/data' }],
  );
});

test('each child that is killed for its memory is reported once, and a later exit has its own code', () => {
  const assigned = assignment('web-0');
  const withDocker = (docker: NodeSnapshot['engines']['docker']): NodeSnapshot =>
    later({ ...running(assigned), engines: { docker, process: undefined } }, 0);
  const seen = (change: object): NodeSnapshot =>
    withDocker({ known: true, value: [unit('web-0', { startedAt: 5, ...change })] });
  const killed = ['instance/web-0 process_killed'];
  let { lastPass } = reported(undefined, seen({ oomKills: 1 }));
  for (const [snapshot, expected] of [
    [seen({ oomKills: 1 }), []],
    [seen({ oomKills: 2 }), killed],
    [withDocker({ known: false, reason: 'silent' }), []],
    [seen({ oomKills: 2 }), []],
    [seen({ oomKills: 2, state: 'exited', exitCode: 3 }), ['instance/web-0 crashed']],
    [seen({ oomKills: 1, startedAt: 9 }), killed],
  ] as const) {
    const next = reported(lastPass, snapshot);
    assert.deepEqual(next.notes, expected);
    lastPass = next.lastPass;
  }
});

test('a failed pre_stop is reported once, a successful one is not', () => {
  const state = running(assignment('web-0'), assignment('web-1'));
  const calls = (over: boolean): NodeSnapshot => ({
    ...state,
    hooks: new Map([
      ['web/web-0', { unit: 'u0', over, ...(over && { problem: 'POST /bye: it answered 500' }) }],
      ['web/web-1', { unit: 'u1', over }],
    ]),
  });
  const under = reported(reported(undefined, state).lastPass, calls(false));
  assert.deepEqual(under.notes, []);
  const over = reported(under.lastPass, calls(true));
  assert.deepEqual(over.notes, ['instance/web-0 pre_stop_failed']);
  assert.deepEqual(over.all[0]?.details, { problem: 'POST /bye: it answered 500' });
  assert.deepEqual(reported(over.lastPass, calls(true)).notes, []);
  assert.deepEqual(
    reported(undefined, calls(true)).notes,
    ['node/n agent_started'],
    'the previous agent has reported it',
  );
});

test("each reported change of an instance's state is an event", () => {
  const record = (state: ServiceInstance['state'], reason: ReasonFields = {}): ServiceInstance => ({
    instance_id: 'web-0',
    service: 'web',
    node_id: 'n',
    ip: '10.0.0.1',
    port: 80,
    state,
    ...reason,
  });
  const change = (before: ServiceInstance, after: ServiceInstance): string[] =>
    valid(eventsOfInstance(before, after)).map(
      ({ reason, message, cause }) => `${reason}: ${message}${cause === undefined ? '' : ` [${cause}]`}`,
    );
  assert.deepEqual(change(record('starting'), record('ready')), ['ready: ready']);
  assert.deepEqual(
    change(
      record('ready'),
      record('unhealthy', reasonFields(reasonOf('probe_failed', { problem: 'GET / answered 500' }))),
    ),
    ['unhealthy: GET / answered 500 [probe_failed]'],
  );
  assert.deepEqual(change(record('unhealthy', reasonFields(reasonOf('exited'))), record('ready')), ['ready: ready']);
  assert.deepEqual(
    change(record('ready'), record('unhealthy', reasonFields(reasonOf('exited')))),
    [],
    'the crash has its own event',
  );
  assert.deepEqual(change(record('draining'), record('gone')), ['gone: nothing of it is left on its node']);
  assert.deepEqual(change(record('ready'), record('draining')), [], 'the controller reports its own request');
  assert.deepEqual(change(record('ready'), record('ready')), []);
});

test('the agent reports when its own conditions begin and end, but not those of other programs', () => {
  const node = (...types: string[]): Pick<NodeReport, 'conditions'> => ({
    conditions: types.map((type) => ({ type, reason: type, message: `${type} is so`, since: '2026-12-01T00:00:00Z' })),
  });
  const reasons = (...[before, after]: Pick<NodeReport, 'conditions'>[]): string[] =>
    valid(eventsOfNode('n', before ?? {}, after ?? {})).map(({ reason }) => reason);
  assert.deepEqual(reasons(node(), node('engine_unreachable', 'node_lost')), ['engine_unreachable']);
  assert.deepEqual(reasons(node('engine_unreachable', 'draining'), node('disk_full')), [
    'disk_full',
    'engine_unreachable_over',
  ]);
  assert.deepEqual(reasons(node('disk_full'), node('disk_full')), []);
  assert.equal(eventsOfNode('n', node('disk_full'), node())[0]?.message, 'resolved: disk_full is so');
});
