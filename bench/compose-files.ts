// Measures how many of the compose files below a directory `stack deploy --allow-host-access` accepts, and for how many
// it reports no difference. Starts nothing. Only files that Docker Compose accepts count.
import { spawnSync } from 'node:child_process';
import { globSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, dirname, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { readLocal } from '#cli/stacks/compose-bundle.ts';
import { composeInputOf, packBundle } from '#compose/bundle.ts';
import { type Conversion, convertCompose } from '#compose/convert.ts';
import type { Effect, Finding } from '#compose/file/findings.ts';
import { condaProgram } from '#testing/real-parts.ts';

const stack = 'app';
/** Both programs get the same variables, whatever the shell has. */
const variables = new Map([['HOME', homedir()]]);

function isValid(compose: string, file: string): boolean {
  const env = Object.fromEntries(variables);
  return (
    spawnSync(compose, ['-p', stack, '-f', file, 'config', '--quiet'], { cwd: dirname(file), env, stdio: 'ignore' })
      .status === 0
  );
}

function convert(file: string): Conversion {
  const request = { names: [basename(file)], directory: dirname(file), env_files: [], profiles: [] };
  const { bundle } = packBundle(request, { home: homedir(), variables, read: readLocal }, stack);
  return convertCompose({ ...composeInputOf(bundle), stack });
}

/** The same for findings that differ only in their paths, numbers and names. */
function causeOf({ what, why }: Finding): string {
  const key = what
    .replace(/^\S+(: |$)/, (all) => (all.includes('.') && !all.includes(':') ? all : ''))
    .replace(/^(networks|volumes|secrets|configs|depends_on)\.[^.]+/, '$1.…');
  return [key, why]
    .filter(Boolean)
    .join(': ')
    .replaceAll(/\bapp-\S+|"[^"]*"|(?<!\w)[.~]*\/[^\s:,;]*|localhost\/\S+|\b[A-Z]\w*_\w+|\b\d+/g, '…');
}

function printCauses(effect: Effect, results: ReadonlyMap<string, readonly Finding[]>, listsFiles: boolean): void {
  const causes = [...results].flatMap(([file, findings]) =>
    [...new Set(findings.filter((finding) => finding.effect === effect).map(causeOf))].map((cause) => ({
      cause,
      file,
    })),
  );
  console.log(`\n${effect}, by the number of files:`);
  for (const [cause, files] of [...Map.groupBy(causes, (cause) => cause.cause)].toSorted(
    ([, a], [, b]) => b.length - a.length,
  )) {
    console.log(`${String(files.length).padStart(5)}  ${cause}`);
    if (listsFiles) for (const { file } of files) console.log(`         ${file}`);
  }
}

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: { files: { type: 'boolean', default: false } },
});
const found = positionals
  .flatMap((cwd) => globSync('**/*compose*.{yml,yaml}', { cwd }).map((file) => resolve(cwd, file)))
  .toSorted();
if (found.length === 0) {
  console.error('found no compose file. Usage: node bench/compose-files.ts [--files] DIRECTORY…');
  process.exit(2);
}
const compose = condaProgram('docker-compose');
const conversions = new Map(found.filter((file) => isValid(compose, file)).map((file) => [file, convert(file)]));
const results = new Map([...conversions].map(([file, { findings }]) => [file, findings]));

function shareWithout(...effects: Effect[]): string {
  const { length } = [...results.values()].filter(
    (findings) => !findings.some(({ effect }) => effects.includes(effect)),
  );
  return `${length} (${((100 * length) / Math.max(1, results.size)).toFixed(1)} %)`;
}

console.log(`Docker Compose accepts ${results.size} of ${found.length} files. Of these:`);
console.log(`  accepted with --allow-host-access: ${shareWithout('refused')}`);
console.log(`  without a refused or ignored key:  ${shareWithout('refused', 'ignored')}`);
console.log(`  also without a note:               ${shareWithout('refused', 'ignored', 'note')}`);

const labelled = [...conversions.values()].map(({ traefik }) => [...traefik.values()]);
const withRouters = labelled.filter((services) =>
  services.some(({ refused, routes }) => refused.length + routes.length > 0),
);
const translated = withRouters.filter((services) => services.every(({ refused }) => refused.length === 0));
console.log(`  all routers of Traefik translate:  ${translated.length} of the ${withRouters.length} that have any`);
for (const effect of ['refused', 'ignored', 'note'] as const) printCauses(effect, results, values.files);
