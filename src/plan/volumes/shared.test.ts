// Services that share a volume run on the node that has its data; what runs stays where it is.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { roundsOf } from '#model/testing/rounds.ts';
import type { Node, Service } from '#model/core/generated.ts';
import { hostAccessOf } from '#plan/grants/host-access.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

type Mounts = NonNullable<NonNullable<Service['run']>['volumes']>;

/** `html`: writes to this volume; `html:ro`: reads it. */
function serviceWith(name: string, volumes: readonly string[], more: Partial<Service> = {}): Service {
  const mounts: Mounts = volumes.map((text) => {
    const [source = '', mode] = text.split(':');
    return { source, target: `/mnt/${source.replaceAll('/', '-')}`, ...(mode === 'ro' && { read_only: true }) };
  });
  return serviceOf(name, { run: { image: `${name}:1`, volumes: mounts }, ...more });
}

/** Nodes are preferred in turn, so that services without a common volume spread. */
function clusterOf(...services: Service[]): ModelCluster {
  const cluster = new ModelCluster();
  for (const id of ['a', 'b', 'c', 'd']) cluster.addNode(id, { capacity: { cpu_millicores: 1000 } });
  apply(cluster, ...services);
  return cluster;
}

function apply(cluster: ModelCluster, ...services: Service[]): void {
  for (const service of services) {
    const access = hostAccessOf(service.run ?? {});
    if (access.length > 0) cluster.grant(service.name, ...access);
    cluster.put('service', service);
  }
  cluster.settle();
}

const nodesOf = (cluster: ModelCluster, service: string): string[] =>
  cluster.instances(service).map(({ node_id: node }) => node);
const setNode = (cluster: ModelCluster, id: string, change: Partial<Node>): void =>
  cluster.put('node', { ...(cluster.node(id) as Node), ...change });
const blockedOf = (cluster: ModelCluster, service: string): string[] =>
  (cluster.status(service)?.blocked ?? []).map(({ message }) => message);

/** All instances of the services run on one node, which is returned. */
function together(cluster: ModelCluster, ...services: string[]): string {
  const nodes = services.flatMap((service) => nodesOf(cluster, service));
  assert.ok(nodes.length >= services.length, `not all of ${services.join()} run: ${nodes.join()}`);
  assert.equal(new Set(nodes).size, 1, `${services.join()} run on ${nodes.join()}`);
  return nodes[0] ?? '';
}

test('services that are applied together share a volume on one node, whatever their names and access', () => {
  for (const volumes of [
    { app: ['html'], cron: ['html'], web: ['html:ro'] },
    { app: ['html:ro'], cron: ['html:ro'], web: ['html'] },
    { app: ['/srv/nextcloud'], cron: ['/srv/nextcloud'], web: ['/srv/nextcloud:ro'] },
    // Only the last one connects the others.
    { app: ['html'], db: ['db-data'], web: ['html:ro', 'db-data:ro'] },
  ] as Record<string, string[]>[]) {
    const cluster = clusterOf(...Object.entries(volumes).map(([name, used]) => serviceWith(name, used)));
    together(cluster, ...Object.keys(volumes));
  }
});

test('a service that is added later starts beside the data, even if the other service was scaled to 0 or deleted', () => {
  for (const leave of [
    () => undefined,
    (cluster: ModelCluster) => apply(cluster, serviceWith('app', ['html'], { replicas: 0 })),
    (cluster: ModelCluster) => {
      cluster.delete(cluster.key('service', 'app'));
      cluster.settle();
    },
  ]) {
    const cluster = clusterOf(serviceWith('app', ['html']));
    const [home] = nodesOf(cluster, 'app');
    leave(cluster);
    apply(cluster, serviceWith('cron', ['html']), serviceWith('web', ['html:ro']));
    assert.equal(together(cluster, 'cron', 'web'), home);
  }
});

