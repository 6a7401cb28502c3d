// Operators and deployers change a service in any order, while the controller's planner runs.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Grant, Run, Service } from '#model/core/generated.ts';
import fc from '#model/testing/fast-check.ts';
import { roundsOf } from '#model/testing/rounds.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { gapAfter, grantAfter, grantVerdict, requestedWorkload, type ServiceChange } from './grant-changes.ts';
import { runGap, workloadOfAssignment, workloadOfService } from '#plan/grants/grants.ts';
import { accessBeyond } from '#plan/grants/host-access.ts';
import { nothingReserved } from '#plan/grants/reserved.ts';

const withRun = (service: Service, run: Run): Service => ({ ...service, run: { ...service.run, ...run } });
const mounts = (...sources: string[]): Run => ({
  volumes: sources.map((source) => ({ source, target: source, local: false })),
});
const web = withRun(serviceOf('web', { replicas: 2, update: { deadline_s: 60 } }), mounts('/a'));

type Edit = (service: Service) => Service;

/** `word` is in each value that decides what executes. */
const editsWith = (word: string): Record<string, Edit> => ({
  image: (service) => withRun(service, { image: `${word}:2` }),
  variable: (service) => withRun(service, { env: { BY: word } }),
  hook: (service) => ({ ...service, pre_stop: { path: `/${word}` } }),
  probe: (service) => ({ ...service, health: { path: `/${word}` } }),
  check: (service) => ({ ...service, health: { command: [word] } }),
  more: (service) => withRun(service, mounts('/a', '/b')),
  less: (service) => withRun(service, mounts('/a')),
  confined: (service) => withRun(service, mounts()),
  restart: (service) => ({ ...service, restart: (service.restart ?? 0) + 1 }),
  pause: (service) => ({ ...service, update: { ...service.update, paused: !service.update?.paused } }),
  replicas: (service) => ({ ...service, replicas: service.replicas === 2 ? 3 : 2 }),
  placement: (service) => ({
    ...service,
    placement: service.placement?.constraints ? {} : { constraints: ['zone==a'] },
  }),
  file: () => web,
});
const edits = { operator: editsWith('good'), deployer: editsWith('evil') };
const isEvil = (value: unknown): boolean => JSON.stringify(value).includes('evil');

class World {
  readonly cluster = new ModelCluster();
  /** What a deployer wrote, and no operator confirmed. */
  readonly #unconfirmed: Service[] = [];

  constructor() {
    let asked = 0;
    this.cluster.registry = (image) => ({
      digest: `${image.split(':')[0]}@sha256:${String(++asked).padStart(64, '0')}`,
    });
    for (const id of ['a', 'b']) this.cluster.addNode(id, { labels: { zone: 'a' } });
  }

  get service(): Service {
    return this.cluster.tables.services.get('web')?.record ?? web;
  }

  get grant(): Grant | undefined {
    return this.cluster.tables.grants.get('web')?.record;
  }

  changeTo(after: Service, more: Partial<ServiceChange> = {}): ServiceChange {
    const { revisions: all, services } = this.cluster.tables;
    const revisions = [...(all.get('web')?.values() ?? [])].map(({ record }) => record);
    const before = services.get('web')?.record;
    return {
      grant: this.grant,
      before,
      after,
      revisions,
      registered: [],
      reserved: nothingReserved,
      laterRevisions: false,
      hasUntrustedInput: false,
      othersSecrets: [],
      ...more,
    };
  }

