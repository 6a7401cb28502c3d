// Limits the unit of systemd in which Podman runs the health command of a container. It is outside of the container's
// limits, and root.
// Guarantees: the limits exist before the first check. Changes only files that are named after the container's id.
import { mkdir, rm } from 'node:fs/promises';
import type Docker from 'dockerode';
import { initialOomScore } from '#model/apps/oom-score.ts';
import { diskFiles } from '#platform/system/files.ts';
import { healthLimitMs } from './described.ts';

/**
 * Returns the drop-in directories for the systemd unit of a container's health check. Podman 5 adds a random suffix to
 * its name.
 */
const directoriesOf = (id: string): string[] => [id, `${id}-`].map((name) => `/run/systemd/system/${name}.service.d`);

/** Limits the time and memory of the systemd unit in which Podman runs the health check of a container. */
export async function limitHealthUnit(found: Docker.ContainerInspectInfo): Promise<void> {
  const limitMs = healthLimitMs(found);
  if (limitMs === undefined) return;
  const lines = [
    '[Service]',
    // Podman waits for ever. Its conmon passes SIGTERM on to the command.
    `RuntimeMaxSec=${Math.ceil(limitMs / 1000)}`,
    'TimeoutStopSec=2',
    // Podman keeps all output of the command.
    'MemoryMax=192M',
    'MemorySwapMax=0',
    // With crun, the command inherits this score, and not that of its container.
    `OOMScoreAdjust=${initialOomScore}`,
    // Podman opens /etc/passwd of the container, which the app can replace with a device.
    'DevicePolicy=closed',
  ];
  for (const directory of directoriesOf(found.Id)) {
    await mkdir(directory, { recursive: true });
    await diskFiles.write(`${directory}/photoncloud.conf`, `${lines.join('\n')}\n`, 0o644);
  }
}

export async function removeHealthLimits(id: string): Promise<void> {
  if (/^[0-9a-f]{64}$/.test(id))
    for (const directory of directoriesOf(id)) await rm(directory, { recursive: true, force: true });
}