test('replicas share slot by slot; those that have no counterpart share with the first', () => {
  const spread = clusterOf(
    serviceWith('app', ['html'], { replicas: 3 }),
    serviceWith('web', ['html:ro'], { replicas: 3 }),
  );
  assert.deepEqual(nodesOf(spread, 'web'), nodesOf(spread, 'app'));
  assert.equal(new Set(nodesOf(spread, 'app')).size, 3);
  // `sidekiq` is placed before `web`, with which it shares.
  const workers = clusterOf(serviceWith('sidekiq', ['system'], { replicas: 3 }), serviceWith('web', ['system']));
  together(workers, 'sidekiq', 'web');
});

test('replicas with data of their own stay apart, although another service uses the same name', () => {
  const apart = { replicas: 3, placement: { max_per_node: 1 } };
  const cluster = clusterOf(serviceWith('db', ['data'], apart), serviceWith('other', ['data']));
  assert.equal(new Set(nodesOf(cluster, 'db')).size, 3);
  // Data on several nodes shows it, too.
  const grown = clusterOf(serviceWith('db', ['data'], { replicas: 3 }));
  const before = nodesOf(grown, 'db');
  apply(grown, serviceWith('other', ['data']), serviceWith('db', ['data'], { replicas: 4 }));
  assert.ok(!before.includes(nodesOf(grown, 'db')[3] ?? ''));
});

/** Two services with data in volumes of the same name on different nodes. */
function unrelated(): ModelCluster {
  const cluster = clusterOf(serviceWith('app', ['first']), serviceWith('db', ['second']));
  assert.notDeepEqual(nodesOf(cluster, 'app'), nodesOf(cluster, 'db'));
  for (const service of ['app', 'db']) {
    const [assignment] = cluster.assignments(service);
    const volume = cluster.tables.volumes.get(service)?.get('0')?.record;
    assert.ok(assignment?.run && volume);
    const revision = [...(cluster.tables.revisions.get(service)?.values() ?? [])][0]?.record;
    assert.ok(revision);
    const run = serviceWith(service, ['data']).run ?? {};
    cluster.put('volume', { ...volume, sources: ['data'] }, service, '0');
    cluster.put('assignment', { ...assignment, run: { ...assignment.run, ...run } });
  }
  return cluster;
}

test('services that use one name on different nodes stay there, even after an update or when scaled to 0 and back', () => {
  const cluster = unrelated();
  const before = ['app', 'db'].map((service) => nodesOf(cluster, service));
  cluster.settle();
  for (const image of ['x:2', 'x:3']) {
    for (const service of ['app', 'db']) {
      const { run, ...more } = serviceWith(service, ['data']);
      apply(cluster, { ...more, run: { ...run, image } });
      if (image === 'x:3') {
        apply(cluster, { ...more, replicas: 0, run: { ...run, image } });
        apply(cluster, { ...more, run: { ...run, image } });
      }
    }
    assert.deepEqual(
      ['app', 'db'].map((service) => nodesOf(cluster, service)),
      before,
    );
  }
  // A third service gets the older data.
  apply(cluster, serviceWith('backup', ['data:ro']));
  assert.deepEqual(nodesOf(cluster, 'backup'), before[0]);
});

test('a service whose volumes have data on different nodes waits, and names them', () => {
  const cluster = clusterOf(serviceWith('app', ['html']), serviceWith('db', ['db-data']));
  const [app] = nodesOf(cluster, 'app');
  const [db] = nodesOf(cluster, 'db');
  assert.notEqual(app, db);
  apply(cluster, serviceWith('backup', ['html:ro', 'db-data:ro']));
  assert.deepEqual(blockedOf(cluster, 'backup'), [
    `its volumes have data on different nodes: app/0 on ${app}, db/0 on ${db}`,
  ]);
  assert.deepEqual(nodesOf(cluster, 'backup'), []);
});

