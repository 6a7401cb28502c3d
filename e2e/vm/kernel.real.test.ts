// What only Debian's own kernel can show: its nftables, cgroups v2 with controllers, AppArmor, its WireGuard, and a
// lost page cache.
// One cluster serves all tests, because its installation takes most of the time: `one` has the store and Docker, `two`
// has Podman.
import assert from 'node:assert/strict';
import { dirname } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { quote } from '#install/ssh/shell.ts';
import { longLeaseS, setTimings } from '#testing/cluster.ts';
import { key } from '#testing/records.ts';
import { busyboxImage, importBusybox } from '#e2e/machines/images.ts';
import type { Machine, Site } from '#e2e/machines/machine.ts';
import { installPackage, trustSsh } from '#e2e/machines/packages.ts';
import type { Shell } from '#e2e/machines/shell.ts';
import { etcdProgram } from '#e2e/machines/systems.ts';
import { type Manifest, serviceOf } from '#e2e/scenarios/support.ts';
import type { Move } from '#model/core/generated.ts';
import { bootVirtualMachine, NestedMachine } from './machines.ts';

let site: Site<[string]>;
let one: Machine;
let two: NestedMachine;

/** As in Ubuntu 25.04 and later: no file outside /etc/wireguard, and no right to ignore file modes. */
const wgProfile = `abi <abi/4.0>,
include <tunables/global>
profile wg /usr/bin/wg flags=(attach_disconnected) {
  include <abstractions/base>
  capability net_admin,
  capability net_bind_service,
  network,
  /usr/bin/wg mr,
  /etc/wireguard/{,**} rw,
}
`;
/** Only a sync writes a file to the disk. By default, ext4 also does so if the file replaces another one. */
const keepInCache = `sysctl vm.dirty_writeback_centisecs=0 vm.dirty_background_ratio=80 vm.dirty_ratio=90
  for disk in / /mnt/disk; do mount -o remount,noauto_da_alloc,commit=3600 $disk; done`;

const tryCtl = (args: string[], input = '') =>
  one.run(`NODE_COMPILE_CACHE=/run/compiled PHOTONCLOUD_TIMEOUT=300s photoncloud-ctl ${args.map(quote).join(' ')}`, {
    input,
  });

async function ctl(line: string | string[], input?: string): Promise<string> {
  const { code, stderr, stdout } = await tryCtl(typeof line === 'string' ? line.split(' ') : line, input);
  assert.equal(code, 0, `${String(line)}: ${stdout}${stderr}`);
  return stdout;
}

const apply = (records: Manifest[]): Promise<string> =>
  ctl(
    'apply -f - --wait=300s',
    records.map((record) => JSON.stringify({ kind: 'Service', ...record })).join('\n---\n'),
  );
const engineOf = (machine: Shell): string => (machine === one ? 'docker' : 'podman');
/** Runs a script in the container of a service. */
const inside = (machine: Shell, service: string, script: string): Promise<string> =>
  machine.must(
    `e=${engineOf(machine)}; $e exec $($e ps -qf label=photoncloud.service=${service}) sh -ec ${quote(script)}`,
  );
const get = (url: string): string => `timeout 5 wget -qO- ${url} || echo failed`;
const allow = (source: string, target: string): Manifest => ({
  kind: 'MTLSPolicy',
  policy_id: `${source}-${target}`,
  environment: 'prod',
  source_service: source,
  target_service: target,
  access: 'allow',
});

