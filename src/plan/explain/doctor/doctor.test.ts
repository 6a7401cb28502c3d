// A machine and a cluster without problems, and each problem that they can have.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { IssuedCertificate, Node } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { explain } from '#model/explain/reasons.ts';
import { diagnose, topics } from './doctor.ts';
import type { AgentFacts, DirectoryFacts, DoctorFacts, FileFacts, HolderFacts, OwnCertificate } from './facts.ts';
import type { Finding, Known } from '#plan/core/finding.ts';

const packets = {
  hasBridge: true,
  pool: '10.210.0.0/16',
  app: { byRoot: true, byUser: false, byService: false },
  names: { resolves: true, calls: true },
  outside: { hosts: ['10.0.0.1:2379'], isReached: true },
};

const nowMs = Date.UTC(2026, 11, 1);
const dayMs = 86_400_000;
const fingerprint = (digit: string): string => digit.repeat(64);
const at = (days: number): string => timestamp(nowMs + days * dayMs);
const denied = { unknown: "this user can't read it", next: 'run it as root' };

type Change = (facts: Facts) => void;
/** The facts, in a form that a test can change. */
interface Facts extends DoctorFacts {
  agent: { value: Writable<AgentFacts> };
  authorities: { value: Writable<DirectoryFacts> };
}
type Writable<T> = { -readonly [K in keyof T]: T[K] };

function own(digit: string, change: Partial<OwnCertificate> = {}): { value: OwnCertificate } {
  const times = { notBefore: nowMs - 10 * dayMs, notAfter: nowMs + 80 * dayMs };
  return {
    value: {
      files: { cert: `/var/${digit}/cert.pem`, key: `/var/${digit}/key.pem` },
      fingerprint: fingerprint(digit),
      ...times,
      caId: 'issuing',
      keyFits: true,
      refusal: undefined,
      ...change,
    },
  };
}

function issued(
  service: string,
  nodeId: string,
  digit: string,
  change: Partial<IssuedCertificate> = {},
): IssuedCertificate {
  return {
    subject: `spiffe://photoncloud/demo/service/${service}`,
    node_id: nodeId,
    ca_id: 'issuing',
    serial: '4a',
    not_before: at(-10),
    expires_at: at(80),
    fingerprint_sha256: fingerprint(digit),
    ...change,
  };
}

function bound(nodeId: string, digit: string) {
  const times = { expires_at: at(80), last_rotated_at: at(-10) };
  return {
    subject: `spiffe://photoncloud/demo/node/${nodeId}`,
    ca_id: 'issuing',
    ...times,
    fingerprint_sha256: fingerprint(digit),
  };
}

function well(): Facts {
  const node = (id: string): Node => ({ node_id: id, ip: '10.0.0.1', last_heartbeat: timestamp(nowMs - 12_000) });
  const file = (path: string, directory: boolean): FileFacts => ({
    path,
    directory,
    mode: directory ? 0o700 : 0o600,
    uid: 0,
  });
  const ca = { not_after: at(3000), since: at(-10), fingerprint_sha256: fingerprint('f') };
  return {
    nowMs,
    agent: {
      value: {
        nodeId: 'node-1',
        uid: 0,
        secrets: { value: [file('/var/identity', true), file('/var/identity/key.pem', false)] },
        holders: [
          { kind: 'node', name: 'node-1', certificate: own('a') },
          { kind: 'service', name: 'web', certificate: own('b') },
        ],
        roots: { value: ['root'] },
        machine: {
          volatile: { value: false },
          migrates: { value: true },
          dockerd: { value: { version: '28.1.0', runc: '1.3.3', liveRestore: true, missingLimits: [] } },
          isolation: { value: 'on' },
          trial: { value: packets },
          unit: { value: { name: 'photoncloud-agent.service', killMode: 'process' } },
        },
      },
    },
    authorities: {
      value: {
        path: '/etc/ca',
        uid: 0,
        secrets: { value: [file('/etc/ca', true)] },
        generations: new Map([['issuing', { value: undefined }]]),
      },
    },
    store: {
      meta: { value: undefined },
      authorities: {
        value: {
          authorities: [
            { ca_id: 'root', role: 'root', state: 'published', ...ca },
            { ca_id: 'issuing', role: 'issuing', root_id: 'root', state: 'signing', ...ca },
            { ca_id: 'old', role: 'root', state: 'retired', ...ca, not_after: at(-1) },
          ],
        },
      },
      revoked: { value: [] },
      nodes: { value: [node('node-1'), node('node-2'), node('node-3')] },
      controllers: {
        value: [
          {
            controller_id: 'c-1',
            api: [],
            master_key_ids: [],
            endpoints: [],
            node_addresses: [],
            ca_ids: [],
            version: '1',
          },
        ],
      },
      alive: { value: new Set(['node-1', 'node-2']) },
      issued: {
        value: [
          issued('web', 'node-1', 'b'),
          issued('web', 'node-2', 'c'),
          issued('web', 'node-3', 'd', { expires_at: at(-1) }),
        ],
      },
      nodeCertificates: { value: [bound('node-1', 'a'), bound('node-2', 'e')] },
      assigned: { value: new Set(['node-1/web', 'node-2/web']) },
      access: { value: { isOn: true, isFull: false, version: '3.6.14', peerUrls: ['http://a:2380'] } },
      operators: { value: [{ user: 'operator-anna@demo', role: 'operator' }] },
      isOwn: false,
      broken: [],
    },
  };
}

