// Evaluates CPU profiles: `node bench/mesh/hot-functions.ts FILE.cpuprofile …` prints for each file the functions with
// the most self time.
import { readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { printTable } from '#bench/harness/report.ts';

interface Profile {
  nodes: { id: number; callFrame: { functionName: string; url: string; lineNumber: number } }[];
  samples: number[];
  timeDeltas: number[];
}

const shown = 45;

/** Name and position of a function. For Node's own modules the path, for ours the line in the bundle. */
function nameOf({ functionName, url, lineNumber }: Profile['nodes'][number]['callFrame']): string {
  const place = url.startsWith('node:') ? url : url === '' ? '' : `${basename(url)}:${lineNumber + 1}`;
  return `${functionName || 'anonymous'}  ${place}`;
}

/** Self time of each function in µs, without idle time. */
function selfTimes({ nodes, samples, timeDeltas }: Profile): Map<string, number> {
  const names = new Map(nodes.map(({ id, callFrame }) => [id, nameOf(callFrame)]));
  const times = new Map<string, number>();
  for (const [at, id] of samples.entries()) {
    const name = names.get(id) ?? '';
    if (!name.startsWith('(idle)')) times.set(name, (times.get(name) ?? 0) + (timeDeltas[at] ?? 0));
  }
  return times;
}

for (const file of process.argv.slice(2)) {
  const times = [...selfTimes(JSON.parse(readFileSync(file, 'utf8')) as Profile)].sort(([, a], [, b]) => b - a);
  const all = times.reduce((sum, [, us]) => sum + us, 0);
  const rows = times.slice(0, shown).map(([name, us]) => [`${((100 * us) / all).toFixed(1)} %`, name]);
  printTable(`${basename(file)}: ${Math.round(all / 1000)} ms of processor time`, [['', 'function'], ...rows]);
}
