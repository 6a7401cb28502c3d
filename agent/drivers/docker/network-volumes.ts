// Creates the volumes by which the engine mounts shares of NFS and CIFS.
// Guarantees: each container gets volumes of its own, with exactly the options of its spec, so no volume that exists
// decides what it mounts. The app does not get the password. Deleting such a volume deletes no file of its share.
import { randomUUID } from 'node:crypto';
import type Docker from 'dockerode';
import { PhotonError } from '#model/core/errors.ts';
import { type DriverOpts, whyUnsafeOptions } from '#model/volumes/network-volumes.ts';
import type { UnitSpec } from '#platform/ports.ts';
import { failedTo, statusOf } from '#agent/drivers/docker/api/errors.ts';

type Variables = Record<string, string>;

const ownerLabel = 'photoncloud.network-volume';
const namePrefix = 'photoncloud-share-';
/** No service can use a name with this end. */
const nameSuffix = '.slot-0';

export function isNetworkVolume(name: string): boolean {
  return name.startsWith(namePrefix) && name.endsWith(nameSuffix);
}

export class NetworkVolumes {
  readonly #docker: Docker;
  readonly #owner: string;
  /** The volumes whose container does not exist yet. */
  readonly #pending = new Set<string>();

  constructor(docker: Docker, { clusterId, nodeId }: { clusterId: string; nodeId: string }) {
    this.#docker = docker;
    this.#owner = `${clusterId}/${nodeId}`;
  }

  /**
   * Creates a volume for each share of a spec. Calls `create` with a spec that mounts those, and with the environment
   * variables of secrets without the shares' passwords. Throws `process_failed` and engine_*.
   */
  async provide<T>(
    spec: UnitSpec,
    secretEnv: Variables,
    create: (spec: UnitSpec, secretEnv: Variables) => Promise<T>,
  ): Promise<T> {
    const volumes = spec.volumes.map((volume) =>
      volume.driverOpts
        ? { ...volume, source: namePrefix + randomUUID() + nameSuffix, isExternal: true, hidesImage: true }
        : volume,
    );
    const passwords = volumes.map(({ driverOpts }) => driverOpts?.password_env);
    const appEnv = Object.fromEntries(Object.entries(secretEnv).filter(([name]) => !passwords.includes(name)));

    try {
      for (const { driverOpts, source, target } of volumes) {
        if (!driverOpts) continue;
        const options = engineOptionsOf(driverOpts, secretEnv, target);
        this.#pending.add(source);
        await this.#docker
          .createVolume({ Name: source, Labels: { [ownerLabel]: this.#owner }, DriverOpts: options })
          .catch(failedTo(`create the volume for ${target}`));
      }
      return await create({ ...spec, volumes }, appEnv);
    } finally {
      for (const { source } of volumes) this.#pending.delete(source);
    }
  }

  /** Deletes the volumes that no container has any more. Throws the errors of the engine's client. */
  async removeUnused(): Promise<void> {
    const filters = { label: [`${ownerLabel}=${this.#owner}`] };
    const { Volumes: volumes } = await this.#docker.listVolumes({ filters });
    for (const { Labels: labels, Name: name } of volumes) {
      if (labels?.[ownerLabel] !== this.#owner || !isNetworkVolume(name) || this.#pending.has(name)) continue;
      try {
        await this.#docker.getVolume(name).remove();
      } catch (error) {
        // The engine refuses while a container has the volume.
        if (statusOf(error) !== 409 && statusOf(error) !== 404) throw error;
      }
    }
  }
}

/** Returns the options of the engine's volume, with the password. Throws `process_failed`. */
function engineOptionsOf(share: DriverOpts, secretEnv: Variables, target: string): Variables {
  const { device, o: options, password_env: passwordEnv, type } = share;
  const refused = (why: string): PhotonError =>
    new PhotonError('process_failed', `could not mount ${device} at ${target}: ${why}`);

  const problem = whyUnsafeOptions(options);
  if (problem !== undefined) throw refused(`driver_opts.o ${problem}`);
  // Podman passes it to the program mount, which would take it for an option.
  if (device.startsWith('-')) throw refused('driver_opts.device must not begin with a hyphen');
  if (passwordEnv === undefined) return { type, device, ...(options !== undefined && { o: options }) };

  const password = secretEnv[passwordEnv];
  if (password === undefined) throw refused(`no secret sets ${passwordEnv}`);
  // The rest of it would count as further options.
  if (password.includes(',')) throw refused('the engine cannot pass a password with a comma; choose another one');
  return { type, device, o: [options ?? [], `password=${password}`].flat().join() };
}
