// On two machines, no app starts beside an empty volume while the other one has its data.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';

let cluster: InstalledCluster;
/** Has no access to Docker, and no registry has the image. */
let deployer: ApiUser;

const image = 'localhost/declares:1';

before(async () => {
  cluster = await installCluster({ name: 'data-stays', machines: [{}, {}] });
  deployer = await cluster.addUser('deployer');
  await onAll(cluster.machines, (machine) =>
    machine.must(`docker tag "$(docker commit --change 'VOLUME /www' "$(docker create ${busyboxImage})")" ${image}`),
  );
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

async function must({ ctl }: ApiUser, ...args: string[]): Promise<string> {
  const { code, stderr, stdout } = await ctl(args);
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

async function deploy(stack: string, services: Record<string, object>, ...flags: string[]): Promise<void> {
  const all = Object.entries(services).map(
    ([name, keys]) => [name, { image, expose: [8080], stop_grace_period: '1s', ...keys }] as const,
  );
  await cluster.first.write(
    '/srv/compose.yaml',
    JSON.stringify({ services: Object.fromEntries(all), volumes: { data: {} } }),
    0o644,
  );
  await must(deployer, 'stack', 'deploy', stack, '-f/srv/compose.yaml', ...flags);
}

const containersOf = (machine: Machine, service: string): Promise<string> =>
  machine.must(`docker ps --quiet --filter label=photoncloud.service=${service}`);

async function inside(machine: Machine, service: string, script: string): Promise<string> {
  const id = await waitFor(`${service} on ${machine.name}`, () => containersOf(machine, service));
  return machine.must(`docker exec ${id.trim()} sh -c '${script}'`);
}

test("an image's volume survives an update without the command reading the image, and binds only a slot that has written to it", async () => {
  const { admin, first } = cluster;
  const second = cluster.machine(2);
  await must(admin, 'node', 'cordon', first.name);
  await deploy('shop', { db: {}, web: {} }, '--wait=300s');
  await must(admin, 'node', 'uncordon', first.name);
  await inside(second, 'shop-db', 'echo row >/www/table');
  await deploy('shop', { db: { environment: ['VERSION=2'] }, web: {} }, '--wait=300s');
  assert.equal(await inside(second, 'shop-db', 'echo $VERSION; cat /www/table /www/healthz'), '2\nrow\nok\n');

  await admin.ctl(['node', 'drain', second.name, '--leave-data', '--wait=1s']);
  assert.equal(await inside(first, 'shop-web', 'ls /www'), 'healthz\n');
  assert.match(
    await must(admin, 'get', 'volume'),
    /^[^\n]*\n[^\n]*shop-db[^\n]* node-2 [^\n]*shop_db\.at\.www_\w{8}[^\n]*\n$/,
  );
  assert.equal(await inside(second, 'shop-db', 'cat /www/table'), 'row\n');
  await must(admin, 'node', 'uncordon', second.name);
  await must(admin, 'stack', 'delete', 'shop', '--yes', '--wait');
});

test('after a restore, a stack waits for the node with its data, and the advice starts it there', async () => {
  const { admin, first } = cluster;
  const second = cluster.machine(2);
  const services = { named: { image: busyboxImage, volumes: ['data:/www'] }, declared: {} };
  const names = Object.keys(services).map((name) => `blog-${name}`);
  const store = 'photoncloud-ctl --config /root/backup/config.toml --timeout 300s store';
  await first.must(
    `photoncloud-ctl cluster store credentials --name backup --role admin --out /root/backup; ${store} export /root/backup.jsonl`,
  );
  await must(admin, 'node', 'cordon', first.name);
  await deploy('blog', services, '--wait=300s');
  for (const name of names) await inside(second, name, 'echo row >/www/table');

  // As docs/guides/disaster-recovery.md says. The second agent reports only after the next deployment.
  await second.must('systemctl stop photoncloud-agent');
  await first.must(`systemctl stop photoncloud-controller photoncloud-chainfire
    find /var/lib/photoncloud-store -mindepth 1 -maxdepth 1 ! -name tls -exec rm -r {} +; systemctl start photoncloud-chainfire`);
  await first.must(`${store} import /root/backup.jsonl; systemctl start photoncloud-controller`);
  await waitFor('the first report', async () => (await readRecord(admin, `nodes/${first.name}`))?.['volumes_epoch']);
  await deploy('blog', services, `--ignore-data-on=${second.name}`, '--detach');
  const says = (name: string, pattern: RegExp): Promise<RegExpExecArray> =>
    waitFor(`${pattern} for ${name}`, async () => pattern.exec((await admin.ctl(['why', name])).stdout) ?? undefined);
  for (const name of names) await says(name, /since the store was restored: node-2/);

  await second.must('systemctl start photoncloud-agent');
  for (const name of names) {
    const [, command = ''] = await says(name, /its data: photoncloud-ctl (volume bind .*)/);
    await must(admin, ...command.split(' '));
  }
  await deploy('blog', services, '--wait=300s');
  for (const name of names) assert.equal(await inside(second, name, 'cat /www/table'), 'row\n');
  assert.doesNotMatch(await first.must('docker volume ls'), /blog/);
});
