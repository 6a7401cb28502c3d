// Runs sections in this tree and in that of another commit, alternately, and prints the ratios of their medians.
// Guarantees: each tree runs its own benchmarks, with its own packages and its own Node.js. The other tree is removed,
// even after a kill.
import { execFileSync, spawnSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { ownDirectory } from '#testing/owned.ts';
import { keep, keptRows, median, printTable, round, type Row } from '#bench/harness/report.ts';

const root = join(import.meta.dirname, '..');

/** Returns the hash of a commit; undefined if the repository has no such commit. */
export function hashOf(commit: string): string | undefined {
  const args = ['rev-parse', '--verify', '--short', '--end-of-options', `${commit}^{commit}`];
  const { status, stdout } = spawnSync('git', args, { cwd: root, encoding: 'utf8' });
  return status === 0 ? stdout.trim() : undefined;
}

/** Prints a table for each section that both trees have, and writes it to bench/out/{section}-against-{commit}.json. */
export async function compareWith(commit: string, sections: readonly string[], runs: number): Promise<void> {
  const other = await ownDirectory('run', 'bench');
  try {
    execFileSync('tar', ['-x', '-C', other], {
      input: execFileSync('git', ['archive', commit], { cwd: root, maxBuffer: Infinity }),
    });
    for (const tree of [root, other]) execFileSync('make', ['build'], { cwd: tree, stdio: ['ignore', 2, 2] });
    for (const section of sections) {
      const figures = compareSection(section, other, runs);
      if (!figures) process.stdout.write(`\n${section}: ${commit} does not have this section\n`);
      else {
        keep(`${section}-against-${commit}`, figures);
        const header = ['figure', 'unit', 'here', commit, 'ratio', 'peer', 'ratio to it here', `in ${commit}`];
        const cells = figures.map((figure) => Object.values(figure).map((cell) => String(cell ?? '')));
        printTable(`${section}, medians of ${runs} runs`, [header, ...cells]);
      }
    }
  } finally {
    rmSync(other, { recursive: true, force: true });
  }
}

/** Returns the figures of this tree beside those of the other one; undefined if that lacks the section. */
function compareSection(section: string, other: string, runs: number) {
  const here = [] as Row[];
  const there = [] as Row[];
  const sides = [[other, there] as const, [root, here] as const];
  for (let run = 0; run < runs; run++)
    for (const [tree, rows] of run % 2 === 0 ? sides : sides.toReversed()) {
      const measured = measure(tree, section);
      if (!measured) return undefined;
      rows.push(...measured);
    }
  return here.slice(0, here.length / runs).map(({ name, peer, unit }) => {
    const named = [here, there].map((rows) => rows.filter((row) => row.name === name && row.unit === unit));
    const [value, before] = named.map((rows) => medianOf(rows.map((row) => row.value)));
    const [toPeer, toPeerBefore] = named.map((rows) =>
      medianOf(rows.flatMap((row) => (row.peer === peer ? [row.ratio] : []))),
    );
    const ratio = value === undefined || !before ? undefined : round(value / before);
    return { name, unit, value, value_before: before, ratio, peer, to_peer: toPeer, to_peer_before: toPeerBefore };
  });
}

/** Runs a section once, and returns its figures; undefined if the tree lacks it. */
function measure(tree: string, section: string): Row[] | undefined {
  const env = { ...process.env, PATH: [join(tree, 'node_modules/.bin'), process.env['PATH']].join(delimiter) };
  const { signal, status } = spawnSync('node', ['bench/main.ts', section], { cwd: tree, env, stdio: ['ignore', 2, 2] });
  if (status === 2) return undefined;
  if (status !== 0)
    throw new Error(`could not measure ${section} in ${tree}: it exited with ${signal ?? status}. Its output is above`);
  return keptRows(tree, section);
}

/** Returns the median of the values that were measured; undefined without any. */
function medianOf(values: readonly number[]): number | undefined {
  const measured = values.filter(Number.isFinite);
  return measured.length === 0 ? undefined : round(median(measured));
}
