import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { revisionOf } from '#model/apps/revision.ts';
import type { Grant, JobRun, Run, Service, ServiceInstance } from '#model/core/generated.ts';
import { reasonFields, reasonOf } from '#model/explain/reasons.ts';
import { workloadOfAssignment, workloadOfService } from '#plan/grants/grants.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { nothingReserved } from '#plan/grants/reserved.ts';

const socket = 'write:/var/run/docker.sock';
const run: Run = {
  image: 'app:1',
  volumes: [{ source: '/var/run/docker.sock', target: '/docker.sock', local: false }],
};
const web = serviceOf('web', { run, placement: { constraints: ['zone==a'] } });
const job: Service = { name: 'task', kind: 'job', ports: {}, protocol: 'tcp', run };
const digest = (digit: string): string => `app@sha256:${digit.repeat(64)}`;

function grantOf(service: Service, more: Partial<Grant> = {}): Grant {
  const { access, spec = '' } = workloadOfService(service, nothingReserved);
  return {
    service: service.name,
    access,
    spec_sha256: spec,
    placement: { constraints: service.placement?.constraints ?? [] },
    ...more,
  };
}

function clusterWith(service: Service, grant?: Grant): ModelCluster {
  const cluster = new ModelCluster();
  cluster.registry = () => ({ digest: digest('1') });
  cluster.addNode('a', { labels: { zone: 'a' } });
  cluster.addNode('b', { labels: { zone: 'b' } });
  if (grant) cluster.put('grant', grant);
  return change(cluster, service);
}

function change(cluster: ModelCluster, service: Service): ModelCluster {
  cluster.put('service', service);
  cluster.settle();
  return cluster;
}

function revoke(cluster: ModelCluster, service: string): void {
  cluster.delete(cluster.key('grant', service));
  cluster.settle();
}

const lacksOf = (cluster: ModelCluster, service = 'web'): unknown[] =>
  (cluster.status(service)?.blocked ?? []).map(({ details, reason }) => details?.['lacks'] ?? reason);

