// The one decision between Docker and Podman, for the installation and for the first configuration of an agent.
import { get } from 'node:http';
import { containerEngines } from '#model/nodes/container-engines.ts';
import { hasTool } from './exec.ts';

/**
 * Checks whether dockerd is installed, or answers from elsewhere, as from a snap. The socket that a removed Docker has
 * left does not count.
 */
export async function hasDocker(): Promise<boolean> {
  // A request to the socket would start an installed dockerd.
  return (await hasTool(containerEngines.docker.program)) || answersAsDocker(containerEngines.docker.socket);
}

export function answersAsDocker(socketPath: string): Promise<boolean> {
  return new Promise((resolve) => {
    get({ socketPath, path: '/_ping', agent: false, signal: AbortSignal.timeout(30_000) }, (response) => {
      // The package podman-docker links Docker's path to Podman's socket.
      resolve(!('libpod-api-version' in response.resume().headers));
    }).on('error', () => resolve(false));
  });
}
