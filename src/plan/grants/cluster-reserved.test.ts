import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Run, Service, ServiceAddress } from '#model/core/generated.ts';
import { volumeAt } from '#model/volumes/slot-volumes.ts';
import { workloadOfService } from './grants.ts';
import { reservedBy } from './reserved.ts';
import { planAddresses } from '#plan/network/names/plan.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { reservedIn } from './cluster-reserved.ts';

const mounting = (name: string, ...sources: string[]): Service =>
  serviceOf(name, {
    run: {
      image: `app@sha256:${'1'.repeat(64)}`,
      volumes: sources.map((source) => ({ source, target: `/to/${source}` })),
    },
  });
const granted = mounting('mon-agent', '/srv', 'scripts');

function clusterOf(...services: Service[]): ModelCluster {
  const cluster = new ModelCluster();
  cluster.addNode('a');
  return put(cluster, ...services);
}

function put(cluster: ModelCluster, ...services: Service[]): ModelCluster {
  for (const service of services) cluster.put('service', service);
  cluster.settle();
  return cluster;
}

function grant(cluster: ModelCluster, service: Service): void {
  const { access, spec = '' } = workloadOfService(service, reservedIn(cluster.tables));
  cluster.put('grant', { service: service.name, access, spec_sha256: spec });
  put(cluster, service);
}

/** The number of its instances, and the access for which it waits. */
const stateOf = (cluster: ModelCluster, service: string): unknown[] => [
  cluster.instances(service).length,
  ...(cluster.status(service)?.blocked ?? []).map(({ details }) => details?.['access']),
];

test('a confined service stops when a grant reserves its volume, and runs again with a grant or without that one', () => {
  const cluster = clusterOf(mounting('writer', 'scripts'), mounting('other', 'other'));
  assert.deepEqual(stateOf(cluster, 'writer'), [1]);
  grant(cluster, granted);
  assert.deepEqual(
    ['mon-agent', 'writer', 'other'].map((name) => stateOf(cluster, name)),
    [[1], [0, ['data:scripts']], [1]],
  );
  grant(cluster, mounting('writer', 'scripts'));
  assert.deepEqual(stateOf(cluster, 'writer'), [1]);
  cluster.delete(cluster.key('grant', 'mon-agent'));
  assert.deepEqual(stateOf(put(cluster, mounting('third', 'scripts')), 'third'), [1]);
});

test('a confined record under the name of a granted service does not get its volume', () => {
  const cluster = clusterOf();
  grant(cluster, granted);
  const before = cluster.assignments('mon-agent');
  put(cluster, mounting('mon-agent', 'scripts'));
  assert.deepEqual([cluster.assignments('mon-agent'), stateOf(cluster, 'mon-agent')], [before, [1, ['data:scripts']]]);
});

test('a grant reserves all volumes of its image, also against a confined record under its name', () => {
  const keeping = ({ run, ...service }: Service): Service => ({
    ...service,
    run: { ...run, image_volumes: 'mon_agent' },
  });
  const cluster = clusterOf();
  grant(cluster, keeping(mounting('mon-agent', '/srv')));
  const before = cluster.assignments('mon-agent');
  put(
    cluster,
    keeping(mounting('mon-agent')),
    keeping(mounting('other')),
    mounting('named', volumeAt('mon_agent', '/data')),
  );
  assert.deepEqual(cluster.assignments('mon-agent'), before);
  assert.deepEqual(
    ['mon-agent', 'other', 'named'].map((name) => stateOf(cluster, name)),
    [1, 0, 0].map((instances) => [instances, ['data:mon_agent.at.*']]),
  );
});

test('a grant for later revisions covers new volumes, but not those that another grant reserves', () => {
  const cluster = clusterOf();
  grant(cluster, granted);
  for (const name of ['free', 'taken']) cluster.grant(name, 'write:/tmp');
  put(cluster, mounting('free', '/tmp', 'new'), mounting('taken', '/tmp', 'scripts'), mounting('beside', 'new'));
  assert.deepEqual(
    ['free', 'taken', 'beside'].map((name) => stateOf(cluster, name)),
    [[1], [0, ['data:scripts']], [1]],
  );
});

