// store status, compact, defrag: shows the state of the store and frees disk space.
import { EtcdMaintenance, type MemberStatus } from '#store/etcd/maintenance.ts';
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

async function withMaintenance<T>({ connection }: StoreContext, use: (maintenance: EtcdMaintenance) => Promise<T>): Promise<T> {
  const maintenance = new EtcdMaintenance(connection);
  return use(maintenance).finally(() => maintenance.close());
}

function stateOf({ full, reserved }: Pick<MemberStatus, 'full' | 'reserved'>): Cell {
  const next = 'run store compact, then store defrag';
  if (full) return { text: `full: it accepts no writes; ${next}`, tone: 'bad' };
  if (reserved) return { text: `almost full: it accepts no writes of deployers; ${next}`, tone: 'bad' };
  return { text: 'good', tone: 'good' };
}

/** Deletes the history before a revision; by default all history. */
export async function compactStore(context: StoreContext, asked: number | undefined): Promise<void> {
  const { store } = context;
  const revision = asked ?? (await store.get('photoncloud')).revision;
  await store.compact(revision);
  printText(
    context,
    { compacted: revision },
    () => `compacted up to revision ${revision}; to return the space to the disk, run store defrag\n`,
  );
}

/** Defragments one endpoint after another, and prints their sizes before and after. */
export function defragmentStore(context: StoreContext): Promise<void> {
  const { terminal } = context;
  return withMaintenance(context, async (maintenance) => {
    const before = await maintenance.status();
    await maintenance.defragment((endpoint) => terminal.err(`${endpoint}: defragmenting; it does not respond until this is done\n`));
    const sizes = (await maintenance.status()).map(({ endpoint, bytes }) => ({
      endpoint,
      previous_bytes: before.find((one) => one.endpoint === endpoint)?.bytes,
      bytes,
    }));
    printResult(context, sizes, () => {
      for (const size of sizes) terminal.out(`${size.endpoint}: ${bytesText(size.previous_bytes)} → ${bytesText(size.bytes)}\n`);
    });
  });
}