test('if the node with the data has no room, the service waits, says why, and starts when there is room', () => {
  const resources = { cpu_millicores: 600 };
  const cluster = clusterOf(serviceWith('app', ['html'], { resources }));
  const [home = ''] = nodesOf(cluster, 'app');
  apply(cluster, serviceWith('cron', ['html'], { resources }));
  assert.deepEqual(blockedOf(cluster, 'cron'), [
    `it waits for node ${home}, which has its data: ${home} has too little room: 0.4 of 1 CPU free, 0.6 desired`,
  ]);
  apply(cluster, serviceWith('app', ['html'], { resources: { cpu_millicores: 100 } }));
  assert.equal(together(cluster, 'app', 'cron'), home);
});

test('a service that only reads stays with the data on a draining or failed node, until the operator releases all of it', () => {
  for (const lose of [
    (cluster: ModelCluster, home: string) => setNode(cluster, home, { intent: 'draining', leave_data: true }),
    (cluster: ModelCluster, home: string) => {
      cluster.die(home);
      cluster.pass(31);
    },
  ]) {
    const cluster = clusterOf(
      serviceWith('app', ['html']),
      serviceWith('cron', ['html']),
      serviceWith('web', ['html:ro']),
    );
    const home = together(cluster, 'app', 'cron', 'web');
    lose(cluster, home);
    cluster.settle();
    assert.equal(together(cluster, 'app', 'cron', 'web'), home);
    assert.match(blockedOf(cluster, 'web').join(), /the data of app\/0 is there$/);
    cluster.delete(cluster.key('volume', 'app', '0'));
    cluster.settle();
    assert.equal(together(cluster, 'app', 'cron', 'web'), home, 'the data of cron is still there');
    cluster.delete(cluster.key('volume', 'cron', '0'));
    cluster.settle();
    assert.notEqual(together(cluster, 'app', 'cron', 'web'), home);
  }
});

test('a volume that all nodes see binds no service; neither do sockets and directories of the machine', () => {
  const nas: Mounts = [{ source: '/mnt/nas', target: '/media', local: false }];
  const media = (name: string): Service => serviceOf(name, { run: { image: 'media:1', volumes: nas } });
  const cluster = clusterOf(media('films'), media('music'));
  assert.notDeepEqual(nodesOf(cluster, 'films'), nodesOf(cluster, 'music'));
  const [before = ''] = nodesOf(cluster, 'films');
  setNode(cluster, before, { intent: 'draining' });
  cluster.settle();
  assert.notDeepEqual(nodesOf(cluster, 'films'), [before]);
  const sockets = clusterOf(
    serviceWith('proxy', ['/run/podman/podman.sock']),
    serviceWith('updater', ['/run/podman/podman.sock']),
  );
  assert.notDeepEqual(nodesOf(sockets, 'proxy'), nodesOf(sockets, 'updater'));
});

test('a job runs beside the data of the service with which it shares a volume, and the service where the job has prepared it', () => {
  const job = serviceWith('setup', ['html'], { kind: 'job' });
  const start = (cluster: ModelCluster): string | undefined => {
    cluster.put(
      'job-run',
      { service: 'setup', run_id: 'r1', trigger: 'operator', created_at: '2026-01-01T00:00:00Z' },
      'setup',
      'r1',
    );
    cluster.settle();
    return cluster.tables.jobRuns.get('setup')?.get('r1')?.record.tasks?.[0]?.node_id;
  };
  const later = clusterOf(serviceWith('app', ['html']), job);
  assert.equal(start(later), nodesOf(later, 'app')[0]);
  for (const access of ['html', 'html:ro']) {
    const earlier = clusterOf(job);
    const node = start(earlier);
    apply(earlier, serviceWith('app', [access]));
    assert.deepEqual(nodesOf(earlier, 'app'), [node]);
  }
});

test('the runs of a job return to the files that earlier runs have written, as long as their node has room', () => {
  const cluster = clusterOf(serviceWith('backup', ['cache'], { kind: 'job' }));
  const run = (id: string): string | undefined => {
    cluster.put(
      'job-run',
      { service: 'backup', run_id: id, trigger: 'operator', created_at: '2026-01-01T00:00:00Z' },
      'backup',
      id,
    );
    cluster.settle();
    return cluster.tables.jobRuns.get('backup')?.get(id)?.record.tasks?.[0]?.node_id;
  };
  const home = run('r1') ?? '';
  apply(cluster, serviceWith('web', [], { replicas: 5 }));
  assert.equal(run('r2'), home);
  setNode(cluster, home, { intent: 'cordoned' });
  assert.notEqual(run('r3'), home);
});

