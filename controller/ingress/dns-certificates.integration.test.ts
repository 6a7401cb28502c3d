// Orders of certificates on the real API with a store in memory. The test plays the job and its node.
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { startTestApi } from '#controller/api/users/testing/api.ts';
import type { JobRun } from '#model/core/generated.ts';
import { clusterPrefix, keyOf, reportedKeyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import {
  certificateJobName,
  certificateSecret,
  certificateStack,
  providerSecret,
} from '#model/ingress/dns-certificates.ts';
import type { SecretId } from '#model/secrets/secrets.ts';
import { inheritedSecret } from '#model/stacks/defaults.ts';
import { tableReader } from '#ops/store/snapshot.ts';
import { createRouteCa, issueForRoute, readRouteCa } from '#pki/ca/route-ca.ts';
import { readCsr } from '#pki/x509/csr.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { commitOne } from '#store/commit.ts';
import { openMirror } from '#store/mirror.ts';
import { getRecord, getRecords } from '#store/read.ts';
import { stolenKeyDeletions } from '#store/secrets/rotation.ts';
import { waitFor } from '#testing/scratch.ts';
import { DnsCertificates } from './dns-certificates.ts';

const domain = '*.example.org';
const job = certificateJobName(domain);
const input = { domains: [domain], provider: 'cloudflare', variables: { CLOUDFLARE_DNS_API_TOKEN: 'swordfish' } };

async function start(t: TestContext) {
  const api = await startTestApi();
  const { vault } = api.apis[0] ?? assert.fail();
  const prefixes = [clusterPrefix('demo')];
  const mirror = openMirror(api.store, prefixes, api);
  await mirror.ready;
  const read = tableReader('demo', prefixes);
  const lead = () => ({ fence: { key: 'absent', modRevision: 0 } });
  const certificates = new DnsCertificates({ ...api, vault, lead, tables: () => read(mirror) });
  t.after(async () => {
    await certificates.close();
    mirror.close();
    await api.close();
  });

  await api.put(keyOf('demo', 'node', 'n1'), { node_id: 'n1', ip: '10.0.0.1', roles: ['ingress'] });
  const operator = { headers: await api.token([{ role: 'operator' }]) };
  const add = async () => {
    const { body, status } = await api.call('addDnsCertificate', input, operator);
    assert.equal(status, 200, JSON.stringify(body));
  };

  /** Ends the next run with the output that `print` returns for its request, and returns what is recorded. */
  const finishRun = async (print: (request: string) => string, exitCode = 0, writer = 'n1') => {
    const run = await waitFor('a run', async () =>
      (await getRecords(api, 'job-run', job)).find(({ ended_at: end }) => end === undefined),
    );
    const request = (await getRecord(api, 'service', job))?.run?.env?.['CERTIFICATE_REQUEST'] ?? '';
    const { run_id: id } = run;
    const now = timestamp(Date.now());
    const output = { service: job, run_id: id, task: '0', node_id: writer, instance_id: 'i', written_at: now };
    await api.put(reportedKeyOf('demo', writer, 'job-output', job, id, '0'), { ...output, text: print(request) });

    const state = exitCode === 0 ? 'succeeded' : 'failed';
    const tasks = [{ index: 0, state, attempts: 1, node_id: 'n1' }];
    await api.put(keyOf('demo', 'job-run', job, id), { ...run, state, exit_code: exitCode, ended_at: now, tasks });
    return waitFor('its result', async () =>
      (await getRecord(api, 'cluster'))?.dns_certificates?.find((recorded) => recorded.run_id === id),
    );
  };
  return { add, api, finishRun, operator, vault };
}

const ca = readRouteCa(createRouteCa('demo', Date.now()));
const sign = (request: string, fields: Partial<Parameters<typeof issueForRoute>[1]> = {}): string =>
  issueForRoute(ca, { host: domain, publicKey: readCsr(request).publicKey, now: Date.now(), ...fields });

test('only a certificate for the key and the domains of the order replaces the current one', async (t) => {
  const { add, api, finishRun, operator, vault } = await start(t);
  await add();
  const { issued } = await finishRun(sign);
  const version = await vault.current(certificateSecret(job));
  assert.ok(issued && version);
  assert.doesNotMatch(JSON.stringify(await api.store.list('')), /swordfish|PRIVATE KEY/);

  const log = '2027/01/01 00:00:00 Saved key\n2027/01/01 00:00:01 cloudflare: zone "example.org" not found\n';
  const attempts: [RegExp, ...Parameters<typeof finishRun>][] = [
    [/^cloudflare: zone "example\.org" not found$/, () => log, 1],
    [/another key/, (request) => sign(request, { publicKey: generateKey().privateKey })],
    [/lacks \*\.example\.org/, (request) => sign(request, { host: 'example.org' })],
    [/has no certificate/, sign, 0, 'n2'],
  ];
  assert.equal((await api.call('runJob', { job }, operator)).status, 200);
  for (const [problem, ...run] of attempts) {
    const recorded = await finishRun(...run);
    assert.match(recorded.failure?.problem ?? '', problem);
    assert.deepEqual([recorded.issued, await vault.current(certificateSecret(job))], [issued, version]);
    await add();
  }
  assert.equal((await finishRun(sign)).failure, undefined);
  assert.notEqual(await vault.current(certificateSecret(job)), version);

  assert.equal((await api.call('deleteDnsCertificate', { domain }, operator)).status, 200);
  await waitFor('the secrets to be deleted', async () =>
    (await getRecords(api, 'secret')).every(({ name }) => !name.startsWith('dns_') && name !== job),
  );
  assert.equal((await getRecord(api, 'cluster'))?.dns_certificates, undefined);
});

test('after the theft of the master key, the cluster orders a certificate for a new key with the same credentials', async (t) => {
  const { add, api, finishRun, vault } = await start(t);
  const readKey = async () =>
    String((await vault.read(certificateSecret(job), undefined, 'test')).value).split('PRIVATE KEY')[1];
  await add();
  await finishRun(sign);
  const stolenKey = await readKey();

  await commitOne(api.store, { writes: await stolenKeyDeletions(api) });
  assert.equal(await vault.current(certificateSecret(job)), undefined);
  assert.equal((await finishRun(sign)).failure, undefined);
  assert.notEqual(await readKey(), stolenKey);
  const [credentials] = (await getRecord(api, 'service', job))?.run?.secrets ?? [];
  assert.match(String(await vault.value({ ...providerSecret(job), version: credentials?.version ?? '' })), /swordfish/);
});

test('after a restore, the certificate and the defaults are readable, and an interrupted order is repeated', async (t) => {
  const { add, api, finishRun, operator, vault } = await start(t);
  await api.call('setDefaults', { values: { SMTP: 'hunter2' } }, operator);
  await api.call('shareDefaults', { stack: 'shop', names: ['SMTP'] }, operator);
  await add();
  await finishRun(sign);
  await api.call('addDnsCertificate', { ...input, variables: { CLOUDFLARE_DNS_API_TOKEN: 'new' } }, operator);
  const isActive = ({ ended_at: end }: JobRun) => end === undefined;
  const interrupted = await waitFor('a run', async () => (await getRecords(api, 'job-run', job)).find(isActive));

  // A restore writes many keys in each transaction, so their revisions no longer say which is older.
  const { kvs } = await api.store.list('');
  const lostKey = keyOf('demo', 'job-run', job, interrupted.run_id);
  const lost = JSON.stringify({ ...interrupted, state: 'failed', ended_at: timestamp(Date.now()) });
  await commitOne(api.store, { writes: kvs.map(({ key, modRevision }) => ({ key, expect: modRevision })) });
  const writes = kvs.map(({ key, value }) => ({ key, value: key === lostKey ? lost : value, expect: 0 }));
  assert.equal((await commitOne(api.store, { writes })).status, 'done');

  const read = async (id: SecretId) => String((await vault.read(id, undefined, 'test')).value);
  assert.match(await read(inheritedSecret('shop')), /hunter2/);
  assert.match(await read(certificateSecret(job)), /BEGIN CERTIFICATE/);
  assert.equal((await finishRun(sign)).failure, undefined);
});

test('no deployer reads the credentials or the key, or changes anything in their stack', async (t) => {
  const { add, api, finishRun } = await start(t);
  await add();
  await finishRun(sign);

  const thief = { kind: 'Job', name: `${certificateStack}-thief`, stack: certificateStack, run: { image: 'thief:1' } };
  for (const role of [{ role: 'deployer' }, { role: 'deployer', stack: certificateStack }] as const) {
    const deployer = { headers: await api.token([role]) };
    for (const [operation, request] of [
      ['showSecret', { name: job, stack: certificateStack }],
      ['deleteSecret', { name: job, stack: certificateStack }],
      ['runJob', { job }],
      ['applyDocuments', { sources: [{ file: 'thief.json', text: JSON.stringify(thief) }] }],
      ['deleteDnsCertificate', { domain }],
    ] as const) {
      const { body } = await api.call(operation, request, deployer);
      assert.match(JSON.stringify(body), /operator/, operation);
    }
  }
  assert.equal((await getRecords(api, 'service')).length, 1);
});