test('a grant reserves external volumes, those of previous revisions, and those that lead to it through other grants', () => {
  const previous = [{ access: ['data:old', 'pid'], spec_sha256: '' }];
  const grants = [
    { service: 'far', access: ['data:between', 'data:far'] },
    { service: 'near', access: ['data:between', 'data:own'] },
    { service: 'apart', access: ['data:apart'] },
    { service: 'root', access: ['data:own', 'volume:external'], previous },
  ];
  assert.deepEqual(reservedBy(grants), {
    volumes: ['between', 'external', 'far', 'old', 'own'],
    callers: ['far', 'near', 'root'],
    joined: [],
    names: [],
  });
});

test('in a stack that a granted service could join, a fixed address leads nowhere without a grant', () => {
  const service: Service = { ...mounting('mon-web'), stack: 'mon', fixed_addresses: { mon_default: '192.0.2.8' } };
  const cluster = clusterOf();
  const fixedNow = (): unknown => {
    const records = planAddresses(cluster.snapshot()).flatMap(({ writes }) =>
      writes.map(({ record }) => record as ServiceAddress),
    );
    return records.find((record) => record.service === service.name)?.fixed_addresses;
  };
  grant(cluster, granted);
  put(cluster, service);
  assert.deepEqual([fixedNow(), stateOf(cluster, 'mon-web')], [undefined, [0, ['name:192.0.2.8']]]);
  grant(cluster, service);
  assert.deepEqual(fixedNow(), service.fixed_addresses);
});

test('in a stack that a granted service could join, an alias with a dot leads nowhere without a grant', () => {
  const aliases = ['short', 'updates.example'];
  const [near, far] = ['mon', 'shop'].map((stack) => ({ ...mounting(`${stack}-web`), stack, aliases })) as [
    Service,
    Service,
  ];
  const cluster = clusterOf();
  const aliasesNow = (): unknown[] => {
    const records = planAddresses(cluster.snapshot()).flatMap(({ writes }) =>
      writes.map(({ record }) => record as ServiceAddress),
    );
    return [near, far].map(({ name }) => records.find(({ service }) => service === name)?.aliases);
  };
  grant(cluster, granted);
  put(cluster, near, far);
  assert.deepEqual(
    [aliasesNow(), stateOf(cluster, 'mon-web')],
    [
      [['short'], aliases],
      [0, ['name:updates.example']],
    ],
  );
  grant(cluster, near);
  assert.deepEqual([aliasesNow(), stateOf(cluster, 'mon-web')], [[aliases, aliases], [1]]);
});

test('a grant for later revisions still reserves for the previous ones', () => {
  const previous = [{ access: ['data:old', 'pid'], spec_sha256: '' }];
  assert.deepEqual(
    reservedBy([{ service: 'a', access: ['data:new', 'pid'], later_revisions: true, previous }]).volumes,
    ['old'],
  );
});

test('a service with a granted alias runs nothing else, also without the alias, and its volumes are reserved', () => {
  const cluster = clusterOf();
  const site = { ...mounting('mon-site', 'www'), stack: 'mon', aliases: ['site.example'] };
  grant(cluster, granted);
  grant(cluster, site);
  const before = cluster.assignments('mon-site');
  put(cluster, mounting('mon-site'), mounting('writer', 'www'));
  assert.deepEqual(
    [cluster.assignments('mon-site'), stateOf(cluster, 'mon-site')],
    [before, [1, ['name:site.example']]],
  );
  assert.deepEqual(stateOf(cluster, 'writer'), [0, ['data:www']]);
});

