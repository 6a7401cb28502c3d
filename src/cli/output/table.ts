// Formats tables with aligned columns, and with coloured states on a terminal.
import { styleText } from 'node:util';

export type Tone = 'good' | 'warn' | 'bad' | 'dim';

/** A table cell. Control characters are escaped, so that a record can't move the cursor. */
export interface Cell {
  text: string;
  tone?: Tone;
}

const colours = { good: 'green', warn: 'yellow', bad: 'red', dim: 'gray' } as const;

/** Escapes control characters. */
export function visible(text: string): string {
  // oxlint-disable-next-line no-control-regex -- control characters are what this is about
  return text.replaceAll(/[\u0000-\u001f\u007f-\u009f\u2028\u2029]/g, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** Shortens a text to a width, and marks the cut with `…`. */
export function cut(text: string, width: number): string {
  return text.length > width ? `${text.slice(0, Math.max(0, width - 1))}…` : text;
}

export function paint(text: string, tone: Tone | undefined, colour: boolean): string {
  return colour && tone ? styleText(colours[tone], text, { validateStream: false }) : text;
}

/**
 * Formats a table, even without rows. `widths`: minimum widths of the columns, which grow with the content; callers that print row by row
 * pass the same array each time.
 */
export function renderTable(header: readonly string[], rows: readonly (readonly Cell[])[], colour: boolean, widths: number[] = []): string {
  const shown = rows.map((row) => row.map((cell) => ({ ...cell, text: visible(cell.text) || '-' })));
  for (const [at, name] of header.entries())
    widths[at] = Math.max(widths[at] ?? 0, name.length, ...shown.map((row) => row[at]?.text.length ?? 0));
  const pad = (cell: Cell, at: number): string => (at === header.length - 1 ? '' : ' '.repeat((widths[at] ?? 0) - cell.text.length + 3));
  const line = (cells: readonly Cell[]): string => cells.map((cell, at) => paint(cell.text, cell.tone, colour) + pad(cell, at)).join('');
  return [line(header.map((text) => ({ text }))), ...shown.map(line)].map((text) => `${text.trimEnd()}\n`).join('');
}
