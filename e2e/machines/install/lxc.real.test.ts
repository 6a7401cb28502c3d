// A node in a system container of Debian's LXC, as docs/guides/lxc.md describes it. The kernel of the tests may have no
// AppArmor.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { longLeaseS, setTimings } from '#testing/cluster.ts';
import { patienceMs } from '#testing/scratch.ts';
import type { Node } from '#model/core/generated.ts';
import { joinCommand, userAt } from '#e2e/machines/cluster.ts';
import { busyboxImage, importBusybox } from '#e2e/machines/images.ts';
import { LxcContainer, lxcSettings } from '#e2e/machines/lxc.ts';
import { bootMachines, type Machine, type Site } from '#e2e/machines/machine.ts';
import { installPrograms } from '#e2e/machines/packages.ts';

const { nesting, tun, unprivileged } = lxcSettings;
const wait = `--wait=${patienceMs / 1000}s`;
const ctl = `PHOTONCLOUD_TIMEOUT=${patienceMs / 1000}s photoncloud-ctl`;
const limits = ['lxc.cgroup.memory.limit_in_bytes = 2G', 'lxc.cgroup.cpuset.cpus = 0'];

let site: Site<[string]>;
let host: Machine;
let guest: LxcContainer;

before(async () => {
  site = await bootMachines('lxc', ['host'], 'debian-13');
  [host] = site.machines;
  await installPrograms(host);
  guest = new LxcContainer(host);
  await guest.create();
});
afterEach(async (t) => {
  if ('passed' in t && !t.passed)
    process.stderr.write(`${t.name} failed\n${(await guest.run('journalctl --lines=60')).stdout}\n`);
});
after(() => site?.stop());

/** Returns the output of a command that must fail, and leave no file, image or container. */
async function refusal(line: string): Promise<string> {
  const state = (): Promise<string> =>
    guest.must(
      'find /etc /opt /var/lib -maxdepth 2 -path "*photoncloud*"; docker ps --all --quiet; docker images --all --quiet',
    );
  const earlier = await state();
  const { code, stderr, stdout } = await guest.run(`${line} 2>&1`);
  assert.notEqual(code, 0, stdout + stderr);
  assert.equal(await state(), earlier);
  return stdout;
}

/** No controller listens there: the refusal must come before the first request. */
const join = `photoncloud-agent join https://127.0.0.1:1 --ca-fingerprint sha256:${'0'.repeat(64)}`;

