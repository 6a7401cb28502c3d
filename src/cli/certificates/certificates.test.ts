// Tests cert list, show, revoke, renew and verify with a store in memory.
import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { PhotonError } from '#model/core/errors.ts';
import type { AuditRecord, RevokedCertificate } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { validateRecord } from '#model/validation/validate.ts';
import { createAuthorities } from '#pki/ca/authority.ts';
import { issueLeaf } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { ctl, type TestContext, testContext } from '#cli/testing/context.ts';
import { putAs } from '#ops/testing/context.ts';

const nowMs = Date.UTC(2026, 11, 1);
const day = (days: number): string => timestamp(nowMs + days * 86_400_000);
const print = (name: string): string => Buffer.from(name).toString('hex').padEnd(64, '0');
const subject = (holder: string): string => `spiffe://photoncloud/demo/${holder}`;

/** `web` runs on two nodes, one with a recently renewed certificate; `old` is due for renewal, `late` has expired. */
async function cluster(options: Parameters<typeof testContext>[0] = {}): Promise<TestContext> {
  const context = testContext(options);
  const issue = (
    service: string,
    node: string,
    from: number,
    until: number,
    previous: object[] = [],
  ): Promise<number> =>
    putAs(context, keyOf('demo', 'issued-certificate', service, node), {
      subject: subject(`service/${service}`),
      node_id: node,
      ca_id: 'issuing',
      serial: '1',
      not_before: day(from),
      expires_at: day(until),
      fingerprint_sha256: print(`${service}@${node}`),
      ...(previous.length > 0 && { previous }),
    });
  const previous = { fingerprint_sha256: print('previous'), expires_at: day(25), ca_id: 'issuing' };
  await issue('web', 'n1', -1, 89);
  await issue('web', 'n2', -5, 85, [previous]);
  await issue('old', 'n1', -70, 20);
  await issue('late', 'n1', -100, -10);
  const node = { subject: subject('node/n1'), ca_id: 'issuing', expires_at: day(80), last_rotated_at: day(-10) };
  await putAs(context, keyOf('demo', 'node-certificate', 'n1'), { ...node, fingerprint_sha256: print('n1') });
  const authority = { not_after: day(3000), since: day(-100), fingerprint_sha256: print('ca') };
  await putAs(context, keyOf('demo', 'ca'), {
    authorities: [
      { ...authority, ca_id: 'top', role: 'root', state: 'published' },
      { ...authority, ca_id: 'issuing', role: 'issuing', root_id: 'top', state: 'signing' },
    ],
  });
  return context;
}

async function revoked(context: TestContext): Promise<RevokedCertificate[]> {
  const { kvs } = await context.store.list(prefixOf('demo', 'revoked-certificate'));
  return kvs.map(({ value }) => {
    const record: unknown = JSON.parse(value);
    assert.ok(validateRecord('revoked-certificate', record, { unknownFields: 'refuse' }).ok, value);
    return record as RevokedCertificate;
  });
}

async function acts({ store }: TestContext): Promise<(string | number | undefined)[][]> {
  const { kvs } = await store.list(prefixOf('demo', 'audit-record'));
  return kvs.map(({ value }) => {
    const { actor, action, subject: of, reason, count } = JSON.parse(value) as AuditRecord;
    return [actor, action, of, reason, count];
  });
}

/** The cells of a printed table, without the header. */
const table = ({ printed }: TestContext): string[][] =>
  printed.out
    .trim()
    .split('\n')
    .slice(1)
    .map((line) => line.split(/ {2,}/));

test('list shows each holder once with its state, CAs included, and what expires soon', async () => {
  const context = await cluster();
  await ctl(context, 'cluster', 'cert', 'list');
  assert.deepEqual(
    table(context).map((cells) => cells.slice(0, 4)),
    [
      ['root/top', '-', 'published', 'in 3000d'],
      ['ca/issuing', '-', 'signing', 'in 3000d'],
      ['node/n1', 'n1', 'valid', 'in 80d'],
      ['service/late', 'n1', 'expired', 'expired'],
      ['service/old', 'n1', 'due', 'in 20d'],
      ['service/web', 'n1', 'valid', 'in 89d'],
      ['service/web', 'n2', 'valid', 'in 85d'],
    ],
  );
  context.printed.out = '';
  await ctl(context, 'cluster', 'cert', 'list', '--expiring', '30d');
  assert.deepEqual(
    table(context).map(([holder]) => holder),
    ['service/late', 'service/old'],
  );
  await assert.rejects(ctl(context, 'cluster', 'cert', 'list', 'service/wep'), /did you mean service\/web/);
});

