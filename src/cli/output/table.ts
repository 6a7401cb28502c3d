// Formats tables with aligned columns, and with coloured states on a terminal.
import { paint, type Tone, visible } from '#platform/terminal.ts';

/** A table cell. Control characters are escaped, so that a record can't move the cursor. */
export interface Cell {
  text: string;
  tone?: Tone;
}

/** The cells of a row. A text is a cell without a tone. */
export type TableRow = readonly (Cell | string)[];

/** Shortens a text to a width, and marks the cut with `…`. */
export function cut(text: string, width: number): string {
  return text.length > width ? `${text.slice(0, Math.max(0, width - 1))}…` : text;
}

/**
 * Formats a table, even without rows. `widths`: minimum widths of the columns, which grow with the content; callers
 * that print row by row pass the same array each time.
 */
export function renderTable(
  header: readonly string[],
  rows: readonly TableRow[],
  colour: boolean,
  widths: number[] = [],
): string {
  const shown = rows.map((row) => row.map(shownCell));
  for (const [at, name] of header.entries())
    widths[at] = Math.max(widths[at] ?? 0, name.length, ...shown.map((row) => row[at]?.text.length ?? 0));
  const pad = (cell: Cell, at: number): string =>
    at === header.length - 1 ? '' : ' '.repeat((widths[at] ?? 0) - cell.text.length + 3);
  const line = (cells: readonly Cell[]): string =>
    cells.map((cell, at) => paint(cell.text, cell.tone, colour) + pad(cell, at)).join('');
  return [line(header.map((text) => ({ text }))), ...shown.map(line)].map((text) => `${text.trimEnd()}\n`).join('');
}

function shownCell(content: Cell | string): Cell {
  const cell = typeof content === 'string' ? { text: content } : content;
  return { ...cell, text: visible(cell.text) || '-' };
}