  /** The operator refuses each question about a record with values of the deployer. */
  operate(change: ServiceChange): void {
    const { cluster, grant } = this;
    const verdict = grantVerdict(change);
    if (verdict === 'ask' && isEvil(change.after)) return;
    const assignments = cluster.assignments('web');
    const inUse = {
      assignments,
      fromRevision: cluster.status('web')?.rollout?.from_revision,
      runs: [],
      isIncomplete: false,
    };
    const next = verdict === 'keep' ? grant : grantAfter(change, inUse);
    if (next) cluster.put('grant', next, 'web');
    else cluster.delete(cluster.key('grant', 'web'));
    cluster.put('service', change.after);
    assert.deepEqual(this.grant, next, 'the grant is valid');
    for (const workload of assignments.map((assignment) => workloadOfAssignment(assignment, nothingReserved)))
      if (!runGap(grant, workload)) assert.equal(runGap(next, workload), undefined, 'a running instance stays covered');
    assert.equal(runGap(next, requestedWorkload(change.after, change)), undefined, 'the new record is covered');
    if (verdict !== 'ask')
      assert.deepEqual(accessBeyond(allAccess(grant), allAccess(next)), [], 'there is no new access');
  }

  deploy(service: Service): void {
    this.cluster.put('service', service);
    if (isEvil(service)) this.#unconfirmed.push(service);
  }

  undo(at: number): void {
    const { revisions } = this.changeTo(web);
    const { health: _health, restart: _restart, ...rest } = this.service;
    const target = revisions[at % revisions.length];
    if (target) this.operate(this.changeTo({ ...rest, ...target.spec }, { hasUntrustedInput: true }));
  }

  run(rounds: number): void {
    for (let round = 0; round < rounds; round++) {
      for (const action of this.cluster.plan().actions) {
        assert.doesNotMatch(action.reason, /no grant covers/);
        this.cluster.apply(action);
      }
      this.cluster.runAgents();
      this.cluster.pass(20);
    }
  }

