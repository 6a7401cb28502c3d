import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseSubnet, type Subnet } from '#plan/core/subnet.ts';
import type { ClusterFiles, MachineFacts, ProxmoxFacts } from './facts.ts';
import { type InstallRequest, planInstall } from './install.ts';
import { planIngressNode, planMachine, startablePrograms } from './machine-checks.ts';

const all = ['photoncloud-chainfire', 'photoncloud-controller', 'photoncloud-agent'] as const;
const networks = (...cidrs: string[]): Subnet[] => cidrs.flatMap((cidr) => parseSubnet(cidr) ?? []);
const fresh: MachineFacts = {
  kernel: '6.1.0-28-amd64',
  missingTools: [],
  docker: { version: '26.1.5+dfsg1', info: { liveRestore: true, isInSwarm: false } },
  listeners: [],
  networks: networks('192.168.1.0/24'),
  freeBytes: 2 ** 36,
  isClockSynchronized: true,
  nowMs: Date.UTC(2027, 0, 1),
  configured: [],
  running: [],
  hasRelease: true,
};
const noFiles: ClusterFiles = {
  hasKeys: false,
  hasCa: false,
  hasRecoveryKey: false,
  hasStore: false,
  hasUnfinishedStore: false,
  hasJoined: false,
  hasUsers: false,
};
const allFiles = { hasKeys: true, hasCa: true, hasRecoveryKey: true, hasStore: true, hasJoined: true, hasUsers: true };

function plan(facts: Partial<MachineFacts>, files: Partial<ClusterFiles> = {}, request: Partial<InstallRequest> = {}) {
  const planned = planInstall(
    { ...fresh, ...facts },
    { ...noFiles, ...files },
    { clusterId: 'prod', ip: '192.168.1.2', isIngress: true, ...request },
  );
  return {
    ...planned,
    names: planned.changes.map((change) =>
      'program' in change ? `${change.change} ${change.program.slice(12)}` : change.change,
    ),
    text: planned.troubles.map(({ message, result }) => `${result}: ${message}`).join('\n'),
    find: (name: string) =>
      planned.changes.find(({ change }) => change === name) as Record<string, unknown> | undefined,
  };
}

test('a new machine gets a cluster, and each program starts after those that it needs', () => {
  assert.deepEqual(plan({}, { userWithoutAccess: 'anna' }).names, [
    'create_cluster',
    'create_users',
    'write_settings chainfire',
    'write_settings controller',
    'start_unit chainfire',
    'start_unit controller',
    'join',
    'start_unit agent',
    'give_access',
    'create_recovery_key',
  ]);
});

test('a restore keeps the recovery key, starts all programs again, and replaces no store', () => {
  const request = { backupAt: '2026-01-01T00:00:00Z' };
  const { names, text } = plan({ configured: all, running: all }, { ...allFiles, hasStore: false }, request);
  assert.deepEqual(
    [names, text],
    [['restore_cluster', 'create_users', 'start_unit chainfire', 'start_unit controller', 'start_unit agent'], ''],
  );
  assert.match(plan({ configured: all }, allFiles, request).text, /^fail: this machine has a store/);
  const [member] = plan({ configured: ['photoncloud-etcd'] }, {}, request).troubles;
  assert.match(member?.advice ?? '', /uninstall; mv \/etc\/photoncloud\/etcd\.env /);
});

test('a complete installation needs no change, even if its own programs use their ports', () => {
  const listeners = [2379, 8443, 9102, 80].map((port) => ({ port, owner: 'node' }));
  const { names, text } = plan({ configured: all, running: all, listeners }, allFiles);
  assert.deepEqual([names, text], [[], '']);
});

test('on a node that has joined, only the agent is repaired', () => {
  assert.deepEqual(plan({ configured: ['photoncloud-agent'] }, { hasJoined: true, userWithoutAccess: 'anna' }).names, [
    'start_unit agent',
  ]);
});

test('a cluster whose store is lost is never created again, but an interrupted creation is', () => {
  for (const configured of [all, []]) {
    const lost = plan({ configured }, { ...allFiles, hasStore: false });
    assert.match(lost.text, /^fail: .*store is missing/);
    assert.equal(lost.find('create_cluster'), undefined);
  }
  assert.match(plan({}, { hasStore: true }).text, /^fail: the CA .* is missing/);
  const interrupted = plan(
    { listeners: [{ port: 2379, owner: 'process 7' }] },
    { hasKeys: true, hasCa: true, hasUnfinishedStore: true },
  );
  assert.deepEqual([interrupted.names[0], interrupted.text], ['create_cluster', '']);
});

