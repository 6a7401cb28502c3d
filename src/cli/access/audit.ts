// audit list, audit verify: lists audit records, and checks whether records were changed or removed.
import type { Command } from '@commander-js/extra-typings';
import { count } from '#model/core/count.ts';
import { exitCodes } from '#model/core/errors.ts';
import type { AuditFault, AuditFilter } from '#ops/access/audit.ts';
import { positiveNumber } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { printResult } from '#cli/output/result.ts';
import { renderTable, type TableRow } from '#cli/output/table.ts';
import { printDocuments } from '#cli/output/view.ts';

/** Adds `audit list` and `audit verify`. */
export function addAuditCommands(users: Command): void {
  const audit = users.command('audit');
  audit
    .command('list')
    .option('--since <time>', 'only records from this time on, or of the last duration, such as 1h')
    .option('--actor <actor>', 'only records of this actor, such as anna, pipeline/NAME for a token, or a node id')
    .option('--subject <subject>', 'only records about this subject: service/web, token/ID, a node id, …')
    .option('--action <action>', 'only this action, such as record_updated, request_refused or secret_read')
    .option('--limit <number>', 'at most this many records, the newest ones', positiveNumber)
    .run((context, options) => list(context, options));
  audit.command('verify').run((context) => verify(context));
}

async function list(context: Context, filter: AuditFilter): Promise<void> {
  await printResult(context, await context.ops.listAudit(filter), async (documents) => {
    const hidden = documents.length === 0 ? (await context.ops.listRecords({ kind: 'audit-record' })).length : 0;
    if (hidden > 0) context.terminal.err(`none of ${count(hidden, 'record')} matches the filters\n`);
    else await printDocuments(context, 'audit-record', documents);
    if (documents.length > 0 && context.output === 'table')
      context.terminal.err('For whole texts and all changed values, add -o wide\n');
  });
}

/** Verifies the audit log, prints its faults, and returns the exit code. */
async function verify(context: Context): Promise<number> {
  const { terminal } = context;
  const result = await context.ops.verifyAudit();
  printResult(context, result, ({ intact, chains, records, findings }) => {
    const summary = `${count(records, 'record')} in ${count(chains, 'chain')}`;
    if (chains === 0) return terminal.out('there are no audit records: none was written yet, or all were removed\n');
    if (intact) return terminal.out(`${summary}: complete and unchanged\n`);
    const rows = findings.map(
      (finding): TableRow => [faultName(finding), finding.name, { text: finding.fault, tone: 'bad' }, finding.message],
    );
    terminal.out(renderTable(['RECORD', 'WRITER', 'FAULT', 'MEANING'], rows, terminal.colour));
    terminal.err(`${summary}: ${count(findings.length, 'fault')}\n`);
  });
  return result.intact ? exitCodes.done : exitCodes.failed;
}

/** Returns the name of a record as `audit list -o wide` prints it. */
function faultName({ writer, first, last = 0 }: AuditFault): string {
  if (first === undefined) return writer;
  const spelled = (number: number): string => String(number).padStart(10, '0');
  return `${writer}/${spelled(first)}${last > first ? `…${spelled(last)}` : ''}`;
}