test('while a volume record that may name the node is invalid, the other service waits', () => {
  const cluster = clusterOf(serviceWith('app', ['html'], { replicas: 1 }));
  apply(cluster, serviceWith('app', ['html'], { replicas: 0 }));
  const key = cluster.key('volume', 'app', '0');
  const { value = '' } = cluster.store.get(key) ?? {};
  cluster.putText(key, '{}');
  apply(cluster, serviceWith('cron', ['html']));
  assert.deepEqual(nodesOf(cluster, 'cron'), []);
  assert.match(blockedOf(cluster, 'cron').join(), /the node with the data is unknown/);
  cluster.putText(key, value);
  cluster.settle();
  assert.deepEqual(nodesOf(cluster, 'cron'), [cluster.tables.volumes.get('app')?.get('0')?.record.node_id]);
});

/** The record with another image. */
const updated = (service: Service): Service => ({ ...service, run: { ...service.run, image: 'new:1' } });

function drop(cluster: ModelCluster, service: string): void {
  cluster.delete(cluster.key('service', service));
  cluster.settle();
}

test('while the service with the data is scaled to 0 or deleted, all replicas of the others start beside the data', () => {
  for (const access of ['html', 'html:ro'])
    for (const leave of [
      (cluster: ModelCluster) => apply(cluster, serviceWith('app', ['html'], { replicas: 0 })),
      (cluster: ModelCluster) => drop(cluster, 'app'),
    ]) {
      const cluster = clusterOf(serviceWith('app', ['html']));
      const [home = ''] = nodesOf(cluster, 'app');
      const web = serviceWith('web', [access], { replicas: 3 });
      leave(cluster);
      apply(cluster, web);
      assert.deepEqual(nodesOf(cluster, 'web'), [home, home, home]);
      apply(cluster, updated(web));
      assert.deepEqual(nodesOf(cluster, 'web'), [home, home, home]);
    }
});

test('an instance that gets a new volume moves to the data of the volume', () => {
  for (const access of ['html', 'html:ro']) {
    const cluster = clusterOf(serviceWith('app', ['html']), serviceWith('web', []));
    assert.notDeepEqual(nodesOf(cluster, 'web'), nodesOf(cluster, 'app'));
    apply(cluster, serviceWith('web', [access]));
    together(cluster, 'app', 'web');
  }
});

test('an instance that gets a new volume runs until the node with the data has room', () => {
  const resources = { cpu_millicores: 600 };
  const cluster = clusterOf(serviceWith('app', ['html'], { resources }), serviceWith('web', [], { resources }));
  const before = cluster.instances('web');
  apply(cluster, serviceWith('web', ['html'], { resources }));
  assert.deepEqual(cluster.instances('web'), before);
  assert.match(blockedOf(cluster, 'web').join(), /^it waits for node .*, which has its data: .* too little room/);
  apply(cluster, serviceWith('app', ['html']));
  together(cluster, 'app', 'web');
});

test('an instance that only reads now stays with the data that it has written', () => {
  const cluster = clusterOf(serviceWith('app', ['html']), serviceWith('other', []));
  const before = nodesOf(cluster, 'app');
  apply(cluster, serviceWith('app', ['html:ro']));
  assert.deepEqual(nodesOf(cluster, 'app'), before);
  setNode(cluster, before[0] ?? '', { intent: 'draining' });
  cluster.settle();
  assert.deepEqual(nodesOf(cluster, 'app'), before);
});