before(async () => {
  site = await bootVirtualMachine('kernel', 'one');
  [one] = site.machines;
  two = new NestedMachine('two', site.net.address(12), one);
  await two.boot();
  await one.write('/etc/apparmor.d/wg', wgProfile);
  await one.must('apparmor_parser /etc/apparmor.d/wg');
  await Promise.all([
    importBusybox(one, 'docker'),
    importBusybox(two, 'podman'),
    installPackage(one),
    trustSsh(one, [two]),
  ]);
  await one.must(`sync; ${keepInCache}`);
  const installed = await one.must('photoncloud-ctl install --cluster prod --network wireguard --no-ingress 2>&1');
  assert.doesNotMatch(installed, /packet_filter/);
  await setTimings(tryCtl, { lease_s: longLeaseS, unfit_after_s: longLeaseS });
  const health = { type: 'tcp', interval_s: 5 };
  const limited = (name: string, machine: Shell): Manifest => {
    const resources = { cpu_millicores: 250, memory_bytes: 32 * 2 ** 20 };
    const placement = { constraints: [`node.id==${machine.name}`] };
    return serviceOf(name, { health, placement, resources }, { image: busyboxImage, sandbox: { strict: true } });
  };
  const withData = (name: string): Manifest =>
    serviceOf(
      name,
      { health, protocol: 'tcp', ports: { tcp: 8080 } },
      { image: busyboxImage, volumes: [{ source: name, target: '/data' }] },
    );
  await apply([limited('front', one), withData('db'), withData('files'), allow('front', 'db')]);
  await ctl(`node add root@${two.ip}`);
  await apply([limited('back', two), allow('front', 'back')]);
});
afterEach(async (t) => {
  if (!('passed' in t) || t.passed) return;
  const denied = await one.run('dmesg | grep DENIED | tail');
  process.stderr.write(`${t.name} failed\n${await site.journals()}\n${denied.stdout}\n`);
});
after(() => site?.stop());

const apps = (): [Shell, string][] => [
  [one, 'front'],
  [two, 'back'],
];

test("two nodes call each other over the kernel's WireGuard, although AppArmor keeps wg from the key file", async () => {
  assert.match((await one.run('wg set photoncloud0 private-key /etc/machine-id')).stderr, /Permission denied/);
  for (const machine of [one, two])
    assert.match(await machine.must('ip -details link show photoncloud0'), /\bwireguard\b/);
  await one.waitFor('the call', async () => (await inside(one, 'front', get('http://back/healthz'))) === 'ok\n');
  assert.match(await two.must('wg show photoncloud0 transfer'), /\t[1-9]\d*\t[1-9]/);
  assert.match(
    await two.must('ss -Htn state established "( sport >= 20000 and sport <= 29999 )"'),
    /10\.212\.0\.2\S* +\S*10\.212\.0\.1/,
  );
});

test("the kernel's WireGuard carries a call to a container's address with the caller's, and no address of another node", async () => {
  const addressOf = async (machine: Shell, service: string): Promise<string> =>
    (await inside(machine, service, 'hostname -i')).trim();
  const front = await addressOf(one, 'front');
  const back = await addressOf(two, 'back');
  const serve = (port: number, line: string): string => `nc -ll -p ${port} -e ${line} </dev/null >/dev/null 2>&1 &`;
  await inside(two, 'back', `${serve(5000, 'netstat -tn')} ${serve(5001, 'head -c 1000000 /dev/zero')}`);
  const read = (port: number): string => `nc -w 60 ${back} ${port} </dev/null`;
  await one.waitFor('the call', async () => (await inside(one, 'front', read(5000))).includes(`${front}:`));
  assert.equal(await inside(one, 'front', `${read(5001)} | wc -c`), '1000000\n');
  assert.equal(await inside(one, 'db', `${read(5000)} || echo failed`), 'failed\n');

  // The counters precede all rules, so only WireGuard can have dropped the forged packet.
  const count = (machine: Shell, hook: string): Promise<string> =>
    machine.must(`nft 'table ip counted { chain pings { type filter hook ${hook};
      ip saddr ${back} icmp type echo-request counter; ip saddr ${front} icmp type echo-request counter; }; }'`);
  const counted = async (machine: Shell) =>
    (await machine.must('nft list table ip counted; nft delete table ip counted')).match(/packets \d+/g);
  await two.must(
    `systemctl stop photoncloud-agent; nft list tables | grep photoncloud | while read -r table; do nft delete $table; done`,
  );
  try {
    await Promise.all([count(one, 'prerouting priority -500'), count(two, 'postrouting priority 500')]);
    // Podman would masquerade the packet from its container's address.
    await two.must(
      "nft 'table ip counted { chain untracked { type filter hook output priority raw; icmp type echo-request notrack; }; }'",
    );
    await two.must(`for source in ${front} ${back}; do
      ip address add $source/32 dev lo; ping -c 1 -W 5 -I $source 10.212.0.1 || true; ip address delete $source/32 dev lo; done`);
    assert.deepEqual(await counted(two), ['packets 1', 'packets 1']);
    assert.deepEqual(await counted(one), ['packets 1', 'packets 0']);
  } finally {
    await two.must('systemctl start photoncloud-agent');
  }
  await one.waitFor('the call', async () => (await inside(one, 'front', read(5000))).includes(`${front}:`));
});

