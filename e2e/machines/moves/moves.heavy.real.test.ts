// A move keeps every byte and every attribute of a volume that is written meanwhile, and no app starts on the copy that
// it leaves.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { addDatabaseImages } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import * as moving from '#e2e/machines/moving.ts';
import {
  containerOf,
  directoryOf,
  endedMove,
  holderOf,
  mustCtl,
  nodeWithData,
  sql,
  startOn,
} from '#e2e/machines/moving.ts';

let cluster: InstalledCluster;
/** `first` has the store. */
let first: Machine;
let second: Machine;

before(async () => {
  cluster = await installCluster({ name: 'moves', machines: [{}, {}] });
  first = cluster.first;
  second = cluster.machine(2);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

const ctl = (...args: string[]): Promise<string> => mustCtl(cluster, ...args);

/** Names, types, owners, links, sizes, times, attributes and contents. The small files are summed up. */
function describe(machine: Machine, directory: string): Promise<string> {
  return machine.must(`cd ${directory}; export LC_ALL=C; set -o pipefail
    list() { find "$@" -printf '%p %y %m %U %G %T@ %l' '(' -type d -o -printf ' %n %s' ')' -printf '\\n' | sort; }
    list . -path ./many -prune -o
    find . -path ./many -prune -o -type f -print0 | sort -z | xargs -0 cksum
    find . -path ./many -prune -o -print0 | sort -z | xargs -0 getfattr --no-dereference --dump --match=- --encoding=hex
    list many | cksum; find many -type f | sort | xargs cat | cksum`);
}

const smallFiles = 200_000;
const oddFiles = String.raw`mkdir -m 2750 owned; echo mine >owned/file; chown -R 4711:4712 owned; chown 999:998 .; chmod 750 .
  echo linked >link-1; ln link-1 owned/link-2; echo split >a-split-1; ln a-split-1 a-split-2
  truncate --size=256M sparse; echo end >>sparse
  echo attributes >attributes; setfattr -n user.colour -v blue attributes; setfattr -n trusted.note -v 1 attributes
  setfacl -m u:4713:r attributes; setfacl -d -m g:4714:rx owned
  cp /bin/true capable; setfattr -n security.capability -v 0x0100000200200000000000000000000000000000 capable
  cp /bin/true setuid; chmod 4755 setuid
  ln -s /etc/shadow absolute; ln -s ../../outside relative; mkfifo fifo; touch deleted '# comment' "$(printf 'line\nbreak \377')"
  head -c 4096 /dev/zero >a-mapped; head -c 12M /dev/urandom >z-large
  perl -e 'mkdir "many"; for $n (1..${smallFiles}) { mkdir "many/" . $n % 200; open F, ">", "many/" . $n % 200 . "/$n"; print F $n }'`;

/** True once the volume has its mark: from then on, the agent waits for these writers. */
const isMarked = 'grep -qs leaving /var/lib/photoncloud/marks/*';
/** Counts in a mapped page, which stays dirty, and so sets no time of its file. Prints its last number. */
const mappedWriter = `perl -e 'open F, "+<", "a-mapped" or die; pipe R, W; ($mmap, $read) = @ARGV;
  $page = syscall(0 + $mmap, 0, 4096, 3, 1, fileno(F), 0); $left = 20;
  while ($left) { syswrite W, sprintf("%08d", ++$n); syscall(0 + $read, fileno(R), $page, 8) == 8 or die;
    select undef, undef, undef, 0.02; $left-- if $left < 20 || !system q{${isMarked}} }
  printf "%08d", $n' ${process.arch === 'arm64' ? '222 63' : '9 0'}`;
/** Prints each number after its commit, and leaves its last commits in the WAL. */
const sqliteWriter = `{ echo 'PRAGMA journal_mode=WAL; CREATE TABLE t(n); SELECT 0;'; echo '.dbconfig no_ckpt_on_close on'
  until ${isMarked}; do echo "INSERT INTO t VALUES ($((++n))); SELECT $n;"; sleep 0.02; done; } | sqlite3 a.db | tail -1`;

test('a move keeps SQLite in WAL mode, a mapped file, hard links, holes, attributes, owners and 200,000 small files', async () => {
  await startOn(cluster, second, holderOf('files'));
  const directory = directoryOf('files');
  await second.must(`cd ${directory}; ${oddFiles}`);
  const writers = [mappedWriter, sqliteWriter].map((line) => second.start(`cd ${directory}; ${line}`).ended);
  await ctl('volume', 'move', 'files', '--to', first.name, '--bandwidth=20M', '--detach');
  await waitFor('the first files', () => first.must(`stat -c %h ${directory}/a-split-2 | grep 2`));
  await second.must(`cd ${directory}; cp -p a-split-1 new; mv new a-split-2; rm deleted; echo more >>'# comment'`);
  const { phase, problem } = await endedMove(cluster, 'files');
  assert.deepEqual([phase, problem, await nodeWithData(cluster, 'files')], ['done', undefined, first.name]);

  const [mapped, committed] = (await Promise.all(writers)).map(({ stdout, stderr }) => (stdout + stderr).trim());
  const [moved, left] = await Promise.all([describe(first, directory), describe(second, directory)]);
  assert.equal(moved, left);
  for (const expected of [
    /a-split-2 f .* 1 6\n/,
    /link-2 f .* 2 7\n/,
    /security\.capability/,
    /posix_acl_default/,
    /a\.db-wal f/,
  ])
    assert.match(moved, expected);
  assert.equal(await first.must(`head -c 8 ${directory}/a-mapped`), mapped);
  assert.equal(
    await first.must(`sqlite3 ${directory}/a.db 'PRAGMA integrity_check; SELECT count(*) FROM t'`),
    `ok\n${committed}\n`,
  );
  assert.ok(Number(await first.must(`stat -c %b ${directory}/sparse`)) < 1000);
  assert.equal(
    Number(await first.must(`docker exec ${await containerOf(first, 'files')} find /data/many -type f | wc -l`)),
    smallFiles,
  );
});

test('a user deletes the outdated copy, and only that one', async () => {
  assert.match(await ctl('volume', 'list'), /\nfiles +node-1 .* files +yes\nfiles +node-2 .* - +outdated\n/);
  assert.match(await ctl('volume', 'show', 'files'), /State: +outdated/);
  assert.match(
    (await cluster.admin.ctl(['volume', 'delete', 'files', '--yes'])).stderr,
    /volume delete files --node node-2/,
  );
  await ctl('volume', 'delete', 'files', '--node', second.name, '--yes');
  assert.equal(await second.must('docker volume ls --quiet; ls /var/lib/photoncloud/marks'), '');
  await first.must(`test -e ${directoryOf('files')}/sparse`);
});

test('the old node starts no app on its copy after a boot without the store, and a move back keeps that copy', async () => {
  const directory = directoryOf('notes');
  const desired = '/var/lib/photoncloud/state/desired.json';
  await startOn(cluster, second, holderOf('notes'));
  await cluster.admin.apply(
    [{ ...holderOf('witness'), placement: { constraints: [`node.id==${second.name}`] } }],
    '--wait',
  );
  const container = await containerOf(second, 'notes');
  await second.must(`echo old >${directory}/note; cp ${desired} /root/desired.json`);
  // The machine has missed the end of the instance: it still has the container and the assignment.
  const body = await second.must(
    `docker inspect ${container} --format '{{.Name}} {{range $k, $v := .Config.Labels}}--label={{$k}}={{printf "%q" $v}} {{end}}'`,
  );
  await ctl('volume', 'move', 'notes', '--to', first.name);
  await first.must(`echo new >${directory}/note; systemctl stop photoncloud-chainfire`);
  await second.must(`systemctl stop photoncloud-agent; cp /root/desired.json ${desired}
    docker create --volume notes:/data --name ${body.trim().slice(1)} localhost/busybox:1`);
  await second.cutPower();
  await second.boot();
  await waitFor('the other app of the node', () => containerOf(second, 'witness'));
  assert.equal(
    await second.must("docker ps --all --filter label=photoncloud.service=notes --format '{{.State}}'"),
    'created\n',
  );
  await first.must('systemctl start photoncloud-chainfire');

  await waitFor(
    'the removal of the container',
    async () => !(await second.must('docker ps -aq --filter label=photoncloud.service=notes')),
  );
  await ctl('volume', 'move', 'notes', '--to', second.name);
  assert.equal(await second.must(`cat ${directory}/note ${directoryOf('notes.outdated-*')}/note`), 'new\nold\n');
  assert.match(await ctl('volume', 'list'), /\nnotes\.outdated-\w+ +node-2 .* outdated\n/);
});

test('a record that names the outdated copy starts nothing, and why says so', async () => {
  await ctl('scale', 'notes=0', '--wait');
  await ctl('volume', 'release', 'notes/0');
  await ctl('volume', 'bind', 'notes/0', first.name);
  await ctl('scale', 'notes=1');
  await waitFor('the reason', async () =>
    /copy of notes on .* is outdated/.test((await cluster.admin.ctl(['why', 'notes'])).stdout),
  );
  assert.equal(await containerOf(first, 'notes'), '');
  for (const service of ['notes', 'witness', 'files']) await ctl('delete', 'service', service, '--wait');
});

test('services that share a volume move together', async () => {
  const services = ['writer', 'reader'];
  for (const name of services) await startOn(cluster, second, holderOf(name, 'common'));
  await second.must(`echo both >${directoryOf('common')}/note`);
  await ctl('volume', 'move', 'common', '--to', first.name);
  for (const name of services) {
    assert.equal(await first.must(`docker exec ${await containerOf(first, name)} cat /data/note`), 'both\n');
    assert.equal(await containerOf(second, name), '');
  }
  for (const name of services) await ctl('delete', 'service', name, '--wait');
});

test('a drain moves PostgreSQL with 1 GB under load, with every acknowledged transaction', async () => {
  await addDatabaseImages(cluster.machines, ['postgres']);
  await startOn(cluster, second, moving.postgresOf('db'));
  const source = await containerOf(second, 'db');
  const scale = 68;
  await moving.fillPostgres(second, source, scale);
  const load = await moving.loadPostgres(second, source);
  await ctl('node', 'drain', second.name, '--wait');
  const acknowledged = await load.acknowledged;
  const target = await waitFor('the database', () => containerOf(first, 'db'));
  const query = `SELECT count(*), sum(delta) = (SELECT sum(abalance) FROM pgbench_accounts), (SELECT count(*) FROM pgbench_accounts)
    FROM pgbench_history`;
  const [found, isBalanced, accounts] = (await waitFor('its answer', () => sql(first, target, query))).split('|');
  // The answer to the last commit of a client may have been lost.
  assert.ok(
    acknowledged <= Number(found) && Number(found) <= acknowledged + moving.loadClients,
    `${found} of ${acknowledged}`,
  );
  assert.deepEqual([isBalanced, Number(accounts)], ['t', scale * 100_000]);
});
