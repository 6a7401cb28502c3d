// Decides which containers of Docker Compose a stack replaces, and what its services keep of them. Pure.
// Guarantees: each service gets the image and ports of its container, and all data to which that can write. Otherwise
// it is refused.
import { advise, commandFor } from '#model/core/advice.ts';
import { inDependencyOrder } from '#plan/apps/services/dependencies.ts';
import { revisionOf } from '#model/apps/revision.ts';
import type { Node, Service, Takeover, Volume } from '#model/core/generated.ts';
import { normalizePath } from '#model/core/path.ts';
import { machinePortsOf } from '#model/network/publish.ts';
import { type OldContainer, takenOverSuffix } from '#model/stacks/takeover.ts';
import { registryTagOf, withPin } from '#plan/databases/kept-image.ts';
import { fullReference, isTagged, repositoryOf } from '#plan/images/reference.ts';
import type { ComposeContainer, ForeignData } from '#plan/volumes/outside-writers.ts';
import { imageNameOf, withBuiltImage } from './built-images.ts';
import { decideExisting, type Existing, type ExistingFacts, refusal, withExisting } from './existing-data.ts';
import { mayRun } from './paths.ts';

/** A container, and the name of the record of its service if the compose files have that. */
type Replaced = ComposeContainer & { record: string | undefined };

/** The containers that a stack is about to replace. */
export interface OldProject {
  node: Node;
  containers: Replaced[];
  /** What the node has reported for the mounts of the containers and of the compose files. */
  data: readonly ForeignData[];
  /** The last takeover of the stack, and the mod_revision of its record. */
  last: { record: Takeover | undefined; modRevision: number };
}

/** The record that requests a takeover, and the mod_revision of the record that it replaces. */
export interface PlannedTakeover {
  record: Omit<Takeover, 'since'>;
  replaces: number;
}

const matchFiles = 'Make the containers match the files first: docker compose up --detach';

/**
 * Returns the containers of the project that the compose files stand for: that of their directory, else that with their
 * name.
 */
export function projectAmong(found: readonly ComposeContainer[], { project, stack }: ExistingFacts): Replaced[] {
  const preferred = found.some((container) => container.is_here)
    ? found.filter((container) => container.is_here)
    : found;
  const names = [...new Set(preferred.map((container) => container.project))];
  const name = names.length === 1 ? names[0] : [stack, project.name].find((candidate) => names.includes(candidate));
  if (name === undefined && names.length > 0)
    throw refusal(
      `Docker Compose has several projects in ${project.directory}: ${names.join(', ')}`,
      'Set COMPOSE_PROJECT_NAME to one of them',
    );
  return found
    .filter((container) => container.project === name)
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map((container) => ({
      ...container,
      record: [...project.services].find(([, service]) => service === container.service)?.[0],
    }));
}

/**
 * Throws `invalid_argument` unless the stack can replace all of these containers. `takeovers`: those of the cluster.
 */
export function checkProject(
  { containers, node }: Pick<OldProject, 'containers' | 'node'>,
  facts: ExistingFacts,
  takeovers: readonly Takeover[],
): void {
  const [first] = containers;
  const id = node.node_id;
  const rival = takeovers.find(
    (takeover) =>
      takeover.stack !== facts.stack &&
      takeover.phase !== 'returned' &&
      takeover.containers.some((oldContainer) => containers.some((own) => own.id === oldContainer.id)),
  );
  if (rival)
    throw refusal(
      `the stack ${rival.stack} has taken over these containers`,
      advise`To undo that: ${commandFor('handBackStack', { stack: rival.stack })}`,
    );
  if (!first?.is_here && !facts.dataOn?.includes(id))
    throw refusal(
      `the project ${first?.project} on ${id} was started in another directory`,
      `If it is the one to replace, add --data-on ${id}`,
    );
  const orphan = containers.find((container) => container.is_running && container.record === undefined);
  if (orphan)
    throw refusal(
      `the container ${orphan.name} runs the service ${orphan.service}, which the compose files do not have`,
      `Add its file with -f, or its profile with --profile. Otherwise stop it: docker stop ${orphan.name}`,
    );
  const unplaceable = facts.desired.find((service) => !mayRun(service, node, facts));
  if (unplaceable)
    throw refusal(
      `${unplaceable.name} may not run on ${id}, which has the containers`,
      advise`Change deploy.placement, or release the data that the service has on another node: ${commandFor('listVolumes')}`,
    );
}

