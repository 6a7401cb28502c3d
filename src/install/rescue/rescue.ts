// machine rescue: serves the rescue page while the agent or the controller of this machine crash-loops.
// Guarantees: reads nothing but the state of the units. Listens only during a crash loop, and only if the port is free.
// No request reaches a process of root.
import { spawn } from 'node:child_process';
import { createServer, type Server } from 'node:http';
import { createInterface } from 'node:readline';
import { embed } from '#model/core/embed.ts';
import { asPhotonError, exitCodes, PhotonError } from '#model/core/errors.ts';
import { installPorts } from '#model/install/installation.ts';
import {
  crashLoopsIn,
  rescuedPrograms,
  type Suspect,
  trackCrashes,
  unitProperties,
} from '#plan/install/rescue/crash-loops.ts';
import { rescuePage } from '#plan/install/rescue/page.ts';
import { startListening } from '#platform/net/listen.ts';
import type { InstallHost } from '#install/context.ts';
import { requireRoot } from '#install/machine/machine.ts';

const watchUnits = embed(import.meta, './watch-units.sh');

/** The kernel's id for a user, and a group, that owns nothing. */
const unprivilegedId = 65_534;
const maxConnections = 64;
const idleMs = 5000;

const headers = {
  'content-type': 'text/html; charset=utf-8',
  'content-security-policy': "default-src 'none'",
  'cache-control': 'no-store',
  connection: 'close',
};

/** Follows the daemons until each is stopped or runs steadily, and serves the page while one of them crash-loops. */
export async function serveRescuePage({ signal, terminal }: InstallHost): Promise<number> {
  requireRoot();
  let suspects: Suspect[] = [];
  let lastProblem = '';
  const server = createPageServer(() => rescuePage(crashLoopsIn(suspects)));

  // A process of its own, because it must stay root. It ends when its output closes.
  const watcher = spawn('sh', ['-c', watchUnits, 'sh', unitProperties.join(), ...rescuedPrograms], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  for await (const states of createInterface({ input: watcher.stdout, signal })) {
    // The clock of systemd's timestamps.
    suspects = trackCrashes(suspects, states, Number(process.hrtime.bigint() / 1000n));
    const hasLoop = crashLoopsIn(suspects).length > 0;
    if (suspects.length === 0 || (server.listening && !hasLoop)) return exitCodes.done;
    if (server.listening || !hasLoop) continue;

    const problem = await listen(server);
    if (problem === undefined) terminal.out(`serving the rescue page on port ${installPorts.rescue}\n`);
    else if (problem !== lastProblem) terminal.err(`${problem}\n`);
    lastProblem = problem ?? '';
  }

  if (signal.aborted) return exitCodes.done;
  throw new PhotonError('process_failed', 'could not read the state of the daemons from systemd');
}

/** Creates a server that gives the page to every request, with the status 503. */
function createPageServer(page: () => string): Server {
  const server = createServer({ requestTimeout: idleMs, connectionsCheckingInterval: idleMs }, (_request, response) =>
    response.writeHead(503, headers).end(page()),
  );
  server.maxConnections = maxConnections;
  return server.setTimeout(idleMs);
}

/** Opens the port, and drops root before the first connection is accepted. Returns why the port is not available. */
async function listen(server: Server): Promise<string | undefined> {
  const details = { where: `port ${installPorts.rescue}`, next: 'The rescue page waits until it is free' };
  try {
    await startListening(server, { port: installPorts.rescue }, details);
  } catch (thrown) {
    return asPhotonError(thrown).explain();
  }

  process.setgroups?.([]);
  process.setgid?.(unprivilegedId);
  process.setuid?.(unprivilegedId);
  return undefined;
}
