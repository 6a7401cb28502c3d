// store status, compact, defrag: shows the state of the store and frees disk space.
import { exitCodes } from '#model/errors.ts';
import { EtcdMaintenance, type MemberStatus } from '#store/etcd/maintenance.ts';
import { bytesText } from '#model/bytes.ts';
import type { StoreContext } from '#cli/context.ts';
import { renderData } from '#cli/output/result.ts';
import { type Cell, renderTable } from '#cli/output/table.ts';

export async function storeStatus({ connection, output, terminal }: StoreContext): Promise<number> {
  const maintenance = new EtcdMaintenance(connection);
  try {
    const members = await maintenance.status();
    if (output === 'json' || output === 'yaml') {
      terminal.out(renderData(output, members));
      return exitCodes.done;
    }
    const rows = members.map(({ endpoint, version, bytes, revision, leads, ...space }) => [
      { text: endpoint },
      { text: version },
      { text: bytesText(bytes) },
      { text: String(revision) },
      { text: leads ? 'leader' : 'follower' },
      stateOf(space),
    ]);
    terminal.out(renderTable(['ENDPOINT', 'VERSION', 'SIZE', 'REVISION', 'ROLE', 'STATE'], rows, terminal.colour));
    return exitCodes.done;
  } finally {
    maintenance.close();
  }
}

function stateOf({ full, reserved }: Pick<MemberStatus, 'full' | 'reserved'>): Cell {
  const next = 'run store compact, then store defrag';
  if (full) return { text: `full: it accepts no writes; ${next}`, tone: 'bad' };
  if (reserved) return { text: `almost full: it accepts writes of controllers and operators, not of nodes; ${next}`, tone: 'bad' };
  return { text: 'good', tone: 'good' };
}

/** Deletes the history before a revision; by default all history. */
export async function compactStore({ store, output, terminal }: StoreContext, asked: number | undefined): Promise<number> {
  const revision = asked ?? (await store.get('photoncloud')).revision;
  await store.compact(revision);
  if (output === 'json' || output === 'yaml') terminal.out(renderData(output, { compacted: revision }));
  else terminal.out(`compacted up to revision ${revision}; to return the space to the disk, run store defrag\n`);
  return exitCodes.done;
}

export async function defragmentStore({ connection, terminal }: StoreContext): Promise<number> {
  const maintenance = new EtcdMaintenance(connection);
  try {
    const before = await maintenance.status();
    await maintenance.defragment((endpoint) => terminal.err(`${endpoint}: defragmenting; it does not answer until this is done\n`));
    for (const { endpoint, bytes } of await maintenance.status()) {
      const previous = before.find((one) => one.endpoint === endpoint)?.bytes;
      terminal.out(`${endpoint}: ${bytesText(previous)} → ${bytesText(bytes)}\n`);
    }
    return exitCodes.done;
  } finally {
    maintenance.close();
  }
}
