// Creates, starts, inspects and removes containers of Podman, as Docker does.
// Guarantees: Podman mounts nothing of a container before its start, which the agent checks, and starts no other
// container with it. At a start, it follows no symlink of the container on the machine.
import { mkdir, writeFile } from 'node:fs/promises';
import { type Duplex, duplexPair } from 'node:stream';
import type Docker from 'dockerode';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import { diskFiles } from '#platform/system/files.ts';
import { systemClock } from '#platform/time/clock.ts';
import { loadAppArmorProfile } from './apparmor.ts';
import { asDockerDescribes, hostsOf, requestedOf } from './described.ts';
import { limitHealthUnit, removeHealthLimits } from './health-units.ts';
import { type Apis, failure, type Request } from './requests.ts';
import { podmanProfile } from './seccomp.ts';
import { isOnBridge, podmanSpec } from './spec.ts';
import { createVolume, podmanImage } from './storage.ts';
import { prepareWorkingDirectory, resolveWorkingDirectory } from './working-directory.ts';

const seccompDirectory = '/run/photoncloud-seccomp';
const cleanup = { tries: 50, everyMs: 100 };

/** The connections that wait for the start of their container, by its id. Another client starts it. */
const attaching = new Map<string, () => Promise<void>>();

/** The names of containers that `createContainer` may still replace, as a list has them. */
const provisional = new Set<string>();

/** Creates a Podman container and its volumes from Docker's request. */
export async function createContainer(apis: Apis, { options }: Request): Promise<unknown> {
  const { _body: body, _query: query } = options as { _body: Docker.ContainerCreateOptions; _query: { name: string } };
  const spec = podmanSpec(query.name, body, await podmanImage(apis, body.Image ?? ''), {
    seccompFile: await seccompFile(),
    apparmor: await loadAppArmorProfile(),
  });
  // Podman would create them without labels.
  for (const { Source: name, Type: type, VolumeOptions: volume } of body.HostConfig?.Mounts ?? [])
    if (type === 'volume') await createVolume(apis, { Name: name, Labels: volume?.Labels ?? {} });

  provisional.add(`/${query.name}`);
  return createResolved(apis, spec).finally(() => provisional.delete(`/${query.name}`));
}

/** Creates a container whose working directory has no symlink. */
async function createResolved(apis: Apis, spec: object): Promise<unknown> {
  const create = (_body: object): Promise<{ Id: string }> =>
    apis.libpod({ method: 'POST', path: '/containers/create', options: { _body } });
  const created = await create(spec);
  const found = await readContainer(apis, created.Id);
  const directory = await resolveWorkingDirectory(apis, found);
  if (directory === undefined || directory === found.Config.WorkingDir) return created;

  // Only a container shows the symlinks of its image, and its working directory can't change.
  await apis.libpod({ method: 'DELETE', path: `/containers/${created.Id}?`, options: { volumes: true } });
  return create({ ...spec, work_dir: directory });
}

/**
 * Lists the containers, without those that `createContainer` may still replace: a task whose container vanishes counts
 * as ended.
 */
export async function listContainers({ docker }: Apis, request: Request): Promise<Docker.ContainerInfo[]> {
  const listed = await docker<Docker.ContainerInfo[]>(request);
  return listed.filter(({ Names: names }) => !names.some((name) => provisional.has(name)));
}

async function seccompFile(): Promise<string> {
  const file = `${seccompDirectory}/${sha256Hex(podmanProfile).slice(0, 16)}.json`;
  await mkdir(seccompDirectory, { recursive: true, mode: 0o700 });
  if ((await diskFiles.read(file)) !== podmanProfile) await diskFiles.write(file, podmanProfile, 0o600);
  return file;
}

/** Returns Podman's own description of a container. */
export function readContainer({ docker }: Apis, id: string): Promise<Docker.ContainerInspectInfo> {
  return docker({ method: 'GET', path: `/containers/${id}/json` });
}

export async function inspectContainer(apis: Apis, id: string): Promise<Docker.ContainerInspectInfo> {
  let found = await readContainer(apis, id);
  // Another process of Podman still removes its mounts, its address and its ports.
  for (let tries = 0; found.State.Status === 'stopped' && tries < cleanup.tries; tries++) {
    await systemClock.sleep(cleanup.everyMs);
    found = await readContainer(apis, id);
  }
  return asDockerDescribes(found, systemClock.now());
}

/**
 * Returns a connection that is attached when the container starts. Podman would otherwise mount all that the container
 * has at once.
 */
export function attachLater({ docker }: Apis, request: Request, id: string): Duplex {
  const [outer, inner] = duplexPair();
  outer.once('close', () => attaching.delete(id));
  attaching.set(id, async () => {
    const socket = await docker<Duplex>(request);
    socket.on('error', (error) => outer.destroy(error));
    outer.once('close', () => socket.destroy());
    inner.pipe(socket).pipe(inner);
  });
  return outer;
}

/** Starts a container on Podman: initializes it, writes its hosts file, attaches a waiting client, then starts it. */
export async function startContainer(apis: Apis, request: Request, id: string): Promise<unknown> {
  // The kernel forgets its profiles at a reboot.
  await loadAppArmorProfile();
  const before = await readContainer(apis, id);
  if (!before.State.Running) {
    refuseUserLookup(before);
    await prepareWorkingDirectory(apis, before);
  }
  await limitHealthUnit(before);
  await apis.libpod({ method: 'POST', path: `/containers/${id}/init` });
  const found = await readContainer(apis, id);
  if (found.State.Running) return apis.docker(request);
  if (!(found.State.Pid > 0)) throw failure(409, 'cannot join the namespaces of a container that is not running');
  if (isOnBridge(requestedOf(found)?.HostConfig ?? found.HostConfig)) await writeFile(found.HostsPath, hostsOf(found));
  const attach = attaching.get(id);
  attaching.delete(id);
  await attach?.();
  return apis.docker(request);
}

/** Throws `unit_broken` for a container of release 2.0.0 with a mount at /etc: see `destinationOf` in spec.ts. */
function refuseUserLookup({ Mounts: mounts }: Docker.ContainerInspectInfo): void {
  if (mounts.some(({ Destination: target }) => target === '/etc'))
    throw new PhotonError('unit_broken', 'could not start the container safely: Podman would read its mount at /etc');
}

/**
 * Creates an image from a container. Podman 4 ignores the settings in the body, and would keep the container's command
 * and user.
 */
export function commitContainer({ docker }: Apis, request: Request): Promise<unknown> {
  const { _body: settings, _query: query } = request.options as {
    _body: Docker.ContainerCreateOptions;
    _query: object;
  };
  const { Cmd: command, Entrypoint: entrypoint, User: user } = settings;
  const changes = [
    `ENTRYPOINT ${JSON.stringify(entrypoint ?? [])}`,
    `CMD ${JSON.stringify(command ?? [])}`,
    `USER ${user || 0}`,
  ];
  return docker({ ...request, options: { _body: settings, _query: { ...query, changes: changes.join('\n') } } });
}

/**
 * Removes a container by Podman's own API. Docker's would wait for the app to stop, and keep one whose namespaces
 * another has joined.
 */
export async function removeContainer({ libpod }: Apis, { options = {} }: Request, id: string): Promise<void> {
  const query = { force: options['force'] === true, volumes: options['v'] === true, depend: true, timeout: 0 };
  await libpod({ method: 'DELETE', path: `/containers/${id}?`, options: query });
  await removeHealthLimits(id);
}
