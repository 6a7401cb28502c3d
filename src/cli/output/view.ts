// Prints records as tables, with the data that they show from other records.
import { desiredOf } from '#model/apps/defaults.ts';
import { calledProtocolOf } from '#model/network/ports.ts';
import { lastFailedRuns } from '#model/jobs/failed-runs.ts';
import { parseKey } from '#model/core/keys.ts';
import type { Kind, RecordByKind } from '#model/core/kinds.ts';
import type { ListedRecord } from '#ops/records/get.ts';
import { recordOfDocument } from '#ops/store/read.ts';
import type { ClusterStatus } from '#plan/explain/status/status.ts';
import { missingCopies } from '#plan/volumes/copies.ts';
import { isHeldForDatabase } from '#plan/volumes/database-ids.ts';
import type { Context } from '#cli/core/context.ts';
import type { Terminal } from '#platform/terminal.ts';
import { type TableRecord, recordTable, type View } from './columns.ts';
import { renderTable, type TableRow } from './table.ts';

/** The other kinds that the table of a kind shows. */
const shownKinds: Partial<Record<Kind, Kind[]>> = {
  service: ['service-status', 'job-run', 'instance'],
  node: ['liveness', 'cluster'],
  instance: ['node', 'service'],
};

const awaitsDecision = (instance: RecordByKind['instance']): boolean =>
  desiredOf(instance) === 'running' && (isHeldForDatabase(instance) || missingCopies(instance).length > 0);

/** Collects what table cells need from other records, such as the statuses of services and which agents are alive. */
export function viewOf(nowMs: number, records: readonly ListedRecord[] = []): View {
  const byId = <K extends Kind>(kind: K): Map<string, RecordByKind[K]> =>
    new Map(
      records.flatMap((record) =>
        record.kind === kind && record.valid ? [[record.id, recordOfDocument(kind, record.record)]] : [],
      ),
    );
  return {
    nowMs,
    statuses: byId('service-status'),
    failedRuns: lastFailedRuns(byId('job-run').values(), nowMs),
    held: new Map(
      [...byId('instance').values()].filter(awaitsDecision).map((instance) => [instance.service, instance]),
    ),
    nodes: byId('node'),
    // An invalid liveness record still proves that the agent's lease is alive.
    alive: new Set(records.flatMap(({ kind, id }) => (kind === 'liveness' ? [id] : []))),
    isFrozen: [...byId('cluster').values()].some(({ restore }) => restore?.confirmed === false),
    portless: new Set(
      [...byId('service')].flatMap(([name, service]) => (calledProtocolOf(service) === undefined ? [name] : [])),
    ),
  };
}

/** Corrects a view with the cluster's status, which knows better which agents are silent. */
export function withStatus(view: View, { nodes, services }: ClusterStatus): View {
  const ready = new Map(services.map((service) => [service.name, service.ready]));
  return {
    ...view,
    alive: new Set(nodes.flatMap(({ alive, node_id: id }) => (alive ? id : []))),
    statuses: new Map(
      [...view.statuses].map(([name, status]) => [name, { ...status, ready: ready.get(name) ?? status.ready }]),
    ),
  };
}

/** Lists the records of these kinds, and of the other kinds that their tables show. */
export function listForTables(context: Context, kinds: readonly Kind[]): Promise<ListedRecord[]> {
  return listKinds(context, [...kinds, ...kinds.flatMap((kind) => shownKinds[kind] ?? [])]);
}

async function listKinds({ ops }: Context, kinds: readonly Kind[]): Promise<ListedRecord[]> {
  return (await Promise.all([...new Set(kinds)].map((kind) => ops.listRecords({ kind })))).flat();
}

/** Renders records as a table; lists the other kinds that it shows. */
export async function renderRecords(
  context: Context,
  kind: Kind,
  records: readonly TableRecord[],
  wide: boolean,
): Promise<string> {
  const others = await listKinds(context, shownKinds[kind] ?? []);
  const { header, rows } = recordTable(kind, records, viewOf(context.clock.now(), others), wide);
  return renderTable(header, rows, context.terminal.colour);
}

/** Prints records as a table, or that there are none. */
export async function printRecords(context: Context, kind: Kind, records: readonly TableRecord[]): Promise<void> {
  const { clusterId, output, terminal } = context;
  if (records.length === 0) terminal.err(`there is no ${kind} in cluster ${clusterId}\n`);
  else terminal.out(await renderRecords(context, kind, records, output === 'wide'));
}

/** Prints a table as `printRecords` does, for kinds whose documents have all that it shows. */
export function printDocuments(context: Context, kind: Kind, documents: readonly object[]): Promise<void> {
  const records = documents.map((record) => {
    // Only the document of an invalid record has its store key, from which its row takes the ids.
    const key = 'invalid' in record && 'problems' in record && 'key' in record ? String(record.key) : undefined;
    return {
      id: Object.values(parseKey(context.clusterId, key ?? '')?.ids ?? {}).join('/'),
      valid: key === undefined,
      record,
    };
  });
  return printRecords(context, kind, records);
}

/** Returns a function that prints more rows of one table: the header comes once, and columns only grow. */
export function growingTable({ out, colour }: Terminal): (header: string[], rows: TableRow[]) => void {
  const widths: number[] = [];
  let hasHeader = false;
  return (header, rows) => {
    const lines = renderTable(header, rows, colour, widths);
    out(hasHeader ? lines.slice(lines.indexOf('\n') + 1) : lines);
    hasHeader = true;
  };
}
