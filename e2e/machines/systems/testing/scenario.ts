// The first day of a cluster, as the guides describe it, on two machines with an active ufw. Each system has a test
// file that runs it.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { longLeaseS, setTimings } from '#testing/cluster.ts';
import { waitFor } from '#testing/scratch.ts';
import { type Operator, userAt } from '#e2e/machines/cluster.ts';
import { addBusyboxImage, busyboxImage } from '#e2e/machines/images.ts';
import { bootMachines, type Machine, onAll, type Site } from '#e2e/machines/machine.ts';
import { containerOf } from '#e2e/machines/moving.ts';
import { copyTo, ownDeb, trustSsh } from '#e2e/machines/packages.ts';
import { etcdProgram, type SystemName, systems } from '#e2e/machines/systems.ts';

let site: Site<['one', 'two']>;
let one: Machine;
let two: Machine;
let admin: Operator;

const composeFile = (version: number): string => `services:
  web:
    image: ${busyboxImage}
    command: [sh, -c, 'echo ${version} >/www/version; exec httpd -f -p 8080 -h /www']
    init: true
    ports: [{ target: 8080, host_ip: 127.0.0.1, app_protocol: http }]
    x-photoncloud: { routes: [{ host: shop.example }] }
  db:
    image: ${busyboxImage}
    expose: [8080]
    volumes: ['data:/www']
volumes: { data: }
`;

async function ctl(...args: string[]): Promise<string> {
  const { code, stderr, stdout } = await admin.ctl(args);
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

async function deploy(version: number): Promise<void> {
  await one.write('/root/shop/compose.yaml', composeFile(version));
  await ctl('stack', 'deploy', 'shop', '-f/root/shop/compose.yaml', '--wait');
}

const exec = (service: string, script: string): Promise<string> => ctl('exec', '-T', service, 'sh', '-ec', script);
const serves = (version: number): Promise<boolean> =>
  waitFor(
    'the route',
    async () => (await two.must(`curl -sm5 -H 'Host: shop.example' ${one.ip}/version`)) === `${version}\n`,
  );
const hasRow = (row: string): Promise<boolean> =>
  waitFor('the call by name', async () => (await exec('web', 'timeout 5 wget -qO- db:8080/row')) === `${row}\n`);

/** Lets `two` serve a name, and `one` ask it as its system does: through systemd-resolved, or directly. */
async function serveOutsideName(): Promise<void> {
  await two.write('/etc/systemd/resolved.conf.d/serve.conf', `[Resolve]\nDNSStubListenerExtra=${two.ip}\n`);
  await two.must("echo '192.0.2.7 outside.example' >>/etc/hosts; ufw allow 53; systemctl restart systemd-resolved");
  await one.must(`if systemctl --quiet is-active systemd-resolved; then resolvectl dns eth0 ${two.ip}
    else echo 'nameserver ${two.ip}' >/etc/resolv.conf; fi`);
}

/** Adds the tests of the scenario. */
export function scenarioOn(system: SystemName): void {
  before(async () => {
    site = await bootMachines(system, ['one', 'two'], system);
    [one, two] = site.machines;
    await onAll(site.machines, async (machine) => {
      await addBusyboxImage(machine);
      await machine.must('mkdir /srv/backups; ufw allow ssh; ufw --force enable');
    });
    await Promise.all([trustSsh(one, [two]), serveOutsideName()]);
  });
  afterEach(async (t) => {
    if ('passed' in t && !t.passed) process.stderr.write(`${await site.journals()}\n`);
  });
  after(() => site?.stop());

  test('the system has the versions that the guide names', async () => {
    const commands = {
      Docker: 'dockerd --version',
      Podman: 'podman --version',
      Caddy: 'caddy version',
      etcd: `${etcdProgram} --version`,
    };
    const found = Object.entries(commands).map(async ([name, line]) => [
      name,
      /\d+\.\d+/.exec(await one.must(line))?.[0],
    ]);
    assert.deepEqual(
      Object.fromEntries(await Promise.all(found)),
      systems[system].versions,
      'update systems.ts and docs/getting-started/install.md',
    );
  });

  test('the package installs, and install creates a cluster', async () => {
    await copyTo(one, await ownDeb(), '/tmp/photoncloud.deb');
    const printed = await one.must('apt-get install -y /tmp/photoncloud.deb; photoncloud-ctl install 2>&1');
    assert.match(printed, /add to ufw/);
    assert.doesNotMatch(printed, /tested/);
    admin = await userAt(one, 'root', '/etc/photoncloud/config.toml');
    await setTimings(admin.ctl, { lease_s: longLeaseS, unfit_after_s: longLeaseS });
  });

  test('a stack serves its route, and exec shows its volume and names', async () => {
    await deploy(1);
    await serves(1);
    await exec('db', 'echo first >/www/row');
    await hasRow('first');
    assert.match(await exec('web', 'nslookup -type=a outside.example'), /192\.0\.2\.7/);
    await ctl('doctor');
  });

  test("a container calls another one's address, which sees the caller's", async () => {
    const web = (await exec('web', 'hostname -i')).trim();
    const db = (await exec('db', 'hostname -i')).trim();
    await exec('db', 'nc -ll -p 5000 -e netstat -tn </dev/null >/dev/null 2>&1 &');
    for (const host of [db, 'db'])
      await waitFor(`the call to ${host}`, async () =>
        (await exec('web', `nc -w 5 ${host} 5000 </dev/null`)).includes(`${web}:`),
      );
  });

  test('node add joins a machine, and an update replaces the app', async () => {
    assert.match(await ctl('node', 'add', `root@${two.ip}`), /node\/two is active/);
    await deploy(2);
    await serves(2);
  });

  test('a volume moves to the other machine, where its service is called by name', async () => {
    await ctl('volume', 'move', 'shop_data', '--to', two.name);
    assert.equal(await two.must(`docker exec ${await containerOf(two, 'shop-db')} cat /www/row`), 'first\n');
    await hasRow('first');
  });

  test('a backup restores the volume', async () => {
    await ctl('backup', 'target', 'add', 'local', '/srv/backups');
    await ctl('backup', 'run', 'shop-db');
    await exec('db', 'echo second >/www/row');
    await hasRow('second');
    await ctl('backup', 'restore', '--yes', 'shop-db');
    await hasRow('first');
  });

  test("after a reset of ufw, install and the agent add the same rules again, and undo none of the owner's", async () => {
    // `ufw show added` hides that a rule is left only for IPv6.
    const rules = (): Promise<string> => one.must("grep '^### tuple' /etc/ufw/user.rules /etc/ufw/user6.rules | sort");
    const ofOwner = 'for host in $(seq 12); do ufw allow from 192.0.2.$host; done';
    await one.must(ofOwner);
    const before = await rules();
    await one.must(`ufw --force reset; ufw allow ssh; ufw --force enable; ${ofOwner}; photoncloud-ctl install`);
    await waitFor('the same rules', async () => (assert.equal(await rules(), before), true));
    await serves(2);
  });

  test('after a reboot of both machines, the route and the data are back', async () => {
    await onAll(site.machines, (machine) => machine.reboot());
    await serves(2);
    await hasRow('first');
  });
}
