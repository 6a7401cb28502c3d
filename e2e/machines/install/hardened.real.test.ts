// install --hardened: the socket proxy, the strict sandbox and userns-remap, with a database through backups and moves.
// `first` and `joined` are remapped, with different ids. `plain` had an image, so its Docker stays as it was.
import assert from 'node:assert/strict';
import { globSync } from 'node:fs';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { quote } from '#install/ssh/shell.ts';
import { formatVersion } from '#model/store/format.ts';
import { dockerProxy } from '#model/install/installation.ts';
import { waitFor } from '#testing/scratch.ts';
import { archivedOn } from '#e2e/machines/archives.ts';
import { type InstalledCluster, installCluster, joinCommand } from '#e2e/machines/cluster.ts';
import { appOf, psql, small, wait } from '#e2e/machines/databases.ts';
import { setFloatingAddress } from '#e2e/machines/floating-address.ts';
import {
  addBusyboxImage,
  addDatabaseImages,
  addProgramsImage,
  busyboxImage,
  machineProgramsImage,
} from '#e2e/machines/images.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { containerOf, postgresData, postgresImage, sql } from '#e2e/machines/moving.ts';
import { addPackages, buildVariant, copyTo, trustSsh, unpackBase } from '#e2e/machines/packages.ts';
import { chosenSystem, etcdProgram, findLayer } from '#e2e/machines/systems.ts';

let cluster: InstalledCluster;
let first: Machine;
let plain: Machine;
let joined: Machine;

const daemonJson = '/etc/docker/daemon.json';
const ownSettings = '{\n\t"log-level": "warn"\n}\n';

const ctl = (line: string): Promise<string> => first.must(`photoncloud-ctl ${line} 2>&1`);

async function inside(machine: Machine, service: string, script: string): Promise<string> {
  const container = await waitFor(
    `${service} on ${machine.name}`,
    async () => (await containerOf(machine, service)) || undefined,
  );
  return (await machine.must(`docker exec ${container} sh -ec ${quote(script)}`)).trim();
}

async function query(machine: Machine, text: string): Promise<string> {
  return sql(machine, await containerOf(machine, 'shop-db'), text);
}

async function statusAtProxy(method: string, path: string): Promise<string> {
  return first.must(
    `curl -so /dev/null -w '%{http_code}' -X ${method} --unix-socket ${dockerProxy.socket} http://docker/v1.44${path}`,
  );
}

/** Gives a machine an empty Docker, whose remapped root will have this id. */
async function prepareForRemap(machine: Machine, rootId: number): Promise<void> {
  // A user namespace can mount these only if the machine has them uncovered, as a real one does.
  await machine.must(`docker rmi ${busyboxImage}
    printf '%s\\n' 'proc /run/whole/proc proc X-mount.mkdir' 'sysfs /run/whole/sys sysfs ro,X-mount.mkdir' >>/etc/fstab
    mount --all
    echo other:100000:${rootId - 100_000} | tee /etc/subuid >/etc/subgid`);
}

/** Makes a directory with HAProxy the only source of apt. */
async function offerHaproxy(machine: Machine): Promise<void> {
  const archives = join(await findLayer(chosenSystem(), ['haproxy']), 'var/cache/apt/archives');
  await machine.must('mkdir /srv/apt');
  for (const [at, name] of globSync('*.deb', { cwd: archives }).entries())
    await copyTo(machine, join(archives, name), `/srv/apt/${at}.deb`);
  await machine.must(`cd /srv/apt
    for file in *.deb; do
      dpkg-deb --field $file
      printf 'Filename: ./%s\\nSize: %s\\nSHA256: %s\\n\\n' $file $(stat -c %s $file) $(sha256sum <$file | cut -c -64)
    done >Packages
    echo 'deb [trusted=yes] file:/srv/apt ./' >/etc/apt/sources.list`);
}

/** The owner that the machine sees for a file of a container. */
async function ownerOnMachine(machine: Machine, service: string, path: string): Promise<number> {
  const pid = `$(docker inspect --format '{{.State.Pid}}' ${await containerOf(machine, service)})`;
  return Number(await machine.must(`stat -c %u /proc/${pid}/root${path}`));
}

const owners = '/data 0:0 755\n/data/own 70:71 2750\n/data/own/note 70:71 600\n/shared 0:0 755\n/shared/note 33:33 640';

