// get KIND [ID…]: prints records.
import { exitCodes } from '#model/errors.ts';
import type { Service } from '#model/generated.ts';
import { idFields } from '#model/keys.ts';
import type { Context } from '#cli/context.ts';
import { isJobName, kindOf, parseIds } from '#ops/records/kinds.ts';
import { checkExists, entryOf, findRecords, type Found, listKind } from '#ops/records/read.ts';
import { printRecords } from '#cli/output/view.ts';

/** Prints all records of a kind, those below the given ids, or single ones. Throws if an id matches no record. */
export async function get(context: Context, kindName: string, args: readonly string[]): Promise<number> {
  const kind = kindOf(kindName);
  const named = args.length === 0 && idFields(kind).length === 0 ? [[]] : args.map((argument) => parseIds(kind, argument));
  if (named.length === 0) {
    const all = await listKind(context, kind);
    if (all.length === 0) await checkExists(context);
    await printRecords(context, kind, isJobName(kindName) ? all.filter(isJob) : all, { single: false });
    return exitCodes.done;
  }
  const all: Found[] = [];
  let single = false;
  for (const ids of named) {
    const { found, one } = await findRecords(context, kind, ids);
    all.push(...found);
    single = one && named.length === 1;
  }
  await printRecords(context, kind, all, { single });
  return exitCodes.done;
}

function isJob(found: Found): boolean {
  return (entryOf(found)?.record as Service | undefined)?.kind === 'job';
}
