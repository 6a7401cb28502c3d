// The master keys of secrets, in the CA directory of controllers: one file for each, named after its id.
// Guarantees: a file is written atomically, belongs to the owner of the directory, and has the passphrase of the CA's
// keys.
import { createPrivateKey, randomBytes } from 'node:crypto';
import { lchown, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import { writePrivateKey } from '#pki/x509/keys.ts';
import { diskFiles } from '#platform/system/files.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { readSecretFile } from './authority.ts';

export interface MasterKey {
  id: string;
  key: Buffer;
}

export function masterKeyOf(key: Buffer = randomBytes(32)): MasterKey {
  return { id: sha256Hex(Buffer.concat([Buffer.from('photoncloud master key'), key])).slice(0, 16), key };
}

/** PKCS #8 of an Ed25519 key, which is any 32 bytes: so the file has the format and the encryption of the CA's keys. */
const header = Buffer.from('302e020100300506032b657004220420', 'hex');

export function writeMasterKey({ key }: MasterKey, passphrase?: string): string {
  return writePrivateKey(
    createPrivateKey({ key: Buffer.concat([header, key]), format: 'der', type: 'pkcs8' }),
    passphrase,
  );
}

export function readMasterKey(pem: string, passphrase = ''): MasterKey {
  return masterKeyOf(
    createPrivateKey({ key: pem, passphrase }).export({ type: 'pkcs8', format: 'der' }).subarray(header.length),
  );
}

/** Every call throws `invalid_config` if a file is unusable. */
export class MasterKeyFiles {
  readonly #dir: string;
  readonly #passphrase: string | undefined;

  constructor(caDir: string, passphrase?: string) {
    this.#dir = caDir;
    this.#passphrase = passphrase;
  }

  async ids(): Promise<string[]> {
    return (await diskFiles.list(this.#dir)).flatMap((name) => /^master-([0-9a-f]{16})\.key$/.exec(name)?.[1] ?? []);
  }

  async read(id: string): Promise<MasterKey> {
    const where = this.#pathOf(id);
    const pem = await readSecretFile(where, 4096, 'Check its owner');
    const found = unlessThrown(() => readMasterKey(pem, this.#passphrase));
    if (found?.id === id) return found;
    throw new PhotonError('invalid_config', 'the file is damaged, or needs another passphrase', {
      where,
      next: 'Provide the passphrase of the CA, or copy the file from another controller',
    });
  }

  async save(key: MasterKey): Promise<void> {
    await diskFiles.write(this.#pathOf(key.id), writeMasterKey(key, this.#passphrase), 0o600);
    if (process.getuid?.() !== 0) return;
    const { gid, uid } = await stat(this.#dir);
    await lchown(this.#pathOf(key.id), uid, gid);
  }

  /** Deletes the file of a master key, and the temporary file of an interrupted `save`. */
  async remove(id: string): Promise<void> {
    for (const name of await readdir(this.#dir))
      if (name.startsWith(`master-${id}.`)) await diskFiles.remove(join(this.#dir, name));
  }

  #pathOf(id: string): string {
    return join(this.#dir, `master-${id}.key`);
  }
}