test('revoke covers all valid certificates of a service, on all nodes or on one, and records the operator', async () => {
  const context = await cluster();
  await ctl(context, 'cluster', 'cert', 'revoke', 'service/web', '--node', 'n2', '--reason', 'key copied');
  assert.deepEqual(
    (await revoked(context)).map((certificate) => [
      certificate.fingerprint_sha256,
      certificate.node_id,
      certificate.revoked_at,
      certificate.reissue,
    ]),
    [
      [print('previous'), 'n2', day(0), true],
      [print('web@n2'), 'n2', day(0), true],
    ],
  );
  assert.equal(context.printed.out, 'service/web/node/n2: 2 certificates revoked; their owners get new ones\n');
  await ctl(context, 'cluster', 'cert', 'revoke', 'service/web', '--reason', 'all', '--no-reissue');
  assert.deepEqual(
    (await revoked(context)).map(({ reason, reissue }) => [reason, reissue]),
    [
      ['all', false],
      ['all', false],
      ['all', false],
    ],
  );
  assert.deepEqual(await acts(context), [
    ['anna@ops-1', 'certificate_revoked', 'service/web/node/n2', 'key copied', 2],
    ['anna@ops-1', 'certificate_revoked', 'service/web', 'all', 3],
  ]);
  context.printed.out = '';
  await ctl(context, 'cluster', 'cert', 'show', print('web@n2').slice(0, 12));
  assert.match(
    context.printed.out,
    /^service\/web on n2\n.*state {8}revoked\n.*by anna@ops-1: all\n.*gets no new one\n$/s,
  );
  await assert.rejects(
    ctl(context, 'cluster', 'cert', 'revoke', 'service/late', '--reason', 'x'),
    (error) => error instanceof PhotonError && error.code === 'not_found',
  );
});

test('revoke covers all certificates of a node, or one by its fingerprint, even without a record of it', async () => {
  const context = await cluster();
  await ctl(context, 'cluster', 'cert', 'revoke', '--node', 'n1', '--reason', 'stolen disk');
  assert.deepEqual(
    (await revoked(context)).map((certificate) => certificate.subject).sort(),
    ['node/n1', 'service/old', 'service/web'].map(subject),
  );
  assert.match(context.printed.err, /was stolen, use --no-reissue/);
  const stray = 'f'.repeat(64);
  await ctl(
    context,
    'cluster',
    'cert',
    'revoke',
    '--fingerprint',
    `sha256:${stray.toUpperCase()}`,
    '--reason',
    'not on record',
  );
  const found = (await revoked(context)).find(({ fingerprint_sha256 }) => fingerprint_sha256 === stray);
  assert.deepEqual(
    [found?.subject, found?.until, found?.node_id],
    [subject('certificate/unknown'), day(3000), undefined],
  );
  assert.equal(found?.reissue, false, 'who made it gets no real one for it');
  await assert.rejects(
    ctl(context, 'cluster', 'cert', 'revoke', '--fingerprint', print('w').slice(0, 2), '--reason', 'x'),
    /fingerprint 77\w* matches \d certificates in cluster demo/,
  );
});

test('revoke --no-reissue also revokes a certificate that is issued at the same moment', async () => {
  const context = await cluster();
  const key = keyOf('demo', 'issued-certificate', 'web', 'n2');
  const issued = JSON.parse((await context.store.get(key)).kv?.value ?? '') as object;
  const { audit } = context;
  const commit: typeof audit.commit = async (group, acts) => {
    await putAs(context, key, { ...issued, fingerprint_sha256: print('newest') });
    return audit.commit(group, acts);
  };
  const racing = { ...context, audit: { ...audit, commit, close: () => audit.close() } };
  await ctl(racing, 'cluster', 'cert', 'revoke', 'service/web', '--reason', 'stolen', '--no-reissue');
  assert.ok((await revoked(context)).some(({ fingerprint_sha256 }) => fingerprint_sha256 === print('newest')));
});

