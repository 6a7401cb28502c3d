// The tables of docs/performance.md. Each is between `<!-- bench: SECTION… -->` and `<!-- end -->`.
// Guarantees: a table is replaced as a whole, and says when and on which code it was measured. Other text stays.
import type { Row } from '#bench/harness/report.ts';

const block = /^(?<opening><!-- bench: (?<sections>[a-z -]+) -->\n).*?^(?=<!-- end -->$)/gms;

/** Returns the sections of each table. */
export function tablesOf(page: string): string[][] {
  return [...page.matchAll(block)].map(({ groups }) => groups?.['sections']?.split(' ') ?? []);
}

/** Returns the page with new rows in the table of these sections. `origin`: the sentence below it. */
export function replaceTable(page: string, sections: readonly string[], rows: readonly Row[], origin: string): string {
  const figures = [...Map.groupBy(rows, ({ name }) => name).values()];
  const table = ['| | PhotonCloud | peer | ratio | target |', '|---|---|---|---|---|', ...figures.map(lineOf)];
  return page.replaceAll(block, (whole, opening: string, names: string) =>
    names === sections.join(' ') ? `${opening}\n${table.join('\n')}\n\n${origin}\n\n` : whole,
  );
}

/** Returns one line for a figure, which has a row for each of its peers. */
function lineOf(rows: readonly Row[]): string {
  const [{ name, unit, value }] = rows as [Row];
  const withPeer = rows.filter(({ peer }) => peer !== 'limit');
  const cells = [
    name,
    `${format(value)} ${unit}`,
    withPeer.map((row) => `${row.peer} ${format(row.peer_value)}`.trim()).join('; '),
    withPeer.flatMap(({ ratio }) => (Number.isFinite(ratio) ? ratio.toFixed(2) : [])).join('; '),
    rows.flatMap(({ met, target }) => (target ? `${target}: ${met ? 'met' : '**missed**'}` : [])).join('; '),
  ];
  return `| ${cells.join(' | ')} |`;
}

/** Returns an empty text for a peer that was not measured. */
function format(value: number): string {
  return Number.isFinite(value) ? value.toLocaleString('en-US', { maximumSignificantDigits: 3 }) : '';
}
