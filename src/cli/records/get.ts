// get KIND [ID…]: prints records.
import type { Command } from '@commander-js/extra-typings';
import type { Selection } from '#ops/records/get.ts';
import { splitKind } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { printResult } from '#cli/output/result.ts';
import { printRecords } from '#cli/output/view.ts';
import { watch } from './watch.ts';

/** Adds `get`. */
export function addGetCommand(program: Command): void {
  program
    .command('get <kind> [ids...]')
    .option('-w, --watch', 'then print each change, until interrupted', false)
    .run((context, kind, ids, options) => (options.watch ? watch : get)(context, splitKind(kind, ids)));
}

/** Prints the selected records. JSON and YAML have only their documents, so that `apply` accepts them. */
export async function get(context: Context, selection: Selection): Promise<void> {
  const { kind, single, records } = await context.ops.getRecords(selection);
  const documents = records.map(({ record }) => record);
  await printResult(context, single ? documents[0] : documents, () => printRecords(context, kind, records));
}
