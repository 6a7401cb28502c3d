// Tests cert rotate-ca with an external CA: OpenSSL is the PKI, the store is simulated, and the directory is real.
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { existsSync, mkdtempSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { ctl, testContext } from '#cli/testing/context.ts';
import { caExtensions, CompanyPki, inDays } from '#testing/company-pki.ts';
import type { OpensslTerms } from '#testing/openssl.ts';
import type { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { dayMs } from '#model/core/time.ts';
import { readRecord } from '#ops/store/read.ts';
import { putAs } from '#ops/testing/context.ts';
import { StoreCa } from '#install/store/certificates.ts';
import { loadAuthorities, loadGeneration } from '#pki/ca/authority.ts';
import { hasAnswer, readAnswer } from '#pki/ca/ca-request.ts';
import { mayCertify } from '#pki/ca/external.ts';
import { issueLeaf, issueServerCertificate } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { nextCa } from '#plan/certificates/ca-record.ts';
import { caExpiryFindings } from '#plan/explain/findings/certificates.ts';

let pki: CompanyPki;
before(() => void (pki = new CompanyPki()));
after(() => pki.close());

/** A cluster with its own CA and an open request. `flags`: of each command. */
async function bed(...flags: string[]) {
  const dir = mkdtempSync(join(pki.dir, 'cluster-'));
  const caDir = join(dir, 'ca');
  const csrFile = join(dir, 'ca.csr');
  const context = testContext();
  // OpenSSL verifies with the real time.
  context.clock.jumpWall(Date.now() - context.clock.now());
  await ctl(context, 'cluster', 'cert', 'init', '--ca-dir', caDir, ...flags);
  const api = ['https://10.0.0.1:8443', 'https://api.corp.example:8443'];
  const controller = {
    controller_id: 'c',
    api,
    master_key_ids: [],
    endpoints: [],
    node_addresses: [],
    ca_ids: [],
    version: '1',
  };
  await putAs(context, keyOf('demo', 'controller', 'c'), controller);
  const record = async () => (await readRecord(context, 'ca', [])) ?? assert.fail();
  const rotate = async (...args: string[]): Promise<string> => {
    await context.clock.advance(1000);
    context.printed.out = '';
    assert.equal(await ctl(context, 'cluster', 'cert', 'rotate-ca', '--ca-dir', caDir, ...flags, ...args), 0);
    return context.printed.out;
  };
  const request = async (): Promise<string> => rotate('--ca-csr', csrFile).then(() => readFileSync(csrFile, 'utf8'));
  return {
    caDir,
    csrFile,
    record,
    rotate,
    request,
    printed: context.printed,
    csr: await request(),
    keyFile: join(dir, 'ca-request/private.key'),
    next: async () => loadGeneration(join(caDir, nextCa(await record())?.ca_id ?? '')),
    /** Ends the rotation, as the leading controller would. */
    finish: async () => {
      const { authorities } = await record();
      const states = (at: number) => (['signing', 'published'] as const)[authorities.length - 1 - at] ?? 'retired';
      await putAs(context, keyOf('demo', 'ca'), {
        authorities: authorities.map((authority, at) => ({ ...authority, state: states(at) })),
      });
    },
    /** Asserts exit code 2, and that neither the record nor a file is created or deleted. */
    refuses: async (why: RegExp, ...args: string[]) => {
      const state = async () => [await record(), readdirSync(dir, { recursive: true })];
      const earlier = await state();
      await assert.rejects(rotate(...args), (error: PhotonError) => {
        assert.match(error.explain(), why);
        return error.exitCode === 2;
      });
      assert.deepEqual(await state(), earlier);
    },
  };
}

test('the request asks for a CA, and a second one is for the same key', async () => {
  const { csr, csrFile, keyFile, next, rotate } = await bed();
  const shown = pki.run('req', '-verify', '-noout', '-text', '-in', csrFile);
  assert.match(shown, /O ?= ?demo.*CA:TRUE, pathlen:0.*Certificate Sign.*TLS Web Server Authentication\n/s);
  assert.equal(statSync(keyFile).mode & 0o777, 0o600);
  assert.match(await rotate('--ca-csr', csrFile), /still that of the earlier request/);
  assert.match(await rotate('--signed-ca', ...pki.answer(csr)), /signed by +CN=Example Issuing CA, O=Example Corp\n/);
  assert.equal((await next()).clusterId, 'demo');
  assert.equal(existsSync(keyFile), false);
});

test('a request replaces no other file, and its key is encrypted with the passphrase', async () => {
  const { csr, keyFile, rotate } = await bed('--passphrase-file', pki.write('correct horse'));
  await assert.rejects(rotate('--ca-csr', pki.root.keyFile), /is no certificate request/);
  assert.match(readFileSync(keyFile, 'utf8'), /ENCRYPTED PRIVATE KEY/);
  const dir = /CA +(\/\S+)/.exec(await rotate('--signed-ca', ...pki.answer(csr)))?.[1] ?? '';
  assert.match(readFileSync(join(dir, 'issuing.key'), 'utf8'), /ENCRYPTED PRIVATE KEY/);
});

test('the answer may have any order, DER, text between the blocks, other certificates, and no key id', async () => {
  const { csr, next, rotate } = await bed();
  const [signed, issuer, root] = pki.answer(csr, { extensions: [...caExtensions(0), 'subjectKeyIdentifier = none'] });
  pki.run('x509', '-in', signed, '-outform', 'DER', '-out', `${signed}.cer`);
  const bundle = [root, pki.authority().certFile, issuer].map((file) => pki.run('x509', '-text', '-in', file)).join('');
  await rotate('--signed-ca', pki.write(bundle.replaceAll('\n', '\r\n')), `${signed}.cer`);
  const { issuing } = await next();
  assert.deepEqual(
    [issuing.certPem, issuing.externalRootPem],
    [readFileSync(signed, 'utf8') + pki.issuer.certPem, pki.root.certPem],
  );
});

test('a CA that is not limited to a domain is accepted with a warning', async () => {
  for (const [constraints, isWarned] of [
    [[], true],
    [['nameConstraints = critical, excluded;DNS:mail.corp.example'], true],
    [['nameConstraints = critical, permitted;DNS:corp.example'], false],
  ] as const) {
    const { csr, printed, rotate } = await bed();
    await rotate('--signed-ca', ...pki.answer(csr, { extensions: [...caExtensions(0), ...constraints] }));
    assert.equal(/not limited to a domain/.test(printed.err), isWarned, constraints.join());
  }
});

test('an RSA root may sign the request itself, and OpenSSL verifies the certificates strictly', async () => {
  const { csr, next, rotate } = await bed();
  await rotate('--signed-ca', pki.sign(pki.root, csr, { extensions: caExtensions(0) }), pki.root.certFile);
  const { issuing, root } = await next();
  const request = { dns: ['api.corp.example'], ips: [], publicKey: generateKey().privateKey, now: Date.now() };
  const files = ['-untrusted', pki.write(issuing.certPem), pki.write(issueServerCertificate(issuing, request).certPem)];
  for (const trusted of [pki.root.certFile, pki.write(root.certPem)])
    pki.run('verify', '-x509_strict', '-purpose', 'sslserver', '-CAfile', trusted, ...files);
});

test('an unusable answer is refused with what to ask for, and the right one is taken afterwards', async () => {
  const { csr, csrFile, refuses, rotate } = await bed();
  const withCa = (...more: string[]): OpensslTerms => ({ extensions: [...caExtensions(0), ...more] });
  const [signed, issuer, root] = pki.answer(csr);
  const below = (terms: OpensslTerms) => pki.answer(csr, {}, pki.authority(terms));
  const answers: [RegExp, string[]][] = [
    [/no certificate is for the key.*Ask the PKI/s, pki.answer(pki.request())],
    [/is not a certificate in PEM or DER/, [csrFile]],
    [/could not be read: ENOENT/, [`${signed}.missing`]],
    [/Example Issuing CA.* is missing.*whole chain/s, [signed, root]],
    [/Example Issuing CA.* is missing/, [signed, pki.authority().certFile, root]],
    [/Example Root.* is missing/, [signed, issuer]],
    [/is not a CA.*CA:TRUE/s, pki.answer(csr, { extensions: ['basicConstraints = CA:FALSE'] })],
    [/keyCertSign/, pki.answer(csr, { extensions: ['basicConstraints = CA:TRUE', 'keyUsage = digitalSignature'] })],
    [/serverAuth/, pki.answer(csr, withCa('extendedKeyUsage = clientAuth'))],
    [
      /Example Issuing CA.* is not for TLS servers/,
      below({ extensions: [...caExtensions(1), 'extendedKeyUsage = codeSigning'] }),
    ],
    [/has pathlen:0, and this chain needs 1/, below(withCa())],
    [/is valid from/, pki.answer(csr, { startDate: inDays(1) })],
    [/is valid only until.*60 more days/s, pki.answer(csr, { endDate: inDays(59) })],
    [/Example Issuing CA.* is valid only until/, below({ endDate: inDays(-1) })],
    [/forbid api.corp.example,/, pki.answer(csr, withCa('nameConstraints = critical, permitted;DNS:rp.example'))],
    [/forbid 10.0.0.1,/, pki.answer(csr, withCa('nameConstraints = critical, excluded;IP:0.0.0.0/0.0.0.0'))],
    [
      /TLS clients would refuse.*subtree/,
      pki.answer(csr, withCa('nameConstraints = permitted;dirName:dir', '[dir]', 'O = Example Corp')),
    ],
    [/TLS clients would refuse.*critical/, pki.answer(csr, withCa('1.2.3.4 = critical, ASN1:NULL'))],
    [/TLS clients would refuse.*weak/, pki.answer(csr, { digest: 'sha1' })],
  ];
  for (const [why, files] of answers) await refuses(why, '--signed-ca', ...files);
  await rotate('--signed-ca', signed, issuer, root);
});

test('the name constraints of the whole chain decide as they do in OpenSSL', async () => {
  const { csr, next, rotate } = await bed();
  const permitted =
    'nameConstraints = critical, permitted;DNS:Corp.example, permitted;DNS:.lan, permitted;IP:10.0.0.0/255.255.0.0';
  const issuer = pki.authority({ extensions: [...caExtensions(1), permitted] });
  const extensions = [...caExtensions(0), 'nameConstraints = critical, excluded;DNS:mail.corp.example'];
  await rotate('--signed-ca', ...pki.answer(csr, { extensions }, issuer));
  const { issuing } = await next();
  const isVerified = (name: string): boolean => {
    const [dns, ips] = /[a-z]/.test(name) ? [[name], []] : [[], [name]];
    const { certPem } = issueServerCertificate(issuing, {
      dns,
      ips,
      publicKey: generateKey().privateKey,
      now: Date.now(),
    });
    return (
      pki.failure(
        'verify',
        '-CAfile',
        pki.root.certFile,
        '-untrusted',
        pki.write(issuing.certPem),
        pki.write(certPem),
      ) === undefined
    );
  };
  const allowed = ['corp.example', 'a.corp.example', '*.a.corp.example', 'a.lan', 'email.corp.example', '10.0.9.9'];
  const names = [
    ...allowed,
    'lan',
    'xcorp.example',
    'mail.corp.example',
    'a.mail.corp.example',
    'localhost',
    '10.1.0.1',
    '::1',
  ];
  assert.deepEqual([names.filter((name) => mayCertify(issuing, name)), names.filter(isVerified)], [allowed, allowed]);
  assert.equal(mayCertify(issuing, '*.corp.example'), false, 'it would pass for mail.corp.example');
});

test('doctor warns 180 days before the first certificate of the chain expires, and the cluster still issues afterwards', async () => {
  const { caDir, csr, finish, next, record, rotate } = await bed();
  const issuer = pki.authority({ endDate: inDays(200) });
  await rotate('--signed-ca', ...pki.answer(csr, {}, issuer));
  const { issuing } = await next();
  const end = new X509Certificate(issuer.certPem).validToDate.getTime();
  await finish();
  const identity = { clusterId: 'demo', kind: 'node', name: 'n1' } as const;
  assert.equal(
    issueLeaf(issuing, { identity, publicKey: generateKey().privateKey, now: end + dayMs }).notAfter,
    end + 91 * dayMs,
  );
  assert.deepEqual(caExpiryFindings(await record(), end - 181 * dayMs), []);
  assert.match(
    caExpiryFindings(await record(), end - 179 * dayMs)[0]?.message ?? '',
    new RegExp(`issuing CA ${issuing.caId} expires in`),
  );
  // Backups and `store secure` try each CA of the directory that can still sign.
  const countAt = async (now: number): Promise<number> => {
    const later = await StoreCa.open({ dir: caDir, passphrase: undefined }, 'demo', now);
    return later.current().map((generation) => later.own(generation)).length;
  };
  assert.deepEqual([await countAt(end + dayMs), await countAt(issuing.certificate.validToDate.getTime() - 1)], [2, 1]);
});

test('a prolonged certificate for the key of a CA does not count as its answer', async () => {
  const { caDir, csr, rotate } = await bed();
  const first = pki.answer(csr);
  const prolonged = pki.answer(csr, { endDate: inDays(900) });
  await rotate('--signed-ca', ...first);
  const has = async (files: string[]) => hasAnswer({ caDir }, await readAnswer(files));
  assert.deepEqual([await has(first), await has(prolonged)], [true, false]);
});

test('only --self-signed replaces an external CA, or a request for one, with a self-signed CA', async () => {
  const { caDir, csr, finish, record, refuses, request, rotate } = await bed();
  await refuses(/a request for an external CA is open/);
  const answer = pki.answer(csr);
  await rotate('--signed-ca', ...answer);
  await finish();
  await refuses(/is signed by .*Example Issuing CA.*--self-signed/s);
  await refuses(/Each rotation needs a new key/, '--signed-ca', ...answer);
  await refuses(/no open request/, '--signed-ca', ...pki.answer(pki.request()));
  await rotate('--signed-ca', ...pki.answer(await request(), { endDate: inDays(9000) }));
  await finish();
  const open = await request();
  await rotate('--self-signed');
  await finish();
  await rotate('--signed-ca', ...pki.answer(open));
  const issuing = (await record()).authorities.filter(({ role }) => role === 'issuing');
  assert.deepEqual(
    issuing.map((authority) => 'external_issuer' in authority),
    [false, true, true, false, true],
  );
  assert.deepEqual(
    (await loadAuthorities(caDir)).map((authority) => authority.issuing.caId),
    issuing.map(({ ca_id }) => ca_id),
  );
});

test('a generation whose chain is of another key is refused', async () => {
  const { caDir, csr, next, rotate } = await bed();
  await rotate('--signed-ca', ...pki.answer(csr));
  writeFileSync(join(caDir, (await next()).issuing.caId, 'issuing.crt'), pki.issuer.certPem + pki.root.certPem);
  await assert.rejects(next(), /must contain the certificate of this CA/);
});