/** Checks the files of the service `files` as its container sees them, and as its machine does. */
async function assertFiles(machine: Machine, rootId: number): Promise<void> {
  const paths = '/data /data/own /data/own/note /shared /shared/note';
  assert.equal(await inside(machine, 'files', `stat -c '%n %u:%g %a' ${paths}`), owners);
  assert.equal(await inside(machine, 'files', 'cat /data/own/note /shared/note'), 'kept\nshared');
  assert.equal(await ownerOnMachine(machine, 'files', '/data/own/note'), rootId + 70);
}

const rootIds = { first: 200_000, joined: 300_000 };

before(async () => {
  cluster = await installCluster({
    name: 'hardened',
    machines: [
      { name: 'first', roles: 'ingress' },
      { name: 'plain', joins: false },
      { name: 'joined', joins: false },
    ],
    flags: '--hardened',
    prepare: async (machine) => {
      await prepareForRemap(machine, rootIds.first);
      await offerHaproxy(machine);
      await machine.write(daemonJson, ownSettings);
      await machine.must('systemctl restart docker');
    },
  });
  first = cluster.first;
  plain = cluster.machine(2);
  joined = cluster.machine(3);
  await addBusyboxImage(first);
  await addDatabaseImages([first], ['postgres']);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test("install --hardened remaps an empty Docker, keeps its owner's settings, and starts the proxy", async () => {
  assert.match(cluster.installOutput, /userns-remap.*\n.*install haproxy.*\n.*photoncloud-docker-proxy/);
  assert.equal(
    await first.read(daemonJson),
    '{\n\t"userns-remap": "default",\n\t"live-restore": true,\n\t"log-level": "warn"\n}\n',
  );
  assert.match(await first.must('docker info'), new RegExp(`Root Dir: /var/lib/docker/${rootIds.first}\\.`));
  await first.must(`grep -F ${dockerProxy.socket} /etc/photoncloud/node-agent.toml; ! systemctl is-enabled haproxy`);

  assert.equal(await statusAtProxy('GET', '/info'), '200');
  for (const path of ['/containers/any/exec', '/exec/any/start', '/build', '/plugins/pull', '/swarm/init'])
    assert.equal(await statusAtProxy('POST', path), '403', path);
  assert.match(await ctl('install --hardened'), /no changes are needed/);
});

test('a stack with a database runs remapped and strict, and reads its private files', async () => {
  await first.write('/srv/shop/password', 'a long password');
  await first.write(
    '/srv/shop/compose.yaml',
    JSON.stringify({
      services: {
        db: {
          image: postgresImage,
          environment: { POSTGRES_PASSWORD_FILE: '/run/secrets/password' },
          secrets: ['password'],
          volumes: [`data:${postgresData}`],
          healthcheck: { test: ['CMD', 'pg_isready', '--host=127.0.0.1'], interval: '2s', retries: 100 },
        },
        web: {
          image: busyboxImage,
          'x-photoncloud': { run: { sandbox: { strict: false } } },
        },
      },
      secrets: { password: { file: './password' } },
      volumes: { data: {} },
    }),
  );
  await ctl(`stack deploy shop -f /srv/shop/compose.yaml ${wait}`);
  await query(first, "CREATE TABLE orders AS SELECT 'one' AS name");

  const rights = "grep -E 'CapBnd|NoNewPrivs' /proc/1/status";
  assert.equal(await inside(first, 'shop-db', rights), 'CapBnd:\t00000000000004eb\nNoNewPrivs:\t1');
  assert.equal(await inside(first, 'shop-web', rights), 'CapBnd:\t00000000a80425fb\nNoNewPrivs:\t0');
  await inside(first, 'shop-web', 'nc db 5432 </dev/null');
  assert.ok((await ownerOnMachine(first, 'shop-db', postgresData)) > rootIds.first);

  const volumes = [
    { source: 'files', target: '/data' },
    { source: '/srv/shared', target: '/shared' },
  ];
  const files = [{ path: '/private', content: 'private', mode: '0600' }];
  const secrets = [{ name: 'token', target: '/run/secrets/token', uid: 33, mode: '0400' }];
  await ctl('secret create token --from-file /srv/shop/password');
  const service = {
    name: 'files',
    run: { image: busyboxImage, volumes, files, secrets },
    backup: { include: ['/srv/shared'] },
  };
  await cluster.admin.apply([service], wait, '--allow-host-access');
  assert.match((await cluster.admin.tryApply([service])).stdout, /unchanged/);
  assert.equal(await inside(first, 'files', 'cat /private'), 'private');
  assert.equal(await inside(first, 'files', "stat -Lc '%u:%g %a' /run/secrets/token"), '33:0 400');
  await inside(
    first,
    'files',
    `mkdir /data/own; echo kept >/data/own/note; chmod 600 /data/own/note; chmod 2750 /data/own; chown -R 70:71 /data/own
    echo shared >/shared/note; chmod 640 /shared/note; chown 33:33 /shared/note`,
  );
  await assertFiles(first, rootIds.first);
  assert.match(await ctl('logs shop-db'), /ready to accept connections/);
});

test('exec and the host network are refused with the reason, and a debug shell works', async () => {
  assert.match((await first.run('photoncloud-ctl exec files -- true')).stderr, /denies EXEC/);
  assert.match(await ctl(`exec files --debug --image ${busyboxImage} -- cat /proc/1/root/data/own/note`), /kept/);

  await cluster.admin.apply([{ name: 'host', run: { image: busyboxImage, network: 'host' } }], '--allow-host-access');
  await waitFor('the refusal', async () => {
    const { stdout } = await cluster.admin.ctl(['why', 'host']);
    assert.match(stdout, /Docker on first has userns-remap, which does not allow run.network: host/);
    return true;
  });
  await ctl('delete service host');

  await first.write(
    `/run/systemd/system/${dockerProxy.unit}.service.d/exec.conf`,
    '[Service]\nEnvironment=ALLOW_EXEC=yes\n',
  );
  await first.must(`systemctl daemon-reload; systemctl restart ${dockerProxy.unit}`);
  assert.match(await waitFor('exec', () => ctl('exec files -- cat /data/own/note')), /kept/);
});

test("doctor confirms each part, and an app's own directories are writable without a warning", async () => {
  const { stdout: checks } = await first.run('photoncloud-ctl doctor machine');
  for (const check of ['strict_sandbox', 'socket_proxy', 'userns_remap'])
    assert.match(checks, new RegExp(`PASS +${check} `));

  // A deployer's relative directory becomes a volume.
  const app = { image: busyboxImage, volumes: ['./config:/config'] };
  await first.write('/srv/sent/compose.yaml', JSON.stringify({ services: { app } }));
  await first.write('/srv/sent/config/settings', 'sent\n');
  await first.must('chmod -R a+rX /srv/sent');
  const deployer = await cluster.addUser('deployer');
  const { code, stderr, stdout } = await deployer.ctl([
    'stack',
    'deploy',
    'sent',
    '-f',
    '/srv/sent/compose.yaml',
    wait,
  ]);
  assert.equal(code, 0, stdout + stderr);
  assert.doesNotMatch(stdout + stderr, /can't write/);
  assert.equal(await inside(first, 'sent-app', 'cd /config; echo new >>settings; cp settings b; cat b'), 'sent\nnew');
});

test("the deployment, problems and why name the user's directories that an app can't write, and the fix", async () => {
  await first.must(`mkdir -p /srv/player/config; cd /srv; mkdir 'my media' films open empty
    touch player/config/old 'my media/old' films/old open/old; chown -R 1000:1000 'my media' empty; chmod 777 open`);
  const volumes = ['/srv/my media:/media', '/srv/films:/films:ro', '/srv/open:/open', '/srv/empty:/empty'];
  const services = {
    app: { image: busyboxImage, user: '1000:1000', volumes },
    admin: { image: busyboxImage, volumes: ['./config:/config', '/cache'] },
  };
  await first.write('/srv/player/compose.yaml', JSON.stringify({ services }));
  const deployed = await ctl(`stack deploy player -f /srv/player/compose.yaml --allow-host-access ${wait}`);
  assert.match(deployed, /the anonymous volumes of player_admin/);
  await inside(first, 'player-app', 'touch /open/new /empty/new; ! touch /media/new');

  const fixes = [
    'sudo chown -R --from=0 200000:200000 /srv/player/config',
    "sudo chown -R --from=1000 201000:201000 '/srv/my media'",
  ];
  const fixesIn = (text: string) => [...new Set(text.match(/sudo chown -R \S+ \S+ ('.*?'|[\w/]+)/g))].sort();
  const problems = async (): Promise<string> => (await first.run('photoncloud-ctl problems')).stdout;
  const why = async (service: string): Promise<string> => (await first.run(`photoncloud-ctl why ${service}`)).stdout;
  const answers = [deployed, await problems(), (await why('player-app')) + (await why('player-admin'))];
  for (const answer of answers) assert.deepEqual(fixesIn(answer), fixes, answer);

  for (const fix of fixes) await first.must(fix.replace('sudo ', ''));
  await inside(first, 'player-app', 'touch /media/new /media/old');
  await inside(first, 'player-admin', 'touch /config/new /config/old');
  await waitFor('the end of the problems', async () => !(await problems()).includes("can't write") || undefined);
});

test("a deployment whose app exits because it can't write fails with the fix", async () => {
  const app = { image: busyboxImage, command: 'touch /films/new', restart: 'always', volumes: ['/srv/films:/films'] };
  await first.write('/srv/crash/compose.yaml', JSON.stringify({ services: { app } }));
  const deploy = ['stack', 'deploy', 'crash', '-f', '/srv/crash/compose.yaml', '--allow-host-access', wait];
  const { code, stderr, stdout } = await cluster.admin.ctl(deploy);
  await ctl('stack delete crash --yes');
  assert.equal(code, 1);
  assert.match(stdout + stderr, /sudo chown -R --from=0 200000:200000 \/srv\/films/);
});

test('images are built from a Dockerfile and by a script', async () => {
  await first.write('/srv/site/Dockerfile', `FROM ${busyboxImage}\nRUN echo built >/built; chown 33 /built\n`);
  await first.write('/srv/site/compose.yaml', 'services: { web: { build: . } }');
  await ctl(`stack deploy site --build -f /srv/site/compose.yaml ${wait}`);
  const build = { script: 'echo built >/built; chown 33 /built' };
  await cluster.admin.apply([{ name: 'script', run: { image: busyboxImage, build } }], wait);

  for (const service of ['site-web', 'script']) assert.equal(await inside(first, service, 'stat -c %u /built'), '33');
});

test('a managed database serves an app', async () => {
  await ctl(`db create ${postgresImage} main ${small.join(' ')}`);
  await cluster.admin.apply([appOf('client', postgresImage, 'main')], wait);
  assert.equal(await inside(first, 'client', psql('SELECT 1 + 1')), '2');
});

test('a database and files return from a backup, with their owners', async () => {
  await first.must(`useradd --create-home --password '*' far; ssh-keygen -q -t ed25519 -N '' -f /root/far
    install -D -o far /root/far.pub /home/far/.ssh/authorized_keys`);
  await ctl(
    `backup target add far sftp://far@${first.ip}/home/far --host-key "$(cat /etc/ssh/ssh_host_ed25519_key.pub)" </root/far`,
  );
  await ctl('backup run shop-db');
  await ctl('backup run files');

  await query(first, 'DROP TABLE orders');
  await ctl('backup restore --yes shop-db');
  assert.equal(await query(first, 'SELECT name FROM orders'), 'one');

  await inside(first, 'files', 'rm -r /data/own');
  await ctl('backup restore --yes files --path /data/own');
  await assertFiles(first, rootIds.first);
});

test('a managed database returns to a point in time', async () => {
  await archivedOn(first);
  await inside(first, 'client', psql('CREATE TABLE rows AS SELECT 5'));
  const beforeDrop = await inside(first, 'client', psql('SELECT clock_timestamp()'));
  await inside(first, 'client', psql('DROP TABLE rows'));
  await archivedOn(first);

  await ctl(`db restore --yes main --at '${beforeDrop}'`);
  assert.equal(await waitFor('the rows', () => inside(first, 'client', psql('SELECT * FROM rows'))), '5');
});

test("a stack's database on a shared server returns from the stack's backup", async () => {
  const app = {
    image: postgresImage,
    init: true,
    entrypoint: ['sleep', '3600'],
    'x-photoncloud': { databases: [{ server: 'main', env: 'URL' }] },
  };
  await first.write('/srv/blog/compose.yaml', JSON.stringify({ services: { app } }));
  await ctl(`stack deploy blog -f /srv/blog/compose.yaml ${wait}`);
  await inside(first, 'blog-app', psql('CREATE TABLE posts AS SELECT 6'));
  await ctl('backup run blog');

  await inside(first, 'blog-app', psql('DELETE FROM posts'));
  await ctl('backup restore --yes blog');
  assert.equal(await inside(first, 'blog-app', psql('SELECT * FROM posts')), '6');
});

test('a database of SQLite returns from a backup in a directory', async () => {
  await addProgramsImage(first, ['/usr/bin/sqlite3']);
  await first.must('mkdir /srv/backups');
  await ctl('backup target add near /srv/backups');
  const run = { image: machineProgramsImage, volumes: [{ source: 'notes', target: '/data' }] };
  await cluster.admin.apply([{ name: 'notes', run, backup: { target: 'near', enabled: false } }], wait);
  await inside(
    first,
    'notes',
    "cd /data; sqlite3 db 'PRAGMA journal_mode=WAL; CREATE TABLE t AS SELECT 7'; chown 70:71 db",
  );
  await ctl('backup run notes');

  await inside(first, 'notes', 'rm /data/db');
  await ctl('backup restore --yes notes');
  assert.equal(await inside(first, 'notes', "cd /data; stat -c %u:%g db; sqlite3 db 'SELECT * FROM t'"), '70:71\n7');
});

test('machines that join are hardened too, and a Docker with an image is not remapped', async () => {
  await onAll([plain, joined], (machine) => addPackages(machine, ['haproxy']));
  await trustSsh(first, [plain, joined]);
  const settings = await plain.read(daemonJson);
  assert.match(await ctl(`node add root@${plain.ip} --yes`), /userns-remap stays off: it would hide the images/);
  assert.equal(await plain.read(daemonJson), settings);
  await plain.must(`docker image inspect ${busyboxImage}`);

  await prepareForRemap(joined, rootIds.joined);
  assert.match(await joined.must(await joinCommand(cluster.admin)), /turn on userns-remap/);
  await addBusyboxImage(joined);

  await onAll([plain, joined], async (machine) => {
    await first.must(`docker save ${postgresImage} | ssh ${machine.ip} docker load`);
    await machine.must(
      `systemctl is-active ${dockerProxy.unit}; grep -F ${dockerProxy.socket} /etc/photoncloud/node-agent.toml`,
    );
    await waitFor(`doctor on ${machine.name}`, () => machine.must('photoncloud-ctl doctor'));
  });
  assert.match(await plain.must('photoncloud-ctl doctor machine'), /PASS +socket_proxy .*\nWARN +userns_remap /);
});

test('a container on the host network goes to the node without userns-remap', async () => {
  const run = { image: busyboxImage, network: 'host', command: ['sleep', '3600'], init: true };
  await cluster.admin.apply([{ name: 'host', replicas: 3, run }], wait, '--allow-host-access');
  assert.equal(await plain.must('docker ps --quiet --filter label=photoncloud.service=host | wc -l'), '3\n');
  await ctl('delete service host');
});

test('a node that is not hardened changes to the proxy, and its apps continue', async () => {
  const placement = { constraints: [`node.id==${plain.name}`] };
  await cluster.admin.apply([{ name: 'stays', placement, run: { image: busyboxImage } }], wait);
  const container = await containerOf(plain, 'stays');
  await plain.must(`sed -i '/^socket/d' /etc/photoncloud/node-agent.toml; systemctl restart photoncloud-agent
    systemctl disable --now ${dockerProxy.unit}`);

  assert.match(await plain.must('photoncloud-ctl install --hardened 2>&1'), /let the agent use the socket proxy/);
  await plain.must(`grep -F ${dockerProxy.socket} /etc/photoncloud/node-agent.toml`);
  assert.equal(await containerOf(plain, 'stays'), container);
});

test('data moves from a remapped machine to a plain one, and on to one with other ids', async () => {
  for (const [machine, rootId] of [
    [plain, 0],
    [joined, rootIds.joined],
  ] as const) {
    await ctl(`volume move files/0 --with-paths --to ${machine.name}`);
    await assertFiles(machine, rootId);

    await ctl(`volume move shop-db/0 --to ${machine.name}`);
    assert.equal(await query(machine, 'SELECT name FROM orders'), 'one');
  }
});

test("a remapped machine's backup is restored on a plain one, and the reverse", async () => {
  await ctl('backup run files');
  await ctl(`backup restore --yes files --to ${plain.name}`);
  await assertFiles(plain, 0);

  await ctl('backup run files');
  await ctl(`backup restore --yes files --to ${first.name}`);
  await assertFiles(first, rootIds.first);
});

test("within the limits of the agent's unit, processes, Caddy, keepalived and WireGuard work", async () => {
  const agentStatus = 'cat /proc/$(systemctl show --value --property=MainPID photoncloud-agent)/status';
  assert.match(await first.must(agentStatus), /NoNewPrivs:\t1\nSeccomp:\t2/);

  const service = {
    name: 'process',
    protocol: 'http',
    ports: { http: 8080 },
    routes: [{ host: 'process.example' }],
    health: { type: 'command', command: ['true'] },
    run: { driver: 'process', command: ['sh', '-c', 'exec busybox httpd -f -p "$HOST:$PORT" -h /etc'] },
  };
  await cluster.admin.apply([service], wait);

  const address = cluster.net.address(100);
  await setFloatingAddress(cluster.admin, address);
  await waitFor('the route', () => plain.must(`curl -fsS -m 3 -H 'Host: process.example' http://${address}/hostname`));

  await ctl(`network enable ${wait}`);
  await first.waitFor('a handshake', () => first.must("wg show photoncloud0 latest-handshakes | grep -v '\t0$'"));
});

test('an upgrade replaces the proxy and keeps the apps, and after a reboot they run again', async () => {
  const container = await containerOf(joined, 'shop-db');
  const unitFile = `/etc/systemd/system/${dockerProxy.unit}.service`;
  await joined.must(`echo '# of the previous release' >>${unitFile}`);
  await unpackBase(joined);
  await buildVariant(joined, '9.0.0', formatVersion);
  await joined.must(
    `dpkg --install /srv/9.0.0.deb; cmp ${unitFile} /opt/photoncloud/current/units/${dockerProxy.unit}.service`,
  );
  assert.equal(await containerOf(joined, 'shop-db'), container);

  await joined.reboot();
  assert.equal(await waitFor('the database', () => query(joined, 'SELECT name FROM orders')), 'one');
});

test('uninstall removes the proxy and the apps, leaves userns-remap, and can be repeated', async () => {
  assert.match(await joined.must('photoncloud-ctl node uninstall --yes'), /userns-remap stays/);
  assert.equal(await joined.must('docker ps --all --quiet; ls /etc/systemd/system | grep photoncloud- || true'), '');
  assert.notEqual(await joined.must('docker volume ls --quiet'), '');

  await joined.must('photoncloud-ctl node uninstall --yes --purge');
  assert.equal(await joined.must(`docker volume ls --quiet; test ! -e ${dockerProxy.socket}`), '');
});

test('doctor finds keys that others can read, and a changed record of the audit log', async () => {
  const doctor = async (): Promise<string> => (await first.run('photoncloud-ctl doctor cert store')).stdout;
  const clean = await doctor();
  for (const check of ['audit', 'key_files', 'store_key_files']) assert.match(clean, new RegExp(`PASS +${check} `));

  const keys = ['/etc/photoncloud/prod.key', '/var/lib/photoncloud/state/secrets.key'];
  await first.must(`chmod 644 ${keys.join(' ')} $(find /var/lib/photoncloud-store -name '*.key')`);
  await first.must(`cd /etc/photoncloud
    etcdctl() { ${etcdProgram}ctl --endpoints ${cluster.endpoints.join()} --cacert prod-ca.crt --cert prod.crt --key prod.key "$@"; }
    key=$(etcdctl get --prefix --keys-only --limit 1 deployer/clusters/prod/audit/)
    etcdctl put "$key" "$(etcdctl get --print-value-only "$key" | sed 's/"actor":"/&another/')"`);

  const found = await doctor();
  for (const path of [...keys, '/var/lib/photoncloud-store/\\S+'])
    assert.match(found, new RegExp(`FAIL +\\w+ +${path}: other users can use this key`));
  assert.match(found, /FAIL +audit .*changed/);
});
