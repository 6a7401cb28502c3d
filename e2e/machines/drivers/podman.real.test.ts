// Machines that have Podman and no Docker: from `install` to a reboot, with the records and compose files of any other
// node.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { quote } from '#install/ssh/shell.ts';
import { longLeaseS, setTimings } from '#testing/cluster.ts';
import { waitFor } from '#testing/scratch.ts';
import { call, instances, type Manifest, readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import type { Finding } from '#plan/core/finding.ts';
import { serveMetadata } from '#e2e/machines/cloud.ts';
import { addUser, configureAgent, type Operator, userAt } from '#e2e/machines/cluster.ts';
import { busyboxImage, importBusybox } from '#e2e/machines/images.ts';
import { bootMachines, type Machine, onAll, type Site } from '#e2e/machines/machine.ts';
import { copyTo, installPackage, trustSsh } from '#e2e/machines/packages.ts';
import { hasControllers } from '#e2e/machines/systems.ts';

let site: Site<['one', 'two']>;
let [one, two] = [] as unknown as [Machine, Machine];
let admin: Operator;

const serves = 'trap exit TERM; echo "started $VERSION"; httpd -f -p 8080 -h /www & wait';
const webOf = (version: string): Manifest =>
  serviceOf(
    'web',
    { routes: [{ host: 'web.example' }] },
    { image: busyboxImage, command: ['sh', '-c', serves], env: { VERSION: version } },
  );
/** The comma would give the container /etc of the machine, if Podman read the mount from Docker's API. */
const trick = '/mnt,type=bind,source=/etc';
const check = [
  'while test -e /tmp/hang; do echo $$$$ >>/tmp/hung; sleep 1; done',
  'test ! -e /tmp/flood || yes $$(seq 1000)',
  'test ! -e "/tmp/is sick"',
].join('; ');
const compose = `services:
  front:
    image: ${busyboxImage}
    user: '1000'
    ports: ['8081:8080']
    volumes: ['./pages:/pages:ro', 'trick:${trick}']
    tmpfs: ['/own:uid=1000,mode=700,noatime']
    extra_hosts: ['outside:192.0.2.7']
    depends_on: { db: { condition: service_healthy } }
    healthcheck: { test: [CMD, wget, -qO-, 'http://127.0.0.1:8080/healthz'], interval: 1h }
    post_start: [{ command: [sh, -c, 'wget -qO- http://db:8080/healthz && grep -q httpd /proc/1/cmdline'], user: '0' }]
  db:
    image: ${busyboxImage}
    volumes: ['data:/www']
    healthcheck: { test: [CMD, sh, -c, '${check}'], interval: 2s, timeout: 5s, retries: 2 }
volumes: { data: , trick: }
`;

before(async () => {
  site = await bootMachines('podman', ['one', 'two']);
  [one, two] = site.machines;
  await onAll([one, two], async (machine) => {
    await machine.must(`systemctl stop docker.socket docker containerd; dpkg --remove docker.io
      test -S /run/docker.sock; ip link delete docker0; nft flush ruleset; echo 0 >/proc/sys/net/ipv4/ip_forward
      echo '192.0.2.1 db' >>/etc/hosts`);
    await importBusybox(machine, 'podman');
  });
  await installPackage(one);
  await trustSsh(one, [two]);
});
afterEach(async (t) => {
  if (!('passed' in t) || t.passed) return;
  const { stdout } = await one.run(
    'podman ps -a; photoncloud-ctl events | tail -n 20; journalctl -u photoncloud-agent -o cat -n 30',
  );
  process.stderr.write(`${t.name} failed\n${stdout}\n`);
});
after(() => site?.stop());

async function ctl(...args: string[]): Promise<string> {
  const { code, stderr, stdout } = await admin.ctl(args);
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

const idOf = (service: string): string => `$(podman ps -q --filter label=photoncloud.service=${service})`;
const inside = async (service: string, line: string, machine = one): Promise<string> =>
  (await machine.run(`podman exec ${idOf(service)} sh -c ${quote(line)}`)).stdout.trim();
const get = (url: string): string => `timeout 3 wget -qO- ${url} || echo failed`;
const reaches = (service: string, url: string, machine = one): Promise<boolean> =>
  waitFor(`${service} to reach ${url}`, async () => (await inside(service, get(url), machine)) === 'ok');
const addressOf = async (container: string): Promise<string> =>
  (await one.must(`podman inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' ${container}`)).trim();
const starts = (): Promise<string> => one.must("podman ps --format '{{.ID}} {{.StartedAt}}' | sort");
const route = async (): Promise<string> => (await call({ host: one.ip, port: 80 }, 'web.example', '/healthz')).body;
const isReady = async (service: string): Promise<boolean> =>
  (await instances(admin, service)).some(({ state }) => state === 'ready');

async function checkIsolation(): Promise<void> {
  await reaches('shop-front', 'http://db:8080/healthz');
  const direct = `http://${await addressOf(idOf('shop-db'))}:8080/healthz`;
  assert.equal(await one.must(`curl -s ${direct}`), 'ok\n');
  assert.equal(await inside('web', get(direct)), 'failed');
  assert.match(await inside('web', 'nslookup -type=a shop-db'), /Name:\s+shop-db/);
  assert.equal(await inside('web', get('http://shop-db:8080/healthz')), 'failed');
  assert.notEqual((await one.run(`curl -s -m 3 ${direct}`, { user: 'daemon' })).code, 0);
}

test('install chooses Podman, and a record and a compose file run on it', async () => {
  assert.match(await one.must('photoncloud-ctl install --cluster prod'), /enable podman\.socket/);
  admin = await userAt(one, 'root', '/etc/photoncloud/config.toml');
  await setTimings(admin.ctl, { lease_s: longLeaseS, unfit_after_s: longLeaseS });
  await configureAgent(one, { policy: { deployers: ['shop'] } });
  await waitFor('the policy', async () => (await ctl('get', 'node', 'one', '-o', 'json')).includes('"shop"'));
  await one.write('/home/shop/compose.yaml', compose);
  await one.write('/home/shop/pages/index.html', 'sent\n');
  const deployed = await (await addUser(one, 'deployer')).ctl([
    'stack',
    'deploy',
    'shop',
    '-f',
    '/home/shop/compose.yaml',
  ]);
  assert.equal(deployed.code, 0, deployed.stderr);
  await admin.apply([webOf('1')]);
  await Promise.all(['web', 'shop-db', 'shop-front'].map((service) => readyInstances(admin, service, 1)));
  await waitFor('the route', async () => (await route()) === 'ok\n');
  assert.equal(await two.must(`curl -s -m 10 http://${one.ip}:8081/healthz`), 'ok\n');
  assert.match(await ctl('why', 'node/one'), /podman runs its containers/);
});

test("a container reaches the DNS server at the address of a cloud's metadata, and nothing else there", async () => {
  await serveMetadata(one, ['169.254.169.254']);
  await reaches('web', 'http://169.254.169.254:53/healthz');
  assert.equal(await inside('web', get('http://169.254.169.254/healthz')), 'failed');
});

test('a name leads to an allowed service, and neither a name nor an address to any other', async () => {
  await checkIsolation();
  const db = await addressOf(idOf('shop-db'));
  await waitFor('calls to stay in the kernel', async () =>
    (await one.must('nft list ruleset inet')).includes(`dnat ip to ${db}`),
  );
  await reaches('shop-front', 'http://db:8080/healthz');
  await one.must(`podman run -d --pids-limit=0 --name foreign ${busyboxImage}`);
  const foreign = `http://${await addressOf('foreign')}:8080/healthz`;
  await waitFor('the foreign container', async () => (await one.run(`curl -s ${foreign}`)).stdout === 'ok\n');
  assert.equal(await inside('web', get(foreign)), 'failed');
  assert.equal(
    await one.must(`podman exec foreign sh -c '${get(`http://${db}:8080/healthz`)}'; podman rm -f foreign`),
    'failed\nforeign\n',
  );
});

test('a container has the rights and the files that Docker would give it, and no others', async () => {
  assert.match(await inside('shop-front', 'cat /proc/1/status'), /^CapEff:\s+0+$.*^CapAmb:\s+0+$.*^Seccomp:\s+2$/ms);
  assert.equal(await inside('shop-front', `ls -A /mnt; ls -A ${trick} && cat /pages/index.html`), 'sent');
  assert.match(await inside('shop-front', 'cat /etc/hosts'), /^192\.0\.2\.7\toutside$/m);
  assert.equal(await inside('shop-front', `stat -c %u ${trick}`), '0');
  assert.equal(await inside('shop-front', "stat -c '%u %a' /own"), '1000 700');
  assert.equal(await inside('shop-db', 'cat /www/healthz; echo kept >/www/data'), 'ok');
});

test('a container opens no vsock and creates no user namespace, also with a granted capability', async () => {
  const program = join(one.dir, 'sockets');
  execFileSync('musl-gcc', ['-static', '-o', program, join(import.meta.dirname, '../attacks/sockets.c')]);
  await copyTo(one, program, '/root/sockets');
  const run = { image: busyboxImage, sandbox: { cap_add: ['NET_ADMIN'] }, device_cgroup_rules: ['c 10:* rwm'] };
  await admin.apply([serviceOf('granted', {}, run)], '--allow-host-access');
  await readyInstances(admin, 'granted', 1);
  assert.deepEqual(
    await Promise.all(
      ['granted', 'web'].map((service) => inside(service, 'mknod /dev/own c 10 229 && true >/dev/own && echo open')),
    ),
    ['open', ''],
  );
  for (const service of ['web', 'granted']) {
    await one.must(`chmod +x /root/sockets; podman cp /root/sockets ${idOf(service)}:/tmp/`);
    const opened = await inside(service, '/tmp/sockets');
    assert.match(opened, /^tcp$/m);
    assert.doesNotMatch(opened, /vsock/);
    assert.equal(await inside(service, 'unshare -U true || echo refused'), 'refused');
  }
});

test("a short name is never another registry's image, and an image without mounts leads nothing into /proc", async () => {
  await one.must(`podman tag ${busyboxImage} evil.example/any/trusted:1; root=$(mktemp -d); cd "$root"
    mkdir etc; cp /bin/busybox .; ln -s /proc/sysrq-trigger etc/hostname; tar -c . | podman import - localhost/linked:1`);
  const linked = { image: 'localhost/linked:1', command: ['/busybox', 'sleep', 'inf'] };
  await admin.apply([serviceOf('short', {}, { image: 'trusted:1' }), serviceOf('linked', {}, linked)]);
  for (const [service, words] of Object.entries({
    short: /could not pull\s+trusted:1/,
    linked: /leads\s+into\s+\/proc/,
  })) {
    await waitFor(`${service} to be refused`, async () => words.test((await admin.ctl(['why', service])).stdout));
    assert.equal(await one.must(`echo ${idOf(service)}`), '\n');
  }
  for (const service of ['short', 'linked', 'granted']) await ctl('delete', 'service', service, '--wait');
});

test('logs, exec and a shell beside the app work', async () => {
  await inside('web', 'seq 3000 >/proc/1/fd/1');
  await waitFor('the last line', async () => /\b3000$/m.test(await ctl('logs', 'web', '--tail', '1')));
  const follower = one.start('timeout 300 photoncloud-ctl logs web --tail 2 --follow & echo $! >/run/follower; wait');
  await waitFor('the follower', () => /\b3000$/m.test(follower.output()));
  await inside('web', 'echo later >/proc/1/fd/2');
  await waitFor('the new line', () => follower.output().includes('later'));
  await one.must('kill $(cat /run/follower)');
  assert.deepEqual((await follower.ended).stdout.match(/\w+$/gm), ['2999', '3000', 'later']);
  assert.equal(await ctl('exec', 'web', 'cat', '/www/healthz'), 'ok\n');
  const [{ instance_id: id } = assert.fail()] = await readyInstances(admin, 'web', 1);
  assert.equal(
    await ctl('exec', '--debug', id, '--image', busyboxImage, '--', 'cat', '/proc/1/root/www/healthz'),
    'ok\n',
  );
});

/** Runs `check` while the health command finds this file, and waits until the instance is ready again. */
async function whileSick(file: string, check?: () => Promise<unknown>): Promise<void> {
  await inside('shop-db', `touch '${file}'`);
  try {
    await check?.();
    await waitFor(`${file} to be noticed`, async () => !(await isReady('shop-db')));
  } finally {
    await inside('shop-db', `rm '${file}'`);
  }
  await readyInstances(admin, 'shop-db', 1);
}

test('a health command that fails or hangs makes the instance unready, and ends', async () => {
  await whileSick('/tmp/is sick');
  const hasEnded = 'test -s /tmp/hung && ! kill -0 $(head -n 1 /tmp/hung) && echo ended';
  await whileSick('/tmp/hang', () =>
    waitFor('the first check to end', async () => (await inside('shop-db', hasEnded)) === 'ended'),
  );
});

if (hasControllers)
  test('a health command that floods is killed', async () => {
    const id = (await one.must(`echo ${idOf('shop-db')} | xargs podman inspect -f {{.Id}}`)).trim();
    const journal = `journalctl -o cat -u '${id}*.service' -S ${(await one.must('date +@%s')).trim()}`;
    const killed = /status=9\/KILL\n.*Failed with result '(signal|oom-kill)'/;
    await whileSick('/tmp/flood', () => waitFor('the check to end', async () => killed.test(await one.must(journal))));
  });

test('after a flush of the firewall, published ports and isolation return without a restart', async () => {
  const before = await starts();
  await one.must('nft flush ruleset');
  await waitFor(
    'the published port',
    async () => (await two.run(`curl -s -m 3 http://${one.ip}:8081/healthz`)).stdout === 'ok\n',
  );
  await waitFor('the reload to end', async () => /removed Docker's rules/.test(await ctl('events')));
  await waitFor('the route', async () => (await route()) === 'ok\n');
  await checkIsolation();
  assert.equal(await starts(), before);
});

test('an update fails no request', async () => {
  const update = { isDone: false };
  const applied = admin.apply([webOf('2')], '--wait').finally(() => (update.isDone = true));
  const answers = new Set<string>();
  await waitFor('the update', async () => answers.add(await route().catch(String)) && update.isDone);
  await applied;
  await readyInstances(admin, 'web', 1);
  assert.deepEqual([...answers], ['ok\n']);
  assert.match(await ctl('logs', 'web'), /started 2/);
});

test('a restart of the agent and of Podman restarts no container, and doctor passes its trial', async () => {
  const before = await starts();
  await one.must('systemctl restart podman.service photoncloud-agent');
  const findings = JSON.parse(await ctl('doctor', 'machine', '-o', 'json')) as Finding[];
  const passed = findings.filter(({ result }) => result === 'pass').map(({ check }) => check);
  assert.match(passed.join(), /isolation,names/, JSON.stringify(findings));
  await waitFor('the containers of the trial to end', async () => (await starts()) === before);
});

test('after a reboot and after a power cut, apps run with their data, names and isolation', async () => {
  const cutPower = async (): Promise<void> => {
    // As e2e/vm has shown, a real power cut can leave these files of a new container empty.
    await one.must(`podman create --name foreign --pids-limit=0 ${busyboxImage} true
      for upper in $(podman inspect --format {{.GraphDriver.Data.UpperDir}} foreign $(podman ps -qf label=photoncloud.service=shop-db))
      do truncate --size=0 $upper/../link $upper/../lower; done`);
    await one.cutPower();
  };
  for (const stop of [() => one.shutDown(), cutPower]) {
    await stop();
    await one.boot();
    await waitFor('the route', async () => (await route()) === 'ok\n');
    await checkIsolation();
    assert.equal(await inside('shop-db', 'cat /www/data'), 'kept');
  }
  // The agent has removed only its own damaged container.
  await one.must('podman container exists foreign; podman rm foreign');
});

test('node add uses Podman without installing Docker, and a call reaches the other machine', async () => {
  await one.must(`photoncloud-ctl node add root@${two.ip}`);
  await two.must('test ! -e /usr/sbin/dockerd');
  const policy = {
    kind: 'MTLSPolicy',
    policy_id: 'far-web',
    environment: 'prod',
    source_service: 'far',
    target_service: 'web',
    access: 'allow',
  };
  await admin.apply([
    serviceOf('far', { placement: { constraints: ['node.id==two'] } }, { image: busyboxImage }),
    policy,
  ]);
  await reaches('far', 'http://web:8080/healthz', two);
});

test('an image that one machine builds keeps its command, and runs on both', async () => {
  const run = { image: busyboxImage, build: { script: 'head -c 8 /dev/urandom | od -x >/www/built' } };
  await admin.apply([serviceOf('built', { replicas: 2, placement: { max_per_node: 1 } }, run)], '--wait=300s');
  const built = await inside('built', 'cat /www/built');
  assert.notEqual(built, '');
  assert.equal(await inside('built', 'cat /www/built', two), built);
});

test('uninstall removes the containers, the bridges and their rules', async () => {
  await two.must('photoncloud-ctl node uninstall --yes');
  assert.equal(await two.must('podman ps -aq'), '');
  assert.doesNotMatch(await two.must('ip -brief link; nft list ruleset'), /^(br|pk)-|10\.2(08|10)\./m);
});
