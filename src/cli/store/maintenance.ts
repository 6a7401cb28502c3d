// store status, compact, defrag: shows the state of the store and frees disk space.
import { exitCodes } from '#model/core/errors.ts';
import { EtcdMaintenance, type MemberStatus } from '#store/etcd/maintenance.ts';
import { bytesText } from '#model/core/bytes.ts';
import type { StoreContext } from '#cli/core/context.ts';
import { printResult } from '#cli/output/result.ts';
import { type Cell, renderTable } from '#cli/output/table.ts';

/** Prints version, size and state of each endpoint. */
export async function storeStatus(context: StoreContext): Promise<number> {
  const { connection, terminal } = context;
  const maintenance = new EtcdMaintenance(connection);
  try {
    printResult(context, await maintenance.status(), (members) => {
      const rows = members.map(({ endpoint, version, bytes, revision, leads, ...space }) => [
        { text: endpoint },
        { text: version },
        { text: bytesText(bytes) },
        { text: String(revision) },
        { text: leads ? 'leader' : 'follower' },
        stateOf(space),
      ]);
      terminal.out(renderTable(['ENDPOINT', 'VERSION', 'SIZE', 'REVISION', 'ROLE', 'STATE'], rows, terminal.colour));
    });
    return exitCodes.done;
  } finally {
    maintenance.close();
  }
}

function stateOf({ full, reserved }: Pick<MemberStatus, 'full' | 'reserved'>): Cell {
  const next = 'run store compact, then store defrag';
  if (full) return { text: `full: it accepts no writes; ${next}`, tone: 'bad' };
  if (reserved) return { text: `almost full: it accepts no writes of deployers; ${next}`, tone: 'bad' };
  return { text: 'good', tone: 'good' };
}

/** Deletes the history before a revision; by default all history. */
export async function compactStore(context: StoreContext, asked: number | undefined): Promise<number> {
  const { store, terminal } = context;
  const revision = asked ?? (await store.get('photoncloud')).revision;
  await store.compact(revision);
  printResult(context, { compacted: revision }, () =>
    terminal.out(`compacted up to revision ${revision}; to return the space to the disk, run store defrag\n`),
  );
  return exitCodes.done;
}

/** Defragments one endpoint after another, and prints their sizes before and after. */
export async function defragmentStore(context: StoreContext): Promise<number> {
  const { connection, terminal } = context;
  const maintenance = new EtcdMaintenance(connection);
  try {
    const before = await maintenance.status();
    await maintenance.defragment((endpoint) => terminal.err(`${endpoint}: defragmenting; it does not answer until this is done\n`));
    const sizes = (await maintenance.status()).map(({ endpoint, bytes }) => ({
      endpoint,
      previous_bytes: before.find((one) => one.endpoint === endpoint)?.bytes,
      bytes,
    }));
    printResult(context, sizes, () => {
      for (const size of sizes) terminal.out(`${size.endpoint}: ${bytesText(size.previous_bytes)} → ${bytesText(size.bytes)}\n`);
    });
    return exitCodes.done;
  } finally {
    maintenance.close();
  }
}
