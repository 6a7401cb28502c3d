// events [-f] [--for KIND/ID] [--since TIME]: prints events, newest last; with -f also new ones until interrupted.
import { type Command, Option } from '@commander-js/extra-typings';
import { follow } from '#ops/core/stream.ts';
import { type EventDocument, type EventSelection, needsController } from '#ops/explain/events.ts';
import type { ListedEvent } from '#plan/explain/past-events.ts';
import type { Context } from '#cli/core/context.ts';
import { completeSubject } from '#cli/core/service-or-stack.ts';
import { type TableRecord, recordTable } from '#cli/output/columns.ts';
import { printEvent, printResult } from '#cli/output/result.ts';
import { growingTable, printRecords, viewOf } from '#cli/output/view.ts';
import { printStoreEvent } from '#cli/output/wait.ts';

/** The most that a controller returns. */
export const maxListed = 5000;

/** Adds `events`. */
export function addEventsCommand(program: Command): void {
  program
    .command('events')
    .addOption(
      new Option('-f, --follow', 'also print new events, until interrupted').conflicts(['since', 'until', 'notable']),
    )
    .option(
      '--for <subject>',
      'print only events of: a service, a stack, service/web (with its instances), stack/shop, node/node-1, instance/web-0-k3f9x2, job-run/backup/nightly',
    )
    .option('--since <time>', 'begin at this time, or this long ago: 2026-12-01T22:00:00Z, 12h')
    .option('--until <time>', 'end at this time, or this long ago')
    .option('--notable', 'print only deployments, crashes, lost nodes, reboots, failures, and changes by users')
    .run(async (context, { follow: isFollowed, for: name, notable, since, until }) => {
      const subject = name && (await completeSubject(context, name, { orNode: true }));
      return isFollowed ? printNew(context, subject) : printListed(context, { subject, since, until, notable });
    });
}

function tableRecord(record: ListedEvent): TableRecord {
  return { id: record.id, valid: true, record: { ...record } };
}

/** Renders events with their times in place of their ages. */
function timedTable(
  { clock, output }: Context,
  events: readonly ListedEvent[],
): Parameters<ReturnType<typeof growingTable>> {
  const { header, rows } = recordTable('event', events.map(tableRecord), viewOf(clock.now()), output === 'wide');
  const times = events.map(({ last_at: at }) => `${at.slice(0, 10)} ${at.slice(11, 19)}`);
  return [['TIME', ...header.slice(1)], rows.map((row, at) => [times[at] ?? '', ...row.slice(1)])];
}

/** Warns if a list lacks its older entries. */
export function warnIfCut({ terminal }: Context, listed: readonly unknown[]): void {
  if (listed.length === maxListed)
    terminal.err(`these are only the newest ${maxListed}; for older ones, add --until\n`);
}

/** Prints the selected events as a table. */
async function printListed(context: Context, selection: EventSelection): Promise<void> {
  const isPast = needsController(selection);
  const listed = await context.ops.listEvents(isPast ? { ...selection, limit: maxListed } : selection);
  if (isPast) warnIfCut(context, listed);
  await printResult(context, listed, async (events) => {
    const subjectText = selection.subject === undefined ? '' : ` of ${selection.subject}`;
    if (events.length === 0)
      context.terminal.err(
        `no events${subjectText} ${isPast ? 'in this time' : 'in the last hours; for older ones, add --since 30d'}\n`,
      );
    else if (isPast) growingTable(context.terminal)(...timedTable(context, events));
    else await printRecords(context, 'event', events.map(tableRecord));
  });
}

async function printNew(context: Context, subject: string | undefined): Promise<void> {
  const printRows = growingTable(context.terminal);
  await follow(context.ops.followEvents({ subject }), (batch) => {
    if (batch.type === 'store') return printStoreEvent(context, batch);
    // The rows of a batch are printed together, so that their columns line up.
    const shown: EventDocument[] = [];
    for (const event of batch.events) printEvent(context, event, (document) => shown.push(document));
    if (shown.length > 0) printRows(...timedTable(context, shown));
  });
}
