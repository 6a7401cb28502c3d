// `make bench`: runs all sections, or only those given as arguments. See --help.
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { type Figure, keptRows, report } from '#bench/harness/report.ts';
import { compareWith, hashOf } from './against.ts';
import { localCalls } from './calls/local.ts';
import { remoteCalls } from './calls/remote.ts';
import { clone } from './clone.ts';
import { convergence } from './convergence.ts';
import { databaseFailover } from './database-failover.ts';
import { floatingAddress } from './floating-address.ts';
import { move } from './move.ts';
import { replaceTable, tablesOf } from './page.ts';
import { pause } from './pause.ts';
import { planning } from './planning.ts';
import { recover } from './recover.ts';
import { replicas } from './replicas.ts';
import { routes } from './server/routes.ts';
import { stacks } from './server/stacks.ts';
import { updates } from './server/updates.ts';

const sections: Record<string, () => Promise<Figure[]>> = {
  routes,
  stacks,
  convergence: () => convergence(values.trace),
  replicas,
  updates,
  'local-calls': localCalls,
  'remote-calls': remoteCalls,
  'floating-address': floatingAddress,
  'database-failover': databaseFailover,
  recover,
  move,
  clone,
  pause,
  planning,
};

const root = join(import.meta.dirname, '..');
const pageFile = join(root, 'docs/performance.md');

const usage = `Usage: node bench/main.ts [options] [SECTION…]

  --write           measure each table of docs/performance.md that has one of the sections, and replace it
  --against COMMIT  run this tree and that of a commit alternately, and print the ratios of their medians
  --runs N          runs of each tree for --against, default 3
  --trace           print a timeline of convergence

Sections: ${Object.keys(sections).join(', ')}; default all
`;

function fail(message: string): never {
  process.stderr.write(`${message}\n\n${usage}`);
  process.exit(2);
}

/** Some sections measure their own process, where the heap of an earlier section would change memory and pauses. */
function measureInOwnProcess(section: string): void {
  execFileSync(process.execPath, [import.meta.filename, section, ...(values.trace ? ['--trace'] : [])], {
    stdio: 'inherit',
  });
}

function writeTable(table: readonly string[]): void {
  const date = new Date().toISOString().slice(0, 10);
  const commit = hashOf('HEAD');
  for (const section of table) measureInOwnProcess(section);

  const rows = table.flatMap((section) => keptRows(root, section));
  const origin = `Measured on ${date} at commit ${commit}, on ${availableParallelism()} cores.`;
  writeFileSync(pageFile, replaceTable(readFileSync(pageFile, 'utf8'), table, rows, origin));
}

function readArguments() {
  const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const;
  try {
    return parseArgs({
      options: { write: flag, against: text, runs: text, trace: flag, help: flag },
      allowPositionals: true,
    });
  } catch (error) {
    return fail((error as Error).message);
  }
}

const { positionals: asked, values } = readArguments();
const unknown = asked.filter((name) => !Object.hasOwn(sections, name));
if (unknown.length > 0) fail(`unknown section ${unknown.join(', ')}`);
const runs = Number(values.runs ?? 3);
if (!Number.isInteger(runs) || runs < 1) fail(`--runs must be a positive whole number; found ${values.runs}`);
const chosen = Object.entries(sections).filter(([name]) => asked.length === 0 || asked.includes(name));

if (values.help) process.stdout.write(usage);
else if (values.against !== undefined) {
  const commit = hashOf(values.against) ?? fail(`--against: this repository has no commit ${values.against}`);
  await compareWith(
    commit,
    chosen.map(([name]) => name),
    runs,
  );
} else if (values.write) {
  for (const table of tablesOf(readFileSync(pageFile, 'utf8')))
    if (chosen.some(([name]) => table.includes(name))) writeTable(table);
} else
  for (const [name, measure] of chosen)
    if (chosen.length === 1) report(name, await measure());
    else measureInOwnProcess(name);
