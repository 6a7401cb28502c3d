// Options of the commands that create a CA.
import type { Command } from '@commander-js/extra-typings';
import { readPassphrase } from '#pki/ca/passphrase.ts';
import type { Environment } from '#cli/core/options.ts';
import type { CaOptions } from './ca-generation.ts';

/** Adds the options for the CA directory and its keys. */
export function caOptions(command: Command) {
  return command
    .option('--ca-dir <dir>', 'directory of the CA', '/etc/photoncloud/ca')
    .option('--root-out <file>', 'file for the key of the root (default: next to the directory of the CA)')
    .option('--passphrase-file <file>', 'file with the passphrase that encrypts the keys (PHOTONCLOUD_CA_PASSPHRASE)');
}

/** Reads the passphrase that the options or the environment name. */
export async function readCaOptions(
  { caDir, rootOut, passphraseFile }: { caDir: string; rootOut?: string; passphraseFile?: string },
  env: Environment,
): Promise<CaOptions> {
  return { caDir, rootOut, passphrase: await readPassphrase(env, passphraseFile) };
}
