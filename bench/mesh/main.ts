// `make bench-mesh`: compares our mesh agents with proxies from Debian's packages, alternately and under the same load.
// See --help.
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { createScratch } from '#testing/scratch.ts';
import { ours } from './agents.ts';
import { type App, startApp, startGrpcApp } from './app.ts';
import { missingTools } from './missing-tools.ts';
import { measures } from './measures.ts';
import { peers } from './peers.ts';
import type { Proxy } from './proxy.ts';
import { Results } from './results.ts';
import { type Selection, startProxies } from './start.ts';
import { measureAlternately } from './interleave.ts';

const usage = `Usage: node bench/mesh/main.ts [options]

  --only NAMES      measures to run: ${Object.keys(measures).join(', ')}; default all
  --peers NAMES     other proxies: ${Object.keys(peers).join(', ')}, or none; default all installed
  --paths NAMES     our own configurations: ${Object.keys(ours).join(', ')}; default all
  --rounds N        rounds per measure, default 3; figures are medians of N long or 3 × N short turns
  --baseline FILE   another build of the mesh agent to compare with
  --profile DIR     write CPU profiles of the agents (*.cpuprofile) to DIR
`;

interface Settings extends Selection {
  only: string[];
  rounds: number;
}

function fail(message: string): never {
  process.stderr.write(`${message}\n`);
  process.exit(2);
}

function chosen(flag: string, value: string | undefined, known: readonly string[]): string[] {
  if (value === undefined) return [...known];
  const names = value.split(',').filter((name) => name !== 'none');
  const unknown = names.filter((name) => !known.includes(name));
  return unknown.length === 0
    ? known.filter((name) => names.includes(name))
    : fail(`${flag}: unknown ${unknown.join(', ')}; known: ${known.join(', ')}`);
}

function readSettings(): Settings {
  const text = { type: 'string' } as const;
  const options = {
    only: text,
    peers: text,
    paths: text,
    rounds: text,
    baseline: text,
    profile: text,
    help: { type: 'boolean' },
  } as const;
  const { values } = parseArgs({ options });
  if (values.help) {
    process.stdout.write(usage);
    process.exit(0);
  }
  const rounds = Number(values.rounds ?? 3);
  if (!Number.isInteger(rounds) || rounds < 1)
    fail(`--rounds: found ${values.rounds}; expected a whole number of at least 1`);
  const only = chosen('--only', values.only, Object.keys(measures));
  return {
    only,
    node: only.includes('node'),
    peers: chosen('--peers', values.peers, Object.keys(peers)),
    paths: chosen('--paths', values.paths, Object.keys(ours)) as Selection['paths'],
    rounds,
    baseline: values.baseline && resolve(values.baseline),
    profileDir: values.profile && resolve(values.profile),
  };
}

async function measureAll(settings: Settings, proxies: readonly Proxy[], app: App): Promise<Results> {
  const results = new Results();
  const direct: Proxy = { name: 'direct', path: 'tcp', listeners: [{ port: app.port, host: 'app' }], hops: [], app };
  for (const name of settings.only) {
    const measure = measures[name];
    if (!measure) continue;
    const taking = [...proxies.filter(({ path }) => measure.paths.includes(path)), ...(measure.direct ? [direct] : [])];
    const found = await measureAlternately(measure, taking, settings.rounds, (reason) => {
      process.exitCode = 1;
      process.stderr.write(`${name}: dropped a proxy: ${reason}\n`);
    });
    for (const [proxy, all] of found) for (const values of all) results.add(name, proxy, values);
    process.stderr.write(`${name} measured\n`);
  }
  return results;
}

const settings = readSettings();
const missing = missingTools();
if (missing.length > 0) fail(`missing: ${missing.join(', ')}. Install them with e2e/setup.sh bench-mesh`);
const scratch = await createScratch('bench-mesh');
try {
  const app = await startApp(scratch);
  const proxies = await startProxies(scratch, settings, { tcp: app, http: app, grpc: await startGrpcApp(scratch) });
  (await measureAll(settings, proxies, app)).report();
} finally {
  await scratch.close();
}
