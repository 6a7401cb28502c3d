// The master key of secrets, in the CA directory of controllers.
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { sha256Hex } from '#model/digest.ts';
import { PhotonError } from '#model/errors.ts';
import { readSecretFile, writeNew } from './authority.ts';

export interface MasterKey {
  id: string;
  key: Buffer;
}

/** The master keys of one controller. Both calls throw `invalid_config` if it lacks the key. */
export interface MasterKeys {
  /** The key for new values. */
  current(): Promise<MasterKey>;
  find(id: string): Promise<MasterKey>;
}

const fileIn = (caDir: string): string => join(caDir, 'master.key');
const advice = 'Copy the CA directory from another controller: photoncloud-ctl control-plane sync';

export function masterKeyOf(key: Buffer = randomBytes(32)): MasterKey {
  return { id: sha256Hex(Buffer.concat([Buffer.from('photoncloud master key'), key])).slice(0, 16), key };
}

/** Keeps an existing key. */
export async function createMasterKey(caDir: string): Promise<void> {
  if (!existsSync(fileIn(caDir))) await writeNew(fileIn(caDir), `${masterKeyOf().key.toString('hex')}\n`, 0o600);
}

/** Reads the file at the first use, and again after a failure. */
export function openMasterKeys(caDir: string): MasterKeys {
  const where = fileIn(caDir);
  let known: MasterKey | undefined;
  const current = async (): Promise<MasterKey> => {
    if (known) return known;
    const text = (await readSecretFile(where, 4096, advice)).trim();
    if (!/^[0-9a-f]{64}$/.test(text)) throw new PhotonError('invalid_config', 'the file is damaged', { where, next: advice });
    return (known = masterKeyOf(Buffer.from(text, 'hex')));
  };
  const find = async (id: string): Promise<MasterKey> => {
    const found = await current();
    if (found.id === id) return found;
    known = undefined;
    throw new PhotonError('invalid_config', `this controller lacks the master key ${id}`, { where, next: advice });
  };
  return { current, find };
}
