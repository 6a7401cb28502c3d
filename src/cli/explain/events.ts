// events [-f] [--for KIND/ID]: prints events, newest last; with -f also new ones until interrupted.
import type { Command } from '@commander-js/extra-typings';
import { follow } from '#ops/core/stream.ts';
import type { EventDocument } from '#ops/explain/events.ts';
import type { Context } from '#cli/core/context.ts';
import { type TableRecord, recordTable } from '#cli/output/columns.ts';
import { printEvent, printResult } from '#cli/output/result.ts';
import { growingTable, printRecords, viewOf } from '#cli/output/view.ts';
import { printStoreEvent } from '#cli/output/wait.ts';

/** Adds `events`. */
export function addEventsCommand(program: Command): void {
  program
    .command('events')
    .description('print recent events, newest last')
    .option('-f, --follow', 'also print new events, until interrupted', false)
    .option(
      '--for <subject>',
      'print only events of: web, service/web (with its instances), node/node-1, instance/web-0-k3f9x2, job-run/backup/nightly',
    )
    .run((context, options) => (options.follow ? printNew : printRecent)(context, options.for));
}

function tableRecord(record: EventDocument): TableRecord {
  return { id: record.id, valid: true, record };
}

async function printRecent(context: Context, subject: string | undefined): Promise<void> {
  await printResult(context, await context.ops.listEvents({ subject }), async (events) => {
    const of = subject === undefined ? '' : ` of ${subject}`;
    if (events.length === 0) context.terminal.err(`no events${of}: they are deleted some hours after their last occurrence\n`);
    else await printRecords(context, 'event', events.map(tableRecord));
  });
}

async function printNew(context: Context, subject: string | undefined): Promise<void> {
  const { clock, output, terminal } = context;
  const printRows = growingTable(terminal);
  await follow(context.ops.followEvents({ subject }), (batch) => {
    if (batch.type === 'store') return printStoreEvent(context, batch);
    // The rows of a batch are printed together, so that their columns line up.
    const shown: EventDocument[] = [];
    for (const event of batch.events) printEvent(context, event, (one) => shown.push(one));
    if (shown.length === 0) return;
    const { header, rows } = recordTable('event', shown.map(tableRecord), viewOf(clock.now()), output === 'wide');
    // An age would be outdated at once: prints the time instead.
    const times = shown.map(({ last_at: at }) => `${at.slice(0, 10)} ${at.slice(11, 19)}`);
    const timed = rows.map((row, at) => [times[at] ?? '', ...row.slice(1)]);
    printRows(['TIME', ...header.slice(1)], timed);
  });
}
