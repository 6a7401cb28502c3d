// Ends an agent right after an action, for each kind of action. The next agent must reach the desired state without
// duplicates or orphans. e2e/scenarios/faults/steps.real.test.ts tests the same with real parts, as far as possible.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLog } from '#platform/silent-log.ts';
import type { Log } from '#platform/ports.ts';
import { keyOf } from '#model/core/keys.ts';
import type { NodeActionKind } from '#plan/core/node/snapshot.ts';
import type { AgentConfig } from '#agent/config/config.ts';
import type { Life } from './testing/simulated/gate.ts';
import { type Bed, cluster, configOf, joined, perService, withBed } from './testing/testbed.ts';

interface Step {
  config?: Partial<AgentConfig>;
  /** Runs before the first agent starts. */
  prepare?: (bed: Bed) => void;
  /** Prepares the initial state. */
  before?: (bed: Bed) => Promise<void>;
  /** Causes the action. */
  provoke: (bed: Bed) => Promise<void>;
  /** Waits for the desired state. */
  after: (bed: Bed) => Promise<void>;
}

const files = (bed: Bed, directory: string): string[] =>
  bed.host.files.list(`/data/node-1/${directory}`).filter((name) => name !== 'README');
const sidecars = (bed: Bed): string[] =>
  bed.host.processes
    .all()
    .map(({ name }) => name)
    .filter((name) => name.startsWith('mesh-agent'));

async function up(bed: Bed): Promise<void> {
  await bed.untilState('web-0', 'ready');
  assert.deepEqual(bed.units(), ['web-0 running']);
  assert.equal(bed.host.gate.counts.get('engine.create'), 1, 'created once');
  assert.deepEqual(files(bed, 'mtls-agent.d'), ['web.toml']);
  assert.deepEqual(sidecars(bed), ['mesh-agent']);
}

/** Like the controller after an instance is gone. */
async function forget(bed: Bed): Promise<void> {
  await bed.delete(keyOf(cluster, 'assignment', 'node-1', 'web', 'web-0'), keyOf(cluster, 'instance', 'web', 'web-0'));
}

async function nothingLeft(bed: Bed): Promise<void> {
  await bed.untilState('web-0', 'gone');
  await forget(bed);
  await bed.clock.until(
    () => files(bed, 'mtls-agent.d').length + files(bed, 'mesh/certs').length === 0,
    60_000,
    'the mesh files to go',
  );
  const docker = bed.host.ports({ clusterId: cluster, nodeId: 'node-1', dataDir: '/x' }).engines.docker;
  await bed.clock.until(async () => (await docker.networks.list()).length === 0, 60_000, 'the bridge to go');
  assert.deepEqual(bed.units(), []);
}

const comesUp: Step = { provoke: async (bed) => void (await bed.assign('web-0')), after: up };
const running = async (bed: Bed): Promise<void> => {
  await bed.assign('web-0');
  await up(bed);
};
const drains: Step = { before: running, provoke: (bed) => bed.desire('web-0', 'draining'), after: nothingLeft };
const route = {
  id: 'a',
  host: 'a.example',
  path: '/',
  service: 'web',
  upstream_addr: '127.0.0.11:20005',
  created_revision: 1,
};
const external: Partial<AgentConfig> = {
  caddy: { mode: 'external', command: [], user: 'caddy', admin: 'http://x', listen: [':80'] },
};