function found(change: Change): Finding[] {
  const facts = well();
  change(facts);
  return diagnose(facts, topics).filter(({ result }) => result !== 'pass');
}

const set = <T>(fact: Known<T>, value: T | { unknown: string; next: string }): void =>
  void Object.assign(
    fact,
    typeof value === 'object' && value !== null && 'unknown' in value ? { value: undefined, ...value } : { value },
  );

describe('doctor', () => {
  test("with the rights of a node, one warning replaces the checks that need more, and the node's own problems stay", () => {
    const facts = well();
    const own: Node = { node_id: 'node-1', ip: '10.0.0.1' };
    const hidden = { alive: denied, issued: denied, nodeCertificates: denied, operators: denied };
    const resultsWith = (node: Node): string[] =>
      diagnose({ ...facts, store: { ...facts.store, ...hidden, isNode: true, nodes: { value: [node] } } }, topics)
        .filter(({ check, result }) => result !== 'pass' || ['clock', 'certificate_record', 'expiry'].includes(check))
        .map(({ check, result }) => `${result} ${check}`);
    assert.deepEqual(resultsWith(own), ['pass expiry', 'warn cluster']);
    const conditions = [{ type: 'clock_off', reason: 'ahead', message: 'its clock is ahead', since: at(0) }];
    assert.deepEqual(resultsWith({ ...own, conditions }), ['pass expiry', 'warn clock', 'warn cluster']);
  });

  test('if all is well, each check reports it once, without advice', () => {
    const findings = diagnose(well(), topics);
    assert.deepEqual(
      findings.filter(({ result }) => result !== 'pass'),
      [],
    );
    const checks = findings.map(({ check }) => check);
    assert.equal(new Set(checks).size, checks.length);
    assert.deepEqual(checks, [
      'key_files',
      'certificate',
      'trust_bundle',
      'assignment',
      'certificate_record',
      'ca_key_files',
      'ca_directory',
      'ca_signing',
      'expiry',
      'revoked',
      'issuer',
      'ca_expiry',
      'clock',
      'store_trust',
      'store_space',
      'store_access',
      'node_access',
      'lasting_watches',
      'revoked_certificates',
      'no_shares',
      'controllers_are_root',
      'store_users',
      'data_dir',
      'waiting_connections',
      'live_restore',
      'limits',
      'loopback_ports',
      'runc',
      'kill_mode',
      'packet_filter',
      'isolation',
      'names',
      'way_out',
    ]);
    assert.ok(findings.every((finding) => !('do' in finding)));
    assert.deepEqual(
      diagnose(well(), ['machine']).map(({ check }) => check),
      checks.slice(-11),
    );
  });

  const holder =
    (change: Partial<OwnCertificate>, kind = 1): Change =>
    ({ agent }) => {
      const { certificate } = agent.value.holders[kind] as HolderFacts;
      Object.assign((certificate as { value: OwnCertificate }).value, change);
    };
  const file =
    (change: Partial<FileFacts>, which = 1): Change =>
    ({ agent }) =>
      void Object.assign((agent.value.secrets as { value: FileFacts[] }).value[which] ?? {}, change);
  const machine =
    (change: Partial<AgentFacts['machine']>): Change =>
    ({ agent }) =>
      void Object.assign(agent.value.machine, change);
  const heartbeats =
    (seconds: number, only?: string): Change =>
    ({ store }) => {
      for (const node of (store.nodes as { value: Node[] }).value)
        if (only === undefined || node.node_id === only) node.last_heartbeat = timestamp(nowMs - seconds * 1000);
    };
  const revoked =
    (digit: string, days: number): Change =>
    ({ store }) => {
      const record = {
        fingerprint_sha256: fingerprint(digit),
        subject: 'spiffe://x',
        reason: 'renewed',
        revoked_at: at(days),
        until: at(80),
      };
      Object.assign(store.revoked, { value: [record] });
    };

  const cases: [
    name: string,
    change: Change,
    ...expected: [check: string, result: 'warn' | 'fail', message: RegExp, advice: RegExp][],
  ][] = [
    [
      'a key that other users can read',
      file({ mode: 0o640 }),
      ['key_files', 'fail', /key\.pem: other users can use this key \(mode 0640\)/, /^chmod 600 /],
    ],
    ['a key that the sidecars read', file({ mode: 0o640, isForGroup: true })],
    ['a key of another user', file({ uid: 1000 }), ['key_files', 'fail', /its owner is user 1000, not 0/, /^chown 0 /]],
    [
      'a directory that other users can write',
      file({ mode: 0o775 }, 0),
      ['key_files', 'fail', /add files there \(mode 0775\)/, /^chmod go-w /],
    ],
    [
      "keys that this user can't see",
      ({ agent }) => void (agent.value.secrets = denied),
      ['key_files', 'warn', /^not checked/, /as root/],
    ],
    [
      'a certificate with an unknown issuer',
      holder({ refusal: 'the issuer is unknown' }),
      ['certificate', 'fail', /service\/web: .*the issuer is unknown/, /node-1 reaches a controller/],
    ],
    [
      "another certificate's key",
      holder({ keyFits: false }, 0),
      [
        'certificate',
        'fail',
        /node\/node-1: .* not the key of its certificate/,
        /token create --node node-1 --replace/,
      ],
    ],
    [
      'no certificate',
      ({ agent }) => void (agent.value.holders = [{ kind: 'node', name: 'node-1', certificate: { value: undefined } }]),
      ['certificate', 'fail', /node\/node-1 has no complete certificate/, /token create/],
    ],
    [
      'a bundle without the root',
      ({ agent }) => void (agent.value.roots = { value: ['old'] }),
      ['trust_bundle', 'fail', /lacks the root root/, /rotation/],
      ['trust_bundle', 'warn', /still has the root old/, /rotation/],
    ],
    [
      'a service that is not assigned here',
      ({ store }) => set(store.assigned, new Set(['node-2/web'])),
      ['assignment', 'warn', /service\/web has .* no assignment here/, /^nothing if its last instance/],
    ],
    [
      'a certificate that is not on record',
      holder({ fingerprint: fingerprint('9') }),
      ['certificate_record', 'fail', /does not know its certificate 9999/, /cert revoke --fingerprint 9999/],
    ],
    [
      'a certificate with a newer successor',
      ({ store }) => {
        const record = (store.issued as { value: IssuedCertificate[] }).value[0] as IssuedCertificate;
        Object.assign(record, {
          fingerprint_sha256: fingerprint('8'),
          previous: [{ fingerprint_sha256: fingerprint('b'), expires_at: at(80) }],
        });
      },
      ['certificate_record', 'warn', /service\/web: a newer certificate was issued/, /why node\/node-1/],
    ],
    [
      'an expired certificate of the node',
      holder({ notAfter: nowMs - 1 }, 0),
      ['expiry', 'fail', /node\/node-1: its certificate expired/, /token create --node node-1/],
    ],
    [
      'an expired certificate of a service',
      holder({ notAfter: nowMs - 1 }),
      ['expiry', 'fail', /have expired for service\/web$/, /reaches a controller/],
    ],
    [
      'a certificate that was not renewed in time',
      holder({ notBefore: nowMs - 70 * dayMs, notAfter: nowMs + 20 * dayMs }),
      ['expiry', 'warn', /not renewed in time for service\/web$/, /reaches a controller/],
    ],
    ['a certificate during its renewal', holder({ notBefore: nowMs - 61 * dayMs, notAfter: nowMs + 29 * dayMs })],
    [
      'an expired certificate on another living node',
      ({ store }) =>
        set(store.issued, [issued('web', 'node-1', 'b'), issued('web', 'node-2', 'c', { expires_at: at(-1) })]),
      ['expiry', 'fail', /have expired for service\/web on node-2$/, /./],
    ],
    [
      'a revoked certificate',
      revoked('b', -1),
      ['revoked', 'fail', /still in use: service\/web$/, /node-1 reaches a controller/],
    ],
    [
      'a certificate that will soon be revoked',
      revoked('c', 1),
      ['revoked', 'warn', /^revoked soon: service\/web on node-2/, /a controller runs/],
    ],
    ['a revoked certificate that no living node uses', revoked('d', -1)],
    [
      'a certificate of the previous CA',
      holder({ caId: 'old-issuing' }),
      ['issuer', 'warn', /by the CA old-issuing, .*: service\/web$/, /rotate-ca --status/],
    ],
    [
      'a CA directory without the signing CA',
      ({ authorities }) => void (authorities.value.generations = new Map()),
      ['ca_signing', 'fail', /lacks the CA issuing/, /copy the directory issuing/],
    ],
    [
      'a broken CA generation and an unreadable one',
      ({ authorities }) =>
        void (authorities.value.generations = new Map<string, Known<string | undefined>>([
          ['issuing', { value: 'is not the key' }],
          ['next', denied],
        ])),
      ['ca_directory', 'fail', /\/etc\/ca\/issuing: is not the key/, /another controller/],
      ['ca_directory', 'warn', /not checked: \/etc\/ca\/next/, /root/],
    ],
    [
      'a root that expires soon and an expired issuing CA',
      ({ store }) => {
        const [root, issuing] = (store.authorities as { value: { authorities: { not_after: string }[] } }).value
          .authorities;
        Object.assign(root ?? {}, { not_after: at(100) });
        Object.assign(issuing ?? {}, { not_after: at(-1) });
      },
      ['ca_expiry', 'warn', /the root root expires in 100 days/, /cert rotate-ca/],
      ['ca_expiry', 'fail', /the issuing CA issuing has expired/, /cert rotate-ca/],
    ],
    ['a clock that is behind', heartbeats(-200), ['clock', 'warn', /about 3 minutes behind/, /NTP/]],
    ['a clock that is far ahead', heartbeats(3600), ['clock', 'fail', /about 54 minutes ahead of/, /NTP/]],
    [
      'a jump of the only clock',
      machine({ clockJumpMs: 70 * 86_400_000 }),
      ['clock', 'warn', /has jumped 70 days ahead/, /NTP/],
    ],
    ['one node whose clock is ahead', heartbeats(-7200, 'node-2')],
    ['one node whose clock is behind', heartbeats(7200, 'node-2')],
    [
      'no live node to compare the clock with',
      ({ store }) => set(store.alive, new Set<string>()),
      ['clock', 'warn', /^not checked: no live node/, /NTP/],
    ],
    [
      'a node whose clock is wrong according to a controller',
      ({ store }) => {
        const condition = { type: 'clock_off', reason: 'ahead', message: 'its clock is 120 s ahead', since: at(-1) };
        Object.assign((store.nodes as { value: Node[] }).value[2] ?? {}, { conditions: [condition] });
      },
      ['clock', 'warn', /node\/node-3: its clock is 120 s ahead/, /NTP/],
    ],
    [
      'containers from a time without names',
      ({ store }) => {
        const condition = { type: 'names_missing', ...explain('names_missing', { services: ['web'] }), since: at(-1) };
        Object.assign((store.nodes as { value: Node[] }).value[0] ?? {}, { conditions: [condition] });
      },
      ['names', 'warn', /containers of web can't call services by name/, /rollout restart SERVICE/],
    ],
    [
      'an engine whose bridges the agent does not find',
      machine({
        trial: { value: { ...packets, hasBridge: false, app: { byRoot: true, byUser: true, byService: true } } },
      }),
      [
        'isolation',
        'fail',
        /another user of this machine and a container of another service reached .*Podman/,
        /use Docker/,
      ],
    ],
    [
      'a container that not even root reaches',
      machine({ trial: { value: { ...packets, app: { ...packets.app, byRoot: false } } } }),
      ['isolation', 'fail', /did not reach the port/, /ufw allow out to 10\.210/],
    ],
    [
      'a firewall that accepts only DNS from containers',
      machine({ trial: { value: { ...packets, names: { resolves: true, calls: false } } } }),
      ['names', 'fail', /did not reach the sidecar/, /ufw allow in on br-\+ from 10\.210/],
    ],
    [
      'an nftables.conf that drops by default',
      machine({
        trial: {
          value: {
            ...packets,
            names: { resolves: false, calls: false },
            outside: { ...packets.outside, isReached: false },
            droppingChains: { input: ['inet filter input'], forward: ['inet filter forward'] },
          },
        },
      }),
      ['names', 'fail', /policy drop in the chain inet filter input$/, /"br-\*" ip saddr 10\.210\.0\.0\/16 accept/],
      ['way_out', 'fail', /policy drop in the chain inet filter forward$/, /nftables\.conf/],
    ],
    [
      'an agent that cannot load its rules',
      (facts) => {
        machine({ trial: { value: { ...packets, names: { resolves: false, calls: false } } } })(facts);
        const condition = {
          type: 'isolation_off',
          ...explain('filter_failed', { problem: 'nft failed' }),
          since: at(-1),
        };
        Object.assign((facts.store.nodes as { value: Node[] }).value[0] ?? {}, { conditions: [condition] });
      },
      ['packet_filter', 'fail', /nft failed/, /^fix that cause/],
      ['names', 'fail', /got no response .*nft failed/, /^fix that cause/],
    ],
    [
      'an nft that fails, and no report of the agent',
      machine({
        isolation: { unknown: 'nft failed', next: 'repair nft' },
        trial: { value: { ...packets, names: { resolves: false, calls: false } } },
      }),
      ['packet_filter', 'warn', /nft failed/, /^repair nft/],
      ['names', 'fail', /got no response .*nft failed/, /^repair nft/],
    ],
    [
      'data_dir in memory',
      machine({ volatile: { value: true } }),
      ['data_dir', 'warn', /data_dir is in memory/, /on a disk/],
    ],
    [
      'a kernel that resets waiting connections',
      machine({ migrates: { value: false } }),
      ['waiting_connections', 'warn', /tcp_migrate_req is 0/, /sysctl -w/],
    ],
    ['a kernel without the setting for waiting connections', machine({ migrates: { value: undefined } })],
    [
      'dockerd without live-restore',
      machine({ dockerd: { value: { version: '28.0', runc: '1.3.3', liveRestore: false, missingLimits: [] } } }),
      ['live_restore', 'warn', /every container here restarts/, /daemon\.json/],
    ],
    [
      'a Docker that ignores limits',
      machine({
        dockerd: { value: { version: '28.0', runc: '1.3.3', liveRestore: true, missingLimits: ['memory', 'CPU'] } },
      }),
      ['limits', 'warn', /can't enforce these limits of containers: memory, CPU$/, /boot options/],
    ],
    [
      'an older Docker',
      machine({
        dockerd: { value: { version: '20.10.24+dfsg1', runc: '1.3.3', liveRestore: true, missingLimits: [] } },
        isolation: { value: undefined },
      }),
      ['loopback_ports', 'warn', /Docker 20\.10\.24.* layer-2/, /iptables/],
    ],
    [
      'an older Docker behind the firewall',
      machine({
        dockerd: { value: { version: '20.10.24+dfsg1', runc: '1.3.3', liveRestore: true, missingLimits: [] } },
      }),
    ],
    [
      'rules that another program removed',
      machine({ isolation: { value: 'missing' } }),
      ['packet_filter', 'warn', /the machine's users.*not in nftables/, /nftables/],
    ],
    [
      'the runc of Debian 12',
      machine({ dockerd: { value: { version: '28.0', runc: '1.1.5+ds1', liveRestore: true, missingLimits: [] } } }),
      ['runc', 'warn', /runc 1\.1\.5\+ds1 .*CVE-2025-31133/, /update runc/],
    ],
    [
      'crun, of which no version counts as fixed',
      machine({ dockerd: { value: { version: '28.0', runc: 'crun 1.8.1', liveRestore: true, missingLimits: [] } } }),
      ['runc', 'warn', /^crun 1\.8\.1 /, /runtime = "runc" .* Podman's containers\.conf/],
    ],
    [
      'rules that are off',
      machine({ isolation: { value: 'off' } }),
      ['packet_filter', 'warn', /mesh\.packet_filter is false/, /nftables/],
    ],
    ['no dockerd, and no systemd', machine({ dockerd: { value: undefined }, unit: { value: undefined } })],
    [
      'a systemd unit that stops the apps with the agent',
      machine({ unit: { value: { name: 'a.service', killMode: 'control-group' } } }),
      ['kill_mode', 'warn', /a\.service has KillMode=control-group/, /systemctl edit a\.service/],
    ],
    [
      'a store that a controller does not trust',
      ({ store }) => {
        const distrust = explain('older_state', { epoch: 3 });
        set(store.controllers, [
          {
            controller_id: 'c-1',
            api: [],
            master_key_ids: [],
            endpoints: [],
            node_addresses: [],
            ca_ids: [],
            version: '1',
            distrust,
          },
        ]);
      },
      ['store_trust', 'fail', /restored from an older state/, /raise epoch above 3: photoncloud-ctl edit cluster/],
    ],
    [
      'a full store',
      ({ store }) => set(store.access, { isOn: true, isFull: true, version: '3.5.36', peerUrls: [] }),
      ['store_space', 'fail', /^photoncloud-chainfire is out of space/, /store compact.*store defrag/],
    ],
    [
      'a store that deployers have filled',
      ({ store }) =>
        set(store.access, { isOn: true, isFull: false, isAlmostFull: true, version: '3.5.0', peerUrls: [] }),
      ['store_space', 'fail', /almost full and accepts no writes of deployers/, /store compact/],
    ],
    [
      'a node that uses most of its share',
      ({ store }) => {
        const crowded = [
          { clusterId: 'demo', nodeId: 'node-2', part: 'states', bytes: 786_432, limit: 1_048_576 },
        ] as const;
        set(store.access, { isOn: true, isFull: false, crowded, version: '3.5.0', peerUrls: [] });
      },
      [
        'store_space',
        'warn',
        /^node node-2 uses 768 KiB of the 1 MiB .* states/,
        /node delete node-2 .*store compact.*--quota/,
      ],
    ],
    [
      'a store without access control',
      ({ store }) => set(store.access, { isOn: false, isFull: false, version: '3.5.36', peerUrls: [] }),
      ['store_access', 'warn', /no access control/, /store secure/],
    ],
    [
      'a store that serves only its own user',
      ({ store }) => {
        set(store.access, { isOn: false, isFull: false, version: '3.5.36', peerUrls: [] });
        Object.assign(store, { isOwn: true });
      },
    ],
    [
      'an etcd whose access control can be bypassed',
      ({ store }) =>
        set(store.access, {
          isOn: true,
          isFull: false,
          version: '3.6.10',
          peerUrls: ['http://a:2380', 'http://b:2380'],
        }),
      ['previous_values', 'warn', /returns the previous value/, /Upgrade etcd/],
      ['open_watches', 'warn', /./, /Upgrade etcd/],
      ['open_peers', 'warn', /in plaintext/, /./],
    ],
    [
      'a flawed etcd on another member than the one that has answered',
      ({ store }) =>
        void Object.assign(store, { voters: { value: [{ hosts: ['b'], isHealthy: true, version: '3.6.13' }] } }),
      ['open_watches', 'warn', /./, /Upgrade etcd 3\.6\.13/],
    ],
    [
      'a single point of failure',
      (facts) =>
        void Object.assign(facts, {
          singlePoints: { value: [{ part: 'store', message: 'one member', advice: 'add two' }] },
        }),
      ['availability', 'warn', /^one member$/, /^add two$/],
    ],
    [
      'a broken record',
      ({ store }) => void Object.assign(store, { broken: ['photoncloud/x'] }),
      ['records', 'warn', /photoncloud\/x: .* was skipped/, /^fix the record/],
    ],
  ];
  for (const [name, change, ...expected] of cases) {
    test(name, () => {
      const findings = found(change);
      assert.deepEqual(
        findings.map(({ check, result }) => [check, result]),
        expected.map(([check, result]) => [check, result]),
        JSON.stringify(findings),
      );
      for (const [index, [, , message, advice]] of expected.entries()) {
        assert.match(findings[index]?.message ?? '', message);
        assert.match(findings[index]?.advice ?? '', advice);
      }
    });
  }

  test('a fault that keeps this node from its work fails, but not that of another node or of a stopped agent', () => {
    const conditions = [{ type: 'disk_full', ...explain('no_space', { path: '/' }), since: at(0) }];
    const withFullDisk = (nodeId: string, alive: string[]): string[] => {
      const facts = well();
      set(facts.store.nodes, [{ node_id: nodeId, ip: '10.0.0.1', conditions }]);
      set(facts.store.alive, new Set(alive));
      const troubles = diagnose(facts, ['machine']).filter(({ result }) => result !== 'pass');
      return troubles.map(({ check, reason, result }) => `${check} ${result} ${reason}`);
    };

    assert.deepEqual(withFullDisk('node-1', ['node-1']), ['node_faults fail disk_full']);
    assert.deepEqual(withFullDisk('node-2', ['node-1', 'node-2']), []);
    assert.deepEqual(withFullDisk('node-1', []), []);
  });

  test('a stopped agent of this machine fails, and so does a cluster without a controller', () => {
    const facts = well();
    facts.store.isOwnAgentAlive = { value: false };
    set(facts.store.controllers, []);

    const findings = diagnose(facts, ['cert', 'store', 'machine']).filter(({ check }) => check === 'daemons');

    assert.deepEqual(
      findings.map(({ advice = '', result }) => `${result} ${/photoncloud-\w+/.exec(advice)?.[0]}`),
      ['fail photoncloud-controller', 'fail photoncloud-agent'],
    );
  });

  test('without a store no check that needs it passes', () => {
    const facts = well();
    const known = Object.keys(facts.store).filter((key) => key !== 'broken');
    const store = {
      ...Object.fromEntries(known.map((key) => [key, denied])),
      broken: [],
    } as unknown as DoctorFacts['store'];
    const findings = diagnose({ ...facts, store }, ['cert']);
    const passed = findings.filter(({ result }) => result === 'pass').map(({ check }) => check);
    assert.deepEqual(passed, ['key_files', 'certificate', 'ca_key_files', 'ca_directory']);
    for (const { check, result, message, advice } of findings)
      if (result !== 'pass')
        assert.deepEqual(
          [result, message.startsWith('not checked: '), advice],
          ['warn', true, 'run it as root'],
          check,
        );
  });

  test('without an agent doctor reports the checks of the store, and that it did not check this machine', () => {
    const { authorities: _directory, ...facts } = well();
    const findings = diagnose({ ...facts, agent: denied }, ['cert', 'machine']);
    assert.deepEqual(
      findings.map(({ check, result }) => `${check} ${result}`),
      ['agent warn', 'expiry pass', 'revoked pass', 'issuer pass', 'ca_expiry pass', 'clock pass'],
    );
  });
});
