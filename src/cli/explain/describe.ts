// describe KIND ID…: prints a record and its related records.
import type { Command } from '@commander-js/extra-typings';
import type { Kind } from '#model/core/kinds.ts';
import { describeProblem, type Problem } from '#model/core/problem.ts';
import type { Description } from '#ops/explain/describe.ts';
import type { Selection } from '#ops/records/get.ts';
import { nameOf } from '#ops/store/kinds.ts';
import { recordOfDocument } from '#ops/store/read.ts';
import { splitKind } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { ageOf, readyCell, statusText } from '#cli/output/columns.ts';
import { printResult, renderData } from '#cli/output/result.ts';
import { paint, visible } from '#platform/terminal.ts';
import { renderRecords, viewOf } from '#cli/output/view.ts';

/** Adds `describe`. */
export function addDescribeCommand(program: Command): void {
  program.command('describe <kind> [ids...]').run((context, kind, ids) => describe(context, splitKind(kind, ids)));
}

async function describe(context: Context, selection: Selection): Promise<void> {
  await printResult(context, await context.ops.describeRecords(selection), async (descriptions) => {
    for (const [at, description] of descriptions.entries()) {
      if (at > 0) context.terminal.out('\n');
      await printOne(context, description);
    }
  });
}

const titles: Partial<Record<Kind, string>> = {
  instance: 'Instances',
  'job-run': 'Runs',
  revision: 'Revisions',
  volume: 'Data',
  grant: 'Grant',
  'service-address': 'Address',
  'service-certificate': 'Certificate',
  policy: 'Policies',
  liveness: 'Liveness',
  assignment: 'Assignments',
  ingress: 'Ingress',
  event: 'Events',
};

/** Prints a record with its unknown fields or its problems, and then the records that belong to it. */
async function printOne(context: Context, description: Description): Promise<void> {
  const { terminal } = context;
  const { kind, id, valid, record, related, unknown_fields: unknownFields = [] } = description;
  terminal.out(`${nameOf(kind, id === '' ? [] : [id])}\n`);
  if (valid) {
    const { kind: _kind, ...fields } = record;
    terminal.out(indent(renderData('yaml', fields)));
    for (const { path, nearest } of unknownFields) {
      terminal.out(
        paint(
          `  unknown field ${visible(path)}${nearest ? `; did you mean ${nearest}?` : ''}\n`,
          'warn',
          terminal.colour,
        ),
      );
    }
  } else {
    const { problems, text } = record as { problems: Problem[]; text?: string };
    terminal.out(paint('  INVALID: the last valid version stays in effect\n', 'bad', terminal.colour));
    for (const problem of problems) terminal.out(`    ${visible(describeProblem(problem))}\n`);
    if (text !== undefined) terminal.out(`    text: ${visible(text)}\n`);
  }
  if (kind === 'service') printStatus(context, description);
  if (kind === 'node' && valid) printConditions(context, recordOfDocument(kind, record).conditions ?? []);
  for (const [other, records] of Map.groupBy(related, (record) => record.kind)) {
    const title = kind === 'instance' && other === 'assignment' ? 'Assignment' : (titles[other] ?? other);
    terminal.out(`${title}:\n${indent(await renderRecords(context, other, records, false))}`);
  }
}

/** Prints the status of a service: its readiness, its rollout, what blocks it, and its conditions. */
function printStatus(context: Context, { valid, record: document, related, status }: Description): void {
  const { terminal, clock } = context;
  const view = viewOf(clock.now(), related);
  const [failedRun] = view.failedRuns.values();
  const [held] = view.held.values();
  terminal.out('Status:\n');
  if (valid)
    terminal.out(
      `  ready ${readyCell(recordOfDocument('service', document), status).text}, ${visible(statusText(status, failedRun, held).text)}\n`,
    );
  if (!status) return;
  if (status.rollout) {
    const { state, revision, since, message } = status.rollout;
    terminal.out(
      `  rollout ${state} to ${revision} since ${ageOf(since, clock.now())}${message ? `: ${visible(message)}` : ''}\n`,
    );
  }
  for (const { slot, reason, message, since } of status.blocked) {
    terminal.out(
      `  blocked${slot === undefined ? '' : ` slot ${slot}`} for ${ageOf(since, clock.now())}: ${reason}: ${visible(message)}\n`,
    );
  }
  printConditions(context, status.conditions);
}

function printConditions(
  { terminal, clock }: Context,
  conditions: readonly { type: string; message: string; since: string }[],
): void {
  for (const { type, message, since } of conditions) {
    terminal.out(`  ${paint(type, 'bad', terminal.colour)} for ${ageOf(since, clock.now())}: ${visible(message)}\n`);
  }
}

function indent(text: string): string {
  return text.replaceAll(/^(?=.)/gm, '  ');
}
