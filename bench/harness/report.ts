// Reports figures together with a peer or limit of the same run, as a table and as JSON in bench/out/.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export interface Figure {
  name: string;
  value: number;
  unit: string;
  /** Name of the comparison: `raw docker`, `limit`. */
  peer: string;
  peerValue: number;
  /** Whether the target applies to the ratio to the peer or to the value itself. */
  compared: 'ratio' | 'value';
  /** Absent if the figure only informs. */
  target?: { at_most: number } | { at_least: number };
}

export interface Row {
  name: string;
  value: number;
  unit: string;
  peer: string;
  peer_value: number;
  ratio: number;
  target?: string;
  met?: boolean;
}

export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const middle = Math.floor(sorted.length / 2);
  const upper = sorted[middle];
  if (upper === undefined) throw new Error('could not compute a median: there are no values');
  return sorted.length % 2 === 1 ? upper : ((sorted[middle - 1] ?? upper) + upper) / 2;
}

function rowOf(figure: Figure): Row {
  const { name, peer, peerValue, target, unit, value } = figure;
  const ratio = value / peerValue;
  const row = { name, value: round(value), unit, peer, peer_value: round(peerValue), ratio: round(ratio) };
  const compared = figure.compared === 'ratio' ? ratio : value;
  // Without its peer, a target is neither met nor missed.
  if (!target || Number.isNaN(compared)) return row;
  const atMost = 'at_most' in target;
  const limit = atMost ? target.at_most : target.at_least;
  const what = figure.compared === 'ratio' ? `${limit} × ${peer}` : `${limit} ${unit}`;
  return { ...row, target: `${atMost ? '≤' : '≥'} ${what}`, met: atMost ? compared <= limit : compared >= limit };
}

export function round(value: number): number {
  return Number(value.toPrecision(4));
}

/** Writes bench/out/{name}.json. */
export function keep(name: string, found: unknown): void {
  const out = join(import.meta.dirname, '../out');
  mkdirSync(out, { recursive: true });
  writeFileSync(join(out, `${name}.json`), `${JSON.stringify(found, null, 2)}\n`);
}

/** Returns the rows of the last run of a section in a tree of the project. */
export function keptRows(tree: string, section: string): Row[] {
  return JSON.parse(readFileSync(join(tree, 'bench/out', `${section}.json`), 'utf8')) as Row[];
}

/** Prints the table and writes bench/out/{name}.json. */
export function report(name: string, figures: readonly Figure[]): void {
  const rows = figures.map(rowOf);
  keep(name, rows);
  const header = ['figure', 'value', 'peer', 'peer value', 'ratio', 'target', 'met'];
  const cells = rows.map((r) => [
    r.name,
    `${r.value} ${r.unit}`,
    r.peer,
    Number.isNaN(r.peer_value) ? '' : `${r.peer_value} ${r.unit}`,
    Number.isFinite(r.ratio) ? String(r.ratio) : '',
    ...(r.target === undefined ? [] : [r.target, r.met ? 'yes' : 'NO']),
  ]);
  printTable(name, [header, ...cells]);
}

/** Prints a table whose first row is the header. */
export function printTable(name: string, rows: readonly (readonly string[])[]): void {
  const widths = (rows[0] ?? []).map((_, at) => Math.max(...rows.map((row) => row[at]?.length ?? 0)));
  process.stdout.write(`\n${name}\n`);
  for (const row of rows) process.stdout.write(`${row.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join('  ')}\n`);
}
