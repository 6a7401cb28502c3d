// `make bench`: runs all sections, or only those given as arguments. `convergence --trace` also prints a timeline.
import { api } from './api/api.ts';
import { chainfire } from './chainfire.ts';
import { convergence } from './convergence.ts';
import { failover } from './failover.ts';
import { idle } from './idle.ts';
import { idleMachine } from './idle-machine.ts';
import { identity } from './certificates/identity.ts';
import { install } from './install.ts';
import { localCalls } from './calls/local.ts';
import { memory } from './memory.ts';
import { backup } from './backup.ts';
import { move } from './move.ts';
import { parsing } from './parsing.ts';
import { planning } from './planning.ts';
import { remoteCalls } from './calls/remote.ts';
import { type Figure, report } from './report.ts';
import { revocation } from './certificates/revocation.ts';
import { rolling } from './rolling.ts';
import { secrets } from './secrets.ts';
import { simulation } from './simulation.ts';

const isTraced = process.argv.includes('--trace');

const sections: Record<string, () => Promise<Figure[]>> = {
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
  convergence: () => convergence(isTraced),
  failover,
  rolling,
  move,
  backup,
  revocation,
  'local-calls': localCalls,
  'remote-calls': remoteCalls,
};

const asked = process.argv.slice(2).filter((argument) => argument !== '--trace');
const unknown = asked.filter((name) => !(name in sections));
if (unknown.length > 0) {
  process.stderr.write(`unknown section ${unknown.join(', ')}; known: ${Object.keys(sections).join(', ')}\n`);
  process.exit(2);
}
for (const [name, measure] of Object.entries(sections)) {
  if (asked.length === 0 || asked.includes(name)) report(name, await measure());
}