/** Gives the services the data of their containers, and binds them to its node. Throws as `decideExisting`. */
export function decideOldData(
  facts: ExistingFacts,
  { containers, data: found, node: { node_id: node } }: OldProject,
): Existing {
  const names = new Set(containers.map(({ name }) => name));
  const data = found.map(({ is_empty: isEmpty, source, uses, writers }) => {
    const own = uses.filter(({ container }) => names.has(container));
    // What is empty now gets the writes that the containers need after a hand-back.
    return {
      source,
      is_empty: isEmpty && own.length === 0 && !source.startsWith('/'),
      uses: own,
      writers: writers.filter((writer) => !names.has(writer)),
    };
  });
  const homeOf = ({ mode }: Service) => (mode === 'global' ? undefined : node);
  const desired = facts.desired.map((service) => withExisting(service, { volumes: new Map(), node: homeOf(service) }));
  const existing = decideExisting({ ...facts, desired, dataOn: [node], isTakenOver: true }, new Map([[node, data]]));
  for (const service of desired)
    existing.taken.set(service.name, {
      volumes: new Map(),
      ...existing.taken.get(service.name),
      node: homeOf(service),
    });
  return existing;
}

/** Throws `invalid_argument` if a service lacks data to which its container writes. */
export function checkMounts({ containers, data }: OldProject, services: readonly Service[]): void {
  for (const { is_running: isRunning, name, record, written } of containers) {
    const { run } = services.find((service) => service.name === record) ?? {};
    for (const { device, source, target } of run ? written : []) {
      const serviceMount = run?.volumes?.find((volume) => normalizePath(volume.target) === target);
      // The name of a share's volume says nothing: Docker Compose keeps a volume after its options have changed.
      if (device !== undefined && serviceMount?.driver_opts?.device === device) continue;
      const isPath = serviceMount?.source.startsWith('/') === true;
      // A symlink, or a volume that is bound to a directory, gives the same files another name. A node sees that only
      // in a running container.
      const isAlias =
        isPath &&
        (isRunning
          ? data.some((data) => data.source === serviceMount.source && data.writers.includes(name))
          : serviceMount.must_exist);
      if (
        isAlias ||
        (isPath
          ? normalizePath(serviceMount.source) === source
          : serviceMount?.external && serviceMount.source === source)
      )
        continue;
      throw refusal(
        `the container ${name} has ${source} at ${target}, which ${record} would not get`,
        `${matchFiles}. If they do, mount it by this name in the compose file, a volume with external: true`,
      );
    }
  }
}

/**
 * Throws `invalid_argument` if the project was started with other files or variables. `files`: the paths that the
 * deployment has read. Only the names of files count, because the command may run in another directory.
 */
export function checkSources({ containers }: OldProject, services: readonly Service[], files: readonly string[]): void {
  const nameOf = (path: string): string => path.slice(path.lastIndexOf('/') + 1);
  const recreate = 'Otherwise run docker compose up --detach --force-recreate first';
  for (const { files: containerFiles, name, ports, record } of containers.filter((container) => container.is_running)) {
    const file = containerFiles.find((path) => !files.some((file) => nameOf(file) === nameOf(path)));
    if (file !== undefined)
      throw refusal(
        `the container ${name} was created with ${file}, which this deployment does not read`,
        `Name the same files as for Docker Compose, with -f and --env-file. ${recreate}`,
      );
    const published = machinePortsOf(services.find((service) => service.name === record)?.run);
    const port = ports.find((number) => !published.some((port) => port.port === number));
    if (port !== undefined)
      throw refusal(
        `the container ${name} publishes port ${port}, which ${record} would not`,
        `Set the same variables as for Docker Compose. ${recreate}`,
      );
  }
}

/**
 * Returns the service with the default host name of its only container, if that has data: apps such as RabbitMQ keep
 * their data under it. Other containers can call that name. `containers`: those that it replaces; in a later
 * deployment, that whose host name it has had.
 */
export function withOldHostname(service: Service, containers: readonly { id: string }[]): Service {
  const { aliases = [], kind, mode, replicas = 1, run } = service;
  const [only, other] = containers;
  const isNamed = run?.hostname !== undefined || run?.network === 'host' || run?.join?.network;
  if (!run || !only || other || isNamed || kind === 'job' || mode === 'global' || replicas > 1) return service;
  return { ...service, aliases: [...aliases, hostnameOf(only)], run: { ...run, hostname: hostnameOf(only) } };
}

/** Returns the host name that Docker gives a container. */
const hostnameOf = ({ id }: { id: string }): string => id.slice(0, 12);

/** The services of the compose files, and the names of the images that these build. */
export interface FileImages {
  services: readonly Service[];
  built: readonly string[];
}

/**
 * Returns the container with the image of a service. One without a container, such as a hook, gets that of another with
 * its image.
 */
function containerOf({ containers }: OldProject, service: Service, { services }: FileImages): Replaced | undefined {
  const alike = [service, ...services.filter(({ run }) => run?.image === service.run?.image)];
  const own = alike
    .map(({ name }) => containers.filter(({ record }) => record === name))
    .find((candidates) => candidates.length > 0);
  return own?.find((replaced) => replaced.is_running) ?? own?.[0];
}

/**
 * Returns the digest under which a registry may have the image of a service's container; undefined for one that was
 * built or loaded.
 */
