// The table of `top`.
import type { Row, Subject } from '#plan/explain/usage/rows.ts';
import type { Load } from '#plan/explain/usage/usage.ts';
import type { DiskSpace } from '#plan/core/node/snapshot.ts';
import { bytesText } from '#model/core/bytes.ts';
import { type Cell, renderTable } from '#cli/output/table.ts';

interface Column {
  name: string;
  cell: (row: Row) => Cell;
}

const text = (name: string, of: (row: Row) => string | number | undefined): Column => ({
  name,
  cell: (row) => ({ text: String(of(row) ?? '') }),
});
const rate = (name: string, field: keyof Load): Column =>
  text(name, ({ [field]: bytes }) => (bytes === undefined ? undefined : `${bytesText(bytes)}/s`));
const cpuText = (millicores: number | undefined): string => (millicores === undefined ? '' : `${millicores}m`);

const own: Record<Subject, Column[]> = {
  services: [text('SERVICE', ({ service }) => service), text('INSTANCES', ({ instances }) => instances)],
  nodes: [text('NODE', ({ node_id: id }) => id), text('INSTANCES', ({ instances }) => instances)],
  instances: [text('INSTANCE', ({ instance_id: id }) => id), text('NODE', ({ node_id: id }) => id)],
};

const shared: Column[] = [
  text('CPU', ({ cpu_millicores: cpu }) => cpuText(cpu)),
  { name: 'CPU LIMIT', cell: ({ resources, shares }) => shareCell(shares.cpu_millicores, cpuText(resources.cpu_millicores)) },
  text('MEMORY', ({ memory_bytes: memory }) => bytesText(memory)),
  { name: 'MEMORY LIMIT', cell: ({ resources, shares }) => shareCell(shares.memory_bytes, bytesText(resources.memory_bytes)) },
  rate('RECEIVED', 'network_received_bytes_per_s'),
  rate('SENT', 'network_sent_bytes_per_s'),
  rate('READ', 'disk_read_bytes_per_s'),
  rate('WRITTEN', 'disk_written_bytes_per_s'),
];

/** The disk with the least free space. */
const disk: Column = { name: 'DISK', cell: ({ disks = [] }) => fullestOf(disks) };

/** Renders the table. `widths`: as for `renderTable`. */
export function renderTop(subject: Subject, rows: readonly Row[], colour: boolean, widths: number[]): string {
  const columns = [...own[subject], ...shared, ...(subject === 'nodes' ? [disk] : [])];
  const cells = rows.map((row) => columns.map(({ cell }) => cell(row)));
  return renderTable(
    columns.map(({ name }) => name),
    cells,
    colour,
    widths,
  );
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