test('an instance with data continues to run if a new volume has its data elsewhere, and the status says so', () => {
  for (const access of ['html', 'html:ro']) {
    const cluster = clusterOf(serviceWith('app', ['html']), serviceWith('db', ['db-data']));
    const before = cluster.instances('db');
    const [app] = nodesOf(cluster, 'app');
    const [db] = nodesOf(cluster, 'db');
    apply(cluster, serviceWith('db', ['db-data', access]));
    assert.deepEqual(cluster.instances('db'), before);
    assert.deepEqual(blockedOf(cluster, 'db'), [
      `its volumes have data on different nodes: db/0 on ${db}, app/0 on ${app}`,
    ]);
    apply(cluster, serviceWith('db', ['db-data', 'other']));
    assert.deepEqual([nodesOf(cluster, 'db'), blockedOf(cluster, 'db')], [[db], []]);
    apply(cluster, serviceWith('db', ['db-data', 'other'], { replicas: 0 }));
    apply(cluster, serviceWith('db', ['db-data', access]));
    assert.match(blockedOf(cluster, 'db').join(), /data on different nodes/);
    assert.deepEqual(nodesOf(cluster, 'db'), []);
  }
});

for (const access of ['html', 'html:ro']) {
  test(`if a service with data is created again without replicas and with ${access}, it does not start beside an empty volume`, () => {
    const cluster = clusterOf(serviceWith('app', ['html']), serviceWith('db', ['db-data']));
    drop(cluster, 'db');
    for (const replicas of [0, 1]) apply(cluster, serviceWith('db', ['db-data', access], { replicas }));
    assert.deepEqual(nodesOf(cluster, 'db'), []);
    assert.match(blockedOf(cluster, 'db').join(), /data on different nodes/);
  });
}

test('if a reader with old data on another node becomes a writer, it does not start there beside an empty volume', () => {
  const cluster = clusterOf(serviceWith('app', ['html']), serviceWith('db', ['db-data']));
  for (const access of ['html:ro', 'html']) apply(cluster, serviceWith('db', [access]));
  together(cluster, 'app', 'db');
  assert.match(blockedOf(cluster, 'db').join(), /data on different nodes/);
});

for (const access of ['html', 'html:ro']) {
  test(`a reader without data moves to the data of the first writer when it is updated with ${access}`, () => {
    const cluster = clusterOf(serviceWith('app', ['first']), serviceWith('cron', ['html:ro']));
    apply(cluster, serviceWith('app', ['html']));
    assert.notDeepEqual(nodesOf(cluster, 'cron'), nodesOf(cluster, 'app'));
    apply(cluster, updated(serviceWith('cron', [access])));
    together(cluster, 'app', 'cron');
  });
}

test('after an automatic rollback, the first writer starts beside a reader only if the failed revision names the volume too', () => {
  for (const failed of [['html:ro'], []]) {
    const update = { deadline_s: 20, auto_rollback: true };
    const cluster = clusterOf(serviceWith('web', ['html:ro'], { update }));
    cluster.becomesReady = ({ revision, service }) =>
      service !== 'web' || revision === cluster.status('web')?.rollout?.from_revision;
    apply(cluster, updated(serviceWith('web', failed, { update })));
    cluster.pass(31);
    cluster.settle();
    assert.equal(cluster.status('web')?.rollout?.state, 'rolled_back');
    apply(cluster, serviceWith('app', ['html']));
    assert.equal(nodesOf(cluster, 'app')[0] === nodesOf(cluster, 'web')[0], failed.length > 0);
  }
});

/** `wiki` has data and reads `html`, whose first writer starts while that node is cordoned. */
function readerApart(wiki: Service): { cluster: ModelCluster; home: string } {
  const cluster = clusterOf(serviceWith('wiki', ['pages']));
  apply(cluster, wiki);
  const home = together(cluster, 'wiki');
  setNode(cluster, home, { intent: 'cordoned' });
  apply(cluster, serviceWith('site', ['html']));
  assert.notEqual(together(cluster, 'site'), home);
  setNode(cluster, home, { intent: 'active' });
  return { cluster, home };
}