test('renew revokes after some minutes, so that owners get replacements first, and allows reissue again', async () => {
  const context = await cluster();
  await ctl(context, 'cluster', 'cert', 'revoke', 'service/web', '--node', 'n1', '--reason', 'x', '--no-reissue');
  await assert.rejects(
    ctl(context, 'cluster', 'cert', 'renew', 'service/web'),
    /no controller of cluster demo is running/,
  );
  assert.equal((await revoked(context)).length, 1, 'without a controller that signs, nothing is revoked');
  const controller = {
    controller_id: 'c-1',
    name: 'ops',
    api: ['https://10.0.0.1:8443'],
    master_key_ids: [],
    endpoints: [],
    node_addresses: [],
    ca_ids: ['issuing'],
    version: '1',
  };
  await putAs(context, keyOf('demo', 'controller', 'c-1'), controller);
  await ctl(context, 'cluster', 'cert', 'renew', 'service/web', '--node', 'n1');
  assert.match(
    context.printed.out,
    /1 certificate renewed; the old ones stay revoked, and their owners get new ones again\n$/,
  );
  await ctl(context, 'cluster', 'cert', 'renew', 'service/web');
  assert.match(context.printed.out, /revoked from 2026-12-01T00:10:00\.000Z on\n$/);
  context.printed.out = '';
  await ctl(context, 'get', 'revoked-certificate');
  assert.deepEqual(
    table(context).map((cells) => cells[2]),
    ['in 10m', '0s', 'in 10m'],
  );
  assert.deepEqual(
    (await revoked(context)).map((certificate) => [
      certificate.fingerprint_sha256,
      certificate.revoked_at,
      certificate.reissue,
    ]),
    [
      [print('previous'), '2026-12-01T00:10:00.000Z', true],
      [print('web@n1'), day(0), true],
      [print('web@n2'), '2026-12-01T00:10:00.000Z', true],
    ],
  );
  context.printed.out = '';
  await ctl(context, 'cluster', 'cert', 'list', 'web');
  assert.deepEqual(
    table(context).map((cells) => cells[2]),
    ['revoked', 'due'],
  );
});

test('verify checks a certificate as a peer does, and shows the reason', async () => {
  const context = await cluster();
  const directory = await mkdtemp(join(tmpdir(), 'photoncloud-verify-'));
  try {
    const authorities = createAuthorities({ clusterId: 'demo', now: nowMs });
    const identity = { clusterId: 'demo', kind: 'service', name: 'web' } as const;
    const leaf = issueLeaf(authorities.issuing, { identity, publicKey: generateKey().privateKey, now: nowMs });
    const file = join(directory, 'cert.pem');
    const caFile = join(directory, 'roots.pem');
    await writeFile(file, leaf.certPem + authorities.issuing.certPem);
    await writeFile(caFile, authorities.root.certPem);
    const verdict = async (): Promise<string> => {
      context.printed.out = '';
      const code = await ctl(context, 'cluster', 'cert', 'verify', file, '--roots', caFile);
      return `${code} ${context.printed.out}`;
    };
    assert.match(await verdict(), /^0 accepted: spiffe:\/\/photoncloud\/demo\/service\/web, until 2027-03-01T/);
    await ctl(context, 'cluster', 'cert', 'revoke', '--fingerprint', leaf.fingerprintSha256, '--reason', 'x');
    assert.match(await verdict(), /^1 refused: revoked: the certificate [0-9a-f]{64} of /);
    await writeFile(file, leaf.certPem);
    assert.match(await verdict(), /^1 refused: issuer_missing: /);
    await assert.rejects(ctl(context, 'cluster', 'cert', 'verify', file), /no running controller of cluster demo/);
  } finally {
    await rm(directory, { recursive: true });
  }
});
