// node remove-abandoned.ts [OWNER]: removes everything that ended runs have left. With OWNER it first waits for the end
// of that run.
import { existsSync } from 'node:fs';
import { lockDirectory } from '#platform/system/directory-lock.ts';
import { removeNet } from '#testing/net.ts';
import { removeMachine } from '#e2e/machines/machine.ts';
import { removeEngine } from '#testing/dockerd.ts';
import { abandoned, endProcesses, isRunning, kinds, processesOfAbandoned } from '#testing/owned.ts';
import { removeScratch, waitFor } from '#testing/scratch.ts';

/** In this order: the agents, then their Docker engine, then booted machines, then the network. */
const removers: readonly [keyof typeof kinds, (dir: string) => Promise<void>][] = [
  ['run', removeScratch],
  ['docker', removeEngine],
  ['machine', removeMachine],
  ['net', removeNet],
];

/** Locks the directory, because the guard of a run and the next run may remove it at the same time. */
async function removeAlone(dir: string, remove: (dir: string) => Promise<void>): Promise<void> {
  const lock = await lockDirectory(dir, 'remover').catch((thrown: unknown) => {
    if (existsSync(dir)) throw thrown;
  });
  if (!lock) return void (await waitFor(`another process to remove ${dir}`, () => !existsSync(dir), 60_000));
  try {
    await remove(dir);
  } finally {
    lock.close();
  }
}

const [owner] = process.argv.slice(2);
if (owner !== undefined) await waitFor(`the end of process ${owner}`, () => !isRunning(owner));
await endProcesses(processesOfAbandoned, 'ended runs');
for (const [kind, remove] of removers) {
  for (const dir of abandoned(kinds[kind])) {
    await removeAlone(dir, remove).catch((error: Error) => {
      process.stderr.write(`could not remove ${dir}: ${error.message}\n`);
      process.exitCode = 1;
    });
  }
}