for (const own of ['pages', 'pages:ro']) {
  test(`if the first writer of a volume starts elsewhere, a reader with ${own} runs on, but no new instance starts beside the empty copy`, () => {
    const wiki = serviceWith('wiki', [own, 'html:ro']);
    const { cluster } = readerApart(wiki);
    const before = cluster.instances('wiki');
    apply(cluster, updated(wiki));
    assert.deepEqual(cluster.instances('wiki'), before);
    assert.match(blockedOf(cluster, 'wiki').join(), /data on different nodes/);
    for (const replicas of [0, 1]) apply(cluster, { ...wiki, replicas });
    assert.deepEqual(nodesOf(cluster, 'wiki'), []);
  });
}

for (const isDeleted of [false, true]) {
  test(`if the first writer of a volume starts elsewhere, a ${isDeleted ? 'deleted' : 'running'} reader does not become a second writer`, () => {
    const { cluster } = readerApart(serviceWith('wiki', ['pages', 'html:ro']));
    if (isDeleted) drop(cluster, 'wiki');
    apply(cluster, serviceWith('wiki', ['pages', 'html']));
    assert.match(blockedOf(cluster, 'wiki').join(), /data on different nodes/);
  });
}

test('instances that only read stay with their volumes in an update, although the writer has fewer replicas now, or was a job', () => {
  const web = serviceWith('web', ['html:ro'], { replicas: 3 });
  const cluster = clusterOf(serviceWith('app', ['html'], { replicas: 3 }), web);
  const before = nodesOf(cluster, 'web');
  apply(cluster, serviceWith('app', ['html']));
  apply(cluster, updated(web));
  assert.deepEqual(nodesOf(cluster, 'web'), before);

  const prepared = clusterOf(serviceWith('setup', ['html'], { kind: 'job' }));
  prepared.put(
    'job-run',
    { service: 'setup', run_id: 'r1', trigger: 'operator', created_at: '2026-01-01T00:00:00Z' },
    'setup',
    'r1',
  );
  prepared.settle();
  const home = prepared.tables.jobRuns.get('setup')?.get('r1')?.record.tasks?.[0]?.node_id;
  apply(prepared, web);
  assert.deepEqual(nodesOf(prepared, 'web'), [home, home, home]);
  apply(prepared, updated(web));
  assert.deepEqual(nodesOf(prepared, 'web'), [home, home, home]);
});

test('an invalid volume record of a deleted service delays services that use its volume, and no others', () => {
  const cluster = clusterOf(serviceWith('app', ['html']));
  drop(cluster, 'app');
  const key = cluster.key('volume', 'app', '0');
  cluster.putText(key, (cluster.store.get(key)?.value ?? '').replace('created_at', 'made_at'));
  apply(cluster, serviceWith('cron', ['html']), serviceWith('db', ['db-data']));
  assert.deepEqual([nodesOf(cluster, 'cron').length, nodesOf(cluster, 'db').length], [0, 1]);
  assert.match(blockedOf(cluster, 'cron').join(), /volumes\/app\/0: is invalid, so the node with the data is unknown/);
});

test('two spellings of a path are one directory', () => {
  const cluster = clusterOf(
    serviceWith('app', ['/srv/x']),
    serviceWith('cron', ['/srv/x/']),
    serviceWith('web', ['/srv/./x:ro']),
  );
  together(cluster, 'app', 'cron', 'web');
});

const names = ['app', 'cron', 'web'];
const mountsArb = fc.uniqueArray(fc.constantFrom<string>('x', 'y', 'x:ro', 'y:ro'), {
  selector: (text) => text[0] ?? '',
  maxLength: 2,
});
const changeArb = fc.record({
  service: fc.constantFrom(...names),
  volumes: fc.option(mountsArb),
  replicas: fc.constantFrom<number>(1, 1, 1, 0),
  image: fc.constantFrom<string>('x:1', 'x:2', 'broken:1'),
  node: fc.constantFrom<string>('a', 'b', 'c', 'd'),
  fate: fc.constantFrom<string>('none', 'none', 'die', 'live', 'draining', 'cordoned', 'active'),
});

