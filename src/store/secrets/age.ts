// Values that users encrypt with `age` to the cluster's public key, so that a repository can have them.
// Guarantees: a value is decrypted only as the secret that the first line of its plaintext names. All failures have the
// same error.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { type SecretContent, type SecretId, secretTitle } from '#model/secrets/secrets.ts';
import type { Vault } from './vault.ts';

/** Loads `age` on demand: most runs of a program never need it. */
const loadAge = () => import('age-encryption');

const firstLine = (id: SecretId): Buffer => Buffer.from(`${secretTitle(id)}\n`);

async function identityOf(vault: Vault): Promise<string> {
  return (
    await vault.own('age-identity', async () => Buffer.from(await (await loadAge()).generateX25519Identity()))
  ).toString();
}

/** Returns the recipient for `age`. Throws as `Vault`. */
export async function publicKeyOf(vault: Vault): Promise<string> {
  return (await loadAge()).identityToRecipient(await identityOf(vault));
}

/** Encrypts a value to the text that `age --armor` prints. */
export async function encryptContent(content: SecretContent, publicKey: string): Promise<string> {
  const { armor, Encrypter } = await loadAge();
  const encrypter = new Encrypter();
  encrypter.addRecipient(publicKey);
  return armor.encode(await encrypter.encrypt(Buffer.concat([firstLine(content), content.value])));
}

/** Decrypts the content if it is encrypted. Throws `invalid_argument`, and as `Vault`. */
export async function decryptContent(vault: Vault, { isEncrypted, ...content }: SecretContent): Promise<SecretContent> {
  if (!isEncrypted) return content;
  const decrypter = new (await loadAge()).Decrypter();
  decrypter.addIdentity(await identityOf(vault));
  const plain = Buffer.from(await decrypter.decrypt(content.value).catch(() => new Uint8Array()));
  const line = firstLine(content);
  if (plain.length > line.length && line.equals(plain.subarray(0, line.length)))
    return { ...content, value: plain.subarray(line.length) };
  throw new PhotonError(
    'invalid_argument',
    'its encrypted value is damaged or empty, or is for another name, stack or cluster',
    {
      where: secretTitle(content),
      next: advise`Encrypt it again: ${commandFor('encryptSecret', { name: 'NAME' })}`,
    },
  );
}