export function oldDigestOf(composeProject: OldProject, service: Service, files: FileImages): string | undefined {
  const tag = registryTagOf(service);
  if (tag === undefined || files.built.includes(tag)) return undefined;
  return containerOf(composeProject, service, files)?.digests.find(
    (digest) => repositoryOf(digest) === repositoryOf(tag),
  );
}

/**
 * Returns the service with the image of its container: pinned to `digest`, or else by its id. Throws `invalid_argument`
 * if the compose files name another image.
 */
export function withOldImage(
  composeProject: OldProject,
  service: Service,
  files: FileImages,
  digest: string | undefined,
): Service {
  const container = containerOf(composeProject, service, files);
  const image = service.run?.image ?? '';
  const isBuilt = files.built.includes(image);
  if (!container && isBuilt) throw refusal(`${service.name} is built, and has no container with its image`, matchFiles);
  if (!container) return service;
  if (!isBuilt && fullReference(container.image) !== fullReference(image))
    throw refusal(
      `the container ${container.name} runs ${container.image}, but the compose files name ${image}`,
      matchFiles,
    );
  if (!isTagged(image)) return service;
  return digest === undefined
    ? withBuiltImage(service, new Map([[image, container.image_id]]))
    : withPin(service, digest);
}

/**
 * Returns the service with the image that it has by its id since the takeover, unless the compose files now name
 * another one.
 */
export function withTakenImage(service: Service, stored: Service | undefined, { containers }: Takeover): Service {
  const name = service.run?.image ?? '';
  const id = stored?.run?.image ?? '';
  const isTaken = containers.some((container) => container.image === id);
  return stored && isTaken && name !== id && imageNameOf(stored) === name
    ? withBuiltImage(service, new Map([[name, id]]))
    : service;
}

/** Returns the record that requests the takeover. `services`: as they are about to be written. */
export function planTakeover(
  { containers, last, node }: OldProject,
  { stack, timeoutMs }: { stack: string; timeoutMs: number },
  services: readonly Service[],
): PlannedTakeover {
  const stages = new Map(
    inDependencyOrder(services, (service) => service).flatMap((stage, at) =>
      stage.map(({ name }) => [name, at] as const),
    ),
  );
  const entryOf = ({ id, image_id: image, is_running, name, record, restart }: Replaced): OldContainer => {
    // After `stack delete`, only the last record has the state from before.
    const before = name.endsWith(takenOverSuffix)
      ? last.record?.containers.find((container) => container.id === id)
      : undefined;
    return {
      id,
      name: name.endsWith(takenOverSuffix) ? name.slice(0, -takenOverSuffix.length) : name,
      ...(record !== undefined && { service: record }),
      stage: stages.get(record ?? '') ?? 0,
      is_running: is_running || before?.is_running === true,
      restart: before?.restart ?? restart,
      ...(services.some((service) => service.name === record && service.run?.image === image) && { image }),
      ...(services.some((service) => service.name === record && service.run?.hostname === hostnameOf({ id })) && {
        has_kept_hostname: true,
      }),
    };
  };
  return {
    replaces: last.modRevision,
    record: {
      stack,
      node_id: node.node_id,
      project: containers[0]?.project ?? '',
      containers: containers.map(entryOf),
      services: Object.fromEntries(services.map((service) => [service.name, revisionOf(service) ?? ''])),
      timeout_s: Math.ceil(timeoutMs / 1000),
      phase: 'preparing',
    },
  };
}

/**
 * Lists, as warnings for a hand-back, what has changed since a takeover: other images or settings, data that has moved
 * to another node, and other services that write to the old containers' data. `services`, `volumes`: those of the
 * cluster.
 */
export function changesSince(
  { node_id: node, phase, services: revisions, stack }: Takeover,
  containers: readonly ComposeContainer[],
  { services, volumes }: { services: readonly Service[]; volumes: readonly Volume[] },
): string[] {
  const stackServices = services.filter((service) => service.stack === stack);
  const written = new Set(containers.flatMap((container) => container.written.map(({ source }) => source)));
  const isOfStack = (name: string): boolean =>
    Object.hasOwn(revisions, name) || stackServices.some((service) => service.name === name);
  return [
    ...(phase === 'running' && stackServices.length === 0
      ? ['the stack was deleted, and may have had other images before']
      : []),
    ...stackServices
      .filter((service) => revisionOf(service) !== revisions[service.name])
      .map(({ name }) => `${name} has another image or other settings`),
    ...volumes.flatMap(({ node_id: id, service, sources }) => {
      if (isOfStack(service)) return id === node ? [] : `the current data of ${service} is on ${id}`;
      const shared =
        id === node && services.some(({ name }) => name === service)
          ? sources.filter((source) => written.has(source))
          : [];
      return shared.length === 0 ? [] : `${service} writes to ${shared.join(', ')}`;
    }),
  ];
}