test('with the usual 65,536 ids and without /dev/net/tun, install and join name the settings, and change nothing', async (t) => {
  await guest.boot(unprivileged());
  const ids =
    /FAIL +this LXC container lacks .* 65900 to 79999.*\n.*lxc\.idmap = u 0 100000 80000 and lxc\.idmap = g 0 100000 80000/;
  const output = await refusal(`${ctl} install --network wireguard`);
  t.diagnostic(output);
  assert.match(output, ids);
  assert.doesNotMatch(output, /Docker can't|nftables|do: run: timedatectl/);
  const hasModule = (await host.run('unshare --net ip link add trial type wireguard')).code === 0;
  assert.equal(output.includes(tun), !hasModule);
  assert.match(await refusal(join), ids);
});

test('if the host denies keyctl or a device that runc needs, install names that setting', async (t) => {
  await host.write('/etc/lxc/keyctl.seccomp', '2\ndenylist\n[all]\nkeyctl errno 1\n');
  await guest.boot([...unprivileged(80_000), 'lxc.seccomp.profile = /etc/lxc/keyctl.seccomp']);
  const denied = await refusal(`${ctl} install`);
  assert.match(denied, /FAIL +Docker can't run a container .*session key.*\n.*allow the system call keyctl/);
  assert.doesNotMatch(denied, /idmap/);
  await guest.boot([nesting]);
  const privileged = await refusal(`${ctl} install`);
  t.diagnostic(denied + privileged);
  assert.match(privileged, /add lxc\.cgroup\.devices\.allow = c 10:200 rwm\./);
});

test('without the capability net_admin, install names it', async () => {
  // dockerd would delay the boot with its attempts.
  await guest.must('systemctl mask docker.service docker.socket');
  await guest.boot([...unprivileged(80_000), 'lxc.cap.drop = net_admin']);
  const { code, stderr } = await guest.run(`${ctl} install`);
  await guest.must('systemctl unmask docker.service docker.socket');
  assert.equal(code, 1);
  assert.match(stderr, /FAIL +nftables does not work .*\n.*remove net_admin from lxc\.cap\.drop/);
});

const stack = {
  services: {
    web: {
      image: busyboxImage,
      expose: [8080],
      mem_limit: '64m',
      'x-photoncloud': { routes: [{ host: 'web.example' }] },
    },
    client: { image: busyboxImage, ports: ['8081:8080'], volumes: ['data:/data'] },
  },
  volumes: { data: null },
};
const inside = (service: string, line: string): Promise<string> =>
  guest.must(`docker exec $(docker ps --quiet --filter label=photoncloud.service=${service}) ${line}`);
const responds = (what: string, ask: () => Promise<string>): Promise<boolean> =>
  guest.waitFor(what, async () => (await ask()) === 'ok\n');

for (const [kind, settings] of Object.entries({
  'a privileged container without nesting': ['lxc.cgroup.devices.allow = c 10:200 rwm'],
  'an unprivileged container with nesting': [...unprivileged(80_000), nesting],
}))
  test(`${kind} is a whole cluster, with its own size, and with its daemons confined`, async (t) => {
    await guest.boot([...settings, ...limits]);
    await importBusybox(guest, 'docker');
    t.diagnostic(await guest.must(`${ctl} install --cluster prod 2>&1 | grep -A1 -E '^(WARN|FAIL)' || true`));
    try {
      await guest.write('/root/compose.yaml', JSON.stringify(stack));
      await guest.must(`cd /root; ${ctl} stack deploy shop ${wait}`);
      await responds('the route', () => host.must(`curl -s -H 'Host: web.example' ${guest.ip}/healthz`));
      await responds('the published port', () => host.must(`curl -s ${guest.ip}:8081/healthz`));
      await responds('the name', () => inside('shop-client', 'wget -T 5 -qO- web:8080/healthz'));
      assert.equal(await inside('shop-web', 'cat /sys/fs/cgroup/memory/memory.limit_in_bytes'), `${64 * 2 ** 20}\n`);
      assert.match(await guest.must('ps -o comm= --user 65900'), /^caddy$/m);
      assert.match(await guest.must('ps -o args= --user 65901'), /photoncloud-mesh-agent/);
      const mounts = await guest.must(
        'cat /proc/$(systemctl show --value --property=MainPID photoncloud-controller)/mounts',
      );
      assert.match(mounts, /^\S+ \/ \S+ ro,/m);
      const [node] = JSON.parse(await guest.must(`${ctl} get nodes -o json`)) as Node[];
      assert.deepEqual(node?.capacity, { cpu_millicores: 1000, memory_bytes: 2 ** 31 });
    } finally {
      await guest.must(`${ctl} uninstall --purge --yes`);
    }
  });

test('an unprivileged container joins over WireGuard, and node reboot restarts only that container', async () => {
  await host.must(`${ctl} install --cluster prod --network wireguard --no-ingress`);
  const admin = await userAt(host, 'root', '/etc/photoncloud/config.toml');
  await setTimings(admin.ctl, { lease_s: longLeaseS, unfit_after_s: longLeaseS });
  await guest.boot([...unprivileged(80_000), tun]);
  await importBusybox(guest, 'docker');
  await guest.must(await joinCommand(admin));
  const on = (name: string) => ({
    image: busyboxImage,
    expose: [8080],
    deploy: { placement: { constraints: [`node.id==${name}`] } },
  });
  await host.write('/root/compose.yaml', JSON.stringify({ services: { near: on(guest.name), far: on(host.name) } }));
  await host.must(`cd /root; ${ctl} stack deploy pair ${wait}`);
  const call = (): Promise<boolean> =>
    responds('the other node', () => inside('pair-near', 'wget -T 5 -qO- far:8080/healthz'));
  await call();
  const bootIds = (): Promise<string[]> =>
    Promise.all([host, guest].map((system) => system.read('/proc/sys/kernel/random/boot_id')));
  const earlier = await bootIds();
  assert.match(await host.must(`${ctl} node reboot ${guest.name} --yes 2>&1`), /guest +rebooted/);
  const later = await bootIds();
  assert.deepEqual([later[0] === earlier[0], later[1] === earlier[1]], [true, false]);
  await call();
});