test('the range of services avoids the networks of the machine, and a named one that overlaps is refused', () => {
  const rangeWith = (...cidrs: string[]): unknown =>
    plan({ networks: networks(...cidrs) }).find('create_cluster')?.['serviceRange'];
  assert.equal(rangeWith('0.0.0.0/1', '128.0.0.0/1'), '10.211.0.0/16');
  assert.equal(rangeWith('10.0.0.0/8'), '172.29.0.0/16');
  assert.equal(rangeWith('10.0.0.0/8', '172.16.0.0/12'), '198.19.0.0/16');
  assert.match(
    plan({}, {}, { serviceRange: '192.168.0.0/16' }).text,
    /^fail: .*overlaps the network 192\.168\.1\.0\/24/,
  );
});

test('an unfit machine is refused, and a doubtful one gets a warning', () => {
  assert.match(plan({ kernel: '5.4.0' }).text, /^fail: Linux 5\.4\.0/);
  assert.match(plan({ missingTools: ['nft'] }).text, /^fail: nft/);
  assert.match(plan({ freeBytes: 2 ** 20 }).text, /^fail: .* 1 MiB free/);
  assert.match(plan({ freeBytes: 2 ** 30 }).text, /^warn: .* 1024 MiB free/);
  assert.match(plan({ isClockSynchronized: false }).text, /^warn: the clock/);
  assert.match(plan({ nowMs: 0, isClockSynchronized: false }).text, /^fail: the clock shows 1970-/);
  assert.equal(plan({ isClockSynchronized: undefined }).text, '');
});

test('an ingress node needs port 443 too', () => {
  const listeners = [{ port: 443, owner: 'nginx.service' }];
  assert.match(plan({ listeners, caddyUnit: { isUnused: true } }).text, /^fail: port 443 is in use by nginx\.service/);
  assert.equal(plan({ listeners }, {}, { isIngress: false }).text, '');
});

test("Caddy's unit is disabled only if it serves its package's example, and the agent does not use it", () => {
  const listeners = [{ port: 80, owner: 'caddy.service' }];
  assert.ok(plan({ listeners, caddyUnit: { isUnused: true } }).find('disable_caddy_unit'));
  const used = plan({ caddyUnit: { isUnused: false } });
  assert.match(used.text, /^fail: port 80 is in use by caddy\.service/);
  assert.equal(used.find('disable_caddy_unit'), undefined);
  const withoutRoutes = (isUnused: boolean, facts: Partial<MachineFacts> = {}) => {
    const { find, text } = plan({ listeners, caddyUnit: { isUnused }, ...facts }, {}, { isIngress: false });
    return text || find('disable_caddy_unit') !== undefined;
  };
  const node = { networkPool: '10.210.0.0/16', servesRoutes: false, caddyMode: 'external' };
  assert.deepEqual([withoutRoutes(true), withoutRoutes(false), withoutRoutes(true, { node })], [true, false, false]);
});

test('live restore joins the settings of Docker, unless the owner or a swarm excludes it', () => {
  const after = (settings: string | undefined, isInSwarm = false): unknown =>
    plan({
      docker: {
        version: '26.1.5',
        info: { liveRestore: false, isInSwarm },
        ...(settings !== undefined && { settings }),
      },
    }).find('live_restore')?.['settings'];
  for (const empty of [undefined, '', ' { } '])
    assert.deepEqual(JSON.parse(String(after(empty))), { 'live-restore': true });
  assert.equal(after('{"a":{"b":"$1"}}'), '{"live-restore": true,"a":{"b":"$1"}}');
  assert.equal(after('{"live-restore": false}'), undefined);
  assert.equal(after('{}', true), undefined);
  assert.match(
    plan({ docker: { version: '26.1.5', settings: '{"a": 1,}' } }).text,
    /^fail: .*daemon\.json is not a JSON object/,
  );
});

test('ufw gets the rules for public ports that it lacks, and another firewall gets none', () => {
  const rules = 'ufw allow 22/tcp\nufw allow 80/tcp\nufw allow from 192.168.1.0/24 to any port 2379';
  assert.deepEqual(plan({ firewall: { name: 'ufw', rules } }).find('open_firewall')?.['rules'], [
    'allow 8443/tcp',
    'allow 443/tcp',
    'allow in on br-+ from 10.210.0.0/16',
  ]);
  const proxmox = plan({ firewall: { name: 'pve-firewall' } });
  assert.match(proxmox.text, /^warn: pve-firewall is active, and keeps its rules/);
  assert.match(
    proxmox.troubles[0]?.advice ?? '',
    /2379, 9102, 20000-29999 only from the cluster's nodes.*; 8443, 80, 443 from everywhere/,
  );
  assert.equal(proxmox.find('open_firewall'), undefined);
});

