// Creates SSH keys for git servers. Node.js does not write OpenSSH's format, and OpenSSH 9.2 reads Ed25519 keys in no
// other.
import { generateKeyPairSync } from 'node:crypto';

/** A key pair for SSH. */
export interface DeployKey {
  /** The file for `ssh -i`, without a passphrase. */
  private_key: string;
  /** A line of `authorized_keys`. */
  public_key: string;
}

const type = 'ssh-ed25519';

/** Encodes each part with its length, as RFC 4251 does with strings. */
function sshStrings(...parts: (Buffer | string)[]): Buffer {
  return Buffer.concat(parts.flatMap((part) => [uint32(Buffer.byteLength(part)), Buffer.from(part)]));
}

const uint32 = (value: number): Buffer => Buffer.from(value.toString(16).padStart(8, '0'), 'hex');

/** Creates an Ed25519 key, in the format of OpenSSH's PROTOCOL.key. */
export function createDeployKey(comment: string): DeployKey {
  const { d = '', x = '' } = generateKeyPairSync('ed25519').privateKey.export({ format: 'jwk' });
  const point = Buffer.from(x, 'base64url');
  const publicKey = sshStrings(type, point);
  // Two equal numbers show that the passphrase was right.
  const secret = Buffer.concat([
    Buffer.alloc(8),
    publicKey,
    sshStrings(Buffer.concat([Buffer.from(d, 'base64url'), point]), comment),
  ]);
  // Pads to a multiple of 8 bytes.
  const padding = Buffer.from([1, 2, 3, 4, 5, 6, 7].slice(0, -secret.length & 7));
  // No cipher, no key derivation, no options for that, and one key.
  const header = Buffer.concat([Buffer.from('openssh-key-v1\0'), sshStrings('none', 'none', ''), uint32(1)]);
  const file = Buffer.concat([header, sshStrings(publicKey, Buffer.concat([secret, padding]))]);
  const lines = file.toString('base64').replaceAll(/.{1,70}/g, '$&\n');
  return {
    private_key: `-----BEGIN OPENSSH PRIVATE KEY-----\n${lines}-----END OPENSSH PRIVATE KEY-----\n`,
    public_key: `${type} ${publicKey.toString('base64')} ${comment}`,
  };
}