describe('a service with host access', () => {
  it('is placed only once it has a grant, and stops when the grant is deleted', () => {
    const cluster = clusterWith(web);
    assert.deepEqual([cluster.instances('web'), lacksOf(cluster)], [[], ['grant']]);
    assert.equal(
      cluster.status('web')?.blocked[0]?.details?.['spec_sha256'],
      workloadOfService(web, nothingReserved).spec,
    );
    cluster.put('grant', grantOf(web));
    cluster.settle();
    assert.deepEqual([cluster.status('web')?.ready, lacksOf(cluster)], [1, []]);
    revoke(cluster, 'web');
    assert.deepEqual([cluster.instances('web'), cluster.assignments('web'), lacksOf(cluster)], [[], [], ['grant']]);
  });

  const changes: [what: string, change: Partial<Service>, lacks: string][] = [
    ['image', { run: { ...run, image: 'evil:1' } }, 'spec'],
    ['variable', { run: { ...run, env: { LD_PRELOAD: '/evil.so' } } }, 'spec'],
    ['health command', { health: { command: ['evil'] } }, 'spec'],
    ['probe', { health: { path: '/shutdown' } }, 'spec'],
    ['hook', { pre_stop: { path: '/containers/create' } }, 'spec'],
    ['port', { ports: { http: 5432 } }, 'spec'],
    ['mesh mode', { mesh_mode: 'none' }, 'spec'],
    ['placement', { placement: { constraints: ['zone==b'] } }, 'placement'],
    ['device', { run: { ...run, devices: [{ source: '/dev/sda' }] } }, 'access'],
  ];
  for (const [what, more, lacks] of changes)
    it(`keeps its instances unchanged if its record gets another ${what} without a grant`, () => {
      const cluster = clusterWith(web, grantOf(web));
      const before = cluster.assignments('web');
      change(cluster, { ...web, ...more });
      assert.deepEqual([cluster.assignments('web'), lacksOf(cluster)], [before, [lacks]]);
    });

  it('scales and restarts under its grant, with the pinned image although the tag has moved', () => {
    const cluster = clusterWith(web, grantOf(web));
    assert.equal(cluster.tables.grants.get('web')?.record.image, digest('1'));
    cluster.registry = () => ({ digest: digest('2') });
    const restarted = { ...web, replicas: 2, restart: 1 };
    const running = (): unknown[] =>
      cluster.assignments('web').map((assignment) => [assignment.revision, assignment.image_digest]);
    const expected = [0, 1].map(() => [revisionOf(restarted), digest('1')]);
    change(cluster, restarted);
    assert.deepEqual(running(), expected);
    // Its revisions are deleted with it.
    cluster.delete(cluster.key('service', 'web'));
    cluster.settle();
    change(cluster, restarted);
    assert.deepEqual(running(), expected);
  });

  it('does not run a recorded revision whose image differs from that of the grant', () => {
    const cluster = clusterWith(web, grantOf(web));
    cluster.put('grant', grantOf(web, { image: digest('2') }));
    cluster.settle();
    assert.deepEqual([cluster.instances('web'), lacksOf(cluster)], [[], ['image']]);
  });

  it('runs any image under a grant for later revisions, but gets no further access', () => {
    const cluster = clusterWith(web, { service: 'web', access: [socket], later_revisions: true });
    change(cluster, { ...web, run: { ...run, image: 'app:2' } });
    assert.deepEqual([cluster.assignments('web')[0]?.run?.image, lacksOf(cluster)], ['app:2', []]);
    change(cluster, { ...web, run: { ...run, privileged: true } });
    assert.deepEqual([cluster.assignments('web')[0]?.run?.image, lacksOf(cluster)], ['app:2', ['access']]);
  });

  it('rolls out under a renewed grant without a gap, and a deployer cannot request the previous revision again', () => {
    const cluster = clusterWith(web, grantOf(web));
    const next = { ...web, run: { ...run, image: 'app:2' } };
    const { access, spec_sha256 = '' } = grantOf(web);
    cluster.put('grant', grantOf(next, { previous: [{ access, spec_sha256, image: digest('1') }] }));
    cluster.put('service', next);
    cluster.settle(200, () =>
      assert.ok(
        cluster.instances('web').some((instance) => instance.state === 'ready' && instance.desired === 'running'),
      ),
    );
    change(cluster, web);
    assert.deepEqual(
      [cluster.assignments('web').map((assignment) => assignment.run?.image), lacksOf(cluster)],
      [['app:2'], ['spec']],
    );
  });

  it('gets neither the hook nor the placement of a confined revision whose rollout a deployer pauses', () => {
    const cluster = clusterWith(web, grantOf(web));
    const before = cluster.assignments('web');
    const confined = serviceOf('web', {
      replicas: 2,
      update: { paused: true },
      placement: { constraints: ['zone==a'] },
    });
    change(cluster, { ...confined, pre_stop: { path: '/containers/create' } });
    assert.deepEqual([cluster.assignments('web'), lacksOf(cluster)], [before, ['rollout_paused', 'revision']]);
    change(cluster, { ...confined, placement: { constraints: ['zone==b'] } });
    assert.deepEqual(cluster.assignments('web'), before);
    assert.ok(lacksOf(cluster).includes('placement'));
  });

  it('neither starts nor stops an instance while its grant is invalid', () => {
    const cluster = clusterWith(web, grantOf(web));
    const before = cluster.assignments('web');
    cluster.putText(cluster.key('grant', 'web'), '{');
    change(cluster, { ...web, replicas: 2 });
    assert.deepEqual([cluster.assignments('web'), lacksOf(cluster)], [before, ['invalid_record']]);
  });

  it('drains for at most 30 seconds without its grant, even if it was draining before', () => {
    const cluster = clusterWith({ ...web, replicas: 2, drain_s: 86_400 }, grantOf(web));
    cluster.asleep.add('a');
    change(cluster, { ...web, drain_s: 86_400 });
    revoke(cluster, 'web');
    const drains = cluster.assignments('web').map(({ desired, drain_s }) => `${desired} ${drain_s}`);
    assert.deepEqual(drains, ['draining 30', 'draining 30']);
  });

  const variants: Service[] = [
    {
      ...web,
      health: { command: ['true'] },
      pre_stop: { path: '/stop' },
      extra_ports: [{ port: 9 }, { port: 8, host_port: 8 }],
    },
    { ...web, mesh_mode: 'none', protocol: 'grpc', ports: { grpc: 50, http: 51 } },
    { ...web, ports: {}, protocol: 'tcp' },
    { ...web, run: { driver: 'process', command: ['app'], user: 'www-data' }, extra_ports: [{ port: 9 }] },
  ];
  it('has the same digest as each of its assignments', () => {
    for (const service of variants) {
      const specs = clusterWith(service, grantOf(service))
        .assignments('web')
        .map((assignment) => workloadOfAssignment(assignment, nothingReserved).spec);
      assert.deepEqual(specs, [workloadOfService(service, nothingReserved).spec]);
    }
  });
});

