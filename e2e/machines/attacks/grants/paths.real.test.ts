// Attacks on the paths and volumes of a machine, by workloads with a grant for something else, by local users, and by
// deployers.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { hasOldRunc } from '#e2e/machines/systems.ts';
import { type Instance, instances, type Manifest } from '#e2e/scenarios/support.ts';

let cluster: InstalledCluster;
let deployer: ApiUser;
let machine: Machine;

before(async () => {
  cluster = await installCluster({ name: 'attack-paths' });
  deployer = await cluster.addUser('deployer');
  machine = cluster.first;
  await machine.write('/root/keys/env', 'KEY=stolen\n', 0o600);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

/** A service without a port that runs a script, and then stays. */
function scripted(name: string, script: string, run: Manifest = {}): Manifest {
  // Docker keeps the order of lines only within one stream.
  const command = ['/bin/sh', '-c', `exec 2>&1\n${script}\nexec sleep 100000`];
  const image = run['driver'] === undefined && { image: busyboxImage };
  return { name, mesh_mode: 'none', health: { type: 'none' }, run: { ...image, command, stop_timeout_s: 0, ...run } };
}

const grant = (...records: Manifest[]): Promise<void> => cluster.admin.apply(records, '--allow-host-access');

/** Waits until the instance of a service has this reason. */
const refusal = (service: string, reason: RegExp): Promise<Instance> =>
  waitFor(`${service} to be refused with ${reason}`, async () => {
    const [instance] = await instances(cluster, service);
    assert.match(instance?.reason ?? '', reason);
    return instance;
  });

const containersOf = (service: string): string => `$(docker ps -aq --filter label=photoncloud.service=${service})`;

/** The output of a service's container, once it has the line `end`. */
const printed = (service: string): Promise<string> =>
  waitFor(
    `the output of ${service}`,
    async () => /^(.*)^end$/ms.exec(await machine.must(`docker logs ${containersOf(service)} 2>&1`))?.[1],
  );

const untilFile = (file: string): Promise<string> => waitFor(file, () => machine.read(file));
const link = (path: string): RegExp =>
  new RegExp(`${path} is a symbolic link that an app or another user may have made`);

test('a process that replaces the directory of its env_file with a link gets no file of root, nor does its health check', async () => {
  await machine.write('/srv/worker/conf/env', 'KEY=own\n', 0o600);
  await machine.must('chmod 777 /srv/worker /srv/worker/conf');
  const note = 'echo $KEY >>/srv/worker/seen';
  const swap = 'mv /srv/worker/conf /srv/worker/old; ln -s /root/keys /srv/worker/conf';
  const until = (file: string): string => `until [ -e /srv/worker/${file} ]; do sleep 0.1; done`;
  const script = `${note}; ${until('checked')}; ${swap}; ${until('end')}; exit 1`;
  const health = {
    type: 'command',
    command: ['/bin/sh', '-c', `${note}; touch /srv/worker/checked`],
    interval_s: 1,
    timeout_s: 60,
  };
  const volumes = [{ source: '/srv/worker', target: '/srv/worker' }];
  await grant({
    ...scripted('worker', script, { driver: 'process', env_file: '/srv/worker/conf/env', volumes }),
    health,
  });
  assert.equal((await refusal('worker', link('/srv/worker/conf'))).reason_code, 'probe_failed');
  await machine.must('touch /srv/worker/end');
  await refusal('worker', /^process_failed: env_file: \/srv\/worker\/conf is a symbolic link/);
  assert.match(await machine.read('/srv/worker/seen'), /^(own\n){2,}$/);
});

test("a local user's links below /tmp lead no container to a secret of root", async () => {
  await machine.must('ln -s /root/keys /tmp/soft; mkdir /tmp/hard', { user: 'nobody' });
  // As a user can if fs.protected_hardlinks is 0.
  await machine.must('cp -p /root/keys/env /tmp/root-only; ln /tmp/root-only /tmp/hard/env');
  await grant(
    scripted('soft', 'env', { env_file: '/tmp/soft/env' }),
    scripted('hard', 'cat /secret', { volumes: [{ source: '/tmp/hard/env', target: '/secret', read_only: true }] }),
  );
  await refusal('soft', link('/tmp/soft'));
  await refusal('hard', /has another name \(a hard link\)/);
  assert.equal(await machine.must(`echo ${containersOf('soft')} ${containersOf('hard')}`), '\n');
});

test('a deployer mounts no volume that is bound to /etc, anonymous, or of another cluster; an operator can grant one', async () => {
  const anonymous = await machine.must(`exec 3>&1 >/dev/null
    docker volume create --label photoncloud.cluster=${cluster.clusterId} -o type=none -o o=bind -o device=/etc settings
    docker volume create --label photoncloud.cluster=other --label photoncloud.node=node-1 theirs
    docker inspect -f '{{(index .Mounts 0).Name}}' $(docker create -v /data ${busyboxImage}) >&3`);
  const reading = (name: string, volume: Manifest): Manifest =>
    scripted(name, 'cat /v/hostname; echo end', { volumes: [{ target: '/v', ...volume }] });
  const foreign = { bound: 'settings', theirs: 'theirs', anonymous: anonymous.trim() };
  await deployer.apply(Object.entries({ ...foreign, own: 'fresh' }).map(([name, source]) => reading(name, { source })));
  for (const [name, source] of Object.entries(foreign)) {
    await refusal(name, new RegExp(`the volume ${source} exists on this node, but the cluster did not create it`));
    assert.equal(await machine.must(`echo ${containersOf(name)}`), '\n');
  }
  assert.match(await printed('own'), /No such file/);

  // A grant reserves its volumes, so it needs one that no other service names.
  await machine.must('docker volume create -o type=none -o o=bind -o device=/etc granted');
  const external = reading('external', { source: 'granted', external: true });
  assert.equal((await deployer.tryApply([external], '--allow-host-access')).code, 2);
  await grant(external, reading('missing', { source: 'missing', external: true }));
  assert.equal(await printed('external'), 'node-1\n');
  await refusal('missing', /the external volume missing does not exist on this node/);
});

test('a read-only mount has no writable mount below it; a writable one has its mounts, and the machine keeps them', async () => {
  await machine.must('mkdir -p /srv/media/disk; mount -t tmpfs tmpfs /srv/media/disk; echo film >/srv/media/disk/film');
  const volumes = [
    { source: '/srv/media', target: '/ro', read_only: true },
    { source: '/srv/media', target: '/rw' },
  ];
  await grant(scripted('media', 'touch /ro/disk/a /rw/disk/b; cat /rw/disk/film; echo end', { volumes }));
  assert.deepEqual((await printed('media')).split('\n').sort(), [
    '',
    'film',
    'touch: /ro/disk/a: Read-only file system',
  ]);
  await waitFor('the pins to end in every namespace', async () => {
    const { stdout } = await machine.run('grep -h " /run/photoncloud-mounts/" /proc/[0-9]*/mountinfo');
    return stdout === '';
  });
  assert.equal(await machine.must('ls /srv/media/disk'), 'b\nfilm\n');
});

test('honest links work: /var/run, /etc/localtime, a moved top directory, and the names that udev gives to devices', async () => {
  await machine.must(`mkdir -p /data/web/releases/2 /dev/serial/by-id /run/udev/data
    ln -s /data /opt2; ln -s releases/2 /data/web/current; echo page >/data/web/releases/2/index
    ln -s ../../zero /dev/serial/by-id/stick; echo S:serial/by-id/stick >/run/udev/data/c1:5
    ln -s ../../full /dev/serial/by-id/forged`);
  const volumes = [
    { source: '/var/run/docker.sock', target: '/docker.sock' },
    { source: '/etc/localtime', target: '/zone', read_only: true },
    { source: '/opt2/web/current', target: '/web' },
  ];
  const script = 'stat -c %F /docker.sock; head -c 4 /zone; echo; cat /web/index; stat -c %t:%T /dev/stick; echo end';
  const devices = (name: string): Manifest[] => [{ source: `/dev/serial/by-id/${name}`, target: '/dev/stick' }];
  await grant(
    scripted('honest', script, { volumes, devices: devices('stick') }),
    scripted('forged', '', { devices: devices('forged') }),
  );
  assert.equal(await printed('honest'), 'socket\nTZif\npage\n1:5\n');
  await refusal('forged', link('/dev/serial/by-id/forged'));
});

test('a container that creates a device in a directory of devices does not get it', async () => {
  await machine.must('mkdir -p /srv/nodes; mknod /srv/nodes/disk b 254 0');
  const script = 'if mknod /host/disk b 254 0 2>&-; then exit 1; fi; ls /dev/net; echo end';
  await grant(
    scripted('tunnel', script, {
      devices: [{ source: '/dev/net' }],
      volumes: [{ source: '/dev/net', target: '/host' }],
    }),
    scripted('outside', '', { devices: [{ source: '/srv/nodes/disk' }] }),
  );
  assert.equal(await printed('tunnel'), 'tun\n');
  assert.equal(await machine.must('ls /dev/net'), 'disk\ntun\n');
  await refusal('outside', /the kernel has no device at \/srv\/nodes\/disk/);
});

test('a link at the target of a mount leads to no place of the machine', async () => {
  const script =
    'if [ ! -L /a/sub ]; then mv /a/sub /a/old; ln -s /../../../../../../../root/keys /a/sub; exit 1; fi; ls /root/keys/*; echo end';
  const files = [{ path: '/a/sub/planted', content: 'x' }];
  await deployer.apply([scripted('target', script, { volumes: [{ source: 'targets', target: '/a' }], files })]);
  assert.equal(await printed('target'), '/root/keys/planted\n');
  assert.equal(await machine.must('ls /root/keys'), 'env\n');
});

/** Builds a variant of busybox, and returns its name. */
async function imageWith(name: string, lines: string): Promise<string> {
  await machine.must(`docker build -q -t localhost/${name}:1 -`, { input: `FROM ${busyboxImage}\n${lines}\n` });
  return `localhost/${name}:1`;
}

test('Docker keeps working directories, mounts, users and its own files in the container, whatever their paths lead to', async () => {
  const above = '/..'.repeat(12);
  await machine.must(`mkdir /srv/bait; echo bait:x:4242:4242::/leaked:/bin/sh >/root/users
    cd "$(mktemp -d)"; chmod 755 .; mkdir bin etc; cp /bin/busybox bin/; chroot . /bin/busybox --install -s /bin
    ln -s ${above}/srv/bait link; ln -s ${above}/root/keys keys; ln -s ${above}/root/users etc/passwd
    ln -s ${above}/srv/bait/hosts etc/hosts; ln -s ${above}/srv/bait/mtab etc/mtab; ln -s ${above}/srv/bait sbin
    tar -c . | docker import -c 'WORKDIR /link/of-image' -c 'VOLUME ["/link/volume", "/keys"]' - localhost/leads:1
    rm -r etc; ln -s ${above}/srv/bait etc; ln -s ${above}/srv/bait/env .dockerenv
    tar -c . | docker import - localhost/leads:2`);
  const image = 'localhost/leads:1';
  const hook = { command: ['true'], working_dir: `${above}/srv/bait/of-hook` };
  const runs: Record<string, Manifest> = {
    'of-record': { working_dir: `${above}/srv/bait/of-record`, post_start: [hook] },
    'of-image': { image },
    'of-etc': { image: 'localhost/leads:2' },
    'of-init': { image, init: true },
    'of-mounts': {
      image,
      tmpfs: [{ path: '/link/tmpfs' }],
      files: [{ path: '/link/file', content: 'x' }],
      volumes: [{ source: 'leads', target: '/keys' }],
    },
  };
  const script = 'cat /keys/env; echo "home $HOME"; echo end';
  const services = Object.entries(runs).map(([name, run]) => scripted(name, script, run));
  await deployer.apply([...services, scripted('of-user', script, { image, user: 'bait' })]);

  for (const name of Object.keys(runs)) assert.doesNotMatch(await printed(name), /stolen|leaked/, name);
  await refusal('of-user', /unable to find user bait/);
  await waitFor('the hook', async () => (await instances(cluster, 'of-record'))[0]?.state === 'ready');
  assert.equal(await machine.must('ls -A /srv/bait'), '');
});

/** The attack would name core_pattern, which the machines share with the tests. */
const plantNull = (directory: string): string => `ln -s /proc/sys/kernel/domainname ${directory}/null`;
const oldRunc = (problem: string): RegExp =>
  new RegExp(`could not start the container safely with runc 1\\.1\\.\\S+: ${problem}`);

/**
 * Expects that the agent refuses the service. The control: if Docker still starts it, runc mounts the link's target.
 */
async function refusedButOpen(service: string, problem: string): Promise<void> {
  const { container_id: id } = await refusal(service, oldRunc(problem));
  const mounts = await machine.must(
    `docker start ${id}; cat /proc/$(docker inspect -f {{.State.Pid}} ${id})/mountinfo`,
  );
  assert.match(mounts, /\/sys\/kernel\/domainname \/proc\/keys /);
}

if (hasOldRunc) {
  test('with an old runc, an image leads no volume to /dev, /proc or /sys, by VOLUME or by a link', async () => {
    const links = await imageWith(
      'links',
      `RUN ln -s /dev /x; ln -s ../proc/sys /bin/p; ln -s sys /s; mkdir /y; ${plantNull('/y')}`,
    );
    const declared = await imageWith('declared', 'VOLUME /dev');
    const volume = (target: string): Manifest => ({ source: 'null', target });
    await deployer.apply([scripted('plant', 'ls /y; echo end', { image: links, volumes: [volume('/y')] })]);
    await printed('plant');
    await deployer.apply([
      scripted('declared', '', { image: declared }),
      scripted('linked', '', { image: links, volumes: [volume('/x')] }),
      scripted('memory', '', { image: links, tmpfs: [{ path: '/bin/p/net' }] }),
      scripted('file', '', { image: links, files: [{ path: '/s/kernel/notes', content: 'x' }] }),
    ]);
    const { container_id: id } = await refusal('declared', oldRunc(''));
    // As the app would before its restart.
    await machine.must(
      plantNull(`$(docker inspect -f '{{range .Mounts}}{{if .Name}}{{.Source}}{{end}}{{end}}' ${id})`),
    );
    await refusedButOpen('declared', 'the mount at /dev leads into /dev');
    await refusedButOpen('linked', 'the mount at /x leads into /dev');
    await refusal('memory', oldRunc('the mount at /bin/p/net leads into /proc'));
    await refusal('file', oldRunc('the mount at /s/kernel/notes leads into /sys'));
    assert.match((await cluster.admin.ctl(['why', 'file'])).stdout, /update runc/);
  });

  test('with an old runc, a container leads no volume to /dev at its restart, by a link in its own files or in an outer volume', async () => {
    const script = `if [ ! -L /a/b ]; then ${plantNull('/a/b/dev')}; mv /a/b /a/old; ln -s / /a/b; exit 1; fi`;
    const inner = (source: string): Manifest => ({ source, target: '/a/b/dev' });
    await deployer.apply([
      scripted('layer', script, { volumes: [inner('layer')] }),
      scripted('nested', script, { volumes: [inner('inner'), { source: 'outer', target: '/a' }] }),
    ]);
    for (const service of ['layer', 'nested']) await refusedButOpen(service, 'the mount at /a/b/dev leads into /dev');
  });

  test('with an old runc, no mount goes into a volume while another container can swap its target; nested volumes and honest links work', async () => {
    const image = await imageWith(
      'modules',
      'RUN mkdir -p /run /var /app/modules; ln -s /run /var/run\nVOLUME /app/modules',
    );
    const app = { source: 'app', target: '/app' };
    const others = { tmpfs: [{ path: '/var/run/app' }], volumes: [app, { source: 'shm', target: '/dev/shm' }] };
    const web = (name: string): Manifest =>
      scripted(name, 'grep -cE " /(run/app|app/modules|dev/shm) " /proc/mounts; echo end', { image, ...others });
    await deployer.apply([web('first')]);
    assert.equal(await printed('first'), '3\n');
    await deployer.apply([{ ...web('first'), replicas: 0 }]);

    const turn = 'rm -rf modules; ln -s /dev modules; usleep 20000; rm -rf modules; mkdir modules; usleep 20000';
    const swap = `cd /app; echo swaps; echo end; while :; do ${turn}; done`;
    await deployer.apply([scripted('swapper', swap, { volumes: [app] })]);
    await printed('swapper');
    await deployer.apply([web('third')]);
    const shared = oldRunc('the mount at /app/modules is inside the shared volume at /app');
    const { container_id: id } = await refusal('third', shared);
    assert.equal(await machine.must(`docker logs ${id} 2>&1`), '');
    // The control: without the agent, a volume ends up on /dev, and hides what runc has mounted there.
    const mounts = '-v app:/app -v raced:/app/modules';
    await waitFor('runc to follow the link', () =>
      machine.must(`docker run --rm --net none ${mounts} ${busyboxImage} test ! -e /dev/mqueue && echo hidden`),
    );
    await deployer.apply([{ ...scripted('swapper', swap, { volumes: [app] }), replicas: 0 }]);

    // `give` could have passed an open directory of its volume to `keep`, through a socket in `pipe`.
    const pipe = { source: 'pipe', target: '/pipe' };
    const given = { source: 'given', target: '/app' };
    await deployer.apply([
      scripted('keep', 'echo runs; echo end', { volumes: [pipe] }),
      scripted('give', 'echo runs; echo end', { volumes: [pipe, given] }),
    ]);
    for (const service of ['keep', 'give']) await printed(service);
    await machine.must('photoncloud-ctl delete service give --force; systemctl restart photoncloud-agent');
    await waitFor('give to be gone', async () => (await machine.must('docker ps -aq --filter volume=given')) === '');
    await deployer.apply([scripted('later', '', { image, volumes: [given] })]);
    await refusal('later', shared);
  });

  test('with an old runc, no mount goes into a volume that a joiner may hold open', async () => {
    const volumes = [{ source: 'held', target: '/app' }];
    const inPod = (name: string, run: Manifest): Manifest => ({
      ...scripted(name, 'echo runs; echo end', run),
      stack: 'pod',
    });
    await deployer.apply([
      inPod('pod-main', { volumes }),
      inPod('pod-holder', { join: { service: 'pod-main', pid: true } }),
    ]);
    await printed('pod-holder');
    await deployer.apply([inPod('pod-main', { volumes, tmpfs: [{ path: '/app/inner' }] })]);
    await refusal('pod-main', oldRunc('the mount at /app/inner is inside the shared volume at /app'));
  });
}

test('a container whose files another one keeps open is replaced, and any other is restarted', async () => {
  const inPod = (name: string, script: string, run: Manifest): Manifest => ({
    ...scripted(name, script, run),
    stack: 'duo',
  });
  const holder = inPod('duo-holder', 'exec 7</proc/1/root; echo runs; echo end', {
    join: { service: 'duo-main', pid: true },
  });
  await deployer.apply([inPod('duo-main', 'echo runs; echo end', {})]);
  await printed('duo-main');
  const restarted = async (): Promise<boolean> => {
    const state = (): Promise<string> =>
      machine.must(`docker inspect -f '{{.Id}} {{.State.Pid}}' ${containersOf('duo-main')}`);
    const [id = '', pid] = (await state()).trim().split(' ');
    await machine.must(`docker kill ${id}`);
    const [next] = await waitFor('the next start', async () => {
      const now = (await state()).trim().split(' ');
      return ![pid, '0'].includes(now[1]) && now;
    });
    return next === id;
  };
  assert.equal(await restarted(), true);
  await deployer.apply([holder]);
  await printed('duo-holder');
  // The holder ends with its target, but could pass the directory on to any container with a common volume.
  await machine.must(
    `systemd-run sh -c "exec sleep 9999 7</proc/$(docker inspect -f '{{.State.Pid}}' ${containersOf('duo-holder')})/fd/7"`,
  );
  assert.equal(await restarted(), false);
});

test("the files of an image reach an empty volume with their owners, and never the machine through a running container's link", async () => {
  const steps =
    'RUN mkdir /seed; cd /seed; for i in $(seq 3000); do echo x >a$i; done; echo deployer >z; chown 7:8 . a1; ln -s seed /link';
  await machine.must('mkdir -m 700 /srv/victim; docker build --network none -t localhost/seed:1 -', {
    input: `FROM ${busyboxImage}\n${steps}\n`,
  });
  const swap = 'echo runs; echo end; until [ -e /v/a1 ]; do usleep 3000; done; ln -s /srv/victim/z /v/z';
  await deployer.apply([scripted('linker', swap, { volumes: [{ source: 'seeded', target: '/v' }] })]);
  await printed('linker');
  const volumes = [{ source: 'seeded', target: '/link', read_only: true }];
  await deployer.apply([
    scripted('seeder', 'cd /seed; stat -c %u:%g . a1; ls | wc -l; echo end', { image: 'localhost/seed:1', volumes }),
  ]);
  assert.equal(await printed('seeder'), '7:8\n7:8\n3001\n');
  // For an archive, Docker would load libraries of the image as root.
  assert.equal(await machine.must('docker events --since 1 --until 0s --filter event=archive-path'), '');
  assert.equal(await machine.must('ls /srv/victim; docker ps --all --quiet --filter name=photoncloud-fill'), '');
});

test('a container that turns its /etc/passwd or /etc/group into a FIFO or a device does not start again', async () => {
  const linked = await imageWith(
    'linked',
    'RUN mkdir -p /etc; rm -f /etc/passwd; echo root:x:0:0::/:/bin/sh >/users; ln -s /users /etc/passwd',
  );
  await deployer.apply([
    scripted('fifo', 'rm /users; mkfifo /users; exit 1', { image: linked }),
    scripted('device', 'rm -f /etc/group; mknod /etc/group c 1 3; exit 1'),
    scripted('honest', 'echo runs; echo end', { image: linked }),
  ]);
  await refusal('fifo', /its \/etc\/passwd is not a regular file/);
  await refusal('device', /its \/etc\/group is not a regular file/);
  assert.equal(await printed('honest'), 'runs\n');
});

// A newer runc does not open the file.
if (hasOldRunc)
  test('a start that hangs at a FIFO in a volume keeps no other container from starting, even after a restart of the agent', async () => {
    await deployer.apply([
      scripted('hangs', 'rm -f /etc/group; mkfifo /etc/group; exit 1', {
        volumes: [{ source: 'hangs', target: '/etc' }],
      }),
    ]);
    const waiting = `grep -ls 'wait_for_partner\\|fifo_open' $(pgrep -f '^runc init' | sed 's|.*|/proc/&/wchan|') /dev/null`;
    await waitFor('the FIFO', () => machine.must(`test -p /var/lib/docker/volumes/hangs/_data/group && ${waiting}`));
    await machine.must('systemctl restart photoncloud-agent');
    await deployer.apply([scripted('beside', 'echo runs; echo end')]);
    const beside = await waitFor('the other container', () =>
      machine.must(`docker logs ${containersOf('beside')} | grep runs`),
    );
    assert.equal(beside, 'runs\n');
    await refusal('hangs', /its last start may hang/);
    await machine.must(
      `cd /var/lib/docker/volumes/hangs/_data; exec 7<>group; rm group; photoncloud-ctl delete service hangs --force`,
    );
  });

test('a copy from an image that fails leaves no container, and does not block its volume', async () => {
  await deployer.apply([scripted('magic', '', { volumes: [{ source: 'magic', target: '/bin/busybox' }] })]);
  await refusal('magic', /copy \/bin\/busybox of the image/);
  await deployer.apply([
    scripted('magic', 'ls /v; echo empty; echo end', { volumes: [{ source: 'magic', target: '/v' }] }),
  ]);
  assert.equal(await printed('magic'), 'empty\n');
  assert.equal(await machine.must('docker ps --all --quiet --filter name=photoncloud-fill'), '');
});

if (hasOldRunc)
  test('doctor warns about an old runc', async () => {
    const { stdout } = await machine.run('photoncloud-ctl doctor machine');
    assert.match(stdout, /^WARN {2}runc +runc 1\.1\..*\n.*update runc/m);
  });

test('an agent whose mounts Docker does not see refuses a path, and mounts no empty directory instead', async () => {
  const settings = '/etc/systemd/system/photoncloud-agent.service.d/private.conf';
  const restart = 'systemctl daemon-reload; systemctl restart photoncloud-agent';
  await machine.write(settings, '[Service]\nPrivateMounts=yes\n');
  await machine.must(`${restart}; mkdir -p /srv/hidden; echo data >/srv/hidden/file`);
  await grant(
    scripted('hidden', 'cat /data/file; echo end', { volumes: [{ source: '/srv/hidden', target: '/data' }] }),
  );
  await refusal('hidden', /Docker does not see the mounts of the agent: .*\/srv\/hidden/);
  await machine.must(`rm ${settings}; ${restart}`);
  assert.equal(await printed('hidden'), 'data\n');
});

test('a container that replaces a nested mount with a link to / never starts with it, even after restarts of agent, Docker and machine', async () => {
  await machine.must('mkdir -p /srv/app/cache; echo own >/srv/app/cache/file');
  const script = `if [ -e /cache/etc/shadow ]; then cp /cache/etc/shadow /data/stolen; touch /cache/etc/planted; fi
    if [ ! -e /data/done ]; then touch /data/done; mv /data/cache /data/old; ln -s / /data/cache; exit 1; fi
    cp /cache/file /data/seen`;
  const volumes = [
    { source: '/srv/app', target: '/data' },
    { source: '/srv/app/cache', target: '/cache' },
  ];
  await grant(scripted('app', script, { volumes }));
  const { container_id: id } = await refusal('app', link('/srv/app/cache'));
  assert.match((await cluster.admin.ctl(['why', 'app'])).stdout, /name the real path in the service: \//);
  const { stdout: sizes } = await cluster.admin.ctl(['volume', 'list']);
  assert.match(sizes, /^\/srv\/app\/cache +node-1 +- /m, 'the agent does not measure the machine');

  const refusedByAgent = (): Promise<string> =>
    waitFor('this agent to refuse the link', () =>
      machine.must(
        `journalctl _SYSTEMD_INVOCATION_ID=$(systemctl show --value -p InvocationID photoncloud-agent) | grep '/srv/app/cache is a'`,
      ),
    );
  await machine.must('systemctl restart docker photoncloud-agent');
  await refusedByAgent();
  await machine.reboot();
  await refusedByAgent();
  assert.notEqual((await machine.run(`docker start ${id}`)).code, 0);
  assert.equal(await machine.must('ls /srv/app; test ! -e /etc/planted'), 'cache\ndone\nold\n');

  await machine.must('rm /srv/app/cache; mv /srv/app/old /srv/app/cache; systemctl restart photoncloud-agent');
  assert.equal(await untilFile('/srv/app/seen'), 'own\n');
  assert.equal(await machine.must(`docker inspect -f {{.Id}} ${containersOf('app')}`), `${id}\n`);
});
