// Attacks by the /etc/passwd and /etc/group of a running container, which Docker and runc open for each health check.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { instances, type Manifest, readyInstances } from '#e2e/scenarios/support.ts';

let cluster: InstalledCluster;
let deployer: ApiUser;
let machine: Machine;

const images = {
  // As for OpenShift: the entrypoint may add its user.
  open: 'RUN mkdir -p /etc; echo root:x:0:0::/:/bin/sh >/etc/passwd; chmod 666 /etc/passwd\nUSER 1234',
  // As Nix builds them.
  linked: `RUN mkdir -p /etc; cd /etc; echo app:x:0:0::/:/bin/sh >/users; echo extra:x:77:app >/groups; ln -sf /users passwd; ln -sf /groups group
USER app
HEALTHCHECK --interval=1s CMD id -G | grep -w 77`,
};

before(async () => {
  cluster = await installCluster({ name: 'attack-user-files' });
  deployer = await cluster.addUser('deployer');
  machine = cluster.first;
  for (const [name, lines] of Object.entries(images))
    await machine.must(`docker build -q -t localhost/${name}:1 -`, { input: `FROM ${busyboxImage}\n${lines}\n` });
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

/** A service that runs a script, and then stays. Docker checks it each second. */
function checked(name: string, script: string, run: Manifest = {}, check = 'true'): Manifest {
  const command = ['/bin/sh', '-ec', `${script}\nexec sleep 100000`];
  const health = { type: 'command', command: ['/bin/sh', '-c', check], interval_s: 1, timeout_s: 60 };
  return { name, mesh_mode: 'none', health, run: { image: busyboxImage, command, stop_timeout_s: 0, ...run } };
}

const containerOf = (service: string): string => `$(docker ps -aq --filter label=photoncloud.service=${service})`;
const remove = (service: string): Promise<string> => machine.must(`photoncloud-ctl delete service ${service} --force`);
const untilRemoved = (service: string): Promise<unknown> =>
  waitFor(`the removal of ${service}`, async () => (await machine.must(`echo ${containerOf(service)}`)) === '\n');

/** Waits until a health check has ended that began after this call. */
async function untilNextCheck(service: string): Promise<void> {
  const since = Date.now();
  await waitFor(`a health check of ${service}`, async () => {
    const log = await machine.must(`docker inspect -f '{{json .State.Health.Log}}' ${containerOf(service)}`);
    return (JSON.parse(log) as { Start: string }[]).some((check) => Date.parse(check.Start) > since);
  });
}

/** Runs a script in a container. `docker exec` would itself open the files. */
function inside(service: string, script: string): Promise<string> {
  const pid = `$(docker inspect -f '{{.State.Pid}}' ${containerOf(service)})`;
  return machine.must(`nsenter --target ${pid} --mount /bin/sh -e`, { input: script });
}

test("a running container's /etc/group takes no memory of Docker", async () => {
  const megabytes = 300;
  const grow = (file: string): string => `truncate -s ${megabytes}M ${file}`;
  const volumes = [{ source: 'settings', target: '/etc' }];
  const attacks: Record<string, [Manifest, string]> = {
    plain: [{ user: '0:0' }, grow('/etc/group')],
    moved: [{ user: '0:0' }, `mv /etc /old || true; mkdir -p /etc; ${grow('/etc/group')}`],
    linked: [{ image: 'localhost/linked:1' }, grow('/groups')],
    covered: [{ image: 'localhost/linked:1', volumes }, grow('/groups')],
  };
  await deployer.apply(Object.entries(attacks).map(([name, [run]]) => checked(name, 'true', run)));

  for (const [name, [, script]] of Object.entries(attacks)) {
    await readyInstances(cluster, name, 1);
    await inside(name, script);
    await untilNextCheck(name);
    await remove(name);
  }

  const peakKib = Number(await machine.must(`awk '/^VmHWM/ { print $2 }' /proc/$(pidof dockerd)/status`));
  assert.ok(peakKib < megabytes * 1024, `Docker has used ${peakKib} KiB`);
});

test('a FIFO as /etc/passwd of a running container blocks no health check, start or stop of an app', async () => {
  const attackers = { 'fifo-user': { user: '0' }, 'fifo-root': {} };
  await deployer.apply([
    checked('neighbour', 'touch /well', { user: '0' }, 'test -e /well'),
    ...Object.entries(attackers).map(([name, run]) => checked(name, 'true', run)),
  ]);
  for (const name of Object.keys(attackers)) {
    await readyInstances(cluster, name, 1);
    await inside(name, 'rm -f /etc/passwd; mkfifo /etc/passwd');
  }
  await Promise.all(Object.keys(attackers).map(untilNextCheck));

  await inside('neighbour', 'rm /well');
  await waitFor('the failed check', async () => (await instances(cluster, 'neighbour'))[0]?.state !== 'ready');
  await remove('neighbour');
  await untilRemoved('neighbour');
  await deployer.apply([checked('later', 'true')]);
  await readyInstances(cluster, 'later', 1);
  await machine.must(`docker kill ${containerOf('fifo-user')}`);
  await waitFor('the refusal of its next start', async () => {
    const [instance] = await instances(cluster, 'fifo-user');
    return instance?.reason?.includes('its /etc/passwd is not a regular file');
  });
  for (const name of Object.keys(attackers)) await remove(name);
  for (const name of Object.keys(attackers)) await untilRemoved(name);
  assert.doesNotMatch(await machine.must('journalctl -u photoncloud-agent'), /could not (inspect|list)/);
});

test('an app with a user and a health check can change its /etc, also beside a shared volume, and leaves no volume', async () => {
  const unnamed = (): Promise<string> => machine.must(`docker volume ls -q | grep -E '^[0-9a-f]{64}$' || true`);
  const append = 'echo app:x:1234:0::/:/bin/sh >>/etc/passwd';
  const shared = { user: '0', volumes: [{ source: 'common', target: '/common' }] };
  const files = [{ path: '/etc/app/settings', content: 'x' }];
  const services = [
    checked('appends', append, { image: 'localhost/open:1' }, 'test $(whoami) = app'),
    checked(
      'edits',
      'sed -i s/^root/admin/ /etc/passwd',
      { image: 'localhost/open:1', user: '0', files },
      'test $(whoami) = admin -a -s /etc/app/settings',
    ),
    { ...checked('of-image', 'true', { image: 'localhost/linked:1' }), health: { type: 'image' } },
    checked('shares-1', 'echo started >>/etc/starts', shared),
    checked('shares-2', 'true', shared),
  ];
  const names = services.map(({ name }) => String(name));
  await deployer.apply(services);
  for (const name of names) await readyInstances(cluster, name, 1);

  for (const name of ['appends', 'shares-1']) {
    await machine.must(`docker kill ${containerOf(name)}`);
    await waitFor(`the restart of ${name}`, () =>
      machine.must(`docker ps --filter label=photoncloud.service=${name} | grep '(healthy)'`),
    );
  }
  assert.equal(await inside('appends', 'grep -c ^app: /etc/passwd'), '2\n');
  assert.equal(await inside('shares-1', 'grep -c started /etc/starts'), '2\n');

  for (const name of names) await remove(name);
  await waitFor('the removal of the copies of /etc', async () => (await unnamed()) === '');
});
