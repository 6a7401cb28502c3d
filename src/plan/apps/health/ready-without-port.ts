// Decides when an app without a port is ready: nothing can probe it from outside, so it must run for a while, or open a
// port. A known database server must open one. Pure.
// Guarantees: an app that ends sooner was never ready. If the clock was set back, a running app does not wait.
import { healthOf } from '#model/apps/defaults.ts';
import { listens, type LocalInstance } from '#plan/core/node/local-instance.ts';
import { runsDatabaseWithIdentity } from '#plan/volumes/database-detection.ts';
import { isAhead } from '#model/core/time.ts';

/**
 * Returns the ms until an app without a port or a health check counts as ready, which is after it has run for
 * `healthy_after` intervals. Returns undefined once it has, if it does not run, and for a job or any other app.
 */
export function settlesInMs(
  { assignment, memory, unit }: Pick<LocalInstance, 'assignment' | 'memory' | 'unit'>,
  nowMs: number,
): number | undefined {
  const { health, job, protocol } = assignment;
  const { healthy_after: passes, interval_s: intervalS, type } = healthOf({ health, protocol });
  const found = unit.known ? unit.value : undefined;
  const isChecked = type !== 'none' && !(type === 'image' && !found?.health);
  if (
    job ||
    listens(assignment) ||
    memory.listening ||
    isChecked ||
    found?.state !== 'running' ||
    found.startedAt === undefined
  )
    return undefined;
  const settlesMs = 1000 * passes * intervalS;
  const ranMs = nowMs - found.startedAt;
  return ranMs >= 0 && ranMs < settlesMs ? settlesMs - ranMs : undefined;
}

/**
 * Returns the ms until a container of a stack counts as ready although nothing listens at its main port, and 0 from
 * then on: compose files also declare ports that stay closed, such as that of a debugger. Returns undefined if its
 * check decides, or if it publishes only TCP ports and none of them is open.
 */
export function mainPortDueInMs(
  { assignment, memory, unit }: Pick<LocalInstance, 'assignment' | 'memory' | 'unit'>,
  nowMs: number,
): number | undefined {
  const { app, health, mesh, protocol, run } = assignment;
  const { healthy_after: passes, interval_s: intervalS, start_period_s: startS, type } = healthOf({ health, protocol });
  const container = unit.known ? unit.value : undefined;
  const isOnlyProbed = mesh.every_port === true && protocol === 'tcp' && type === 'image' && !container?.health;
  if (!isOnlyProbed || container?.state !== 'running' || container.startedAt === undefined) return undefined;
  if (memory.listening?.some((port) => port === app?.container_port)) return undefined;
  const published = run?.publish ?? [];
  // Only TCP ports are observed.
  if (
    published.length > 0 &&
    published.every((publication) => publication.protocol !== 'udp' && !memory.listening?.includes(publication.port))
  )
    return undefined;
  // If another port is open, it waits for `healthy_after` intervals. Otherwise it waits for its start period.
  const waitMs = 1000 * (memory.listening ? passes * intervalS : startS);
  return isAhead(container.startedAt, nowMs) ? 0 : Math.max(0, container.startedAt + waitMs - nowMs);
}

/** Half of a rollout's default deadline. A server behind a wrapper, such as an init process, may never open a port. */
const maxDatabaseStartMs = 300_000;

/**
 * Returns for how many more ms a database server without a health check may keep its callers waiting; undefined if it
 * accepts connections, if it is another app, or if the agent does not see its processes. The entrypoints of the official
 * images first run a temporary server without TCP. Nothing connects to find that out: MariaDB blocks a caller that
 * connects and closes too often.
 */
export function databaseDueInMs(
  { assignment, memory, unit }: Pick<LocalInstance, 'assignment' | 'memory' | 'unit'>,
  nowMs: number,
): number | undefined {
  const { health, mesh, run } = assignment;
  const { databases } = memory;
  const container = unit.known ? unit.value : undefined;
  if (!run || !databases || container?.state !== 'running' || container.startedAt === undefined) return undefined;
  if (health.type !== 'image' || container.health) return undefined;

  // In a stack, callers reach only the ports that the agent reports.
  const hasReportedPorts = mesh.every_port === true && container.address !== undefined;
  if (hasReportedPorts ? memory.listening : databases.listens) return undefined;
  // The final server opens its TCP port before its Unix socket.
  const hasSocket = databases.inUse.some(({ socketDirectories = [] }) => socketDirectories.length > 0);
  if (databases.isServing && !databases.listens && hasSocket) return undefined;

  const ranMs = nowMs - container.startedAt;
  const isStarting = ranMs >= 0 && ranMs < maxDatabaseStartMs;
  return isStarting && runsDatabaseWithIdentity(run) ? maxDatabaseStartMs - ranMs : undefined;
}
