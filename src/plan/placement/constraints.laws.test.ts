// Expressions, preferences, affinity and architectures, as the whole planner applies them.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { roundsOf } from '#model/testing/rounds.ts';
import type { Node, Service } from '#model/core/generated.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

function clusterOf(nodes: readonly Partial<Node>[]): ModelCluster {
  const cluster = new ModelCluster();
  for (const [at, node] of nodes.entries()) cluster.addNode(`n${at}`, node);
  return cluster;
}

function run(cluster: ModelCluster, name: string, more: Partial<Service>): void {
  cluster.put('service', serviceOf(name, more));
  cluster.settle();
}

const placesOf = (cluster: ModelCluster, name = 'web'): string[] =>
  cluster
    .instances(name)
    .map(({ node_id: id }) => id)
    .sort();
const idsOf = (cluster: ModelCluster): string[] => cluster.instances('web').map(({ instance_id: id }) => id);
const conditionsOf = (cluster: ModelCluster): string[] =>
  cluster.status('web')?.conditions.map(({ type }) => type) ?? [];

const nodeArb = fc.record(
  {
    arch: fc.constantFrom('amd64', 'arm64'),
    labels: fc.record({ zone: fc.constantFrom('a', 'b') }, { requiredKeys: [] }),
  },
  { requiredKeys: [] },
);
const nodesArb = fc.array(nodeArb, { minLength: 1, maxLength: 5 });

/** An expression, and what it means: undefined is unknown. */
interface Term {
  text: string;
  holds: (node: Partial<Node>) => boolean | undefined;
}

const atomArb = fc.constantFrom<Term[]>(
  { text: 'node.arch == "arm64"', holds: ({ arch }) => (arch === undefined ? undefined : arch === 'arm64') },
  {
    text: 'node.labels.zone != "a"',
    holds: ({ labels }) => (labels?.['zone'] === undefined ? undefined : labels['zone'] !== 'a'),
  },
  { text: 'has(node.labels.zone)', holds: ({ labels }) => labels?.['zone'] !== undefined },
);
const termArb = fc.tuple(atomArb, atomArb, fc.boolean(), fc.boolean()).map(([a, b, isOr, isNegated]): Term => {
  const holds: Term['holds'] = (node) => {
    const both = [a.holds(node), b.holds(node)];
    if (both.includes(isOr)) return isOr !== isNegated;
    return both.includes(undefined) ? undefined : isOr === isNegated;
  };
  return { text: `= ${isNegated ? '!' : ''}(${a.text} ${isOr ? '||' : '&&'} ${b.text})`, holds };
});
const modeArb = fc.constantFrom<Partial<Service>[]>(
  { replicas: 3 },
  { replicas: 2, update: { order: 'stop-first' } },
  { mode: 'global' },
);

test('an instance starts only where an expression is true, and leaves only where it is false', async () => {
  await fc.assert(
    fc.property(nodesArb, termArb, modeArb, (nodes, { holds, text }, mode) => {
      const cluster = clusterOf(nodes);
      const verdictOn = (id: string): boolean | undefined => holds(cluster.node(id) ?? {});
      run(cluster, 'web', mode);
      const before = cluster.instances('web');
      run(cluster, 'web', { ...mode, placement: { constraints: [text] } });
      const hasPlace = nodes.some((node) => holds(node) === true);
      for (const { instance_id: id, node_id: node } of before)
        assert.equal(
          idsOf(cluster).includes(id),
          verdictOn(node) !== false || (!hasPlace && !mode.mode),
          `${id} on ${node}`,
        );
      for (const { instance_id: id, node_id: node } of cluster.instances('web'))
        assert.ok(before.some((instance) => instance.instance_id === id) || verdictOn(node) === true);
      assert.equal(
        conditionsOf(cluster).includes('constraint_failed'),
        placesOf(cluster).some((id) => verdictOn(id) === undefined),
      );
    }),
    { numRuns: roundsOf(100) },
  );
});

