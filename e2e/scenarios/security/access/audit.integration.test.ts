// What the audit log says about a contractor who is a deployer of one stack. The API runs in this process.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { ClusterSecrets } from '#api/cluster-secrets.ts';
import { runHere } from '#cli/testing/run.ts';
import { startTestApi, type TestApi } from '#controller/api/users/testing/api.ts';
import { createScratch, type Scratch, waitFor } from '#testing/scratch.ts';
import type { AuditRecord } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { gitSecret } from '#model/secrets/secrets.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

let api: TestApi;
let scratch: Scratch;
let admin = '';
let bob = '';

async function ctl(token: string, line: string) {
  const login = {
    PHOTONCLOUD_URL: api.url(),
    PHOTONCLOUD_TOKEN: token,
    PHOTONCLOUD_CA_FILE: join(scratch.dir, 'ca.pem'),
  };
  const { ended, printed } = runHere(line.split(' '), { env: { HOME: scratch.dir, ...login } });
  return { code: await ended, ...printed };
}

const recordsOf = async (filter: string): Promise<AuditRecord[]> =>
  JSON.parse((await ctl(admin, `user audit list ${filter} -o json`)).out);

before(async () => {
  [api, scratch] = await Promise.all([startTestApi(), createScratch('audit')]);
  writeFileSync(join(scratch.dir, 'ca.pem'), api.authorities.root.certPem);
  admin = (await api.token([{ role: 'admin' }], 'anna')).authorization.slice('Bearer '.length);
  bob = (await ctl(admin, 'user token create --role deployer --stack staging --name bob')).out.trim();
  for (const stack of ['shop', 'staging']) {
    const service = `${stack}-web`;
    await api.put(
      keyOf('demo', 'service', service),
      serviceOf(service, { stack, routes: [{ host: `${stack}.example.org` }] }),
    );
    const instance = {
      instance_id: `${service}-0-abcdef`,
      service,
      node_id: 'n',
      ip: '10.0.0.1',
      port: 1,
      state: 'ready',
    };
    await api.put(keyOf('demo', 'instance', service, instance.instance_id), instance);
  }
});
after(() => Promise.all([api.close(), scratch.close()]));

test('refused changes, shells and reads of data are in the audit log, and typing errors in the own stack are not', async () => {
  assert.match(
    (await ctl(bob, 'exec staging-web id')).err,
    /needs the role operator for the stack staging, and you have deployer/,
  );
  for (const line of [
    'scale staging-wbe=2',
    'stack restart shop',
    'stack rollback shop',
    'stack env shop',
    'logs shop-web',
    'exec shop-web id',
    'backup access shop-web',
    'domain add staging-web shop.example.org',
    'secret show key --stack shop',
  ])
    assert.equal((await ctl(bob, line)).code, 1, line);
  let refused: AuditRecord[] = [];
  await waitFor('the refusals', async () => {
    refused = (await recordsOf('--actor bob')).filter(({ result }) => result === 'refused');
    return refused.some(({ action }) => action === 'secret_refused');
  });
  assert.deepEqual(
    refused.map(({ reason, subject }) => `${subject} ${reason}`),
    [
      'service/staging-web exec, cp or debug',
      'stack/shop restartStack',
      'stack/shop rollbackStack',
      'stack/shop stackVariables',
      'service/shop-web readLogs',
      'service/shop-web findRunningInstances',
      'cluster readBackupAccess',
      'service/staging-web changeService',
      'secret/shop/key read',
    ],
  );
});

test('a deployer cannot read the git token, and the audit log distinguishes its use from a read', async () => {
  const url = 'https://git.example.org/shop.git';
  const certificate = await api.certificate('operator', 'olga');
  const secrets = await ClusterSecrets.open({ ...api, user: 'olga', certificate });
  await secrets.put({ ...gitSecret('staging', 'token'), value: Buffer.from(`${url}\nhunter2`) });
  await secrets.read(gitSecret('staging', 'token'));
  await secrets.close();
  assert.equal((await ctl(bob, 'secret show git:token --stack staging')).code, 2);
  assert.match((await ctl(bob, `stack deploy staging --from ${url} --prune`)).err, /no node has the role builder/);
  assert.deepEqual((await recordsOf('--subject git:token')).map(({ action, actor }) => `${actor} ${action}`).sort(), [
    'olga secret_created',
    'olga secret_read',
    'pipeline/bob secret_used',
  ]);
});

test('a token is revoked by its name, unless several have it', async () => {
  const { id } = JSON.parse((await ctl(admin, 'user token create --role viewer --name twice -o json')).out) as {
    id: string;
  };
  const key = keyOf('demo', 'credential', 'token', id);
  const record = JSON.parse((await api.store.get(key)).kv?.value ?? '') as object;
  await api.put(keyOf('demo', 'credential', 'token', 'f'.repeat(16)), { ...record, id: 'f'.repeat(16), user: 'carl' });
  assert.match((await ctl(admin, 'user token revoke twice')).err, /2 tokens have the name twice; none was revoked/);
  assert.equal((await ctl(admin, 'user token revoke pipeline/twice')).out, `token ${id} revoked\n`);
  assert.match((await ctl(admin, 'user token revoke bob')).err, /audit list --actor pipeline\/bob/);
  assert.match((await ctl(bob, 'stack list')).err, /unknown, expired or revoked/);
});
