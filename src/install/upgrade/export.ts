// machine export: exports the store with the CA of this machine's controller. An operator's own certificate may not
// read all of it.
import { PhotonError } from '#model/core/errors.ts';
import { installPaths, unitPrograms } from '#model/install/installation.ts';
import { readPassphrase } from '#pki/ca/passphrase.ts';
import { type ClusterSection, readTable } from '#platform/config.ts';
import { asAdministrator } from '#install/store/admin.ts';
import { exportStore, type TransferSummary } from '#install/store/export-import.ts';
import type { InstallContext } from '#install/context.ts';

const readSettings = (): Promise<{ cluster?: ClusterSection; api?: { passphrase_file?: string } }> =>
  readTable(unitPrograms['photoncloud-controller'].settings);

export const controllerStore = async (): Promise<ClusterSection | undefined> => (await readSettings()).cluster;

export async function exportWithCa(context: InstallContext, file: string): Promise<TransferSummary> {
  const passphrase = await readPassphrase({}, (await readSettings()).api?.passphrase_file);
  return asAdministrator(context, { dir: installPaths.ca, passphrase }, ({ admin }) => {
    if (admin) return exportStore(admin.connection, file);
    throw new PhotonError(
      'store_denied',
      'could not export the store: it is unreachable, or refuses the CA of this machine',
    );
  });
}