  assertNothingOfDeployerIsCovered(): void {
    for (const workload of this.#unconfirmed.map((service) => workloadOfService(service, nothingReserved)))
      if (workload.access.length > 0) assert.ok(runGap(this.grant, workload), "a deployer's record is covered");
    for (const assignment of this.cluster.assignments('web'))
      assert.ok(
        workloadOfAssignment(assignment, nothingReserved).access.length === 0 || !isEvil(assignment),
        JSON.stringify(assignment),
      );
  }
}

function allAccess(grant: Grant | undefined): string[] {
  return grant ? [grant, ...(grant.previous ?? [])].flatMap(({ access }) => access) : [];
}

function granted(laterRevisions = false): World {
  const world = new World();
  world.operate(world.changeTo(web, { laterRevisions }));
  world.cluster.settle();
  return world;
}

const step = fc.record({
  actor: fc.constantFrom('operator', 'operator', 'deployer', 'undo'),
  edit: fc.constantFrom(...Object.keys(edits.operator)),
  rounds: fc.nat(4),
  isHealthy: fc.boolean(),
});

test("an operator's change keeps running instances covered, and covers nothing that was neither covered nor confirmed", async () => {
  const property = fc.property(fc.boolean(), fc.array(step, { maxLength: 12, size: 'max' }), (isLater, steps) => {
    const world = granted(isLater);
    for (const { actor, edit, isHealthy, rounds } of steps) {
      world.cluster.becomesReady = () => isHealthy;
      if (actor === 'undo') world.undo(rounds);
      else if (actor === 'deployer') world.deploy(edits.deployer[edit]?.(world.service) ?? web);
      else world.operate(world.changeTo(edits.operator[edit]?.(world.service) ?? web));
      world.run(rounds);
      if (!isLater) world.assertNothingOfDeployerIsCovered();
    }
  });
  await fc.assert(property, { numRuns: roundsOf(60) });
});

test('a rollout that fails returns to the previous revision, and replaces its lost instances', () => {
  const world = granted();
  const [{ revision } = assert.fail()] = world.cluster.assignments('web');
  world.cluster.becomesReady = (instance) => instance.revision === revision;
  world.operate(world.changeTo({ ...withRun(web, { image: 'app:2' }), pre_stop: { path: '/stop' } }));
  world.run(8);
  world.cluster.put('service', { ...world.service, replicas: 3, update: { paused: true } });
  world.run(4);
  const ready = world.cluster.instances('web').filter(({ state }) => state === 'ready');
  assert.deepEqual(
    ready.map((instance) => instance.revision),
    [revision, revision, revision],
  );
});

test('the previous revision stays covered while it has no instance', () => {
  const world = granted();
  const [{ revision } = assert.fail()] = world.cluster.assignments('web');
  world.deploy({ ...web, replicas: 0 });
  world.cluster.settle();
  world.operate(
    world.changeTo({ ...withRun(web, { image: 'app:2' }), update: { paused: true }, pre_stop: { path: '/stop' } }),
  );
  world.run(4);
  assert.deepEqual(
    world.cluster.assignments('web').map((assignment) => assignment.revision),
    [revision, revision],
  );
});

test("the image stays pinned until it changes, or until an operator's restart", () => {
  const world = granted();
  const images = [world.grant?.image];
  for (const edit of ['variable', 'restart', 'image']) {
    world.operate(world.changeTo(edits.operator[edit]?.(world.service) ?? web));
    world.cluster.settle();
    images.push(world.grant?.image);
    assert.deepEqual(
      [...new Set(world.cluster.assignments('web').map((assignment) => assignment.image_digest))],
      [world.grant?.image],
    );
  }
  assert.deepEqual([images[1], new Set(images).size], [images[0], 3]);
});

test('the revisions of active runs of a job stay covered, and no other', () => {
  const world = granted();
  const job: Service = {
    name: 'web',
    kind: 'job',
    ports: {},
    protocol: 'tcp',
    run: { image: 'app@sha256:1', ...mounts('/a') },
  };
  const { access, spec = '' } = workloadOfService(job, nothingReserved);
  const revisions = [{ service: 'web', revision: 'r', created_at: '', spec: { ...job, run: job.run ?? {} } }];
  const change = world.changeTo(withRun(job, mounts()), {
    before: job,
    revisions,
    grant: { service: 'web', access, spec_sha256: spec },
  });
  const inUse = { assignments: [], fromRevision: 'r', isIncomplete: false };
  assert.equal(
    runGap(grantAfter(change, { ...inUse, runs: [{ revision: 'r' }] }), workloadOfService(job, nothingReserved)),
    undefined,
  );
  assert.equal(grantAfter(change, { ...inUse, runs: [] }), undefined);
  assert.equal(
    runGap(grantAfter(change, { ...inUse, runs: [], isIncomplete: true }), workloadOfService(job, nothingReserved)),
    undefined,
  );
});

test('a grant of release 2.0.0 still covers a route to an undeclared port, but no further one', () => {
  const world = new World();
  const routes = [{ protocol: 'tcp', listen: 2222, port: 22 } as const];
  const before = { ...web, name: 'shop-web', stack: 'shop', routes };
  const { spec = '' } = workloadOfService(before, nothingReserved);
  const grant = { service: 'shop-web', access: ['write:/a'], spec_sha256: spec };
  world.cluster.put('grant', grant);
  world.cluster.put('service', before);
  world.cluster.settle();
  assert.equal(world.cluster.instances('shop-web').length, 2);

  const gapOf = (after: Service, stored = before) => gapAfter(world.changeTo(after, { before: stored, grant }))?.access;
  assert.equal(gapOf({ ...before, replicas: 3 }), undefined);
  assert.deepEqual(gapOf({ ...before, routes: [...routes, { host: 'a.example', port: 9000 }] }), ['port:9000']);
  assert.deepEqual(gapOf(before, { ...before, run: { image: 'confined' } }), ['port:22']);
  assert.deepEqual(gapOf(before, { ...before, run: { image: 'ungranted', privileged: true } }), ['port:22']);
  const udpRoute = { protocol: 'udp', listen: 22, port: 22 } as const;
  assert.deepEqual(gapOf({ ...before, udp_ports: [22], routes: [...routes, udpRoute] }), ['port:22/udp']);
});
