// The engines that can run the containers of the driver docker on a node (ADR 24).

export const containerEngines = {
  docker: { socket: '/var/run/docker.sock', unit: 'docker.service', program: 'dockerd' },
  podman: { socket: '/run/podman/podman.sock', unit: 'podman.service', program: 'podman' },
} as const;

export type ContainerEngineName = keyof typeof containerEngines;

/** Returns the engine that a node reports: none for Docker, which is the default. */
export function reportedEngineOf({
  enabled,
  engine,
}: {
  enabled: boolean;
  engine?: ContainerEngineName;
}): ContainerEngineName | undefined {
  return enabled && engine === 'podman' ? engine : undefined;
}

/** Exists while the snap of Docker is installed and enabled. */
export const dockerSnapUnit = '/etc/systemd/system/snap.docker.dockerd.service';

/**
 * Returns the engine's socket from `[docker]` of an agent's configuration. Without a path, a Docker client reads
 * DOCKER_HOST.
 */
export function engineSocketOf({ engine, socket }: { engine?: ContainerEngineName; socket?: string }): {
  socketPath?: string;
  isPodman: boolean;
} {
  const isPodman = engine === 'podman';
  const socketPath = socket ?? (isPodman ? containerEngines.podman.socket : undefined);
  return { ...(socketPath !== undefined && { socketPath }), isPodman };
}

/** Formats a result of `runcVersionOf`, such as `runc 1.1.5` or `crun 1.8.1`. */
export function runtimeName(version: string): string {
  return version.startsWith('crun ') ? version : `runc ${version}`;
}
