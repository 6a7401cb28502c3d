// Measures how many templates of a catalog `app install --dry-run --allow-host-access` accepts, on a simulated cluster.
// Starts nothing, and its registry has every image. A required variable gets a value, as from a user.
import { execFileSync } from 'node:child_process';
import { asPhotonError } from '#model/core/errors.ts';
import { labelOf } from '#model/stacks/catalogs.ts';
import { keyOf } from '#model/core/keys.ts';
import { describeFinding } from '#compose/file/findings.ts';
import { diffApp, showApp } from '#ops/catalogs/apps.ts';
import { addCatalog, searchApps } from '#ops/catalogs/catalogs.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { collect, opContext, putAs } from '#ops/testing/context.ts';
import { noDirectories } from '#ops/testing/directories.ts';
import { MemoryGit, putBuilder } from '#ops/testing/git.ts';
import { memorySecrets } from '#ops/testing/secrets.ts';

const [repository, ...names] = process.argv.slice(2);
if (repository === undefined) {
  console.error('Usage: node bench/catalog.ts CLONE [APP…]');
  process.exit(2);
}
const run = (args: string[], input = ''): string =>
  execFileSync('git', ['-C', repository, ...args], { encoding: 'utf8', input, maxBuffer: 2 ** 28 });
const paths = run(['ls-tree', '-r', '--name-only', 'HEAD', 'blueprints']).match(/^.+\.(json|toml|yml)$/gm) ?? [];
const mark = crypto.randomUUID();
const contents = run(['cat-file', `--batch=${mark}`], paths.map((path) => `HEAD:${path}\n`).join('')).split(
  `${mark}\n`,
);
if (contents.length !== paths.length + 1) throw new Error('the repository lacks some of its files');
const texts = paths.map((path, at) => [path, contents[at + 1]?.slice(0, -1) ?? ''] as const);

const git = new MemoryGit();
const url = 'https://git.example.org/templates';
git.push(url, Object.fromEntries(texts));
const cluster = opContext();
const openSecrets = memorySecrets(cluster, (image) => ({ digest: `${image}@sha256:${'0'.repeat(64)}` }));
const context = {
  ...cluster,
  openSecrets,
  directories: noDirectories,
  openAgents: new MemoryAgents({ n1: { git } }).openAgents,
};
await putAs(context, keyOf('demo', 'cluster'), {
  cluster_id: 'demo',
  environment: 'prod',
  created_at: '2026-12-01T00:00:00Z',
});
await putBuilder(context, 'n1');
await addCatalog(context, { url });

const apps = (await collect(searchApps(context, {}))).result.filter(
  ({ name }) => names.length === 0 || names.includes(name),
);
const counts = {
  accepted: 0,
  'of these with host access': 0,
  'with a required variable': 0,
  'with a public password': 0,
  'with a password that viewers read': 0,
};
for (const { name: template } of apps) {
  const refused: string[] = [];
  try {
    const stack = labelOf(template);
    const { fixed, missing, readable } = await showApp(context, { template });
    const variables = Object.fromEntries(
      missing.flatMap((variable) => (variable.is_required ? [[variable.name, 'answer']] : [])),
    );
    const events = diffApp(context, { stack, template, variables, hosts: [{ host: `${stack}.example.org` }] });
    let next = await events.next();
    for (; !next.done; next = await events.next())
      if (next.value.type === 'finding' && next.value.effect === 'refused') refused.push(describeFinding(next.value));
    if (next.value.refusal) throw new Error(next.value.refusal.message);
    counts.accepted++;
    counts['of these with host access'] += Number(next.value.host_access.length > 0);
    counts['with a required variable'] += Number(Object.keys(variables).length > 0);
    counts['with a public password'] += Number(fixed.length > 0);
    counts['with a password that viewers read'] += Number(readable.length > 0);
  } catch (thrown) {
    console.log(`${template}: ${refused[0] ?? asPhotonError(thrown).message}`);
  }
}
console.log(`\n${apps.length} templates at ${run(['rev-parse', '--short=12', 'HEAD']).trim()}`);
for (const [what, number] of Object.entries(counts))
  console.log(`  ${what}: ${number} (${((100 * number) / apps.length).toFixed(1)} %)`);
