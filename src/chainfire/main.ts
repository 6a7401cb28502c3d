#!/usr/bin/env node
// photoncloud-chainfire: an etcd-compatible store for one machine.
import { commandLine } from '#model/core/advice.ts';
import { continueAfterExceptions } from '#platform/exceptions.ts';
import { createLog } from '#platform/log.ts';
import { runMain } from '#platform/program/main.ts';
import { serveHealth } from '#platform/net/health-server.ts';
import { createWatchdog } from '#platform/system/systemd.ts';
import { systemClock } from '#platform/time/clock.ts';
import { exposure } from '#plan/store/store-tls.ts';
import { type ChainfireServer, startServer } from './server.ts';
import { readSettings } from './settings.ts';
import type { Log } from '#platform/ports.ts';

await runMain({ name: 'photoncloud-chainfire', run });

/** Serves the store until the signal fires. Throws if the store can no longer use its data. */
async function run(signal: AbortSignal): Promise<void> {
  const settings = readSettings(process.argv.slice(2));
  if (!settings) return;
  const { healthListen, exposed, ...options } = settings;
  const log = createLog({ name: 'chainfire', ...settings.log });

  // Other users must not read the files that this process writes.
  process.umask(0o077);
  const watchdog = createWatchdog(systemClock, log);
  const lost = Promise.withResolvers<never>();
  const server = await startServer({ ...options, log, onLost: lost.reject, watchdog });
  continueAfterExceptions(log);
  const health = healthListen === undefined ? undefined : await serveHealthOf(server, healthListen, log);

  if (exposed !== undefined) log.warn({ url: exposed }, exposure);
  log.info({ url: server.url, revision: server.store.revision }, 'serving');
  watchdog();
  await Promise.race([
    lost.promise,
    new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true })),
  ]);

  await server.close();
  await health?.close();
}

/** Serves the health checks and the metrics of a server. */
function serveHealthOf(server: ChainfireServer, listen: string, log: Log): ReturnType<typeof serveHealth> {
  return serveHealth({
    listen,
    registry: server.metrics(),
    log,
    unhealthy: () => undefined,
    unready: () => whyUnready(server),
  });
}

function whyUnready({ store }: ChainfireServer): string | undefined {
  return store.isFull
    ? `out of space: run ${commandLine('compactStore')}, then ${commandLine('defragStore')}`
    : undefined;
}
