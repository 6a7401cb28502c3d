// get --watch KIND [ID…]: prints the records, then every change until interrupted.
import { timestamp } from '#model/core/time.ts';
import { follow } from '#ops/core/stream.ts';
import type { Selection } from '#ops/records/get.ts';
import { kindOf } from '#ops/store/kinds.ts';
import type { RecordChange } from '#ops/records/watch.ts';
import type { Context } from '#cli/core/context.ts';
import { recordTable } from '#cli/output/columns.ts';
import { printEvent, printsData } from '#cli/output/result.ts';
import { growingTable, viewOf } from '#cli/output/view.ts';
import { printStoreEvent } from '#cli/output/wait.ts';

/** Prints the selected records, and then each change. */
export async function watch(context: Context, selection: Selection): Promise<void> {
  const { clock, output, terminal } = context;
  const printRows = growingTable(terminal);
  const printRow = ({ type, id, record, status, valid = false, lease = '0' }: RecordChange): void => {
    const at = timestamp(clock.now()).slice(11, 19);
    if (!record) return terminal.out(`${at}   deleted   ${id}\n`);
    const view = viewOf(clock.now(), status && [status]);
    const { header, rows } = recordTable(
      kindOf(selection.kind),
      [{ id, valid, lease, record }],
      view,
      output === 'wide',
    );
    const timed = rows.map((row) => [at, type, ...row]);
    printRows(['TIME', 'CHANGE', ...header], timed);
  };
  // A row shows the status too; a document does not, and would be repeated unchanged.
  const changes = context.ops.watchRecords({ ...selection, withStatus: !printsData(context) });
  await follow(changes, (event) =>
    event.type === 'store' ? printStoreEvent(context, event) : printEvent(context, event, printRow),
  );
}