async function served(bed: Bed): Promise<void> {
  await bed.clock.until(async () => (await bed.node()).ingress_revision === 1, 60_000, 'the table to be applied');
  assert.match(JSON.stringify(bed.host.caddy.config()), /photoncloud-a"/);
}
const routed = (bed: Bed): Promise<void> => bed.table([route]);
const unrouted = (bed: Bed): Promise<void> => bed.delete(keyOf(cluster, 'ingress', 'node-1'));
const notServed = async (bed: Bed): Promise<void> => {
  await bed.clock.until(async () => (await bed.node()).ingress_revision === undefined, 60_000, 'the report');
};

const secured: Step = {
  provoke: (bed) => {
    const https = { hosts: [{ host: route.host, tls: 'internal' }], peers: [] };
    const secrets = [{ scope: '_', name: 'users', version: '1'.repeat(16) }];
    return bed.put(keyOf(cluster, 'ingress', 'node-1'), {
      revision: 1,
      listen: [':443'],
      routes: [route],
      https,
      secrets,
    });
  },
  after: async (bed) => {
    await served(bed);
    await bed.clock.until(() => files(bed, 'secrets').length === 2, 60_000, 'both to be saved for a boot');
    assert.match(JSON.stringify(bed.host.caddy.config()), /BEGIN CERTIFICATE/);
    assert.equal(bed.host.caddy.writes, 1);
  },
};

/** Gives the app a version of a file for which it needs a signal. */
async function giveToken(bed: Bed, digit: string): Promise<void> {
  const version = digit.repeat(16);
  bed.authority.secrets.push({ name: 'token', version, value: Buffer.from(digit) });
  const run = { image: 'example/app:1', secrets: [{ name: 'token', version, on_change: 'signal' as const }] };
  const key = keyOf(cluster, 'assignment', 'node-1', 'web', 'web-0');
  const assignment = await bed.read<object>(key);
  await (assignment ? bed.put(key, { ...assignment, run }) : bed.assign('web-0', { run }));
  await bed.clock.until(
    async () => (await bed.instance('web-0'))?.secret_versions?.join() === version,
    60_000,
    'the version',
  );
}
const hasToken = (bed: Bed): Promise<void> => giveToken(bed, '1').then(() => up(bed));
const getsToken: Step = {
  before: hasToken,
  provoke: (bed) => giveToken(bed, '2'),
  after: async (bed) => {
    await bed.clock.advance(60_000);
    await up(bed);
    assert.deepEqual(bed.host.signals, ['web-0 SIGHUP']);
  },
};

const commanded: Partial<AgentConfig> = { floating: { command: ['move'] } };
const withPeer = (bed: Bed, peer: string): Promise<void> => {
  const floating = { address: 'shop.example', ip: '10.0.0.1', peers: [peer] };
  return bed.put(keyOf(cluster, 'ingress', 'node-1'), { revision: 1, listen: [], routes: [], floating });
};
const keepalivedRuns = (bed: Bed): Promise<unknown> =>
  bed.clock.until(() => bed.host.processes.running('keepalived') !== undefined, 60_000, 'keepalived to run');
const floats = (bed: Bed): Promise<void> =>
  withPeer(bed, '10.0.0.2').then(async () => void (await keepalivedRuns(bed)));
async function startedOnce(bed: Bed): Promise<void> {
  await bed.clock.advance(60_000);
  await keepalivedRuns(bed);
  assert.equal(bed.host.starts.filter(({ instance }) => instance === 'keepalived').length, 1);
}

/** The type requires every kind, so that no new one is forgotten. */
const steps: Record<NodeActionKind, Step> = {
  ensure_network: comesUp,
  write_packet_filter: comesUp,
  remove_packet_filter: {
    config: joined,
    before: async (bed) => {
      await bed.join();
      await bed.clock.until(() => bed.host.firewall.tables.size === 1, 60_000, 'the table');
    },
    // Like `photoncloud-ctl node leave`.
    provoke: async (bed) => {
      const [fingerprint = ''] = files(bed, 'identity').filter((name) => /^[0-9a-f]{64}$/.test(name));
      await bed.put(keyOf(cluster, 'revoked-certificate', fingerprint), {
        fingerprint_sha256: fingerprint,
        subject: `spiffe://photoncloud/${cluster}/node/node-1`,
        node_id: 'node-1',
        reason: 'the node was deleted',
        reissue: false,
        revoked_at: '2026-01-01T00:00:00Z',
        until: '2030-01-01T00:00:00Z',
      });
      await bed.delete(keyOf(cluster, 'node', 'node-1'));
    },
    after: async (bed) => {
      await bed.clock.until(() => bed.host.firewall.tables.size === 0, 60_000, 'the table to go');
      assert.deepEqual([...bed.host.firewall.local], []);
    },
  },
  allow_local_calls: {
    provoke: async (bed) => {
      bed.host.firewall.forwarding = 'closed';
      await bed.assign('web-0');
    },
    after: async (bed) => {
      await up(bed);
      assert.equal(bed.host.firewall.forwarding, 'open');
    },
  },
  restore_docker_chains: {
    provoke: async (bed) => {
      bed.host.firewall.isDockerFlushed = true;
      await bed.assign('web-0');
    },
    after: async (bed) => {
      await up(bed);
      assert.equal(bed.host.firewall.isDockerFlushed, false);
    },
  },
  write_hosts: {
    config: { mesh: { ...configOf('x').mesh, hosts_file: true } },
    provoke: (bed) =>
      bed.put(keyOf(cluster, 'service-address', '10.211.0.9'), { address: '10.211.0.9', service: 'db' }),
    after: async (bed) => {
      const { firewall } = bed.host;
      await bed.clock.until(() => firewall.hosts.includes('10.211.0.9 db.mesh db.demo.mesh'), 60_000, 'the name');
      assert.match(firewall.hosts, /^127\.0\.0\.1 localhost\n/);
    },
  },
  write_resolv_conf: comesUp,
  try_unit: {
    prepare: (bed) => {
      const inUse = [{ id: 'postgres.1', path: '/data', isStandby: false, isInMemory: false }];
      bed.findDatabases = async () => ({ inUse, older: [], listens: true, isServing: true });
    },
    provoke: async (bed) => {
      await bed.assign('web-0', { run: { image: 'example/app:1', ipv6: true }, databases: [{ id: 'postgres.1' }] });
    },
    after: up,
  },
  trust_roots: {
    config: joined,
    before: (bed) => bed.join(),
    provoke: async (bed) => {
      bed.authority.next(bed.clock.now());
      await bed.authorities();
    },
    after: async (bed) => {
      const ids = bed.authority.generations.map(({ root }) => root.caId).sort();
      await bed.clock.until(
        async () => (await bed.node()).trusted_cas?.join() === ids.join(),
        60_000,
        'both roots to be trusted',
      );
    },
  },
  renew_identity: {
    config: joined,
    before: (bed) => bed.join(),
    provoke: async (bed) => bed.clock.jumpWall(70 * 86_400_000),
    after: async (bed) => {
      // The previous certificate stays, as the clock may be wrong.
      assert.equal(files(bed, 'identity').filter((name) => !name.startsWith('bundle.pem')).length, 2);
      assert.deepEqual((await bed.node()).conditions ?? [], []);
    },
  },
  issue_certificate: comesUp,
  ensure_image: comesUp,
  fetch_secrets: getsToken,
  write_secrets: getsToken,
  signal_unit: getsToken,
  remove_secrets: {
    ...drains,
    before: hasToken,
    after: async (bed) => {
      await nothingLeft(bed);
      assert.deepEqual(
        bed.host.files.all().filter((path) => /secrets|^.run/.test(path)),
        [],
      );
    },
  },
  create_unit: comesUp,
  write_mesh_config: comesUp,
  start_unit: comesUp,
  pre_stop: {
    before: async (bed) => {
      await bed.assign('web-0', { pre_stop: { path: '/bye' } });
      await bed.untilState('web-0', 'ready');
    },
    provoke: (bed) => bed.desire('web-0', 'draining'),
    after: async (bed) => {
      await bed.untilState('web-0', 'gone');
      assert.ok(bed.host.called.includes('web-0 /bye'));
    },
  },
  stop_unit: drains,
  remove_unit: drains,
  remove_image: {
    before: async (bed) => {
      await bed.assign('web-0', { run: { driver: 'docker', image: 'example/old:1' } });
      await bed.untilState('web-0', 'ready');
      await bed.desire('web-0', 'draining');
      await nothingLeft(bed);
    },
    provoke: async (bed) => {
      bed.clock.skip(8 * 86_400_000);
      await bed.clock.advance(300_000);
    },
    after: (bed) => {
      assert.deepEqual([...bed.host.docker.images], ['example/app:1']);
      return Promise.resolve();
    },
  },
  remove_mesh_config: drains,
  remove_network: drains,
  start_sidecar: {
    before: running,
    provoke: async (bed) => bed.host.processes.crash('mesh-agent', 137),
    after: async (bed) => {
      await bed.clock.until(
        () => bed.host.processes.running('mesh-agent') !== undefined,
        60_000,
        'the sidecar to be back',
      );
      await up(bed);
    },
  },
  stop_sidecar: {
    config: perService,
    before: async (bed) => {
      await bed.assign('web-0');
      await bed.untilState('web-0', 'ready');
      assert.deepEqual(sidecars(bed), ['mesh-agent-web']);
    },
    provoke: async (bed) => {
      await bed.desire('web-0', 'draining');
      await bed.untilState('web-0', 'gone');
      await forget(bed);
    },
    after: (bed) => bed.clock.until(() => sidecars(bed).length === 0, 60_000, 'the sidecar to go'),
  },
  reload_sidecar: {
    before: running,
    // The sidecar has missed the reload and serves its previous configuration.
    provoke: async (bed) => {
      bed.host.deaf = { misses: 1, serves: new Map() };
      await bed.assign('web-1', { slot: 1 });
    },
    after: async (bed) => {
      await bed.untilState('web-1', 'ready');
      const serves = () => bed.host.deaf?.serves.get('mesh-agent')?.map(({ service }) => service);
      await bed.clock.until(() => serves()?.join() === 'web', 60_000, 'the sidecar to serve what is on disk');
      assert.deepEqual(bed.units(), ['web-0 running', 'web-1 running']);
    },
  },
  prune_certificates: {
    before: running,
    // The certificate is due for renewal.
    provoke: async (bed) => bed.clock.jumpWall(70 * 86_400_000),
    after: async (bed) => {
      await bed.clock.until(
        () => files(bed, 'mesh/certs/web').length === 1,
        120_000,
        'the removal of the previous one',
      );
      const [current = ''] = files(bed, 'mesh/certs/web');
      assert.match(bed.host.files.read('/data/node-1/mtls-agent.d/web.toml') ?? '', new RegExp(current));
      await up(bed);
    },
  },
  start_keepalived: { config: commanded, provoke: floats, after: startedOnce },
  reload_keepalived: {
    config: commanded,
    before: floats,
    provoke: (bed) => withPeer(bed, '10.0.0.3'),
    after: startedOnce,
  },
  stop_keepalived: {
    config: commanded,
    before: floats,
    provoke: unrouted,
    after: async (bed) => {
      await bed.clock.until(async () => (await bed.node()).floating === undefined, 60_000, 'the report');
      assert.equal(bed.host.processes.running('keepalived'), undefined);
    },
  },
  start_caddy: { provoke: routed, after: served },
  fetch_route_secret: secured,
  issue_route_certificate: secured,
  put_routes: { provoke: routed, after: served },
  stop_caddy: {
    before: async (bed) => {
      await routed(bed);
      await served(bed);
    },
    provoke: unrouted,
    after: async (bed) => {
      await bed.clock.until(() => bed.host.processes.running('caddy') === undefined, 60_000, 'Caddy to end');
      await notServed(bed);
    },
  },
  remove_routes: {
    config: external,
    before: async (bed) => {
      bed.host.caddy.process = undefined;
      await routed(bed);
      await served(bed);
    },
    provoke: unrouted,
    after: async (bed) => {
      await notServed(bed);
      assert.doesNotMatch(JSON.stringify(bed.host.caddy.config()), /photoncloud/);
    },
  },
};

for (const [kind, step] of Object.entries(steps) as [NodeActionKind, Step][]) {
  test(`if the agent dies right after ${kind}, the next agent reaches the desired state`, () =>
    withBed(async (bed) => {
      await bed.cluster('node-1');
      let armed = false;
      let kills = 0;
      const begin = (): void => void bed.run('node-1', step.config, mortal);
      // Restarts the agent once after a second, like systemd.
      const mortal = (life: Life): Log => ({
        ...silentLog,
        debug: (fields, message) => {
          if (!armed || message !== 'done' || (fields as { kind?: string }).kind !== kind) return;
          armed = false;
          kills++;
          life.end();
          bed.clock.after(1000, begin);
        },
        child: () => mortal(life),
      });
      armed = step.before === undefined;
      step.prepare?.(bed);
      begin();
      await step.before?.(bed);
      armed = true;
      await step.provoke(bed);
      await bed.clock.until(() => kills === 1, 180_000, `${kind} to be done`);
      await step.after(bed);
      // A node in its desired state does not change.
      await bed.clock.advance(60_000);
      assert.equal(bed.runs.at(-1)?.ended(), undefined);
      assert.equal(bed.runs.length, 2);
    }));
}