describe('a job with host access', () => {
  const start = (cluster: ModelCluster, more: Partial<JobRun> = {}): void => {
    cluster.endsWith = () => undefined;
    cluster.put(
      'job-run',
      { service: 'task', run_id: 'r', trigger: 'operator', created_at: '2026-01-01T00:00:00Z', ...more },
      'task',
      'r',
    );
    cluster.settle();
  };

  it('waits for its grant, and its task stops when the grant is deleted', () => {
    const cluster = clusterWith(job);
    start(cluster);
    assert.deepEqual([cluster.instances('task'), lacksOf(cluster, 'task')], [[], ['grant']]);
    cluster.put('grant', grantOf(job));
    cluster.settle();
    assert.equal(cluster.instances('task')[0]?.state, 'ready');
    revoke(cluster, 'task');
    assert.deepEqual(
      [cluster.instances('task'), cluster.tables.jobRuns.get('task')?.get('r')?.record.state],
      [[], 'failed'],
    );
  });

  it('runs the image that its tag had when it was granted', () => {
    const cluster = clusterWith(job, grantOf(job));
    cluster.registry = () => ({ digest: digest('2') });
    start(cluster);
    assert.equal(cluster.assignments('task')[0]?.image_digest, digest('1'));
  });

  it('gives an invented task of a run no assignment with host access', () => {
    const cluster = clusterWith(job);
    cluster.asleep.add('a');
    start(cluster, {
      revision: revisionOf(job) ?? '',
      tasks: [{ index: 0, state: 'running', attempts: 1, instance_id: 'task-0-abcdef', node_id: 'a' }],
    });
    assert.deepEqual(
      cluster
        .assignments('task')
        .map((assignment) => [assignment.desired, workloadOfAssignment(assignment, nothingReserved).access]),
      [['draining', []]],
    );
  });

  it('starts no task of a run that names a revision without a grant', () => {
    const cluster = clusterWith({ ...job, run: { image: 'app:1' } });
    const revision = revisionOf(job) ?? '';
    const spec = { run, ports: {}, protocol: 'tcp' } as const;
    cluster.put('revision', { service: 'task', revision, created_at: '2026-01-01T00:00:00Z', spec }, 'task', revision);
    start(cluster, { revision, tasks: [{ index: 0, state: 'pending', attempts: 0 }] });
    assert.deepEqual(cluster.instances('task'), []);
  });
});