test('on a host of Proxmox VE, an install names what cuts off its guests, or its own certificate', () => {
  const textWith = (change: Partial<ProxmoxFacts>, facts: Partial<MachineFacts> = {}, isIngress = true): string => {
    const proxmox = {
      isForwarding: true,
      filtersBridges: true,
      rules: '',
      hasFirewall: false,
      settings: '',
      ...change,
    };
    return plan({ proxmox, ...facts }, {}, { isIngress }).text;
  };
  const rules = '-P FORWARD DROP\n-A FORWARD -i docker0 -j ACCEPT\n';
  assert.match(textWith({ rules }), /^warn: the chain FORWARD drops/);
  assert.equal(textWith({ rules, filtersBridges: false }), '');
  assert.equal(textWith({ rules: `${rules}-A DOCKER-USER -i vmbr0 -o vmbr0 -j ACCEPT\n` }), '');
  assert.match(textWith({ isForwarding: false }, { docker: { version: '26.1.5' } }), /^fail: a start of Docker/);

  for (const settings of [
    'acme: domains=pve.example',
    'acmedomain0: pve.example',
    'acmedomain1: a,plugin=standalone',
  ]) {
    assert.match(textWith({ settings }), /^warn: Proxmox VE needs port 80/);
    assert.equal(textWith({ settings }, {}, false), '');
  }
  assert.equal(textWith({ settings: 'acme: account=default\nacmedomain0: pve.example,plugin=dns\n' }), '');
});

