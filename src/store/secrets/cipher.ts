// Encrypts the values of secrets with AES-256-GCM, under a key that HKDF derives for their scope.
// Guarantees: a ciphertext decrypts only under the cluster, scope, name and version that it was made for.
import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from 'node:crypto';
import { PhotonError } from '#model/core/errors.ts';
import type { SecretValue } from '#model/core/generated.ts';
import { secretTitle, type SecretVersionId } from '#model/secrets/secrets.ts';
import type { MasterKey } from '#pki/ca/master-keys.ts';

/** The next step for a value that no controller can decrypt. */
export const setAgain = 'Set the secret again';

const algorithm = 'aes-256-gcm';
const nonceBytes = 12;
const tagBytes = 16;

const keyOfScope = ({ key }: MasterKey, clusterId: string, scope: string): Buffer =>
  Buffer.from(hkdfSync('sha256', key, clusterId, `photoncloud secrets ${scope}`, 32));

const placeOf = ({ name, version }: SecretVersionId): Buffer => Buffer.from(`${name}/${version}`);

export function encrypt(master: MasterKey, clusterId: string, id: SecretVersionId, value: Buffer): SecretValue {
  const { name, scope, version } = id;
  const nonce = randomBytes(nonceBytes);
  const cipher = createCipheriv(algorithm, keyOfScope(master, clusterId, scope), nonce).setAAD(placeOf(id));
  const ciphertext = Buffer.concat([nonce, cipher.update(value), cipher.final(), cipher.getAuthTag()]).toString(
    'base64',
  );
  return { scope, name, version, key_id: master.id, ciphertext };
}

/** Decrypts a value. Throws `invalid_record` if the ciphertext was changed, or was made for another id. */
export function decrypt(master: MasterKey, clusterId: string, id: SecretVersionId, ciphertext: string): Buffer {
  const bytes = Buffer.from(ciphertext, 'base64');
  try {
    const nonce = bytes.subarray(0, nonceBytes);
    const decipher = createDecipheriv(algorithm, keyOfScope(master, clusterId, id.scope), nonce, {
      authTagLength: tagBytes,
    });
    decipher.setAAD(placeOf(id)).setAuthTag(bytes.subarray(-tagBytes));
    return Buffer.concat([decipher.update(bytes.subarray(nonceBytes, -tagBytes)), decipher.final()]);
  } catch {
    throw new PhotonError(
      'invalid_record',
      `could not decrypt version ${id.version}: its record was changed, or belongs to another secret`,
      {
        where: secretTitle(id),
        next: setAgain,
      },
    );
  }
}
