import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { validateRecord } from '#model/validation/validate.ts';
import type { EventNote } from '#plan/core/event.ts';
import { type ClusterFindings, eventsOfAction, eventsOfFindings, findingsOf, eventSubjectOf } from './events.ts';
import { clusterId, ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

/** A cluster that settles as with a real controller, and the events of that time. */
class EventLog {
  readonly cluster = new ModelCluster();
  notes: EventNote[] = [];
  #before: ClusterFindings | undefined;

  constructor(nodes = 3) {
    for (let at = 1; at <= nodes; at++) this.cluster.addNode(`node-${at}`);
  }

  /** Returns the events until nothing is left to do, each as `kind/id reason`, in order. */
  settle(): string[] {
    const { cluster } = this;
    this.notes = [];
    for (let round = 0; round < 100; round++) {
      const before = cluster.revision;
      const plan = cluster.plan();
      const findings = findingsOf(cluster.tables, plan);
      this.notes.push(...eventsOfFindings(cluster.tables, this.#before, findings));
      this.#before = findings;
      for (const action of plan.actions) {
        const reported = eventsOfAction(action, cluster.tables);
        if (cluster.apply(action)) this.notes.push(...reported);
      }
      cluster.runAgents();
      if (cluster.revision === before) break;
      cluster.pass(1);
    }
    for (const note of this.notes) {
      const at = '2026-12-01T00:00:00.000Z';
      const checked = validateRecord(
        'event',
        { ...note, count: 1, first_at: at, last_at: at },
        { unknownFields: 'refuse' },
      );
      assert.ok(checked.ok, `${JSON.stringify(note)}: ${JSON.stringify(checked)}`);
    }
    return this.notes.map(({ kind, id, reason }) => `${kind}/${id.replace(/-[0-9a-f]{6}$/, '')} ${reason}`);
  }

  find(reason: string): EventNote {
    const found = this.notes.find((note) => note.reason === reason);
    assert.ok(found, `no ${reason} among ${JSON.stringify(this.notes)}`);
    return found;
  }
}

function atRest(replicas = 2, more: Parameters<typeof serviceOf>[1] = {}): EventLog {
  const reported = new EventLog();
  reported.cluster.put('service', serviceOf('web', { replicas, ...more }));
  reported.settle();
  return reported;
}

test('a first deployment reports active nodes, placed instances, and the start and end of the rollout', () => {
  const reported = new EventLog();
  reported.cluster.put('service', serviceOf('web', { replicas: 2 }));
  const all = reported.settle();
  for (const event of [
    'node/node-1 active',
    'service/web created',
    'service/web rollout_started',
    'instance/web-0 placed',
    'instance/web-1 placed',
  ])
    assert.equal(all.filter((other) => other === event).length, 1, event);
  assert.equal(all.at(-1), 'service/web rollout_complete');
  assert.match(reported.find('placed').cause ?? '', /a replica is missing/);
  assert.equal(reported.find('placed').service, 'web', "an instance's events are its service's too");
  assert.deepEqual(reported.settle(), [], 'a cluster at rest has nothing to tell');
});

test('during a rollout each instance is replaced, and its events name the new revision', () => {
  const reported = atRest(1);
  reported.cluster.put('service', serviceOf('web', { replicas: 1, run: { image: 'app:2' } }));
  const all = reported.settle();
  for (const reason of ['placed', 'draining', 'deleted'])
    assert.ok(all.includes(`instance/web-0 ${reason}`), `${reason}: ${all.join()}`);
  assert.match(reported.find('placed').cause ?? '', /it replaces \S+: the service should run revision \w+/);
  assert.deepEqual(
    all.filter((event) => event.startsWith('service/web')),
    ['service/web rollout_started', 'service/web rollout_complete'],
  );
});

test('a rollout reports when it is paused, resumed, failed or rolled back', () => {
  const reported = atRest(1);
  const { cluster } = reported;
  const service = (image: string, update: object) => serviceOf('web', { replicas: 1, run: { image }, update });
  cluster.put('service', service('app:2', { paused: true }));
  assert.deepEqual(reported.settle(), ['service/web rollout_paused']);
  cluster.put('service', service('app:2', {}));
  assert.deepEqual(
    reported.settle().filter((event) => event.startsWith('service')),
    ['service/web rollout_resumed', 'service/web rollout_complete'],
  );
  cluster.becomesReady = () => false;
  for (const rollback of [false, true]) {
    cluster.put('service', service(`app:${rollback ? 4 : 3}`, { deadline_s: 60, auto_rollback: rollback }));
    reported.settle();
    reported.find('rollout_started');
    cluster.pass(61);
    reported.settle();
    assert.match(
      reported.find(rollback ? 'rollout_rolled_back' : 'rollout_failed').cause ?? '',
      /was not ready within 60 s/,
    );
  }
});

test('a service reports when it is scaled, and when a placement problem begins and ends', () => {
  const reported = atRest(1, { placement: { max_per_node: 1 } });
  const scale = (replicas: number): string[] => {
    reported.cluster.put('service', serviceOf('web', { replicas, placement: { max_per_node: 1 } }));
    return reported.settle();
  };
  assert.ok(scale(5).includes('service/web scaled'));
  assert.deepEqual(reported.find('scaled').details, { from: 1, to: 5 });
  assert.match(reported.find('no_node').message, /slot 3: none of 3 nodes fits/);
  assert.ok(scale(3).includes('service/web no_node_over'));
});

test('a node reports when it is lost, failed, restored, drained and active again', () => {
  const reported = atRest(3);
  const { cluster } = reported;
  cluster.die('node-2');
  const lost = reported.settle();
  assert.ok(
    lost.includes('node/node-2 lost') && lost.some((event) => /^instance\/web-\d node_lost$/.test(event)),
    lost.join(),
  );
  cluster.pass(31);
  const failed = reported.settle();
  assert.ok(failed.includes('node/node-2 failed'), failed.join());
  assert.match(reported.find('placed').cause ?? '', /node node-2 is failed/);
  cluster.live('node-2');
  const back = reported.settle();
  assert.deepEqual(
    back.filter((event) => event.startsWith('node')),
    ['node/node-2 back'],
  );
  const intent = (wish: 'draining' | 'active'): string[] => {
    const node = cluster.node('node-2');
    assert.ok(node);
    cluster.put('node', { ...node, intent: wish });
    return reported.settle().filter((event) => event.startsWith('node'));
  };
  assert.deepEqual(intent('draining'), ['node/node-2 draining', 'node/node-2 drained']);
  assert.deepEqual(intent('active'), ['node/node-2 active']);
});

test('mass loss is reported once, for the cluster, and so is its end', () => {
  const reported = new EventLog(6);
  reported.cluster.put('service', serviceOf('web', { replicas: 6 }));
  reported.settle();
  for (const at of [1, 2, 3, 4]) reported.cluster.die(`node-${at}`);
  assert.deepEqual(reported.settle(), [`cluster/${clusterId} mass_loss`]);
  for (const at of [1, 2, 3, 4]) reported.cluster.live(`node-${at}`);
  assert.deepEqual(reported.settle(), [`cluster/${clusterId} mass_loss_over`]);
});

test('a broken record and its repair are reported for the subject of the record', () => {
  const reported = atRest(1);
  const { cluster } = reported;
  const [instance] = cluster.instances('web');
  const service = cluster.store.get(cluster.key('service', 'web'))?.value ?? '';
  cluster.putText(cluster.key('service', 'web'), '{"name":"web"}');
  assert.deepEqual(reported.settle(), ['service/web invalid_record']);
  assert.match(reported.find('invalid_record').message, /services\/web: \$/);
  cluster.putText(cluster.key('service', 'web'), service);
  assert.deepEqual(
    reported.settle().map((line) => line.split(' ')),
    [['service/web', 'mended']],
  );
  cluster.putText(cluster.key('instance', 'web', instance?.instance_id ?? ''), '{');
  assert.deepEqual(reported.settle(), ['instance/web-0 invalid_record']);
});

test('a record that was deleted by hand is restored; one written by hand is adopted', () => {
  const reported = atRest(1);
  const { cluster } = reported;
  const [instance] = cluster.instances('web');
  assert.ok(instance);
  cluster.delete(cluster.key('instance', 'web', instance.instance_id));
  assert.ok(reported.settle().includes('instance/web-0 restored'));
  cluster.put('service', serviceOf('web', { replicas: 2 }));
  cluster.put('instance', {
    instance_id: 'by-hand',
    service: 'web',
    node_id: 'node-3',
    ip: '10.0.0.3',
    port: 9999,
    state: 'ready',
  });
  assert.ok(reported.settle().includes('instance/by-hand adopted'));
});

test('the deletion of a service is reported', () => {
  const reported = atRest(1);
  reported.cluster.delete(reported.cluster.key('service', 'web'));
  assert.deepEqual(reported.settle(), ['instance/web-0 draining', 'instance/web-0 deleted', 'service/web deleted']);
});

test('a scheduled time without a run is reported once, with the reason', () => {
  const schedule = { cron: '600', start_within_s: 60 };
  const job: Service = {
    name: 'report',
    kind: 'job',
    ports: {},
    protocol: 'tcp',
    run: { image: 'report:1' },
    schedule,
  };
  const missed = (change: Partial<Service['schedule']>, ...passed: number[]): unknown[] => {
    const reported = new EventLog();
    const { cluster } = reported;
    cluster.nowMs = Math.ceil(cluster.nowMs / 600_000) * 600_000 + 1000;
    cluster.endsWith = () => undefined;
    cluster.put('service', { ...job, schedule: { ...schedule, ...change } });
    reported.settle();
    return passed.flatMap((seconds) => {
      cluster.pass(seconds);
      reported.settle();
      return reported.notes.flatMap(({ reason, details: { at, ...why } = {} }) =>
        reason === 'run_missed' && at !== undefined ? [why] : [],
      );
    });
  };
  assert.deepEqual(missed({}, 600, 10), [], 'it began');
  assert.deepEqual(missed({}, 700, 10), [{}]);
  const forbid = { concurrency: 'forbid' } as const;
  assert.deepEqual(missed(forbid, 600, 600, 100, 10), [{ concurrency: 'forbid' }]);
  assert.match(JSON.stringify(missed({}, 1200, 10)), /^\[{"latest":"report-\d{8}-\d{4}"}\]$/);
});

test('routes are reported as published only with their table', () => {
  const reported = new EventLog(1);
  const { cluster } = reported;
  cluster.put('node', { ...cluster.node('node-1'), node_id: 'node-1', ip: '10.0.0.1', roles: ['ingress'] });
  const published = (): unknown[] => {
    reported.settle();
    return reported.notes.flatMap(({ reason, details }) => (reason === 'routes_published' ? [details] : []));
  };
  cluster.put('service', serviceOf('web', { routes: [{ host: 'web.example' }] }));
  assert.deepEqual(published(), [{ revision: 1, routes: 1 }]);
  cluster.delete(cluster.key('service', 'web'));
  assert.deepEqual(published(), [{ revision: 2, routes: 0 }], 'the ports behind the routes are given back later');
});

test('every key has a defined subject, or none', () => {
  const cluster = new ModelCluster();
  assert.deepEqual(eventSubjectOf(clusterId, cluster.key('job-run', 'backup', 'nightly')), {
    kind: 'job-run',
    id: 'backup.nightly',
    service: 'backup',
  });
  assert.deepEqual(eventSubjectOf(clusterId, cluster.key('assignment', 'node-1', 'web', 'web-0')), {
    kind: 'instance',
    id: 'web-0',
    service: 'web',
  });
  assert.deepEqual(eventSubjectOf(clusterId, cluster.key('ca')), { kind: 'cluster', id: clusterId });
  assert.deepEqual(eventSubjectOf(clusterId, cluster.key('ingress', 'node-1')), { kind: 'node', id: 'node-1' });
  assert.equal(eventSubjectOf(clusterId, cluster.key('event', 'node', 'node-1', 'lost')), undefined);
  assert.equal(eventSubjectOf(clusterId, 'elsewhere'), undefined);
});
