// `control-plane` on four machines with ufw, under load: the service runs on the second and the third, and the third is
// the first ingress.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { loginPaths, operationPath, sessionKeyHeader } from '#api/user-protocol.ts';
import { waitFor } from '#testing/scratch.ts';
import { call, readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster, joinCommand, type ApiUser } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { trustSsh } from '#e2e/machines/packages.ts';
import { etcdProgram } from '#e2e/machines/systems.ts';

let cluster: InstalledCluster;
let one: Machine;
let two: Machine;
let three: Machine;
let four: Machine;
/** Has a configuration that names only the first machine, on the third. */
let anna: ApiUser['user'];

const etcd = `--etcd ${etcdProgram}`;
const ctl = (machine: Machine, line: string) => machine.run(`PHOTONCLOUD_TIMEOUT=300s photoncloud-ctl ${line}`);
const asAnna = (line: string, input = ''): Promise<string> =>
  three.must(`PHOTONCLOUD_TIMEOUT=300s photoncloud-ctl ${line}`, { user: anna, input });
const service = (name: string, fields: object) => ({
  kind: 'Service',
  ...serviceOf(name, { ...fields }, { image: busyboxImage }),
});
const fetchRoute = (from: Machine, { ip }: Machine) =>
  from.must(`curl -fsS -m 10 -H 'Host: web.example' http://${ip}/healthz`);
const containers = async (): Promise<string> => (await two.must('docker ps -q')) + (await three.must('docker ps -q'));

async function succeeds(machine: Machine, line: string): Promise<string> {
  const { code, stdout, stderr } = await ctl(machine, line);
  assert.equal(code, 0, stdout + stderr);
  return stdout + stderr;
}

async function refuses(machine: Machine, line: string, code: number, why: RegExp): Promise<void> {
  const ended = await ctl(machine, `cluster control-plane ${line}`);
  assert.match(ended.stderr, why);
  assert.equal(ended.code, code);
}

/**
 * Sends requests through the ingress during a change, and asserts that all succeed and that no container is replaced.
 */
async function underLoad(change: () => Promise<unknown>): Promise<void> {
  const running = await containers();
  const stop = new AbortController();
  const answers: string[] = [];
  const sending = (async () => {
    for (; !stop.signal.aborted; await sleep(50))
      answers.push(
        await call({ host: three.ip, port: 80 }, 'web.example', '/healthz').then(({ body }) => body, String),
      );
  })();
  try {
    await change();
    const sent = answers.length;
    await waitFor('more requests', () => answers.length > sent + 20);
  } finally {
    stop.abort();
    await sending;
  }
  assert.deepEqual([...new Set(answers)], ['ok\n']);
  assert.equal(await containers(), running);
}

