// Root on a node attacks the backups at an S3 and an SFTP target, with the node's certificate and all that its order
// gives it.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type RunningS3, s3Keys, startS3 } from '#testing/servers/s3.ts';
import { type BackupCommands, backupCommands } from '#e2e/machines/backups.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import type { Backup } from '#model/core/generated.ts';

let cluster: InstalledCluster;
let hostile: Machine;
let s3: RunningS3;
let on: BackupCommands;

/** Each has a service and a volume of its name. */
const targets = ['bucket', 'nas'];

/** If /root/hold-NAME has the password of its repository, it saves its environment, and waits. */
const spy = `#!/bin/sh
  hold=$(grep -lsF -e "$RESTIC_PASSWORD" /root/hold-*) && { export -p >$hold.new; mv $hold.new /root/stolen-\${hold#*-}; }
  while [ -e "$hold" ]; do sleep 0.5; done; exec /usr/bin/restic "$@"`;

before(async () => {
  cluster = await installCluster({ name: 'attacks-backups', machines: [{}, {}] });
  on = backupCommands(cluster);
  hostile = cluster.machine(2);
  s3 = await startS3(cluster.net.gateway);
  const { admin, first } = cluster;
  await first.must(`useradd --create-home --password '*' far; ssh-keygen -q -t ed25519 -N '' -f /root/far
    install -D -o far /root/far.pub /home/far/.ssh/authorized_keys
    photoncloud-ctl backup target add nas sftp://far@${first.ip}/home/far --host-key "$(cat /etc/ssh/ssh_host_ed25519_key.pub)" </root/far`);
  await on.ctl(['backup', 'target', 'add', 'bucket', s3.location], Object.values(s3Keys).join('\n'));
  await on.ctl(['node', 'cordon', first.name]);
  await hostile.write('/usr/local/bin/restic', spy, 0o755);
  const services = targets.map((name) => ({
    name,
    run: { image: busyboxImage, volumes: [{ source: name, target: '/data' }] },
    backup: { enabled: false, target: name, keep: { last: 1 }, stop: name === 'nas' },
  }));
  await admin.apply(services, '--wait');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => Promise.all([cluster?.stop(), s3?.stop()]));

function backupsOf(service: string, isReached: (record: Backup) => unknown): Promise<Backup> {
  return waitFor(`the backups of ${service}`, async () => {
    const record = await readRecord<Backup>(cluster, `backups/slots/${service}/0`);
    return record && isReached(record) ? record : undefined;
  });
}

const asNode = (machine: Machine, path: string, flags: string): Promise<string> =>
  machine.must(`cd $(dirname $(find /var/lib/photoncloud/identity -name key.pem | head -1))
    curl -sSk --http1.1 --max-time 60 --cert cert.pem --key key.pem ${flags} 'https://${cluster.first.ip}:8443/v1/${path}'`);

const connect = (machine: Machine, order: string) =>
  asNode(machine, `repository?order_id=${order}`, '-H connection:upgrade -H upgrade:restic');

/** Runs the attacks while the node has an order for a backup, and returns the id of that order. */
async function attack(name: string): Promise<string> {
  const stolen = await waitFor('the order', () => hostile.read(`/root/stolen-${name}`));
  const order = (await backupsOf(name, ({ running }) => running)).running?.order_id ?? '';
  const { keys } = JSON.parse(await asNode(hostile, 'backup-keys', `--json '{"order_id":"${order}"}'`)) as {
    keys: object;
  };
  assert.deepEqual(Object.keys(keys), ['password']);
  assert.doesNotMatch(stolen, /AWS_\w*KEY|SSH/);
  assert.match(await connect(cluster.first, order), /has no order/);
  const statuses = await hostile.must(`. /root/stolen-${name}; url=\${RESTIC_REPOSITORY#rest:}
    ask() { curl -s --path-as-is -o /dev/null -w '%{http_code} ' "$@"; }
    ask "$url"config; ask "http://\${url#*@}config"
    for folder in snapshots index data keys; do
      file=$folder/$(curl -sH accept:application/vnd.x.restic.rest.v2 $url$folder/ | grep -oE '[0-9a-f]{64}' | head -1)
      ask -I $url$file; ask -XDELETE $url$file; ask -d garbage $url$file
    done
    ask -d garbage "$url"config; ask "$url"../../../_cluster/config; ask "$url"../../../../.ssh/authorized_keys
    forge() { echo forged | /usr/bin/restic backup --quiet --no-cache --stdin --stdin-filename rows "$@" >&2; }
    forge --time "$(date -u -d '+60 days' '+%F %T')"; forge --time "$(date -u +%F) 00:00:00"; forge --tag unfinished`);
  assert.equal(statuses, `200 401 ${'200 403 403 '.repeat(4)}403 403 403 `);
  const unauthenticated = await cluster.first.must(`for address in $(ss -Hltnp | awk '/"rclone"/ { print $4 }'); do
    curl -s -o /dev/null -w "\${address%:*} %{http_code}\\n" http://$address/config || true; done | grep -v ' 000' | sort -u`);
  assert.equal(unauthenticated, '127.0.0.1 401\n');
  await hostile.must(`rm /root/hold-${name}`);
  return order;
}

async function outlive(name: string): Promise<void> {
  const save = async (text: string): Promise<string> => {
    await hostile.must(`echo ${text} >/var/lib/docker/volumes/${name}/_data/rows`);
    return /saved (\w{8})/.exec(await on.ctl(['backup', 'run', name]))?.[1] ?? assert.fail();
  };
  const idle = () =>
    backupsOf(name, ({ prune, running, snapshots }) => !prune && !running && snapshots[0]?.readable_at);
  const good = await save('good');
  const { repository } = await idle();
  await hostile.write(`/root/hold-${name}`, await on.ctl(['backup', 'access', name]));
  const [newest, order] = await Promise.all([save('newest'), attack(name)]);
  const { backup, snapshots } = await idle();
  assert.match(await connect(hostile, order), /has no order/);
  assert.equal(backup?.warning, undefined);
  assert.deepEqual(
    snapshots.flatMap(({ found_at: foundAt, id }) => (foundAt ? [] : id)),
    [newest, good],
  );
  assert.equal((await on.ctl(['backup', 'list', name])).match(/unconfirmed/g)?.length, 2);
  // The controller has pruned the unfinished ones.
  const listing = await (name === 'nas'
    ? cluster.first.must(`ls /home/far/${repository}/snapshots`)
    : s3.request(`?prefix=${encodeURIComponent(`${repository}/snapshots/`)}`));
  assert.equal(new Set(listing.match(/[0-9a-f]{64}/g)).size, 4, listing);
  await on.ctl(['backup', 'restore', name, '--as', `${name}-1`]);
  await on.ctl(['backup', 'restore', name, good, '--as', `${name}-2`]);
  assert.equal(await hostile.must(`cat /var/lib/docker/volumes/${name}-[12]/_data/rows`), 'newest\ngood\n');
}

test('a hostile node gets no keys of S3 or SFTP, deletes and overwrites nothing, and misleads no restore', async (t) => {
  const runs = targets.map(outlive);
  await Promise.allSettled(runs);
  for (const [at, name] of targets.entries()) await t.test(name, () => runs[at]);
});

test('doctor advises versioning, reports a directory as no protection, and names a controller without rclone', async () => {
  const doctor = () => cluster.first.must('photoncloud-ctl doctor store || true');
  const report = await doctor();
  assert.match(report, /erase the backups at bucket, nas; turn on versioning/);
  assert.doesNotMatch(report, /no protection|lacks rclone/);
  assert.match(await on.ctl(['backup', 'target', 'add', 'near', '/srv']), /no protection/);
  await cluster.first.must('rm /usr/bin/rclone; systemctl restart photoncloud-controller');
  await waitFor('both warnings', async () =>
    /near is a directory, which is no protection.*lacks rclone/s.test(await doctor()),
  );
  assert.match(
    await on.fails(['backup', 'run', 'bucket']),
    /the controller on node-1 lacks rclone.*apt install rclone/,
  );
});
