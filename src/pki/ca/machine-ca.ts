// Finds the CA directory of the controller on this machine, for root.
import { existsSync } from 'node:fs';
import { installPaths, unitPrograms } from '#model/install/installation.ts';
import { type ControllerFile, passphraseFile } from '#plan/install/control-plane.ts';
import { readTable } from '#platform/config.ts';
import { readPassphrase } from './passphrase.ts';

const controllerSettings = unitPrograms['photoncloud-controller'].settings;

/** A CA directory, and the passphrase of its keys if they are encrypted. */
export interface CaSource {
  dir: string;
  passphrase: string | undefined;
}

/** Checks whether `install` or `cluster control-plane` has given this machine a controller and the CA. */
export function hasMachineCa(): boolean {
  return existsSync(installPaths.ca) && existsSync(controllerSettings);
}

export async function readControllerFile(): Promise<ControllerFile | undefined> {
  return existsSync(controllerSettings)
    ? ((await readTable(controllerSettings)) as unknown as ControllerFile)
    : undefined;
}

export async function findPassphraseFile(): Promise<string | undefined> {
  return (
    (await readControllerFile())?.api?.passphrase_file ?? (existsSync(passphraseFile) ? passphraseFile : undefined)
  );
}

/** Returns this machine's CA directory with its passphrase. Throws `invalid_config` if the file of that is unusable. */
export async function machineCa(): Promise<CaSource> {
  return { dir: installPaths.ca, passphrase: await readPassphrase({}, await findPassphraseFile()) };
}
