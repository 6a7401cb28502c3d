import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { derOf, invalidRequests, label } from '#pki/testing/invalid-requests.ts';
import { createCsr, maxCsrBytes, readCsr } from './csr.ts';
import { generateKey, publicKeyInfo } from './keys.ts';
import { writePem } from './pem.ts';

const refused = { code: 'certificate_invalid' };

describe('certificate requests', () => {
  test('ours is read as it was made', () => {
    const { privateKey } = generateKey();
    const pem = createCsr(privateKey);
    const { publicKey, askedNames } = readCsr(pem);
    assert.ok(publicKeyInfo(publicKey).equals(publicKeyInfo(privateKey)));
    assert.deepEqual(askedNames, { uris: [], dns: [], ips: [], others: 0 });
  });

  for (const [name, reason, make] of invalidRequests)
    test(`refused: ${name}`, () => assert.throws(() => readCsr(make()), { ...refused, message: reason }));

  test('a request above 4 KiB is refused before parsing', () => {
    assert.throws(() => readCsr('A'.repeat(maxCsrBytes + 1)), { code: 'too_large' });
  });

  test('no changed byte is accepted, and each only throws', async () => {
    const good = derOf(createCsr(generateKey().privateKey));
    await fc.assert(
      fc.property(fc.nat({ max: good.length - 1 }), fc.integer({ min: 1, max: 255 }), (at, mask) => {
        const changed = Buffer.from(good);
        changed[at] = (changed[at] ?? 0) ^ mask;
        assert.throws(() => readCsr(writePem(changed, label)), refused);
      }),
      { numRuns: 1000 },
    );
  });
});