describe('an instance that is registered at a loopback address', () => {
  const db: Service = { name: 'db', ports: { tcp: 5432 }, protocol: 'tcp' };
  const grant: Grant = { service: 'db', access: ['loopback:5432'] };
  const register = (service: Service, more: Partial<ServiceInstance> = {}): ModelCluster => {
    const cluster = clusterWith(service);
    cluster.put('instance', {
      service: 'db',
      instance_id: 'db-1',
      node_id: 'a',
      ip: '10.0.0.1',
      port: 5432,
      state: 'ready',
      ...more,
    });
    cluster.settle();
    return cluster;
  };
  const stateOf = (cluster: ModelCluster): unknown[] => [
    cluster.instances('db')[0]?.state,
    cluster.assignments('db').length,
  ];
  const written = {
    service: 'db',
    instance_id: 'db-1',
    node_id: 'a',
    ip: '10.0.0.1',
    port: 5432,
    state: 'starting',
  } as const;
  const direct: Service = { ...db, mesh_mode: 'none' };
  const reached = (cluster: ModelCluster): unknown[] => cluster.assignments('db').map(({ app }) => app?.addr);

  it('gets a sidecar without a grant', () => {
    const cluster = register(db);
    assert.deepEqual([stateOf(cluster), lacksOf(cluster, 'db'), reached(cluster)], [['ready', 1], [], ['127.0.0.1']]);
  });

  const changes: Record<string, Partial<Service>> = {
    'an extra port': { extra_ports: [{ port: 2375 }] },
    'a fixed port behind an extra one': { extra_ports: [{ port: 80, host_port: 2375 }] },
    'a listener on loopback': { upstreams: [{ service: 'evil', bind: 3306 }] },
    'a route at port 53': { routes: [{ listen: 53 }] },
    'another protocol': { protocol: 'http', ports: { http: 5432 } },
    'calls past the sidecar': { mesh_mode: 'none' },
  };
  for (const [what, more] of Object.entries(changes))
    it(`stays as it is if a deployer adds ${what}`, () => {
      const cluster = register(db);
      const before = [cluster.assignments('db'), cluster.instances('db')];
      change(cluster, { ...db, ...more });
      assert.deepEqual([cluster.assignments('db'), cluster.instances('db')], before);
      assert.equal(lacksOf(cluster, 'db')[0], 'grant');
    });

  it('gives its port to no app that a deployer adds', () => {
    const cluster = change(register(db), { ...db, run: { image: 'localhost:5432/app' } });
    assert.deepEqual([stateOf(cluster), lacksOf(cluster, 'db')], [['ready', 1], ['grant']]);
  });

  it('gives its port to no other instance', () => {
    const cluster = register(db);
    cluster.put('instance', { ...written, instance_id: 'db-2', node_id: 'b', ip: '10.0.0.2', port: 5433 });
    cluster.settle();
    change(cluster, { ...db, extra_ports: [{ port: 5433 }] });
    assert.deepEqual(
      cluster.assignments('db').map((assignment) => assignment.extra_ports),
      [undefined, undefined],
    );
  });

  it('gets a sidecar that a deployer adds only by a grant, or by a new registration', () => {
    const cluster = change(register(direct), db);
    assert.deepEqual([reached(cluster), lacksOf(cluster, 'db')], [['10.0.0.1'], ['grant']]);
    cluster.put('grant', grant);
    cluster.settle();
    assert.deepEqual([stateOf(cluster), reached(cluster)], [['ready', 1], ['127.0.0.1']]);
    revoke(cluster, 'db');
    assert.deepEqual(stateOf(cluster), ['unhealthy', 0]);
    cluster.put('instance', written);
    cluster.settle();
    assert.deepEqual([stateOf(cluster), reached(cluster)], [['ready', 1], ['127.0.0.1']]);
  });

  const originals = { 'no sidecar': direct, run: { ...db, replicas: 0, run: { image: 'app:1', privileged: true } } };
  for (const [what, original] of Object.entries(originals)) {
    it(`for a service with ${what}, gets no sidecar by a change that precedes the controller`, () => {
      const cluster = clusterWith(original);
      cluster.put('instance', { ...written, mesh_port: 19_100 });
      change(cluster, db);
      assert.deepEqual([reached(cluster), lacksOf(cluster, 'db')], [[], ['grant']]);
    });

    it(`for a service with ${what}, gets no sidecar if a deployer creates the service again before its node joins`, () => {
      const cluster = clusterWith(original);
      cluster.put('instance', { ...written, node_id: 'c', ip: '10.0.0.3', mesh_port: 19_100 });
      cluster.settle();
      cluster.delete(cluster.key('service', 'db'));
      change(cluster, db).addNode('c');
      cluster.settle();
      assert.deepEqual([reached(cluster), lacksOf(cluster, 'db')], [[], ['grant']]);
    });
  }

  it('may precede its service only with a mesh_port', () => {
    const found = [{ mesh_port: 19_100 }, {}].map((more) => {
      const cluster = clusterWith({ ...db, name: 'other' });
      cluster.put('instance', { ...written, ...more });
      cluster.settle();
      return reached(change(cluster, db));
    });
    assert.deepEqual(found, [['127.0.0.1'], []]);
  });

  it('listens at the fixed port of an upstream only while its service asks for it, and a grant covers it', () => {
    const binds = (cluster: ModelCluster): unknown[] =>
      cluster.assignments('db').map(({ mesh }) => mesh.upstreams?.[0]?.bind === 3306);
    const fixed = { ...db, upstreams: [{ service: 'other', bind: 3306 }] };
    const cluster = register(db);
    cluster.put('grant', { service: 'db', access: ['loopback:3306'] });
    assert.deepEqual(binds(change(cluster, fixed)), [true]);
    assert.deepEqual(binds(change(cluster, { ...db, upstreams: [{ service: 'other' }] })), [false]);
    revoke(change(cluster, fixed), 'db');
    assert.deepEqual(binds(cluster), []);
  });

  it('is ready only with a grant if no agent reports it', () => {
    const cluster = register({ ...db, mesh_mode: 'none' }, { node_id: 'elsewhere', ip: '127.0.0.1' });
    assert.deepEqual(stateOf(cluster), ['unhealthy', 0]);
    cluster.put('grant', grant);
    cluster.settle();
    assert.deepEqual(stateOf(cluster), ['ready', 0]);
  });

  it('blocks its service while its node refuses it', () => {
    const cluster = register(db);
    cluster.asleep.add('a');
    const refusal = reasonFields(reasonOf('policy_refused', { rule: 'host_access', value: 'loopback:5432' }));
    for (const instance of cluster.instances('db'))
      cluster.put('instance', { ...instance, state: 'unhealthy', ...refusal });
    cluster.settle();
    assert.deepEqual(lacksOf(cluster, 'db'), ['policy_refused']);
  });

  it('needs no grant at another address, except for the ports that a deployer adds', () => {
    const cluster = register({ ...db, mesh_mode: 'none' });
    assert.deepEqual(stateOf(cluster), ['ready', 1]);
    change(cluster, { ...db, mesh_mode: 'none', extra_ports: [{ port: 2375 }] });
    assert.deepEqual(
      [stateOf(cluster), cluster.instances('db')[0]?.extra_ports, lacksOf(cluster, 'db')],
      [['ready', 1], undefined, ['grant']],
    );
  });

  it("gets no mesh port at another address than its node's, where no sidecar listens", () => {
    const cluster = register(db, { ip: '127.0.0.1', mesh_port: 25_001 });
    cluster.put('grant', grant);
    cluster.settle();
    assert.deepEqual(
      [cluster.instances('db')[0]?.mesh_port, cluster.assignments('db')[0]?.mesh],
      [undefined, { mode: 'none' }],
    );
  });

  it('is not covered by the grant of an app', () => {
    const cluster = register(db, { ip: '127.0.0.1' });
    cluster.put('grant', { ...grant, spec_sha256: 'a'.repeat(64) });
    cluster.settle();
    assert.deepEqual([stateOf(cluster), lacksOf(cluster, 'db')], [['unhealthy', 0], ['spec']]);
  });

  it('ends with the run of its service once it is adopted, so that a deployer chooses no registered port', () => {
    const cluster = register({ ...db, mesh_mode: 'none', replicas: 2, run: { image: 'app:1' } });
    assert.ok(cluster.instances('db').some(({ pinned }) => pinned));
    change(cluster, { ...db, mesh_mode: 'none' });
    assert.deepEqual([cluster.instances('db'), cluster.assignments('db')], [[], []]);
  });

  const runs = { confined: { image: 'app:1' }, ungranted: { image: 'app:1', privileged: true } };
  for (const [what, run] of Object.entries(runs))
    for (const node of ['a', 'elsewhere'])
      it(`on ${node}, it gets no port by a deployer's ${what} run, and still ends with its grant`, () => {
        const cluster = register({ ...db, mesh_mode: 'none' }, { node_id: node, ip: '127.0.0.1' });
        cluster.put('grant', grant);
        cluster.settle();
        const registered = (): ServiceInstance | undefined =>
          cluster.instances('db').find(({ instance_id: id }) => id === 'db-1');
        const before = registered();
        assert.equal(before?.state, 'ready');
        change(cluster, { ...db, mesh_mode: 'none', run, extra_ports: [{ port: 2375, host_port: 2375 }] });
        assert.deepEqual(registered(), before);
        revoke(cluster, 'db');
        const { ip, state } = registered() ?? {};
        assert.ok(ip !== '127.0.0.1' || state !== 'ready', `${ip} is ${state}`);
      });
});

it('a guest with an address of its own is called at the port of its service', () => {
  const guest = serviceOf('guest', {
    run: { driver: 'process', unit: 'lxc@guest.service', guest_address: '10.0.3.2' },
  });
  const [assignment] = clusterWith(guest, grantOf(guest)).assignments('guest');
  assert.equal(assignment?.app?.container_port, 8080);
});