test('on an existing node, ufw gets the ports of its routes and the range of its containers', () => {
  const facts = {
    firewall: { name: 'ufw', rules: '' },
    configured: ['photoncloud-agent'],
    caddyVersion: '2.5.2',
  } as const;
  const repair = (servesRoutes: boolean) =>
    plan({ ...facts, node: { networkPool: '172.30.0.0/16', servesRoutes } }, allFiles);
  assert.match(
    String(repair(true).find('open_firewall')?.['rules']),
    /,allow 80\/tcp,allow 443\/tcp,allow in on br-\+ from 172\.30\.0\.0\/16$/,
  );
  assert.match(repair(true).text, /Caddy 2\.5\.2 is outside the tested range/);
  assert.doesNotMatch(String(repair(false).find('open_firewall')?.['rules']), /allow (80|443)\//);
});

test('with the settings of etcd, the embedded store does not start', () => {
  assert.deepEqual(startablePrograms(['photoncloud-chainfire', 'photoncloud-agent']), [
    'photoncloud-chainfire',
    'photoncloud-agent',
  ]);
  assert.deepEqual(startablePrograms(['photoncloud-chainfire', 'photoncloud-etcd']), ['photoncloud-etcd']);
});

test('without Docker, a usable Podman gets its socket, and any other a warning', () => {
  const { docker: _, ...bare } = fresh;
  const after = (podman: Partial<MachineFacts['podman']>): string[] => {
    const facts = {
      ...bare,
      hasRelease: true,
      podman: { version: '4.10.0', hasNetavark: true, isListening: false, ...podman },
    };
    const { changes, troubles } = planMachine(facts, { programs: [], isIngress: false });
    return [...changes.map(({ change }) => change), ...troubles.map(({ message }) => message)];
  };
  assert.deepEqual([after({}), after({ isListening: true })], [['start_podman'], []]);
  assert.match(after({ version: '3.4.4' }).join(), /^Podman 3\.4\.4 is too old/);
  assert.match(after({ hasNetavark: false }).join(), /^Podman does not use netavark/);
});

test('a version of Docker, Podman or Caddy outside the tested range is a warning', () => {
  const docker = (version: string) => ({ docker: { version, info: { liveRestore: true, isInSwarm: false } } });
  const podman = (version: string) => ({ podman: { version, hasNetavark: true, isListening: true } });
  for (const facts of [docker('20.10.24+dfsg1'), docker('28.5.9'), podman('5.8.6'), { caddyVersion: '2.11.4' }])
    assert.equal(plan(facts).text, '');
  assert.equal(plan(docker('29.1.3')).text, 'warn: Docker 29.1.3 is outside the tested range, 20.10 to 28.5');
  assert.match(plan(podman('6.0.0')).text, /^warn: Podman 6.0.0 is outside/);
  assert.match(plan({ caddyVersion: '2.5.2' }).text, /^warn: Caddy 2.5.2 is outside/);
  assert.equal(plan({ caddyVersion: '2.5.2' }, {}, { isIngress: false }).text, '');
});

test('Docker from a snap, or without a common API version, fails a new installation', () => {
  assert.match(plan({ docker: { version: 'unknown', isSnap: true } }).text, /^fail: Docker comes from a snap[^\n]*$/);
  const { names, text } = plan({
    docker: { version: '19.03.15', api: { Version: '19.03.15', ApiVersion: '1.40', MinAPIVersion: '1.12' } },
  });
  assert.match(text, /^fail: Docker 19.03.15 supports the API versions 1.12 to 1.40/);
  assert.ok(!names.includes('start_docker'));
});

test("a node that gets the role ingress needs Caddy, free ports and its owner's consent", () => {
  const node = { networkPool: '10.210.0.0/16', servesRoutes: false };
  const planned = (facts: Partial<MachineFacts>, canInstall = true): string => {
    const { changes, missing, troubles } = planIngressNode(
      { ...fresh, configured: ['photoncloud-agent'], node, ...facts },
      canInstall,
    );
    return [
      ...missing,
      ...troubles.map(({ message, result }) => `${result}: ${message}`),
      ...changes.flatMap(Object.values),
    ].join('; ');
  };
  const listeners = [{ port: 443, owner: 'nginx.service' }];
  assert.equal(planned({}), '');
  assert.equal(planned({ missingTools: ['caddy'] }), 'caddy');
  assert.match(planned({ missingTools: ['caddy'] }, false), /^fail: caddy is not installed/);
  assert.match(planned({ missingTools: ['caddy'], listeners }), /^caddy; fail: port 443 is in use by nginx/);
  assert.equal(planned({ caddyUnit: { isUnused: true } }), 'disable_caddy_unit');
  assert.match(planned({ caddyUnit: { isUnused: false } }), /^fail: port 80 is in use by caddy.service[^;]*$/);
  assert.equal(planned({ caddyUnit: { isUnused: true }, listeners, node: { ...node, caddyMode: 'external' } }), '');
  assert.match(planned({ missingTools: ['caddy'], node: { ...node, caddyMode: 'off' } }), /^fail: caddy.mode is off/);
  assert.equal(
    planned({ firewall: { name: 'ufw', rules: 'ufw allow from 10.210.0.0/16' } }),
    'open_firewall; allow 80/tcp,allow 443/tcp',
  );
  assert.equal(planned({ firewall: { name: 'firewalld' } }), 'warn: firewalld is active');
});

const lxcWith = (map: string, dockerError?: string) => ({
  uidMap: map,
  gidMap: map,
  dockerError,
  firewallError: undefined,
});

test('an LXC container needs the ids of the daemons, in any number of ranges; a node is only warned', () => {
  for (const map of [
    '0 0 4294967295',
    '0 100000 80000',
    '0 100000 1000\n1000 1000 1\n1001 101001 69000\n70001 500000 9999',
  ])
    assert.equal(plan({ lxc: lxcWith(map) }).text, '');
  for (const map of ['0 100000 79999', '0 100000 65536\n66000 166000 100000'])
    assert.match(plan({ lxc: lxcWith(map) }).text, /^fail: /);
  const lxc = { ...lxcWith('0 231072 80000'), gidMap: '         0     331072      65536\n' };
  assert.match(plan({ lxc }).troubles[0]?.advice ?? '', /u 0 231072 80000 and lxc\.idmap = g 0 331072 80000/);
  assert.match(plan({ lxc, configured: all, running: all }, allFiles).text, /^warn: this LXC container lacks/);
});

test('if Docker fails in an LXC container for an unknown cause, the refusal quotes it; the clock is that of the host', () => {
  const error =
    "docker: Error response from daemon: runc create failed: error during container init: a cause: unknown.; Run 'docker run --help'";
  const { text, troubles } = plan({ lxc: lxcWith('0 0 4294967295', error), isClockSynchronized: false });
  assert.match(text, /^fail: Docker can't run a container in this LXC container: a cause\n/);
  assert.match(troubles[0]?.advice ?? '', /check that nesting is on/);
  assert.match(troubles[1]?.advice ?? '', /^run on the host/);
});
