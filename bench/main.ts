// `make bench`: runs all sections, or only those given as arguments. See --help.
import { execFileSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { compareWith, hashOf } from './against.ts';
import { api } from './api/api.ts';
import { chainfire } from './chainfire.ts';
import { convergence } from './convergence.ts';
import { databaseFailover } from './database-failover.ts';
import { failover } from './failover.ts';
import { floatingAddress } from './floating-address.ts';
import { idle } from './idle.ts';
import { historyOnMachine, idleMachine, replicasOnMachine } from './idle-machine.ts';
import { identity } from './certificates/identity.ts';
import { install } from './install.ts';
import { localCalls } from './calls/local.ts';
import { memory } from './memory.ts';
import { backup } from './backup.ts';
import { move } from './move.ts';
import { parsing } from './parsing.ts';
import { planning } from './planning.ts';
import { remoteCalls } from './calls/remote.ts';
import { type Figure, report } from '#bench/harness/report.ts';
import { revocation } from './certificates/revocation.ts';
import { rolling } from './rolling.ts';
import { routes } from './server/routes.ts';
import { secrets } from './secrets.ts';
import { simulation } from './simulation.ts';

const sections: Record<string, () => Promise<Figure[]>> = {
  routes,
  identity,
  secrets,
  api,
  planning,
  parsing,
  chainfire,
  simulation,
  memory,
  idle,
  install,
  'idle-machine': idleMachine,
  history: historyOnMachine,
  replicas: replicasOnMachine,
  convergence: () => convergence(values.trace),
  failover,
  'floating-address': floatingAddress,
  'database-failover': databaseFailover,
  rolling,
  move,
  backup,
  revocation,
  'local-calls': localCalls,
  'remote-calls': remoteCalls,
};

const usage = `Usage: node bench/main.ts [options] [SECTION…]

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

function readArguments() {
  const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const;
  try {
    return parseArgs({ options: { against: text, runs: text, trace: flag, help: flag }, allowPositionals: true });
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
} else
  for (const [name, measure] of chosen)
    if (chosen.length === 1) report(name, await measure());
    else measureInOwnProcess(name);