test("the kernel forwards an allowed call, and refuses a container's address to other containers and users", async () => {
  const addressOf = async (service: string): Promise<string> => (await inside(one, service, 'hostname -i')).trim();
  const front = await addressOf('front');
  const db = await addressOf('db');
  await one.waitFor('the rule', async () => (await one.must('nft list ruleset inet')).includes(`dnat ip to ${db}`));
  const virtual = /Name:.*Address: (\S+)/s.exec(await inside(one, 'front', 'nslookup -type=a db.'))?.[1];
  const signalSidecar = (name: string): Promise<string> =>
    one.must(`kill -${name} $(pgrep --uid 65901 --ns 1 --nslist pid)`);
  await signalSidecar('STOP');
  try {
    assert.equal(await inside(one, 'front', get(`http://${virtual}:8080/healthz`)), 'ok\n');
  } finally {
    await signalSidecar('CONT');
  }
  const direct = `http://${front}:8080/healthz`;
  assert.equal(await inside(one, 'db', `${get(direct)}; ${get('http://front/healthz')}`), 'failed\nfailed\n');
  assert.equal(await one.must(`curl -s ${direct}`), 'ok\n');
  assert.equal((await one.run(`curl -s -m 5 ${direct}`, { user: 'daemon' })).stdout, '');
});

test('cgroups v2 enforce the limits under Docker and Podman, and top shows the usage', async () => {
  for (const [machine, service] of apps())
    assert.equal(
      await inside(machine, service, 'cd /sys/fs/cgroup; cat cpu.max memory.max pids.max'),
      '25000 100000\n33554432\n512\n',
    );
  const top = await one.waitFor('the usage', async () => {
    const text = await ctl('top');
    return text.match(/% of 250m/g)?.length === 2 && text;
  });
  for (const [, service] of apps())
    assert.match(top, new RegExp(`^${service} +1 +\\d+m +\\d+% of 250m +[1-9][\\d.]* [KM]iB +\\d+% of 32 MiB`, 'm'));
  // The kernel kills the largest process.
  assert.equal(await inside(one, 'front', 'dd if=/dev/zero of=/dev/null bs=64M count=1 || echo $?'), '137\n');
});

test('under AppArmor and no-new-privileges, an app and a debug shell signal their children', async () => {
  const script =
    'sleep 30 & kill $!; wait $! || echo $?; grep -c "NoNewPrivs:.1" /proc/self/status; cat /proc/self/attr/current';
  const confined = /^143\n1\n.*(docker-default|photoncloud-container).* \((enforce|mixed)\)\n$/;
  for (const [machine, service] of apps()) {
    assert.match(await inside(machine, service, script), confined);
    assert.match(
      await ctl([
        'exec',
        '--debug',
        service,
        '--image',
        busyboxImage,
        '--',
        'sh',
        '-ec',
        `test -d /proc/1/root/www; ${script}`,
      ]),
      confined,
    );
  }
});

test("the profile of Podman's containers denies the kernel's settings, but not those of a process", async () => {
  const files = [
    '/proc/self/oom_score_adj',
    '/proc/sys/vm/swappiness',
    '/proc/sys/kernel/sysrq',
    '/sys/kernel/mm/ksm/run',
  ];
  const script = `for file in ${files.join(' ')}; do test -e $file; if (: >>$file) 2>&-; then echo $file; fi; done`;
  assert.equal(await one.must(script), `${files.join('\n')}\n`);
  assert.equal(await one.must(`aa-exec -p photoncloud-container sh -ec ${quote(script)}`), `${files[0]}\n`);
});

