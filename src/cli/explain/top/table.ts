// The tables of `top`.
import type { HistorySubject, PastRow } from '#plan/explain/usage/history.ts';
import type { Row, Subject } from '#plan/explain/usage/rows.ts';
import type { DiskSpace } from '#plan/core/node/snapshot.ts';
import { bytesText } from '#model/core/bytes.ts';
import { type Cell, renderTable } from '#cli/output/table.ts';

type Column<R = Row> = [name: string, cell: (row: R) => Cell | string];
const rateText = (bytes: number | undefined): string => (bytes === undefined ? '' : `${bytesText(bytes)}/s`);
const cpuText = (millicores: number | undefined): string => (millicores === undefined ? '' : `${millicores}m`);

/** Columns of both tables. */
type Common = Column<Row | PastRow>;
const node: Common = ['NODE', (row) => row.node_id ?? ''];
const service: Common = ['SERVICE', (row) => row.service ?? ''];
const cpu: Common = ['CPU', (row) => cpuText(row.cpu_millicores)];
const memory: Common = ['MEMORY', (row) => bytesText(row.memory_bytes)];
const transfers: Common[] = [
  ['RECEIVED', (row) => rateText(row.network_received_bytes_per_s)],
  ['SENT', (row) => rateText(row.network_sent_bytes_per_s)],
  ['READ', (row) => rateText(row.disk_read_bytes_per_s)],
  ['WRITTEN', (row) => rateText(row.disk_written_bytes_per_s)],
];

const instances: Column = ['INSTANCES', (row) => String(row.instances ?? '')];

const shared: Column[] = [
  cpu,
  ['CPU LIMIT', ({ resources, shares }) => shareCell(shares.cpu_millicores, cpuText(resources.cpu_millicores))],
  memory,
  ['MEMORY LIMIT', ({ resources, shares }) => shareCell(shares.memory_bytes, bytesText(resources.memory_bytes))],
  ...transfers,
];

const columns: Record<Subject, Column[]> = {
  services: [service, instances, ...shared],
  // The disk with the least free space.
  nodes: [node, instances, ...shared, ['DISK', ({ disks = [] }) => fullestOf(disks)]],
  instances: [['INSTANCE', (row) => row.instance_id ?? ''], node, ...shared],
};

const latencyText = (ms: number | undefined): string => (ms === undefined ? '' : `${ms}ms`);
const requests: Column<PastRow>[] = [
  ['REQUESTS', (row) => String(row.requests ?? '')],
  ['ERRORS', ({ errors }) => (errors ? { text: String(errors), tone: 'bad' } : String(errors ?? ''))],
  ['P50', (row) => latencyText(row.latency_p50_ms)],
  ['P95', (row) => latencyText(row.latency_p95_ms)],
];

const pastColumns: Record<HistorySubject, Column<PastRow>[]> = {
  services: [service, cpu, memory, ['RESTARTS', (row) => String(row.restarts ?? '')], ...requests, ...transfers],
  nodes: [node, cpu, memory, ...transfers, ['DISK', (row) => bytesText(row.disk_used_bytes)]],
  routes: [
    ['ROUTE', (row) => row.route ?? ''],
    service,
    ...requests,
    ['P99', (row) => latencyText(row.latency_p99_ms)],
  ],
};

/** Renders the current usage. `widths`: as for `renderTable`. */
export function renderTop(subject: Subject, rows: readonly Row[], colour: boolean, widths: number[]): string {
  return render(columns[subject], rows, colour, widths);
}

/** Renders the usage of a time range. */
export function renderPast(subject: HistorySubject, rows: readonly PastRow[], colour: boolean): string {
  return render(pastColumns[subject], rows, colour, []);
}

function render<R>(shown: readonly Column<R>[], rows: readonly R[], colour: boolean, widths: number[]): string {
  const header = shown.map(([name]) => name);
  const cells = rows.map((row) => shown.map(([, cell]) => cell(row)));
  return renderTable(header, cells, colour, widths);
}

/** Formats `91% of 256 MiB`; without a share, only the limit. */
function shareCell(share: number | undefined, limit: string): Cell {
  if (share === undefined) return { text: limit };
  const tone = share >= 0.9 ? ('bad' as const) : share >= 0.75 ? ('warn' as const) : undefined;
  return { text: `${Math.round(share * 100)}% of ${limit}`, ...(tone && { tone }) };
}

function fullestOf(disks: readonly DiskSpace[]): Cell {
  const all = disks.map(({ free_bytes: free, used_bytes: used }) => ({
    share: used / (used + free),
    bytes: used + free,
  }));
  const [fullest] = all.filter(({ bytes }) => bytes > 0).sort((a, b) => b.share - a.share);
  return fullest ? shareCell(fullest.share, bytesText(fullest.bytes)) : { text: '' };
}
