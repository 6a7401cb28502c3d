// Tests the routes of an ingress node with a simulated Caddy.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { assignmentOf, type Bed, cluster, withBed } from '#agent/testing/testbed.ts';

const route = (id: string, host: string, path = '/') => ({
  id,
  host,
  path,
  service: 'web',
  upstream_addr: '127.0.0.11:20005',
  created_revision: 1,
});

async function applied(bed: Bed, revision: number): Promise<void> {
  await bed.clock.until(
    async () => (await bed.node()).ingress_revision === revision,
    60_000,
    `table ${revision} to be applied`,
  );
}

function server(bed: Bed): { routes: { '@id': string }[] } | undefined {
  const config = bed.host.caddy.config() as
    | { apps?: { http?: { servers?: { photoncloud?: { routes: { '@id': string }[] } } } } }
    | undefined;
  return config?.apps?.http?.servers?.photoncloud;
}

test('all routes are one write with the catch-all last, and the agent reports the applied table', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    await bed.table([route('a', 'a.example'), route('b', 'b.example', '/v1')]);
    await applied(bed, 1);
    assert.deepEqual(
      server(bed)?.routes.map((route) => route['@id']),
      ['photoncloud-a', 'photoncloud-b', 'photoncloud-catch-all'],
    );
    assert.equal(bed.host.caddy.writes, 1);
    await bed.clock.advance(120_000);
    assert.equal(bed.host.caddy.writes, 1, 'nothing is written that did not change');
    await bed.table([route('a', 'a.example')], 2);
    await applied(bed, 2);
    assert.equal(bed.host.caddy.writes, 2);
  }));

test('after a restart of Caddy, the agent writes all routes again', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    await bed.table([route('a', 'a.example')]);
    await applied(bed, 1);
    bed.host.processes.crash('caddy', 1);
    await bed.clock.until(
      () => server(bed)?.routes.length === 2 && bed.host.caddy.writes === 2,
      30_000,
      'the routes to be back',
    );
    bed.host.caddy.restartEmpty();
    await bed.clock.until(() => server(bed)?.routes.length === 2, 60_000, 'the routes to be back');
  }));

test('a deleted catch-all is restored, and configuration of other owners is not changed', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run('node-1', { caddy: { mode: 'external', command: [], user: 'caddy', admin: 'http://x', listen: [':80'] } });
    bed.host.caddy.process = undefined;
    const other = bed.host.ports({ clusterId: cluster, nodeId: 'x', dataDir: '/x' }).caddy;
    await other.put('apps/http/servers/theirs', { listen: [':8080'] });
    await bed.table([route('a', 'a.example')]);
    await applied(bed, 1);
    await other.put('apps/http/servers/photoncloud/routes', server(bed)?.routes.slice(0, 1));
    await bed.clock.until(() => server(bed)?.routes.length === 2, 60_000, 'the catch-all to be back');
    assert.match(JSON.stringify(bed.host.caddy.config()), /"theirs":\{"listen":\[":8080"\]\}/);
    await bed.delete(keyOf(cluster, 'ingress', 'node-1'));
    await bed.clock.until(() => server(bed) === undefined, 60_000, 'our routes to go');
    assert.match(JSON.stringify(bed.host.caddy.config()), /theirs/);
    await bed.clock.until(async () => (await bed.node()).ingress_revision === undefined, 60_000, 'the report');
  }));

test('if the store is unreachable, a crashed Caddy is restarted with the saved routes', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const first = bed.run();
    await bed.table([route('a', 'a.example')]);
    await applied(bed, 1);
    first.life.end();
    const second = bed.run();
    second.client.setPartition('refused');
    bed.host.processes.crash('caddy', 1);
    await bed.clock.until(
      () => bed.host.processes.running('caddy') !== undefined && server(bed)?.routes.length === 2,
      60_000,
      'the routes to be back',
    );
  }));

