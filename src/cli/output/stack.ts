// Prints the progress of operations on stacks and compose files.
import { commandLine } from '#model/core/advice.ts';
import { describeFinding } from '#compose/file/findings.ts';
import { bytesText } from '#model/core/bytes.ts';
import { PhotonError } from '#model/core/errors.ts';
import { follow, type MessageEvent } from '#ops/core/stream.ts';
import type { BuildOutput } from '#ops/stacks/build.ts';
import type { ChangeEvent } from '#ops/stacks/events.ts';
import type { ServiceState } from '#ops/stacks/state.ts';
import { type Terminal, visible } from '#platform/terminal.ts';
import { printChanges, printDeleteWarnings, printDone, printWriteErrors } from './written.ts';

/** Prints findings, warnings and errors to stderr, and other progress to stdout. */
export function printStackEvent(terminal: Terminal, event: ChangeEvent | BuildOutput): void {
  switch (event.type) {
    case 'build_output':
      return terminal.out(`${visible(event.text)}\n`);
    case 'finding':
      return terminal.err(`${visible(describeFinding(event))}\n`);
    case 'warning':
      return terminal.err(`${visible(event.message)}\n`);
    case 'note':
      return terminal.out(`${visible(event.message)}\n`);
    case 'sending':
      return terminal.out(
        `sending ${event.name} to ${event.node_id}: ${bytesText(event.sent_bytes)} of ${bytesText(event.total_bytes)}\n`,
      );
    case 'sent':
      return terminal.out(`sent ${event.name} to ${event.node_id}: ${bytesText(event.total_bytes)}\n`);
    case 'planned':
      return printChanges(terminal, event.changes);
    case 'preview':
      return printChanges(terminal, event.preview.changes);
    case 'written':
      // The plan has named all other records.
      printDone(
        terminal,
        event.records.filter(
          ({ action, kind }) =>
            kind === 'grant' || kind === 'deployment' || (kind === 'job-run' && action === 'created'),
        ),
      );
      return printWriteErrors(terminal, event.records);
    case 'deleted':
      printDone(terminal, event.records);
      return printDeleteWarnings(terminal, event.records);
  }
}

/** Prints the addresses at which ready services publish ports. */
export function printPublished(terminal: Terminal, states: readonly ServiceState[]): void {
  for (const { published, service } of states)
    if (published) terminal.out(`${service} listens at ${published.join(', ')}\n`);
}

/** Warns of what a successful wait does not cover: a cron job whose last run has failed, or that has not run yet. */
export function printUnproven(terminal: Terminal, states: readonly ServiceState[]): void {
  for (const { reason, service, state } of states)
    if (state === 'failed' || state === 'scheduled')
      terminal.err(`${visible(`${service}${state === 'failed' ? ' has failed' : ''}: ${reason}`)}\n`);
}

/** Prints the URLs of a stack, and what HTTPS needs unless the stack had all of them `before`. */
export function printUrls(
  terminal: Terminal,
  stack: string,
  urls: readonly string[],
  before: readonly string[] = [],
): void {
  for (const url of urls) terminal.out(`${stack} is at ${url}\n`);
  if (urls.some((url) => url.startsWith('https:') && !before.includes(url)))
    terminal.err(
      `HTTPS needs the name to point at an ingress node. To check its certificate: ${commandLine('listHostCertificates')}\n`,
    );
}

/**
 * Runs an operation on compose files, and prints its progress. Returns undefined if it has refused a compose key: the
 * printed findings explain that. `isRepeated` skips the events before the plan, which a first run has printed.
 */
export async function followCompose<R>(
  terminal: Terminal,
  operation: AsyncGenerator<ChangeEvent | BuildOutput, R>,
  isRepeated = false,
): Promise<R | undefined> {
  let isRefused = false;
  let shouldPrint = !isRepeated;
  return follow(operation, (event) => {
    isRefused ||= event.type === 'finding' && event.effect === 'refused';
    shouldPrint ||= event.type === 'planned';
    if (shouldPrint) printStackEvent(terminal, event);
  }).catch((thrown: unknown) => {
    if (isRefused && thrown instanceof PhotonError) return undefined;
    throw thrown;
  });
}

/** Prints the messages of an operation on a stack, and returns its result. */
export function followStack<R>(terminal: Terminal, operation: AsyncGenerator<MessageEvent, R>): Promise<R> {
  return follow(operation, (event) => printStackEvent(terminal, event));
}
