import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describeScript, nodeOfRemote, packagesScript, readRemote, refuseOtherInstallation } from './node-add.ts';

const debian = {
  arch: 'aarch64',
  name: 'Web_1',
  id: 'abc',
  now: '1000',
  glibc: 'glibc 2.36',
  system: 'Debian 12',
  systemd: 'yes',
  'apt-get': 'yes',
  restic: 'yes',
  rclone: 'yes',
  sqlite3: 'yes',
  keepalived: 'yes',
  git: 'yes',
  rsync: 'yes',
  ssh: 'yes',
  ping: 'yes',
  script: 'yes',
  conntrack: 'yes',
  ip: 'yes',
  mount: 'yes',
  'libatomic.so.1': 'yes',
};

function read(changed: Record<string, string | undefined> = {}, isIngress = false) {
  const lines = Object.entries({ ...debian, ...changed }).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${value}`],
  );
  return readRemote(['Welcome!', ...lines].join('\n'), { isIngress, nowMs: 1_000_000 });
}

test('a machine lacks Caddy only as an ingress node, and its texts cannot change the terminal', () => {
  assert.deepEqual(read().missing, ['nftables', 'docker.io']);
  const { arch, missing, system } = read({ nft: 'yes', dockerd: 'yes', system: 'a\u001b[2Jb' }, true);
  assert.deepEqual([arch, missing, system], ['arm64', ['caddy'], 'a[2Jb']);
});

test('a machine with Podman gets no Docker', () => {
  assert.deepEqual(read({ podman: 'yes' }).missing, ['nftables']);
});

test('every machine gets keepalived, and stays a node if that fails', () => {
  assert.match(packagesScript(read({ keepalived: undefined })), /^needed='nftables docker\.io'\noptional='keepalived /);
});

test('a machine that has only Docker gets the programs for moves, SSH, doctor, debug and the mesh', () => {
  const lacking = { rsync: undefined, ssh: undefined, ping: undefined, script: undefined, conntrack: undefined };
  const machine = read({ nft: 'yes', dockerd: 'yes', ...lacking });
  assert.deepEqual(machine.missing, ['rsync', 'openssh-client', 'iputils-ping', 'bsdutils', 'conntrack']);
  for (const name of machine.missing)
    assert.match(packagesScript(machine), new RegExp(`^needed=''\noptional='([^']*\n)?${name} `));
  for (const tool of Object.keys(lacking)) assert.match(describeScript, new RegExp(`^tools='[^']* ${tool}[ ']`));
});

test('a machine that cannot become a node is refused with the reason', () => {
  assert.throws(() => read({ arch: 'riscv64' }), /riscv64/);
  assert.throws(() => read({ glibc: 'glibc 2.31' }), /glibc 2\.34/);
  assert.throws(() => read({ glibc: '' }), /glibc 2\.34/);
  assert.throws(() => read({ systemd: undefined }), /systemd/);
  assert.throws(() => read({ now: '900' }), /differs from this one by -100 s/);
  assert.throws(() => read({ 'apt-get': undefined }), /no apt, and lacks nftables, docker\.io/);
});

test('only on Proxmox VE, forwarding is on before Docker is installed', () => {
  assert.match(packagesScript(read({ proxmox: 'yes' })), /^enables_forwarding=1$.*ip_forward.*install/ms);
  assert.match(packagesScript(read()), /^enables_forwarding=''$/m);
});

test("a machine's own words never make it another node", () => {
  const nodes = [{ node_id: 'web-1', machine_id: 'abc', wasAddedThere: true }];
  assert.deepEqual(nodeOfRemote(read(), [], {}), { nodeId: 'web-1', isNew: true });
  assert.deepEqual(nodeOfRemote(read(), nodes, { replace: true }), { nodeId: 'web-1', isNew: false });
  assert.throws(() => nodeOfRemote(read({ id: 'other' }), nodes, { replace: true }), {
    next: /--node web-1 --replace/,
  });
  assert.throws(() => nodeOfRemote(read(), [{ node_id: 'web-1', wasAddedThere: false }], {}), /exists already/);
  const elsewhere = [{ node_id: 'web-1', machine_id: 'abc', wasAddedThere: false }];
  assert.throws(() => nodeOfRemote(read(), elsewhere, {}), /claims to be node\/web-1/);
  assert.deepEqual(nodeOfRemote(read(), elsewhere, { node: 'web-1' }), { nodeId: 'web-1', isNew: false });
  assert.deepEqual(nodeOfRemote(read({ id: 'other' }), nodes, { node: 'web-1', replace: true }), {
    nodeId: 'web-1',
    isNew: true,
  });
});

test('a node is not added under another id, or with another named release', () => {
  const machine = read({ node: 'web-1', release: '2.0.0-a' });
  for (const named of [undefined, '2.0.0-a']) refuseOtherInstallation(machine, 'web-1', named);
  refuseOtherInstallation(read(), 'web-2', '2.1.0-b');
  assert.throws(() => refuseOtherInstallation(machine, 'web-2', undefined), {
    code: 'invalid_argument',
    next: /--node web-1/,
  });
  assert.throws(() => refuseOtherInstallation(machine, 'web-1', '2.1.0-b'), {
    code: 'invalid_argument',
    next: /upgrade/,
  });
});
