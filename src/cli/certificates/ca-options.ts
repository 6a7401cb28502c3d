// Options of the commands that create a CA.
import { type Command, Option } from '@commander-js/extra-typings';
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

/** Returns the option of `install` and `cert rotate-ca` for the first step to an external CA. */
export const csrOption = () =>
  new Option('--ca-csr <file>', 'for an external CA, step 1: only write a request for your PKI to this file');

/** Returns the option for the second step to an external CA. */
export const signedOption = () =>
  new Option(
    '--signed-ca <file...>',
    'for an external CA, step 2: the signed certificate and its chain with the root, in PEM or DER',
  ).conflicts('caCsr');

/** Reads the passphrase that the options or the environment name. */
export async function readCaOptions(
  { caDir, rootOut, passphraseFile }: { caDir: string; rootOut?: string; passphraseFile?: string },
  env: Environment,
): Promise<CaOptions> {
  return { caDir, rootOut, passphrase: await readPassphrase(env, passphraseFile) };
}
