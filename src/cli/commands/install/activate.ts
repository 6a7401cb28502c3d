// machine activate: what a package does after its files have arrived.
import { exitCodes } from '#model/errors.ts';
import { currentRelease, linkRelease, startUnit } from '#platform/system/release.ts';
import type { InstallHost } from './command.ts';
import { enabledPrograms } from './facts.ts';
import { requireRelease } from './machine.ts';

export async function activate({ terminal }: InstallHost): Promise<number> {
  const release = await requireRelease();
  const isCurrent = (await currentRelease())?.id === release.id;
  await linkRelease(release);
  const programs = await enabledPrograms();
  if (!isCurrent) for (const program of programs) await startUnit(program, 'restart');
  if (programs.length === 0) terminal.out('To make this machine a cluster: sudo photoncloud-ctl install\n');
  return exitCodes.done;
}
