// put KIND [ID] -f FILE|-: writes one record.
import { type Command, InvalidArgumentError } from '@commander-js/extra-typings';
import { writableKind } from '#ops/store/kinds.ts';
import { allowFlag, laterFlag, withConsent } from '#cli/output/host-access.ts';
import { finishRevocation } from '#cli/output/enforcement.ts';
import { exitCodeOf, printWritten } from '#cli/output/written.ts';
import { readSources } from '#cli/core/sources.ts';

function revision(value: string): number {
  const number = Number(value);
  if (!/^[0-9]+$/.test(value) || !Number.isSafeInteger(number))
    throw new InvalidArgumentError('Expected a mod_revision, as printed by get -o json.');
  return number;
}

/** Adds `put`. */
export function addPutCommand(program: Command, stdin: () => Promise<Uint8Array>): void {
  program
    .command('put <kind> [id]')
    .option('-f, --file <file>', 'JSON or YAML', '-')
    .option('--expect <mod_revision>', 'fail if the record has changed since this revision', revision)
    .option('--force', 'write the record exactly as given, even fields and kinds of controllers and agents', false)
    .addOption(allowFlag())
    .addOption(laterFlag())
    .run(async (context, name, id, { expect, file, force, ...flags }) => {
      // Refuses a wrong kind before it waits for stdin.
      const kind = writableKind(name, force, 'write');
      const input = { kind, id, expect, force, sources: await readSources(file, stdin) };
      const written = await withConsent(context, flags, (consent) => context.ops.putRecord({ ...input, ...consent }));
      printWritten(context, written);
      return exitCodeOf(written) || finishRevocation(context, written);
    });
}