test('an update stops no instance whose successor lacks a node because of a failing expression, an affinity or its architecture', () => {
  const changes: Partial<Service>[] = [
    { restart: 1, placement: { constraints: ['= node.labels.zone == "a"'] } },
    { restart: 1, placement: { constraints: ['beside db'] } },
    { run: { image: 'arm:1' } },
  ];
  for (const change of changes) {
    const cluster = clusterOf([{ arch: 'amd64' }]);
    cluster.registry = (image) => ({ digest: `${image}@d`, architectures: image === 'arm:1' ? ['arm64'] : ['amd64'] });
    run(cluster, 'web', { update: { order: 'stop-first' } });
    const before = idsOf(cluster);
    run(cluster, 'web', { update: { order: 'stop-first' }, ...change });
    assert.deepEqual(
      [idsOf(cluster), cluster.status('web')?.blocked[0]?.reason],
      [before, 'no_node'],
      JSON.stringify(change),
    );
  }
});

test('an invalid expression that was written by hand freezes its service, and no other', async () => {
  const texts = [
    '= node.',
    '= node.id.matches("(a+)+$")',
    '= node.roles.all(a, node.roles.all(b, true))',
    '= 1',
    'zone ~ a',
  ];
  await fc.assert(
    fc.property(nodesArb, fc.constantFrom(...texts), fc.boolean(), (nodes, text, isPreferred) => {
      const cluster = clusterOf(nodes);
      run(cluster, 'web', { replicas: 2 });
      const before = idsOf(cluster);
      run(cluster, 'web', {
        replicas: 4,
        placement: isPreferred ? { preferences: [{ constraint: text, weight: 1 }] } : { constraints: [text] },
      });
      run(cluster, 'zeta', {});
      assert.deepEqual(
        [idsOf(cluster), conditionsOf(cluster), placesOf(cluster, 'zeta').length],
        [before, ['invalid_record'], 1],
      );
    }),
    { numRuns: roundsOf(30) },
  );
});

test('preferences choose the nodes with the highest weights, and never leave an instance without a node', async () => {
  const preferencesArb = fc.array(fc.record({ term: termArb, weight: fc.integer({ min: 1, max: 100 }) }), {
    maxLength: 3,
  });
  await fc.assert(
    fc.property(nodesArb, preferencesArb, fc.integer({ min: 1, max: 5 }), (nodes, all, replicas) => {
      const cluster = clusterOf(nodes);
      const preferences = all.map(({ term, weight }) => ({ constraint: term.text, weight }));
      run(cluster, 'web', { replicas, placement: { preferences, max_per_node: 1 } });
      const scores = (of: readonly Partial<Node>[]): number[] =>
        of
          .map((node) => all.reduce((sum, { term, weight }) => sum + (term.holds(node) ? weight : 0), 0))
          .sort((a, b) => b - a);
      assert.deepEqual(scores(placesOf(cluster).map((id) => cluster.node(id) ?? {})), scores(nodes).slice(0, replicas));
    }),
    { numRuns: roundsOf(60) },
  );
});

test('in whatever order services start, each runs beside those that it requires, and apart from those that either refuses', async () => {
  const names = ['a', 'b', 'c'];
  const serviceArb = fc.record({
    replicas: fc.integer({ min: 1, max: 3 }),
    rules: fc.uniqueArray(fc.tuple(fc.constantFrom(...names), fc.boolean()), { selector: ([name]) => name }),
  });
  await fc.assert(
    fc.property(
      fc.integer({ min: 1, max: 4 }),
      fc.array(serviceArb, { minLength: 3, maxLength: 3 }),
      (count, services) => {
        const cluster = clusterOf(Array.from({ length: count }, () => ({ capacity: { cpu_millicores: 4000 } })));
        const all = services.map(({ replicas, rules }, at) => ({
          name: names[at] ?? '',
          replicas,
          rules: rules.filter(([other]) => other !== names[at]),
        }));
        for (const { name, replicas, rules } of all) {
          const constraints = rules.map(([other, isBeside]) => `${isBeside ? '' : 'not '}beside ${other}`);
          cluster.put(
            'service',
            serviceOf(name, { replicas, resources: { cpu_millicores: 100 }, placement: { constraints } }),
          );
        }
        cluster.settle();
        for (const { name, replicas, rules } of all) {
          for (const [other, isBeside] of rules)
            for (const node of placesOf(cluster, name))
              assert.equal(placesOf(cluster, other).includes(node), isBeside, `${name} ${other}`);
          const isRefused = all.some((service) =>
            service.rules.some(([other, isBeside]) => other === name && !isBeside),
          );
          if (rules.length === 0 && !isRefused) assert.equal(placesOf(cluster, name).length, replicas);
        }
      },
    ),
    { numRuns: roundsOf(100) },
  );
});

