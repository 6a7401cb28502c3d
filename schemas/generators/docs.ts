// Generates the reference of settings, records, the API and metrics in docs/; with --check it only compares.
import { existsSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { metricsPages } from './metrics.ts';
import { apiPages } from './reference/api.ts';
import { recordPages } from './reference/records.ts';
import { settingsPages } from './reference/settings.ts';

const root = join(import.meta.dirname, '../..');
const pages = { ...settingsPages(), ...recordPages(), ...apiPages(), ...metricsPages() };

// These folders have only generated pages, so any other one is obsolete.
for (const name of new Set([...Object.keys(pages), ...globSync('docs/reference/{api,records}/*', { cwd: root })])) {
  const path = join(root, name);
  const page = pages[name];
  if (existsSync(path) && readFileSync(path, 'utf8') === page) continue;
  if (process.argv.includes('--check')) {
    process.stderr.write(`${name} is out of date: run \`make generate\`\n`);
    process.exitCode = 1;
  } else if (page === undefined) rmSync(path);
  else {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, page);
  }
}
