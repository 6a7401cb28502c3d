// After the loss of the only machine, `install --restore` recreates the files and the built images of stacks, which no
// backup has.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { after, afterEach, before, test } from 'node:test';
import { quote } from '#install/ssh/shell.ts';
import { type GitServer, startGitServer } from '#testing/git-server.ts';
import { type RunningS3, s3Keys, startS3 } from '#testing/servers/s3.ts';
import { clusterBackupOfNow } from '#e2e/machines/backups.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { containerOf, postgres, psql, wait } from '#e2e/machines/databases.ts';
import { addDatabaseImages, busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { catalogFiles } from '#ops/testing/templates.ts';

let cluster: InstalledCluster;
let git: GitServer;
let s3: RunningS3;
let first: Machine;
let spare: Machine;

const keys = `${s3Keys.access_key_id}\n${s3Keys.secret_access_key}\n`;
const ctl = (line: string, input = ''): Promise<string> =>
  first.must(`photoncloud-ctl --timeout 5m ${line}`, { input });
const inside = (machine: Machine, service: string, script: string): Promise<string> =>
  machine.must(`docker exec ${containerOf(service)} sh -ec ${quote(script)}`);
const sql = (machine: Machine, text: string): Promise<string> =>
  inside(machine, 'shop-db', psql(text, 'postgres://postgres:sesame@127.0.0.1/postgres'));

const compose = {
  services: {
    web: { build: '.', volumes: ['./uploads:/uploads', './assets:/assets:ro'] },
    // The load of its dump needs the directory before the service has an instance.
    db: {
      image: postgres(15),
      environment: { POSTGRES_PASSWORD: 'sesame' },
      volumes: ['data:/var/lib/postgresql/data', './conf:/conf:ro'],
    },
  },
  volumes: { data: {} },
};
const filesOf = (version: string) => ({
  'compose.yaml': JSON.stringify(compose),
  Dockerfile: `FROM scratch
COPY busybox /bin/busybox
RUN ["/bin/busybox", "--install", "-s", "/bin"]
RUN echo ${version} >/version
CMD trap exit TERM; sleep 86400 & wait
`,
  busybox: { executable: readFileSync('/bin/busybox') },
  'uploads/note': 'initial\n',
  'conf/extra': 'setting\n',
  // Too large to keep, so it comes from the repository.
  'assets/film': randomBytes(1 << 20),
  'assets/version': `${version}\n`,
});

before(async () => {
  cluster = await installCluster({
    name: 'restore-stacks',
    machines: [{ roles: 'ingress' }, { name: 'spare', joins: false }],
  });
  first = cluster.machine(1);
  spare = cluster.machine(2);
  await addDatabaseImages(cluster.machines, ['postgres']);
  s3 = await startS3(cluster.net.gateway);
  git = await startGitServer(cluster.net.gateway);
  for (const machine of cluster.machines)
    await machine.must('mkdir -p /etc/ssl/certs; cat >>/etc/ssl/certs/ca-certificates.crt', { input: git.caPem });
});
afterEach((t) => cluster?.explainFailure(t));
after(() => Promise.all([cluster?.stop(), s3?.stop(), git?.stop()]));

test("a restored cluster has a template's files, the image and the files of the deployed commit, and the apps' data", async () => {
  const [recoveryKey] = /AGE-SECRET-KEY-1\w+/.exec(await ctl('cluster recovery-key')) ?? assert.fail();
  await ctl(`backup target add far ${s3.location}`, keys);
  await git.push('public', catalogFiles({ image: busyboxImage }));
  await ctl(`app catalog add ${git.httpsUrl('public')}`);
  await ctl(`app install notes --host notes.example ${wait}`);
  await git.push('public-shop', filesOf('deployed'));
  await ctl(`stack deploy shop --from ${git.httpsUrl('public-shop')}`);
  await ctl('stack pause shop');
  await git.push('public-shop', filesOf('later'));

  await inside(first, 'shop-web', 'echo written >/uploads/note');
  await sql(first, 'CREATE TABLE rows AS SELECT 42');
  for (const service of ['shop-web', 'shop-db']) await ctl(`backup run ${service}`);
  await clusterBackupOfNow(first);
  await first.cutPower();

  const { code, stdout } = await spare.run(`photoncloud-ctl install --restore ${s3.location} --machines-are-off 2>&1`, {
    input: keys + recoveryKey,
  });
  assert.equal(code, 0, stdout);
  assert.equal(await inside(spare, 'notes-web', 'cat /site/index.html'), 'first');
  assert.equal(
    await inside(spare, 'shop-web', 'cat /version /assets/version /uploads/note'),
    'deployed\ndeployed\nwritten\n',
  );
  assert.equal(await sql(spare, 'TABLE rows'), '42\n');
  assert.match(await spare.must('photoncloud-ctl rollout history stack/shop'), /rebuild of lost images/);
});
