// Reads the data that tables show from other records, and prints lists of records.
import { calledProtocolOf } from '#model/defaults.ts';
import type { Node, Service, ServiceStatus } from '#model/generated.ts';
import type { Kind } from '#model/kinds.ts';
import { tableOf, type View } from './columns.ts';
import type { Context } from '#cli/context.ts';
import { entryOf, type Found, idsOfFound, kindOfFound, listKind, printable } from '#ops/records/read.ts';
import { renderData } from './result.ts';
import { renderTable } from './table.ts';

/** Reads only the records that the table of this kind needs. */
export async function viewFor(context: Context, kind: Kind): Promise<View> {
  const list = (other: Kind): Promise<Found[]> => listKind(context, other);
  const none: Found[] = [];
  const [statuses, nodes, liveness, services] = await Promise.all([
    kind === 'service' ? list('service-status') : none,
    kind === 'instance' ? list('node') : none,
    kind === 'node' ? list('liveness') : none,
    kind === 'instance' ? list('service') : none,
  ]);
  return viewOf(context.clock.now(), statuses, nodes, liveness, services);
}

export function viewOf(
  nowMs: number,
  statuses: readonly Found[],
  nodes: readonly Found[],
  liveness: readonly Found[],
  services: readonly Found[] = [],
): View {
  const table = <R>(found: readonly Found[]): Map<string, R> =>
    new Map(found.flatMap((one) => (one.ok ? [[idsOfFound(one)[0] ?? '', entryOf(one)?.record as R]] : [])));
  return {
    nowMs,
    statuses: table<ServiceStatus>(statuses),
    nodes: table<Node>(nodes),
    // An invalid liveness record still proves that the agent's lease is alive.
    alive: new Set(liveness.map((one) => idsOfFound(one)[0] ?? '')),
    portless: new Set([...table<Service>(services)].flatMap(([name, one]) => (calledProtocolOf(one) === undefined ? [name] : []))),
  };
}

/** Prints records as a table or as documents. `single`: prints one document instead of a list. */
export async function printRecords(context: Context, kind: Kind, found: readonly Found[], options: { single: boolean }): Promise<void> {
  const { output, terminal } = context;
  if (output === 'json' || output === 'yaml') {
    const documents = found.map(printable);
    terminal.out(renderData(output, options.single ? documents[0] : documents));
    return;
  }
  if (found.length === 0) {
    terminal.err(`there is no ${kind} in cluster ${context.clusterId}\n`);
    return;
  }
  const { header, rows } = tableOf(kind, found, await viewFor(context, kind), output === 'wide');
  terminal.out(renderTable(header, rows, terminal.colour));
}

/** Records of a kind, valid or not. */
export function ofKind(found: readonly Found[], kind: Kind): Found[] {
  return found.filter((one) => kindOfFound(one) === kind);
}
