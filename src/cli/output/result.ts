// Prints the results of operations. The only place that knows the output formats: JSON and YAML are the result itself.
import { stringify } from 'yaml';
import type { Changed } from '#ops/store/change.ts';
import type { Context, StoreContext } from '#cli/core/context.ts';
import { visible } from '#platform/terminal.ts';
import { type TableRow, renderTable } from './table.ts';

type Output = Pick<StoreContext, 'output' | 'terminal'>;

/**
 * Prints a result as JSON or YAML, or calls `print` to show it to users. Await the call if `print` is asynchronous.
 */
export function printResult<R, P>({ output, terminal }: Output, result: R, print: (result: R) => P): P | undefined {
  if (output !== 'json' && output !== 'yaml') return print(result);
  terminal.out(renderData(output, result));
  return undefined;
}

/** Prints a result as `printResult` does; users get the text of `textOf`. */
export function printText<R>(context: Output, result: R, textOf: (result: R) => string): void {
  printResult(context, result, () => context.terminal.out(textOf(result)));
}

/** Prints a list as `printResult` does; users get a table with a row for each item. */
export function printTable<R>(
  context: Output,
  items: readonly R[],
  header: readonly string[],
  rowOf: (item: R) => TableRow,
): void {
  printText(context, items, () => renderTable(header, items.map(rowOf), context.terminal.colour));
}

/** Prints one event of a stream as one line of JSON or one YAML document, or calls `print` to show it to users. */
export function printEvent<E>({ output, terminal }: Output, event: E, print: (event: E) => void): void {
  if (output === 'json') terminal.out(visibleInQuotes(`${JSON.stringify(event)}\n`));
  else if (output === 'yaml') terminal.out(`---\n${renderData(output, event)}`);
  else print(event);
}

/** Checks whether stdout is for programs: it has only results, as JSON or YAML. */
export function printsData({ output }: Pick<StoreContext, 'output'>): boolean {
  return output === 'json' || output === 'yaml';
}

/** Prints the change of one record as one line: its name and `done`, or `already` if nothing changed. */
export function printChange(context: Context, result: Changed, texts: { done: string; already: string }): void {
  printText(context, result, ({ kind, id, changed }) => `${kind}/${id} ${changed ? texts.done : texts.already}\n`);
}

/** Prints the warnings of a result to stderr, in every format. */
export function printWarnings(
  { terminal }: Pick<StoreContext, 'terminal'>,
  { warnings = [] }: { warnings?: readonly string[] },
): void {
  for (const warning of warnings) terminal.err(`${visible(warning)}\n`);
}

/** Sends progress to stderr if stdout is JSON or YAML. */
export function progressContext<C extends Pick<Context, 'output' | 'terminal'>>(context: C): C {
  const { terminal } = context;
  if (!printsData(context)) return context;
  return { ...context, terminal: { ...terminal, out: terminal.err, interactive: false, colour: false } };
}

/** Formats a value as JSON or YAML. A list becomes one JSON array, or a stream of YAML documents. */
export function renderData(format: 'json' | 'yaml', value: unknown): string {
  if (format === 'json') return visibleInQuotes(`${JSON.stringify(value, null, 2)}\n`);
  const documents: unknown[] = Array.isArray(value) ? value : [value];
  return visibleInQuotes(
    documents.map((document) => stringify(document, { lineWidth: 0, version: '1.2' })).join('---\n'),
  );
}

/** Escapes the control characters that JSON and YAML leave in quoted texts. They would change a terminal. */
export function visibleInQuotes(text: string): string {
  return text.replaceAll(/[\u007f-\u009f]/g, visible);
}