for (const broken of ['mon-frozen', 'other'])
  test(`while the record of ${broken} is unreadable, an address loses an alias that needs a grant, and keeps the others`, () => {
    const cluster = clusterOf({ ...mounting('mon-frozen'), stack: 'mon', aliases: ['short', 'frozen.example'] });
    const aliasesNow = (): unknown => {
      for (const action of planAddresses(cluster.snapshot())) cluster.apply(action);
      return [...cluster.tables.addresses.values()].find(({ record }) => record.service === 'mon-frozen')?.record
        .aliases;
    };
    assert.deepEqual(aliasesNow(), ['short', 'frozen.example']);
    cluster.delete(cluster.key('service', 'mon-frozen'));
    cluster.putText(cluster.key('service', broken), '{}');
    assert.deepEqual(aliasesNow(), ['short', 'frozen.example']);
    grant(cluster, granted);
    assert.deepEqual(aliasesNow(), ['short']);
  });

test('a granted service starts only when the last confined instance on its volume has stopped', () => {
  const cluster = clusterOf(mounting('writer', 'scripts'));
  const { access, spec = '' } = workloadOfService(granted, reservedIn(cluster.tables));
  cluster.put('grant', { service: granted.name, access, spec_sha256: spec });
  cluster.put('service', granted);
  // No agent runs, so the writer does not stop.
  for (let round = 0; round < 5; round++) for (const action of cluster.plan().actions) cluster.apply(action);
  assert.deepEqual(
    [cluster.instances('mon-agent'), cluster.status('mon-agent')?.blocked[0]?.reason],
    [[], 'ungranted_writer'],
  );
  cluster.settle();
  assert.deepEqual([stateOf(cluster, 'mon-agent'), cluster.assignments('writer')], [[1], []]);
});

test('grants for aliases reserve nothing once no service of their stack has access to a machine', () => {
  const named = ['mon-a', 'mon-b'].map((service) => ({ service, access: [`data:${service}`, 'name:a.example'] }));
  assert.deepEqual(reservedBy([...named, { service: 'shop-a', access: ['pid'] }]), {
    volumes: [],
    callers: ['shop-a'],
    joined: [],
    names: [],
  });
});

test('a rollout does not return to a confined revision on a reserved volume, and says how an operator does', () => {
  const update = { auto_rollback: true, deadline_s: 30 };
  const cluster = clusterOf({ ...mounting('mon-agent', 'scripts'), update });
  const { access, spec = '' } = workloadOfService(granted, reservedIn(cluster.tables));
  cluster.put('grant', { service: granted.name, access, spec_sha256: spec });
  put(cluster, { ...granted, update, placement: { roles: ['absent'] } });
  cluster.pass(60);
  put(cluster);
  assert.deepEqual(
    cluster.status('mon-agent')?.blocked.flatMap(({ details }) => details?.['lacks'] ?? []),
    ['revision'],
  );
});

const inPod = (name: string, run: Run = {}): Service =>
  serviceOf(name, { stack: 'pod', run: { ...granted.run, volumes: [], ...run } });
const join = { service: 'pod-main', pid: true };

test('a joiner stops when its target gets a grant, and runs again if both have one for the join', () => {
  const main = inPod('pod-main', { privileged: true });
  const spy = inPod('pod-spy', { join });
  const cluster = clusterOf(inPod('pod-main'), spy);
  assert.deepEqual(stateOf(cluster, 'pod-spy'), [1]);
  grant(cluster, main);
  assert.deepEqual(stateOf(cluster, 'pod-spy'), [0, ['namespaces:pod-main']]);
  for (const service of [spy, main]) grant(cluster, service);
  assert.deepEqual([stateOf(cluster, 'pod-main'), stateOf(cluster, 'pod-spy')], [[1], [1]]);
  assert.deepEqual(stateOf(put(cluster, inPod('pod-far', { join: { ...join, service: 'pod-spy' } })), 'pod-far'), [
    0,
    ['namespaces:pod-spy'],
  ]);
});

test('the target of a granted joiner needs a grant, even if it has one for later revisions', () => {
  for (const access of [[], ['pid']]) {
    const cluster = clusterOf(inPod('pod-main'));
    if (access.length > 0) cluster.grant('pod-main', ...access);
    grant(cluster, inPod('pod-debug', { join, privileged: true }));
    assert.deepEqual(stateOf(cluster, 'pod-main'), [0, ['namespaces:pod-main']]);
  }
});
