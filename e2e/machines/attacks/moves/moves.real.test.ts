// What a hostile node or app can do during a move, and the moves that an agent refuses. After each refusal the service
// runs on its data.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { readStore } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { containerOf, directoryOf, endedMove, holderOf, mustCtl, nodeWithData, startOn } from '#e2e/machines/moving.ts';
import type { VolumeOrder } from '#model/core/generated.ts';

let cluster: InstalledCluster;
let target: Machine;
let source: Machine;
const directory = directoryOf('data');

before(async () => {
  cluster = await installCluster({ name: 'attacks-moves', machines: [{}, {}] });
  target = cluster.first;
  source = cluster.machine(2);
  await startOn(cluster, source, holderOf('data'));
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

const ctl = (...args: string[]): Promise<string> => mustCtl(cluster, ...args);
const move = (name: string, ...flags: string[]): Promise<string> =>
  ctl('volume', 'move', name, '--to', target.name, '--detach', ...flags);

async function assertRefused(problem: RegExp, service = 'data'): Promise<void> {
  const ended = await endedMove(cluster, service);
  assert.match(`${ended.phase}: ${ended.problem}`, problem);
  await waitFor('the service on its node', () => containerOf(source, service));
  assert.equal(await nodeWithData(cluster, service), source.name);
  await waitFor('the end of the orders', async () => (await readStore(cluster, 'orders/')).records.size === 0);
  for (const machine of [source, target])
    assert.equal(await machine.must('ls /var/lib/photoncloud/marks 2>/dev/null || true'), '');
  assert.equal(await target.must('docker volume ls --quiet'), '');
}

/** In place of ssh: connects rsync to a path of an agent, with the certificate of this machine's node. */
const connector = `const [path, host, port, identity] = process.argv.slice(2);
const [cert, key] = ['cert', 'key'].map((name) => require('fs').readFileSync(identity + '/' + name + '.pem'));
const headers = { connection: 'upgrade', upgrade: 'rsync' };
require('https').get({ host, port, path, cert, key, headers, rejectUnauthorized: false })
  .on('response', ({ statusCode }) => { console.error('status', statusCode); process.exit(1); })
  .on('upgrade', (_, socket, first) => { process.stdout.write(first); process.stdin.pipe(socket).pipe(process.stdout); socket.on('close', () => process.exit()); });`;

test('an app that swaps a directory for a link during a pass gets no file of the machine', async () => {
  await source.must(
    `cd ${directory}; mkdir m; echo harmless >m/shadow; head -c 4M /dev/urandom >a-large; head -c 64M /dev/urandom >z-large`,
  );
  await move('data', '--bandwidth=1M');
  await waitFor('the first file', () => target.must(`ls ${directory}/a-large`));
  await source.must(`cd ${directory}; mv m away; ln -s /etc m`);
  await waitFor('the last file', () => target.must(`ls ${directory}/z-large`));
  assert.equal(await target.must(`ls ${directory}/m`), '');
});

test('the sender writes only to the volume of its order, creates no device and reads nothing; another node gets no access', async () => {
  await source.must('systemctl stop photoncloud-agent');
  const [text = ''] = (await readStore(cluster, `orders/${source.name}/`)).records.values();
  const { order_id: id, peer } = JSON.parse(text) as VolumeOrder;
  const rsync = async (from: Machine, volume: string, args: string): Promise<string> => {
    await from.write('/root/connect.cjs', connector);
    const { code, stderr } =
      await from.run(`cd /root; identity=$(dirname $(find /var/lib/photoncloud/identity -name key.pem | head -1))
      rsync --numeric-ids --stderr=client -e "node connect.cjs /v1/copies/${id}/${volume} ${peer?.ip} ${peer?.api_port} $identity" ${args}`);
    return `${code}: ${stderr}`;
  };
  await source.must(
    'cd /root; echo planted >planted; mkdir links; ln -s /etc links/absolute; ln -s ../.. links/up; mknod disk b 8 0',
  );
  assert.equal(await rsync(source, 'data', '-a planted links/ peer::volume/'), '0: ');
  for (const path of ['../', '../../../../../../etc/', 'absolute/', 'up/', '/etc/'])
    await rsync(source, 'data', `-a planted peer::volume/${path}`);
  assert.match(await rsync(source, 'data', '-a disk peer::volume/'), /mknod .* not permitted/);
  assert.match(await rsync(source, 'data', '-a --link-dest=/etc planted peer::volume/'), /refuse/);
  assert.match(await rsync(source, 'data', '-a peer::volume/planted stolen'), /write only/);
  assert.match(await rsync(source, 'other', '-a planted peer::volume/'), /status 409/);
  assert.match(await rsync(target, 'data', '-a /etc/hostname peer::volume/'), /status 401/);
  const found = await target.must('find /etc /root /var/lib -name planted -o -name disk -type b');
  assert.deepEqual(
    new Set(
      found
        .trim()
        .split('\n')
        .map((path) => path.startsWith(`${directory}/`)),
    ),
    new Set([true]),
  );

  await source.must(`systemctl start photoncloud-agent; rm ${directory}/*-large`);
  await ctl('volume', 'move', 'data', '--cancel');
  await assertRefused(/^cancelled/);
  assert.match(await rsync(source, 'data', '-a planted peer::volume/'), /status 401/);
});

test('a volume with a device file stays', async () => {
  await source.must(`mknod ${directory}/disk b 8 0`);
  await move('data');
  await assertRefused(/^failed: .*mknod.*no device files/);
  await source.must(`rm ${directory}/disk`);
});

test('a volume stays if the target has no rsync', async () => {
  await target.must('mv /usr/bin/rsync /root/');
  await move('data');
  await assertRefused(/^failed: .*rsync is not installed on node-1/);
  await target.must('mv /root/rsync /usr/bin/');
});

test('a volume stays while a container of another program has it', async () => {
  await source.must(`docker run --detach --name foreign --volume data:/data:ro ${busyboxImage}`);
  await move('data');
  await assertRefused(/^failed: .*process \d+ .* uses data on node-2/);
  await source.must('docker rm --force foreign');
});

test('a directory of the machine moves on request, never into one with files, and only a user deletes it', async () => {
  await startOn(cluster, source, holderOf('site', '/srv/site'), '--allow-host-access');
  await source.must('echo page >/srv/site/index');
  await target.write('/srv/site/index', 'foreign\n');
  await move('/srv/site', '--with-paths');
  await assertRefused(/^failed: .*\/srv\/site on node-1 is not empty/, 'site');
  assert.equal(await target.must('cat /srv/site/index; rm -r /srv/site'), 'foreign\n');

  await ctl('volume', 'move', '/srv/site', '--to', target.name, '--with-paths');
  assert.equal(await target.must(`docker exec ${await containerOf(target, 'site')} cat /data/index`), 'page\n');
  const deletion = ['volume', 'delete', '/srv/site', '--node', source.name, '--yes'];
  assert.match((await cluster.admin.ctl(deletion)).stderr, /never deletes the directory of a bind mount/);
  assert.equal(await source.must('cat /srv/site/index; rm -r /srv/site'), 'page\n');
  await ctl(...deletion);
  assert.equal(await source.must('ls /var/lib/photoncloud/marks'), '');
});
