// Creates an embedded store on this machine for `init`, and runs it while `init` writes the cluster and its access
// rights.
// Guarantees: the store only answers clients with a certificate of the cluster. A directory with other data is not
// changed.
import { join } from 'node:path';
import { advise, commandFor } from '#model/core/advice.ts';
import { diskFiles } from '#platform/system/files.ts';
import { PhotonError } from '#model/core/errors.ts';
import { storeFiles, storeFilesDir } from '#plan/store/store-tls.ts';
import { Machine } from './processes.ts';
import type { CaSource } from '#pki/ca/machine-ca.ts';
import { StoreCa } from './certificates.ts';
import { writeMemberFiles } from './members.ts';
import { dataIn } from './data-directories.ts';
import type { InstallContext } from '#install/context.ts';

const program = 'photoncloud-chainfire';

/** Returns the flags that start the store of a directory. */
export const storeFlags = (dir: string, endpoint: string): string[] => [
  '--data-dir',
  dir,
  '--listen-client-url',
  endpoint,
];

/** Starts a store with TLS at the context's only endpoint, and ends it after `act`. */
export async function withNewStore<T>(
  context: InstallContext,
  source: CaSource,
  dir: string,
  act: () => Promise<T>,
): Promise<T> {
  const { clusterId, clock, endpoints, signal } = context;
  const endpoint = endpoints.join();
  const url = new URL(endpoint);
  await writeFiles(dir, url.hostname, await StoreCa.open(source, clusterId, clock.now()));
  const machine = new Machine(dir, signal);
  // An interrupted ctl ends before `act` does.
  signal.addEventListener('abort', () => void machine.end(), { once: true });
  try {
    await machine.start(program, storeFlags(dir, endpoint));
    await machine.untilListening(program, Number(url.port || 443));
    const done = await act();
    await diskFiles.remove(machine.logOf(program));
    return done;
  } finally {
    await machine.end();
  }
}

/** Ends the store that a killed command has left in this directory. */
export async function endNewStore(dir: string, signal: AbortSignal): Promise<void> {
  const earlier = new Machine(dir, signal);
  await earlier.takeOver();
  await earlier.end();
}

async function writeFiles(dir: string, hostname: string, storeCa: StoreCa): Promise<void> {
  const tls = join(dir, storeFilesDir);
  const isOurs = (await diskFiles.read(join(tls, storeFiles.ca))) === storeCa.roots();
  if (!isOurs && (await dataIn(dir)).length > 0)
    throw new PhotonError('already_exists', 'the directory is not empty, and init never overwrites', {
      where: dir,
      next: advise`Choose another directory with --store-dir. To secure the store of an existing cluster: ${commandFor('secureStore')}`,
    });
  await writeMemberFiles(tls, hostname.replace(/^\[|\]$/g, ''), storeCa);
}