test('a new affinity moves nothing, the status reports it, and a restart meets it', () => {
  for (const [text, place] of [
    ['beside db', 'n1'],
    ['not beside cache', 'n1'],
  ] as const) {
    const cluster = clusterOf([{}, {}]);
    run(cluster, 'db', { placement: { constraints: ['node.id==n1'] } });
    for (const name of ['web', 'cache']) run(cluster, name, { placement: { constraints: ['node.id==n0'] } });
    run(cluster, 'web', { placement: { constraints: [text] } });
    assert.deepEqual([placesOf(cluster), conditionsOf(cluster)], [['n0'], ['affinity_unmet']]);
    run(cluster, 'web', { restart: 1, placement: { constraints: [text] } });
    assert.deepEqual([placesOf(cluster), conditionsOf(cluster)], [[place], []]);
    run(cluster, 'other', { replicas: 2, placement: { preferences: [{ constraint: text, weight: 1 }] } });
    assert.deepEqual(placesOf(cluster, 'other'), [place, place]);
  }
});

test('a service keeps no other stack from a node, and no service from its data', () => {
  const cluster = clusterOf([{}]);
  const data = { run: { image: 'db:1', volumes: [{ source: 'data', target: '/data' }] } };
  run(cluster, 'evil-app', { stack: 'evil', placement: { constraints: ['not beside db'] } });
  run(cluster, 'web', {});
  run(cluster, 'db', data);
  run(cluster, 'web', { placement: { constraints: ['not beside db'] } });
  const [before] = cluster.instances('db');
  run(cluster, 'db', { ...data, restart: 1 });
  assert.deepEqual(placesOf(cluster, 'db'), ['n0']);
  assert.notEqual(cluster.instances('db')[0]?.revision, before?.revision);
});

test('a service with an invalid expression still keeps others from its nodes', () => {
  const cluster = clusterOf([{}]);
  run(cluster, 'web', { placement: { constraints: ['not beside db'] } });
  run(cluster, 'web', { placement: { constraints: ['not beside db', '= node.'] } });
  run(cluster, 'db', {});
  assert.deepEqual(placesOf(cluster, 'db'), []);
});

test('an image starts on all nodes that may run it, and on none that is known to lack its architecture', async () => {
  const imageArb = fc.constantFrom('app:1', `app@sha256:${'a'.repeat(64)}`);
  const knownArb = fc.option(fc.subarray(['amd64', 'arm64', '386', 's390x'], { minLength: 1 }), { nil: undefined });
  const kindArb = fc.constantFrom<Partial<Service>[]>(
    { replicas: 5 },
    { mode: 'global' },
    { kind: 'job', job: { parallelism: 5 } },
  );
  await fc.assert(
    fc.property(nodesArb, imageArb, knownArb, kindArb, (nodes, image, architectures, kind) => {
      const cluster = clusterOf(nodes);
      cluster.registry = () => ({ digest: 'app@sha256:one', ...(architectures && { architectures }) });
      cluster.endsWith = () => undefined;
      run(cluster, 'web', { ...kind, run: { image } });
      if (kind.job)
        cluster.put(
          'job-run',
          { service: 'web', run_id: 'r', trigger: 'operator', created_at: '2026-01-01T00:00:00Z' },
          'web',
          'r',
        );
      cluster.settle();
      const runs = ({ arch }: Partial<Node>): boolean =>
        !arch || !architectures || architectures.includes(arch) || (arch === 'amd64' && architectures.includes('386'));
      assert.deepEqual(
        [...new Set(placesOf(cluster))],
        nodes.flatMap((node, at) => (runs(node) ? `n${at}` : [])),
      );
      if (kind.mode) assert.equal(cluster.status('web')?.desired, placesOf(cluster).length);
    }),
    { numRuns: roundsOf(80) },
  );
});

test('if a node reports another architecture after the placement, only an instance that does not work leaves', () => {
  for (const mode of [{ replicas: 2 }, { mode: 'global' }] as const)
    for (const works of [true, false]) {
      const cluster = clusterOf([{ arch: 'amd64' }, {}]);
      cluster.registry = () => ({ digest: 'app@d', architectures: ['amd64'] });
      cluster.becomesReady = ({ node_id: id }) => works || id === 'n0';
      run(cluster, 'web', mode);
      cluster.put('node', { ...(cluster.node('n1') as Node), arch: 'arm64' });
      cluster.settle();
      assert.equal(placesOf(cluster).includes('n1'), works);
    }
});
