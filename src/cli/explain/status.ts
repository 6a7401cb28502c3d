// status: prints an overview of the cluster, and what needs the operator's attention.
import type { Command } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { count } from '#model/core/count.ts';
import { exitCodes } from '#model/core/errors.ts';
import { formatVersion, oldestFormat } from '#model/store/format.ts';
import type { Kind } from '#model/core/kinds.ts';
import { adviceOn } from '#model/explain/advice.ts';
import type { ClusterStatus } from '#plan/explain/status/status.ts';
import { describeFloating } from '#plan/ingress/floating-address.ts';
import { version } from '#platform/version.ts';
import type { Context } from '#cli/core/context.ts';
import { recordTable } from '#cli/output/columns.ts';
import { renderTable } from '#cli/output/table.ts';
import { printResult } from '#cli/output/result.ts';
import { paint, visible } from '#platform/terminal.ts';
import { listForTables, viewOf, withStatus } from '#cli/output/view.ts';
import { problemText } from './problems.ts';

/** Adds `status`. */
export function addStatusCommand(program: Command): void {
  program.command('status').run((context) => status(context));
}

async function status(context: Context): Promise<number> {
  const result = await context.ops.clusterStatus();
  // Not beside that request: in a large cluster, the API would refuse to hold the records of both.
  await printResult(context, result, async () => printStatus(context, result, await renderTables(context, result)));
  // A mistyped name looks like an empty cluster: returns a failure.
  return result.meta === 'missing' ? exitCodes.failed : exitCodes.done;
}

/** Formats the versions and the format. Names the programs only during an upgrade. */
function versionsText({ format, versions }: ClusterStatus): string {
  const names = (programs: string[]): string =>
    programs.length > 3 ? `${programs.slice(0, 2).join(', ')} and ${programs.length - 2} more` : programs.join(', ');
  const texts = versions.map((version) =>
    versions.length > 1 ? `${version.version} (${names(version.programs)})` : version.version,
  );
  const canRaiseFormat =
    format !== null &&
    format >= oldestFormat &&
    format < formatVersion &&
    versions.length === 1 &&
    versions[0]?.version === version;
  const next = canRaiseFormat ? `. To raise it: ${commandLine('finishUpgrade')}` : '';
  return visible([...texts, `format ${format ?? 'unknown'}${next}`].join('; '));
}

/** Renders a table for each kind that has records. */
async function renderTables(context: Context, status: ClusterStatus): Promise<string[]> {
  const { clock, output, terminal } = context;
  const wide = output === 'wide';
  const kinds: Kind[] = wide ? ['node', 'service', 'instance'] : ['node', 'service'];
  const records = await listForTables(context, kinds);

  const view = withStatus(viewOf(clock.now(), records), status);
  // Without the internal jobs.
  const names = new Set(status.services.map(({ name }) => name));
  const shown = records.filter(({ id, kind }) => wide || kind !== 'service' || names.has(id));

  return kinds.flatMap((kind) => {
    const sameKind = shown.filter((record) => record.kind === kind);
    if (sameKind.length === 0) return [];
    const { header, rows } = recordTable(kind, sameKind, view, wide);
    return `\n${renderTable(header, rows, terminal.colour)}`;
  });
}

/** Prints the overview of the cluster, then these tables, then what needs attention. */
function printStatus({ clusterId, terminal }: Context, status: ClusterStatus, tables: readonly string[]): void {
  const { meta, environment, leader, revision, counts, findings } = status;
  const { colour, out } = terminal;
  const metaProblems = {
    invalid: ` has an invalid meta record: ${adviceOn('invalid_meta').text}`,
    missing: ' has no meta record',
    unsupported: ' has an unsupported format: this overview may be wrong',
  };
  out(`cluster    ${clusterId}${meta === 'valid' ? ` (${environment})` : paint(metaProblems[meta], 'bad', colour)}\n`);
  out(`leader     ${leader === null ? paint('none: no controller leads', 'bad', colour) : visible(leader)}\n`);
  if (status.floating) out(`address    ${describeFloating(status.floating)}\n`);
  out(`nodes      ${counts.nodes_active} active of ${counts.nodes}, ${count(counts.agents_alive, 'agent')} alive\n`);
  out(`instances  ${counts.instances_ready} ready of ${counts.instances}, ${count(counts.services, 'service')}\n`);
  out(`version    ${versionsText(status)}\n`);
  out(`revision   ${revision}\n${tables.join('')}`);
  if (findings.length > 0) out('\nNeeds attention:\n');
  for (const problem of findings) out(problemText(problem, colour));
}