test("after a power cut, the store has each acknowledged write, apps start from the agents' state, and moves lose no data", async () => {
  const sum = 'cd /data; md5sum *';
  const sizes = { db: '300K', files: '4M' };
  const written = new Map<string, string>();
  for (const [service, size] of Object.entries(sizes))
    written.set(
      service,
      await inside(one, service, `dd if=/dev/urandom of=/data/rows bs=${size} count=1 conv=fsync; ${sum}`),
    );
  // A sync of this directory saves no other file.
  await one.must('systemctl disable photoncloud-chainfire; sync /etc/systemd/system/multi-user.target.wants');
  await ctl('volume move db --to two');
  await ctl('volume move files --to two --bandwidth 100K --detach');
  await two.waitFor('the first bytes', () =>
    two.must('find /var/lib/containers/storage/volumes/files -type f -size +0 -name "*rows*"'),
  );
  for (const machine of [one, two]) await machine.must('echo lost >/var/lib/unsynced');
  const etcdctl = `cd /etc/photoncloud; setting() { sed -n "s/^$1 = \\[\\? *\\"\\([^\\"]*\\).*/\\1/p" config.toml; }
    export ETCDCTL_ENDPOINTS=$(setting endpoints) ETCDCTL_CACERT=$(setting ca_file) ETCDCTL_CERT=$(setting cert_file)
    export ETCDCTL_KEY=$(setting key_file) ETCDCTL_COMMAND_TIMEOUT=60s ETCDCTL_DIAL_TIMEOUT=60s PATH=$PATH:${dirname(etcdProgram)};`;
  const prefix = key({ clusterId: 'prod' }, 'mtls/policies/front-written');
  const writer = one.start(`${etcdctl} policy=${quote(JSON.stringify(allow('front', 'writtenN')))}
    while etcdctl put ${prefix}$((++n)) "\${policy//writtenN/written$n}" >/dev/null; do echo ${prefix}$n; done; echo failed`);
  await one.waitFor('three writes', () => /written3|failed/.test(writer.output()));
  assert.doesNotMatch(writer.output(), /failed/);
  await one.cutPower();
  const acknowledged = (await writer.ended).stdout.trim().split('\n');

  await one.boot();
  await two.boot();
  for (const machine of [one, two]) assert.equal((await machine.run('cat /var/lib/unsynced')).stdout, '');
  assert.equal(
    await two.waitFor('the app from before the moves', () => inside(two, 'back', 'cat /www/healthz')),
    'ok\n',
  );
  assert.equal(await one.waitFor('the app that still moves', () => inside(one, 'files', sum)), written.get('files'));
  assert.equal(await one.must('docker ps -qf label=photoncloud.service=db'), '');

  await one.must('systemctl start photoncloud-chainfire');
  const kept = (await one.must(`${etcdctl} etcdctl get --prefix ${prefix} --keys-only`)).split('\n');
  assert.deepEqual(
    acknowledged.filter((value) => !kept.includes(value)),
    [],
  );
  // Podman has lost the layer of its new container, and the agent creates a container only while it has the store.
  assert.equal(await two.waitFor('the moved app', () => inside(two, 'db', sum)), written.get('db'));
  const moves = await one.waitFor('the end of the move', async () => {
    // The bandwidth limit follows the machine's clock, which runs very slowly while a command is busy.
    await one.must('sleep 10');
    const all = JSON.parse(await ctl('get move -o json')) as Move[];
    return all.every(({ ended_at: endedAt }) => endedAt !== undefined) && all;
  });
  assert.deepEqual(
    moves.map(({ phase }) => phase),
    ['done', 'done'],
  );
  assert.equal(await two.waitFor('the second moved app', () => inside(two, 'files', sum)), written.get('files'));
});