const change = (service: string, volumes: string[] | null, image = 'x:1') => ({
  service,
  volumes,
  image,
  replicas: 1,
  node: 'a',
  fate: 'none',
});
const examples = [
  [change('web', ['y', 'x:ro']), change('web', null), change('app', ['x']), change('web', ['y', 'x:ro'])],
  [change('web', ['y', 'x:ro']), change('web', []), change('app', ['x']), change('web', ['y', 'x:ro'])],
  [change('web', ['x:ro']), change('web', [], 'broken:1'), change('app', ['x']), change('web', ['x:ro', 'y'])],
];

test('after any changes of volumes, no instance starts on a node that lacks the data of one of them', async () => {
  await fc.assert(
    fc.property(fc.array(changeArb, { minLength: 4, maxLength: 12, size: 'max' }), (changes) => {
      const cluster = clusterOf();
      /** Nodes on which each volume was written. */
      const written = new Map<string, Set<string>>();
      const seen = new Set<string>();
      const check = (): void => {
        for (const { instance_id: id, node_id: node, run } of names.flatMap((name) => cluster.assignments(name))) {
          if (seen.has(id)) continue;
          seen.add(id);
          for (const { read_only: isRead, source } of run?.volumes ?? []) {
            const nodes = written.get(source);
            assert.ok(
              !nodes || nodes.has(node),
              `${id} starts on ${node}, but ${source} is on ${[...(nodes ?? [])].join()}`,
            );
            if (!isRead) written.set(source, new Set([...(nodes ?? []), node]));
          }
        }
      };
      cluster.becomesReady = ({ instance_id: id, service }) =>
        cluster.assignments(service).find((assignment) => assignment.instance_id === id)?.run?.image !== 'broken:1';
      for (const { fate, image, node, replicas, service, volumes } of changes) {
        const isAlive = cluster.tables.liveness.has(node);
        if (fate === 'die' && isAlive) cluster.die(node);
        else if (fate === 'live' && !isAlive) cluster.live(node);
        else if (fate === 'draining' || fate === 'cordoned' || fate === 'active')
          setNode(cluster, node, { intent: fate });
        const { run, ...more } = serviceWith(service, volumes ?? [], {
          replicas,
          update: { deadline_s: 20, auto_rollback: true },
        });
        if (volumes) cluster.put('service', { ...more, run: { ...run, image } });
        else cluster.delete(cluster.key('service', service));
        cluster.settle(200, check);
        cluster.pass(31);
        cluster.settle(200, check);
      }
    }),
    { numRuns: roundsOf(60), examples: examples.map((changes) => [changes]) },
  );
});

const stepArb = fc.record({
  service: fc.constantFrom(...names),
  replicas: fc.integer({ min: 0, max: 2 }),
  image: fc.constantFrom('x:1', 'x:2'),
  node: fc.constantFrom('a', 'b', 'c', 'd'),
  fate: fc.constantFrom('none', 'die', 'live', 'draining', 'cordoned', 'active'),
});

test('after any changes of services and nodes, all that share a volume run on one node', async () => {
  await fc.assert(
    fc.property(fc.array(stepArb, { minLength: 3, maxLength: 12 }), (steps) => {
      const cluster = clusterOf();
      for (const { fate, image, node, replicas, service } of steps) {
        const isAlive = cluster.tables.liveness.has(node);
        if (fate === 'die' && isAlive) cluster.die(node);
        else if (fate === 'live' && !isAlive) cluster.live(node);
        else if (fate === 'draining' || fate === 'cordoned' || fate === 'active')
          setNode(cluster, node, { intent: fate });
        const { run, ...more } = serviceWith(service, [service === 'web' ? 'html:ro' : 'html'], { replicas });
        // One service always has one replica, so that the others have no data of their own.
        const first = serviceWith('backup', ['html']);
        apply(cluster, { ...more, run: { ...run, image } }, first);
        cluster.pass(31);
        cluster.settle();
        const nodes = new Set([...names, 'backup'].flatMap((name) => nodesOf(cluster, name)));
        assert.ok(nodes.size <= 1, `${[...nodes].join()} after ${JSON.stringify(steps)}`);
      }
    }),
    { numRuns: roundsOf(60) },
  );
});