before(async () => {
  const machines = [{}, { labels: 'app=web' }, { labels: 'app=web', roles: 'ingress' }, { joins: false }] as const;
  cluster = await installCluster({ name: 'control-plane', machines });
  one = cluster.machine(1);
  two = cluster.machine(2);
  three = cluster.machine(3);
  four = cluster.machine(4);
  await four.must(
    `systemctl unmask caddy; dpkg --purge caddy; ${await joinCommand(cluster.admin, '--labels=app=other')}`,
  );
  await onAll(cluster.machines, (machine) =>
    machine.must(`ufw allow ssh; ufw allow from ${cluster.net.gateway}; ufw allow from 10.208.0.0/12`),
  );
  await one.must('ufw allow 8443/tcp');
  await onAll(cluster.machines, (machine) => machine.must('ufw --force enable'));
  // The data of etcd has a disk of its own on the first two machines.
  await onAll([one, two], (machine) =>
    machine.must(`mkdir -p /srv/disk/lost+found /var/lib/photoncloud-etcd; echo '/srv/disk /var/lib/photoncloud-etcd none bind' >>/etc/fstab
      systemctl daemon-reload; mount /var/lib/photoncloud-etcd`),
  );
  await trustSsh(one, [two, three, four]);
  await trustSsh(two, [one, three, four]);
  anna = (await cluster.addUser('operator')).user;
  await three.must(`useradd --create-home --no-user-group ${anna}`);
  const input = await one.must(`tar -c -C /home/${anna}/access . | base64`);
  await three.must('mkdir -p ~/.config/photoncloud; base64 -d | tar -x -C ~/.config/photoncloud', {
    user: anna,
    input,
  });
  await cluster.admin.apply([
    service('web', {
      replicas: 2,
      placement: { constraints: ['app==web'], max_per_node: 1 },
      routes: [{ host: 'web.example' }],
    }),
  ]);
  await readyInstances(cluster, 'web', 2);
  await waitFor(
    'the route',
    async () => (await call({ host: three.ip, port: 80 }, 'web.example', '/healthz')).body === 'ok\n',
  );
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('an even number, a missing etcd, a port of routes in use and the only member are refused, and nothing changes', async () => {
  await refuses(one, `add ${two.ip} ${etcd}`, 2, /needs three or five/);
  await refuses(one, `delete ${one.ip}`, 2, /the only copy/);
  await two.must('systemd-run --unit=etcd --service-type=exec sleep infinity');
  await refuses(one, `add ${two.ip} node-3`, 1, /etcd is not installed.*disable --now etcd/s);
  await two.must('systemctl stop etcd');
  await two.must(
    `systemd-run --unit=shop node -e 'http.createServer().listen(443)'; until ss -ltn | grep -q :443; do sleep 0.1; done`,
  );
  await refuses(one, `add ${two.ip} node-3 ${etcd}`, 1, /port 443 is in use by shop.service.*--no-ingress/s);
  await two.must('systemctl stop shop');
  await two.must('test ! -e /etc/photoncloud/ca; ! ls -A /usr/local/bin | grep etcd');
  assert.match(
    await succeeds(one, 'control-plane list'),
    /node-1 +embedded +leader +running.*one member.*only one machine.*only node-3 serves/s,
  );
});

test('if etcd fails during the move, or the move is killed, the embedded store continues', async () => {
  const fake = (line: string) =>
    one.write('/tmp/fake', `#!/bin/sh\n[ "$1" = --version ] && echo etcd Version: 3.6.14 || { ${line}; }\n`);
  const add = `add ${two.ip} node-3 --etcd /tmp/fake --no-ingress`;
  const continues = () =>
    waitFor('the embedded store', async () =>
      /embedded +leader +running/.test((await ctl(one, 'cluster control-plane list')).stdout),
    );
  await underLoad(async () => {
    await fake('echo out of order >&2; exit 1');
    await refuses(one, add, 1, /out of order/);
    await continues();
    await fake('sleep infinity');
    const adding = ctl(one, `cluster control-plane ${add}`);
    await waitFor('the copy', () => one.must('pgrep -u photoncloud-etcd sleep'));
    await one.must('systemctl kill --signal=KILL --kill-who=main photoncloud-move');
    assert.equal((await adding).code, 1);
    await continues();
  });
  assert.doesNotMatch(await succeeds(one, 'get node node-2'), /ingress/);
});

test('add moves the store to three machines without a failed request, and continues after a machine has failed', async () => {
  await one.must(`printf '[log]\\nlevel = "info" # mine\\n' >>/etc/photoncloud/controller.toml`);
  await two.must('systemctl unmask caddy; systemctl enable --now caddy');
  const fault = '/etc/systemd/system/photoncloud-etcd.service.d/fault.conf';
  await three.write(fault, '[Service]\nExecStart=\nExecStart=/bin/false\nRestartSec=0\n');
  await underLoad(async () => {
    await refuses(one, `add root@${two.ip} node-3 ${etcd}`, 1, /keeps ending.*The cluster works/s);
    await three.must(`test ! -e /etc/photoncloud/ca; rm ${fault}`);
    const printed = await succeeds(one, `control-plane add root@${two.ip} node-3 ${etcd}`);
    assert.equal(printed.match(/etcd 3\.\S+ +(leader|follower) +running/g)?.length, 3, printed);
    assert.match(printed, /^WARN {2}etcd \S+ has known flaws.*\n +do: .*\n\d/m);
    assert.match(
      printed,
      /survives the loss of 1 machine\.\nThis would not survive.*\n {2}- no address moves.*\n.*\n(?! {2}-)/,
    );
  });
  assert.equal(await waitFor('the route', () => fetchRoute(four, two)), 'ok\n');
  await two.must('! systemctl is-enabled caddy');
  assert.match((await ctl(two, 'doctor')).stdout, /^WARN +open_watches .*^WARN +availability +no address moves/ms);
  assert.match(await one.read('/etc/photoncloud/controller.toml'), /# mine/);
  assert.match(await three.read('/etc/photoncloud/controller.toml'), /level = "info"/);
  assert.equal(
    await three.read('/etc/photoncloud/ca/recovery.key'),
    await one.read('/etc/photoncloud/ca/recovery.key'),
  );
  await one.must('ls /var/lib/photoncloud-store.old-*/*; ! systemctl start photoncloud-chainfire');
  await two.must('systemd-analyze security --threshold=30 photoncloud-etcd; pgrep -u photoncloud-etcd');
  await four.must('test ! -e /etc/photoncloud/ca');
  for (const machine of [one, two]) assert.match(await succeeds(machine, 'install --dry-run'), /no changes are needed/);
  assert.match(await asAnna('audit list'), /member_added/);
  assert.match(await asAnna('store status'), /3\.\d+\.\d+ +[\d.]+ [KM]iB +[1-9]\d+ +(leader|follower) +good/);
});

test('the port between members accepts only members, and the store keeps its permissions', async () => {
  const members = (files: string) =>
    two.run(
      `curl -sS --http1.1 --cacert /etc/photoncloud/prod-ca.crt --cert ${files}.crt --key ${files}.key https://${three.ip}:2380/members`,
    );
  assert.match((await members('/etc/photoncloud/etcd/server')).stdout, /peerURLs/);
  assert.equal((await members('/etc/photoncloud/prod')).stdout, '');
  await assert.rejects(asAnna('store export /tmp/all'), /denied permission/);
});

test('after a power cut of the first machine and a reboot of another, a user with the old configuration deploys', async () => {
  const token = (await one.must('photoncloud-ctl user token create --role deployer')).trim();
  const link = (await one.must('photoncloud-ctl cluster dashboard')).trim().split('#')[1];
  const urls = [one, two, three].map(({ ip }) => `https://${ip}:8443`);
  await four.write('/srv/ca.pem', await one.must('photoncloud-ctl cluster cert root'));
  await waitFor('a command to learn the members', () => asAnna('status; cat ~/.local/state/photoncloud/endpoints-*'));
  await underLoad(async () => {
    await four.cutPower();
    await one.cutPower();
    await four.boot();
    const second = JSON.stringify(service('second', { placement: { constraints: ['app==other'] } }));
    // A write during the election may time out.
    await waitFor('the change', () => asAnna('apply -f -', second));
    await waitFor('its instance', async () => /ready/.test(await asAnna('get instance second')));
  });
  const pipeline = `PHOTONCLOUD_URL=${urls.join()} PHOTONCLOUD_TOKEN=${token} PHOTONCLOUD_CA_FILE=/srv/ca.pem photoncloud-ctl`;
  assert.match(
    await four.must(`${pipeline} apply -f -`, { input: JSON.stringify(service('third', { replicas: 0 })) }),
    /created/,
  );
  const curl = `curl -fsS --cacert /srv/ca.pem`;
  const login = await four.must(`${curl} -i --json '{"token":"${link}"}' ${urls[1]}${loginPaths.link}`);
  const session = `-b ${/set-cookie: ([^;]+)/i.exec(login)?.[1]} -H '${sessionKeyHeader}: ${/"key":"(\w+)/.exec(login)?.[1]}'`;
  assert.match(await four.must(`${curl} ${session} --json {} ${urls[2]}${operationPath('whoAmI')}`), /operator@prod/);
  const listed = await succeeds(two, 'control-plane list');
  assert.match(listed, /healthy members: 2 of 3.*second \(node-4\)/s);
  assert.doesNotMatch(listed, /survives/);
  assert.match(await four.must(`${pipeline} doctor availability`), /healthy members: 2 of 3.*second \(node-4\)/s);
});

test('a change that would lose the quorum is refused, and the lost machine is replaced by a node without Caddy', async () => {
  await refuses(two, 'delete node-3', 2, /would lose its quorum/);
  await refuses(two, `add node-4 ${etcd}`, 2, /is not healthy/);
  await underLoad(async () => {
    assert.match(await succeeds(two, 'control-plane remove node-1'), /could not delete the CA's keys.*replace the CA/s);
    await refuses(two, `add ${four.ip} ${etcd}`, 2, /lacks caddy.*--yes/s);
    const printed = await succeeds(two, `control-plane add ${four.ip} ${etcd} --yes`);
    assert.match(printed, /node-4 +etcd.*running.*survives the loss of 1 machine.*installing caddy/s);
  });
  assert.equal(await waitFor('the route', () => fetchRoute(two, four)), 'ok\n');
});

test('when the lost machine returns, it boots without a quorum, and remove deletes its keys', async () => {
  await one.boot();
  await one.must('systemctl is-active photoncloud-agent');
  assert.match(await succeeds(two, 'control-plane remove node-1'), /keeps \/etc\/photoncloud\/root-/);
  assert.equal(
    (await one.run('ls /etc/photoncloud /etc/systemd/system | grep -E "^ca$|etcd|controller|prod"')).stdout,
    '',
  );
  assert.match(await succeeds(one, 'install --dry-run'), /no changes are needed/);
  await waitFor('its agent', async () => /node-1 +active +active +alive/.test(await asAnna('status')));
});

test('a running member is replaced by a machine with an installed etcd', async () => {
  await one.must(`cp ${etcdProgram} /usr/bin/`);
  await underLoad(async () => {
    assert.doesNotMatch(await succeeds(two, 'control-plane remove node-3'), /could not/);
    assert.match(await succeeds(two, 'control-plane add node-1'), /survives the loss of 1 machine/);
  });
  await three.must('test ! -e /etc/photoncloud/ca; test ! -e /var/lib/photoncloud-etcd');
});

test('sync takes the members through a rotation of the CA', async () => {
  await underLoad(async () => {
    await succeeds(two, 'cert rotate-ca');
    await succeeds(two, 'control-plane sync');
    await waitFor('the next CA to sign', async () =>
      /step 2 of 2.*etcd shows/s.test((await ctl(two, 'cluster cert rotate-ca --status')).stdout),
    );
    await succeeds(two, 'control-plane sync');
    await waitFor('new certificates', async () => !/etcd shows/.test(await succeeds(four, 'cert rotate-ca --status')));
  });
});
