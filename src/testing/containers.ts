// Finds and removes the tests' containers and networks by their labels, because the Docker engine may have others too.
// Guarantees: removes only what has all of the labels; reports an engine that does not respond, and continues.
import { execFile } from 'node:child_process';
import { appendFileSync, existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);
const answerMs = 60_000;

async function docker(socketPath: string, ...args: string[]): Promise<string[]> {
  const { stdout } = await run('docker', ['-H', `unix://${socketPath}`, ...args], {
    timeout: answerMs,
    maxBuffer: 64 * 1024 * 1024,
  });
  return stdout.split('\n').filter(Boolean);
}

const filtersOf = (labels: readonly string[]): string[] => labels.flatMap((label) => ['--filter', `label=${label}`]);

/** Ids of containers with all of the labels, including stopped ones. */
export function labelledContainers(socketPath: string, ...labels: string[]): Promise<string[]> {
  return docker(socketPath, 'ps', '-aq', '--no-trunc', ...filtersOf(labels));
}

export async function removeLabelled(socketPath: string, ...labels: string[]): Promise<void> {
  const containers = await labelledContainers(socketPath, ...labels);
  // `docker rm` fails for a container that another process is removing: that is harmless.
  if (containers.length > 0) await docker(socketPath, 'rm', '-f', '-v', ...containers).catch(() => undefined);
  const networks = await docker(socketPath, 'network', 'ls', '-q', ...filtersOf(labels));
  if (networks.length > 0) await docker(socketPath, 'network', 'rm', ...networks).catch(() => undefined);
}

const noteFile = 'containers';

/**
 * Saves in a run's directory that containers with this label belong to the run. Call it before the first one starts.
 */
export function noteContainers(dir: string, socketPath: string, label: string): void {
  appendFileSync(join(dir, noteFile), `${JSON.stringify({ socketPath, label })}\n`);
}

/** Removes the containers of a run, by the labels that `noteContainers` has saved in its directory. */
export async function removeNoted(dir: string): Promise<void> {
  const file = join(dir, noteFile);
  if (!existsSync(file)) return;
  for (const line of readFileSync(file, 'utf8').split('\n').filter(Boolean)) {
    const { socketPath, label } = JSON.parse(line) as { socketPath: string; label: string };
    if (!existsSync(socketPath)) continue;
    await removeLabelled(socketPath, label).catch((error: Error) => {
      process.stderr.write(`could not remove the containers with ${label}: ${error.message}\n`);
    });
  }
}
