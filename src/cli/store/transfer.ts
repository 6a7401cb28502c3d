// store export, import and copy: checks their arguments, and prints their results.
import { commandLine } from '#model/core/advice.ts';
import { count } from '#model/core/count.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import type { TransferSummary } from '#install/store/export-import.ts';
import type { StoreContext } from '#cli/core/context.ts';
import { printResult } from '#cli/output/result.ts';

const rightsText = {
  saved: 'users and their rights are included, passwords are not',
  denied: "users and their rights were left out: to copy them, use credentials with the store's role root",
  restored: 'users and their rights are restored, and authentication is on',
  open: `authentication is off, so every client has full access: run ${commandLine('secureStore')}`,
} as const;

/** Prints how many keys were transferred, and what was left out. */
export function printSummary(context: StoreContext, what: string, summary: TransferSummary): number {
  const { terminal } = context;
  const { count: keys, digest, leased = 0, revision, clusters = [], rights } = summary;
  printResult(context, summary, () => {
    const at = revision === undefined ? '' : ` as of revision ${revision}`;
    terminal.out(`${count(keys, 'key')} ${what}${at}, sha256 ${digest.slice(0, 16)}\n`);
    if (leased > 0)
      terminal.out(
        `${count(leased, 'key')} with a lease left out: agents and controllers write leadership and liveness again; past events are lost\n`,
      );
    if (rights) terminal.out(`${rightsText[rights]}\n`);
    for (const cluster of clusters)
      terminal.out(`cluster ${cluster}: its epoch is raised, so that its programs trust this store\n`);
  });
  return exitCodes.done;
}

export function printExport(context: StoreContext, path: string, summary: TransferSummary): number {
  const code = printSummary(context, `written to ${path}`, summary);
  context.terminal.err(
    `The master key is not in the export, and no secret can be read without it. It is in: ${commandLine('backUpCluster')}\n`,
  );
  return code;
}

/** Copies the keys of one store into another, and prints a summary. */
export async function copyStore(
  context: StoreContext,
  { from, to, force }: { from?: string; to: string; force: boolean },
): Promise<number> {
  const listed = (text: string): string[] => text.split(',').map((part) => part.trim());
  const endpoints = listed(to);
  const sources = from === undefined ? context.endpoints : listed(from);
  if (sources.some((source) => endpoints.includes(source)))
    throw new PhotonError('invalid_argument', 'the source and the target are the same store', {
      where: endpoints.join(', '),
      next: 'Name another target with --to',
    });
  const { connection, clock } = context;
  const { copyBetween } = await import('#install/store/export-import.ts');
  const summary = await copyBetween(
    { ...connection, endpoints: sources },
    { ...connection, endpoints },
    { clock, force },
  );
  return printSummary(context, `copied to ${endpoints.join(', ')}`, summary);
}
