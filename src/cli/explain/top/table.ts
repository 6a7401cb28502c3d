// The table of `top`.
import type { Row, Subject } from '#plan/explain/usage/rows.ts';
import type { DiskSpace } from '#plan/core/node/snapshot.ts';
import { bytesText } from '#model/core/bytes.ts';
import { type Cell, renderTable } from '#cli/output/table.ts';

type Column = [name: string, cell: (row: Row) => Cell | string];
const rateText = (bytes: number | undefined): string => (bytes === undefined ? '' : `${bytesText(bytes)}/s`);
const cpuText = (millicores: number | undefined): string => (millicores === undefined ? '' : `${millicores}m`);

const node: Column = ['NODE', (row) => row.node_id ?? ''];
const instances: Column = ['INSTANCES', (row) => String(row.instances ?? '')];

const shared: Column[] = [
  ['CPU', (row) => cpuText(row.cpu_millicores)],
  ['CPU LIMIT', ({ resources, shares }) => shareCell(shares.cpu_millicores, cpuText(resources.cpu_millicores))],
  ['MEMORY', (row) => bytesText(row.memory_bytes)],
  ['MEMORY LIMIT', ({ resources, shares }) => shareCell(shares.memory_bytes, bytesText(resources.memory_bytes))],
  ['RECEIVED', (row) => rateText(row.network_received_bytes_per_s)],
  ['SENT', (row) => rateText(row.network_sent_bytes_per_s)],
  ['READ', (row) => rateText(row.disk_read_bytes_per_s)],
  ['WRITTEN', (row) => rateText(row.disk_written_bytes_per_s)],
];

const columns: Record<Subject, Column[]> = {
  services: [['SERVICE', (row) => row.service ?? ''], instances, ...shared],
  // The disk with the least free space.
  nodes: [node, instances, ...shared, ['DISK', ({ disks = [] }) => fullestOf(disks)]],
  instances: [['INSTANCE', (row) => row.instance_id ?? ''], node, ...shared],
};

/** Renders the table. `widths`: as for `renderTable`. */
export function renderTop(subject: Subject, rows: readonly Row[], colour: boolean, widths: number[]): string {
  const header = columns[subject].map(([name]) => name);
  const cells = rows.map((row) => columns[subject].map(([, cell]) => cell(row)));
  return renderTable(header, cells, colour, widths);
}

/** Formats `91% of 256 MiB`; without a share, only the limit. */
function shareCell(share: number | undefined, limit: string): Cell {
  if (share === undefined) return { text: limit };
  const tone = share >= 0.9 ? ('bad' as const) : share >= 0.75 ? ('warn' as const) : undefined;
  return { text: `${Math.round(share * 100)}% of ${limit}`, ...(tone && { tone }) };
}

function fullestOf(disks: readonly DiskSpace[]): Cell {
  const all = disks.map(({ free_bytes: free, used_bytes: used }) => ({ share: used / (used + free), bytes: used + free }));
  const [fullest] = all.filter(({ bytes }) => bytes > 0).sort((a, b) => b.share - a.share);
  return fullest ? shareCell(fullest.share, bytesText(fullest.bytes)) : { text: '' };
}
