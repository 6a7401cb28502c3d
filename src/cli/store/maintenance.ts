// store status, compact, defrag: shows the state of the store and frees disk space.
import { EtcdMaintenance, type MemberStatus } from '#store/etcd/maintenance.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { commandLine } from '#model/core/advice.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { listGenerations, loadAuthorities } from '#pki/ca/authority.ts';
import { findAdministrator } from '#install/store/admin.ts';
import type { CaSource } from '#pki/ca/machine-ca.ts';
import { bytesText } from '#model/core/bytes.ts';
import type { StoreContext } from '#cli/core/context.ts';
import { printResult, printTable, printText } from '#cli/output/result.ts';
import type { Cell } from '#cli/output/table.ts';

/** Prints version, size and state of each endpoint. */
export async function storeStatus(context: StoreContext): Promise<void> {
  const members = await withMaintenance(context, (maintenance) => maintenance.status());
  printTable(context, members, ['ENDPOINT', 'VERSION', 'SIZE', 'REVISION', 'ROLE', 'STATE'], (member) => {
    const { bytes, endpoint, leads, revision, version } = member;
    return [endpoint, version, bytesText(bytes), String(revision), leads ? 'leader' : 'follower', stateOf(member)];
  });
}

async function withMaintenance<T>(
  { connection }: StoreContext,
  use: (maintenance: EtcdMaintenance) => Promise<T>,
): Promise<T> {
  const maintenance = new EtcdMaintenance(connection);
  return use(maintenance).finally(() => maintenance.close());
}

function stateOf({ full, reserved }: Pick<MemberStatus, 'full' | 'reserved'>): Cell {
  const next = `run ${commandLine('compactStore')}, then ${commandLine('defragStore')}`;
  if (full) return { text: `full: it accepts no writes; ${next}`, tone: 'bad' };
  if (reserved) return { text: `almost full: it accepts no writes of deployers; ${next}`, tone: 'bad' };
  return { text: 'good', tone: 'good' };
}

/**
 * Runs `act`. If the store denies that and the CA directory is readable, runs it again with a certificate for this run
 * only: a full store refuses the writes that create an admin.
 */
async function withFullAccess(
  context: StoreContext,
  ca: CaSource,
  act: (context: StoreContext) => Promise<void>,
): Promise<void> {
  try {
    await act(context);
  } catch (thrown) {
    if (asPhotonError(thrown).code !== 'store_denied' || (await listGenerations(ca.dir).catch(() => [])).length === 0)
      throw thrown;
    const [{ clusterId }] = await loadAuthorities(ca.dir, ca.passphrase);
    const { connection } = await findAdministrator({ ...context, clusterId }, ca);
    if (!connection) throw thrown;
    const store = openEtcd(connection);
    try {
      await act({ ...context, connection, store });
    } finally {
      await store.close();
    }
  }
}

/** Deletes the history before a revision; by default all history. */
export function compactStore(context: StoreContext, ca: CaSource, asked: number | undefined): Promise<void> {
  return withFullAccess(context, ca, async ({ store }) => {
    const revision = asked ?? (await store.get('photoncloud')).revision;
    await store.compact(revision);
    printText(
      context,
      { compacted: revision },
      () =>
        `compacted up to revision ${revision}; to return the space to the disk, run ${commandLine('defragStore')}\n`,
    );
  });
}

/** Defragments one endpoint after another, and prints their sizes before and after. */
export function defragmentStore(context: StoreContext, ca: CaSource): Promise<void> {
  const { terminal } = context;
  // An attempt that was denied has announced its endpoint already.
  const announced = new Set<string>();
  const announce = (endpoint: string): void => {
    if (!announced.has(endpoint)) terminal.err(`${endpoint}: defragmenting; it does not respond until this is done\n`);
    announced.add(endpoint);
  };
  const defragment = async (maintenance: EtcdMaintenance): Promise<void> => {
    const before = await maintenance.status();
    await maintenance.defragment(announce);
    const sizes = (await maintenance.status()).map(({ endpoint, bytes }) => ({
      endpoint,
      previous_bytes: before.find((status) => status.endpoint === endpoint)?.bytes,
      bytes,
    }));
    printResult(context, sizes, () => {
      for (const size of sizes)
        terminal.out(`${size.endpoint}: ${bytesText(size.previous_bytes)} → ${bytesText(size.bytes)}\n`);
    });
  };
  return withFullAccess(context, ca, (allowed) => withMaintenance(allowed, defragment));
}
