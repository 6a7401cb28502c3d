// The manifest of a secret: `{kind: Secret, name, stack, encrypted}`.
// Guarantees: no problem repeats the content of a field, which may be a plaintext.
import { commandLine } from '#model/core/advice.ts';
import { isServiceSecret, secretScopeOf, type SecretContent } from '#model/secrets/secrets.ts';

const fieldNames = ['kind', 'name', 'stack', 'encrypted'];
const armored = /^\s*-----BEGIN AGE ENCRYPTED FILE-----([A-Za-z0-9+/=\s]+)-----END AGE ENCRYPTED FILE-----\s*$/;

/** Returns the encrypted content of a document, or its problem. */
export function parseSecretDocument(fields: Readonly<Record<string, unknown>>): SecretContent | string {
  const { encrypted, name, stack } = fields;
  const [, base64] = (typeof encrypted === 'string' && armored.exec(encrypted)) || [];
  if (base64 === undefined)
    return `$.encrypted must be a text of age --armor; create the document with ${commandLine('encryptSecret', { name: 'NAME' })}`;
  if (Object.keys(fields).some((field) => !fieldNames.includes(field)))
    return `$ must have no other fields than ${fieldNames.join(', ')}`;
  const id = typeof name === 'string' &&
    (stack === undefined || typeof stack === 'string') && { name, scope: secretScopeOf(stack) };
  if (!id || !isServiceSecret(id)) return '$.name or $.stack is missing or invalid';
  return { ...id, value: Buffer.from(base64, 'base64'), isEncrypted: true };
}
