// Checks that no folders import each other in a circle, that a subject of the planners imports only earlier ones, and
// that the planners of the controller and of the agent stay apart.
// Below each folder, the imports between its subfolders are compared. Its own files count as one more subfolder. Tests
// are left out.
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import manifest from '#package.json' with { type: 'json' };

/** The folders of `src/plan`, in the order of docs/architecture.md. */
const subjects = [
  'core',
  'store',
  'nodes',
  'certificates',
  'images',
  'secrets',
  'grants',
  'volumes',
  'network',
  'placement',
  'ingress',
  'apps',
  'logs',
  'reports',
  'jobs',
  'backups',
  'moves',
  'databases',
  'stacks',
  'access',
  'reboots',
  'activities',
  'install',
  'loops',
  'explain',
];

const isSource = (file: string): boolean =>
  /\.tsx?$/.test(file) && !/\.(test|conformance)\.tsx?$|(^|\/)testing\//.test(file);

/** Returns the project's files that a file imports, also for types or on demand. */
function importsOf(file: string): string[] {
  return [...readFileSync(file, 'utf8').matchAll(/\b(?:from|import)\s*\(?\s*'([#.][^']+)'/g)].flatMap(
    ([, name = '']) => {
      if (name.startsWith('.')) return join(dirname(file), name);
      const [alias, path = ''] =
        Object.entries(manifest.imports).find(([key]) => name.startsWith(key.replace('*', ''))) ?? [];
      return alias === undefined ? [] : join(path.replace('*', name.slice(alias.length - 1)));
    },
  );
}

/** Returns the two folders at which the paths of two files part. A folder's own files are `FOLDER/*`. */
function partingOf(from: string, to: string): [string, string] {
  const [a = [], b = []] = [from, to].map((file) => [...file.split('/').slice(0, -1), '*']);
  const depth = a.findIndex((name, at) => name !== b[at]) + 1;
  return [a.slice(0, depth).join('/'), b.slice(0, depth).join('/')];
}

/** Folder → imported folder → one of these imports. */
const graph = new Map<string, Map<string, string>>();
const problems: string[] = [];
const files = execFileSync('git', ['ls-files', '-co', '--exclude-standard'], { encoding: 'utf8' }).split('\n');
const sources = files.filter((file) => isSource(file) && existsSync(file));
for (const file of sources) {
  for (const imported of importsOf(file).filter(isSource)) {
    const [from, to] = partingOf(file, imported);
    if (from === to) continue;
    graph.set(from, (graph.get(from) ?? new Map<string, string>()).set(to, `${file} imports ${imported}`));
    if (dirname(from) !== 'src/plan') continue;
    const [own = -1, other = -1] = [from, to].map((folder) =>
      subjects.findIndex((name) => folder === `src/plan/${name}`),
    );
    if (other < 0 || own < other)
      problems.push(`${file} imports ${imported}: a subject imports only earlier ones of the list in .ci/folders.ts`);
  }
}

const visited = new Set<string>();
function findCircles(folder: string, path: readonly string[]): void {
  if (path.includes(folder)) {
    const circle = [...path.slice(path.indexOf(folder)), folder];
    const steps = circle.slice(1).map((to, at) => `\n  ${graph.get(circle[at] ?? '')?.get(to)}`);
    problems.push(
      `folders import each other: ${circle.join(' → ')}. Move what they share to one of them${steps.join('')}`,
    );
  } else if (!visited.has(folder)) {
    visited.add(folder);
    for (const next of graph.get(folder)?.keys() ?? []) findCircles(next, [...path, folder]);
  }
}
for (const folder of graph.keys()) findCircles(folder, []);

// An agent sees only its node's part of the store, and the controller nothing of a machine, so neither can use the
// other's decisions.
for (const [own, other] of [
  ['cluster', 'node'],
  ['node', 'cluster'],
]) {
  const ways = new Map(
    sources
      .filter((source) => source.startsWith('src/plan/') && source.includes(`/${own}/`))
      .map((source) => [source, source]),
  );
  for (const [file, way] of ways) {
    if (file.includes(`/${other}/`))
      problems.push(`${way}: in src/plan, ${own}/ never depends on ${other}/. Move what they share out of both`);
    else
      for (const next of importsOf(file))
        if (next.startsWith('src/plan/') && !ways.has(next)) ways.set(next, `${way} → ${next}`);
  }
}

// The tests of the whole cluster import the programs, so the programs' own tests must not import those.
for (const file of files.filter(
  (path) => /^(src|agent|controller|mesh-agent)\/.*\.tsx?$/.test(path) && existsSync(path),
)) {
  for (const imported of importsOf(file).filter((path) => path.startsWith('e2e/')))
    problems.push(`${file} imports ${imported}: support that several kinds of tests share belongs in src/testing`);
}

for (const problem of problems) process.stdout.write(`${problem}\n`);
if (problems.length > 0) process.exitCode = 1;