test('a managed Caddy stops when the node has no routes left, but not when the agent gets SIGTERM', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const first = bed.run();
    await bed.table([route('a', 'a.example')]);
    await applied(bed, 1);
    const stopped = first.agent.stop(1000);
    await bed.clock.advance(5000);
    await stopped;
    assert.ok(bed.host.processes.running('caddy'));
    assert.ok(await bed.liveness(), 'its lease stays');
    first.life.end();
    bed.run();
    await bed.delete(keyOf(cluster, 'ingress', 'node-1'));
    await bed.clock.until(() => bed.host.processes.running('caddy') === undefined, 60_000, 'Caddy to end');
  }));

test('an unreachable Caddy is a condition, and the route table is not reported as applied', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.host.caddy.up = false;
    bed.run();
    await bed.table([route('a', 'a.example')]);
    await bed.clock.until(
      async () => (await bed.node()).conditions?.some((condition) => condition.type === 'caddy_unreachable') === true,
      60_000,
      'the condition',
    );
    assert.equal((await bed.node()).ingress_revision, undefined);
    bed.host.caddy.up = true;
    await applied(bed, 1);
    await bed.clock.until(async () => (await bed.node()).conditions === undefined, 60_000, 'the condition to pass');
  }));

test("without a saved route table, an agent keeps Caddy's routes while the table in the store is invalid", () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const external = {
      caddy: { mode: 'external' as const, command: [], user: 'caddy', admin: 'http://x', listen: [':80'] },
    };
    bed.host.caddy.process = undefined;
    const first = bed.run('node-1', external);
    await bed.table([route('a', 'a.example')]);
    await applied(bed, 1);
    first.life.end();
    const key = keyOf(cluster, 'ingress', 'node-1');
    await bed.hand.transact([], [{ type: 'put', key, value: 'not JSON' }]);
    bed.host.files.remove('/data/node-1/state/desired.json');
    bed.run('node-1', external);
    await bed.clock.until(
      async () => (await bed.node()).conditions?.some((condition) => condition.key === key) === true,
      60_000,
      'the condition',
    );
    await bed.clock.advance(60_000);
    assert.equal(server(bed)?.routes.length, 2);
    await bed.delete(key);
    await bed.clock.until(() => server(bed) === undefined, 60_000, 'the routes to go with the table');
  }));

test('a route moves to another port once the sidecar serves it, or after a time limit; a deleted route does not wait', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    const to = (port: number) => ({ ...route('a', 'a.example'), upstream_addr: `127.0.0.11:${port}` });
    const leadsTo = (port: number) => JSON.stringify(bed.host.caddy.config()).includes(`127.0.0.11:${port}`);
    const lead = async (revision: number, ...ports: number[]): Promise<void> => {
      // The agent may see the ingress record before the sidecar's ports.
      await bed.table([to(ports.at(-1) ?? 0)], revision);
      const { app: _app, run: _run, ...rest } = assignmentOf('ingress-n', { service: 'ingress', managed: false });
      const upstreams = ports.map((bind) => ({ service: `s-${bind}`, bind }));
      await bed.put(keyOf(cluster, 'assignment', 'node-1', 'ingress', 'ingress-n'), {
        ...rest,
        mesh: { mode: 'agent', upstreams },
      });
    };
    await lead(1, 20_005);
    await applied(bed, 1);
    bed.host.deaf = { misses: 1, serves: new Map() };
    await lead(2, 20_005, 20_009);
    await bed.clock.until(() => leadsTo(20_009), 9_000, 'the route to move');
    assert.ok(bed.host.deaf.serves.has('mesh-agent'), 'the sidecar serves it first');
    bed.host.deaf.misses = 1_000;
    await lead(3, 20_005, 20_009, 20_013);
    await bed.clock.advance(9_000);
    assert.ok(leadsTo(20_009));
    await bed.clock.until(() => leadsTo(20_013), 3_000, 'the route to move after the time limit');
    await bed.table([], 4);
    await bed.clock.until(() => !leadsTo(20_013), 1_000, 'the route to go');
  }));
