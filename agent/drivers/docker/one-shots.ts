// Containers that run once: dumps, loads and hooks of an order, builds, trials, and commands beside an app.
// Guarantees: except with `runAs`, each passes the checks of an app's container. Docker keeps none of its output. It is
// removed with its unnamed volumes.
import type { Duplex } from 'node:stream';
import type Docker from 'dockerode';
import type { OneShots, OneShotStreams } from '#agent/core/driver.ts';
import { outputStreams } from '#api/debug-protocol.ts';
import { networkFiles } from '#model/apps/joins.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { BesideResult } from '#plan/core/unit.ts';
import type { RunningTrial, UnitSpec } from '#platform/ports.ts';
import { imageVolumesOf, labelNames, orderOf } from './container-spec.ts';
import { engineError, failedTo, statusOf } from '#agent/drivers/docker/api/errors.ts';
import { connectedRun } from './exec.ts';
import { type DockerImages, ownRepositories } from './images.ts';

export interface OneShotOptions {
  clusterId: string;
  nodeId: string;
  docker: Docker;
  /** Without a time limit. */
  stream: Docker;
  images: DockerImages;
  create: (spec: UnitSpec) => Promise<string>;
  start: (id: string, found: Docker.ContainerInspectInfo) => Promise<void>;
}

type Starter = Pick<OneShotOptions, 'create' | 'start'>;

const keptErrorBytes = 8192;

/** Lists the paths that a container has changed, without those that the engine has created for it. */
async function changedIn(container: Docker.Container): Promise<string[]> {
  const { Config: config, Mounts: mounts } = await container.inspect();
  const changes = ((await container.changes()) as { Path: string }[] | null) ?? [];
  const own = [config.WorkingDir || '/', ...networkFiles, ...mounts.map(({ Destination: target }) => target)].map(
    normalizePath,
  );
  return changes.map(({ Path: path }) => path).filter((path) => !own.some((source) => isWithin(source, path)));
}

export class DockerOneShots implements OneShots {
  readonly #options: OneShotOptions;
  #starting = 0;
  /** The `order` of each container of `runBeside`, `runTrial`, `build` and `runAs`. */
  readonly #activeWithoutOrder = new Set<string | undefined>();

  constructor(options: OneShotOptions) {
    this.#options = options;
  }

  /** Checks whether a container still needs its `run.files`, although no app has them. */
  get isStarting(): boolean {
    return this.#starting > 0;
  }

  async describe(app: UnitSpec): ReturnType<OneShots['describe']> {
    const config = await this.#options.images.configOf(app.image ?? '');
    const entrypoint = (app.command ?? [config.Entrypoint ?? []].flat()).filter((word) => word !== '');
    const imageArgs = app.command?.join() ? [] : (config.Cmd ?? []);
    return {
      volumes: [...app.volumes, ...imageVolumesOf(app, config)],
      command: [...entrypoint, ...(app.args?.length ? app.args : imageArgs)],
    };
  }

  /**
   * Runs a container beside an app to its end. Returns its exit code, its last output, and the paths that it changed.
   */
  async runBeside(spec: UnitSpec, signal: AbortSignal): Promise<BesideResult> {
    let printed = Buffer.alloc(0);
    let changed: string[] = [];
    const output = (bytes: Buffer): Promise<void> => {
      printed = Buffer.concat([printed, bytes]).subarray(-keptErrorBytes);
      return Promise.resolve();
    };
    this.#activeWithoutOrder.add(spec.order);
    try {
      const { code, errors } = await this.run(spec, { output }, signal, async (container) => {
        changed = await changedIn(container);
      });
      return { exitCode: code, output: errors.trim() || printed.toString(), changed };
    } finally {
      this.#activeWithoutOrder.delete(spec.order);
    }
  }

  /** Runs a container for as long as `observe` examines it, and then removes it. */
  async runTrial(spec: UnitSpec, observe: (trial: RunningTrial) => Promise<void>): Promise<void> {
    const remove = (): Promise<void> => this.#remove((order) => order === spec.order);
    const exited = new AbortController();
    let socket: Duplex | undefined;
    await remove();
    this.#activeWithoutOrder.add(spec.order);
    try {
      const started = await this.#start(spec, this.#options);
      ({ socket } = started);
      let printed = Buffer.alloc(0);
      const end = (): void => exited.abort();
      connectedRun(socket, started.container, false)
        .output((_stream, bytes) => {
          printed = Buffer.concat([printed, bytes]).subarray(-keptErrorBytes);
          return Promise.resolve();
        })
        .then(end, end);
      const { Pid: pid } = (await started.container.inspect()).State;
      await observe({ pid, exited: exited.signal, output: () => printed.toString() });
    } catch (thrown) {
      throw engineError(thrown, `run a trial of ${spec.labels.service}`);
    } finally {
      socket?.destroy();
      this.#activeWithoutOrder.delete(spec.order);
      await remove();
    }
  }

  /** Runs a container and commits it as a temporary image, which exists while `use` runs. */
  async build(
    spec: UnitSpec,
    streams: OneShotStreams,
    signal: AbortSignal,
    use: (name: string) => Promise<void>,
  ): ReturnType<OneShots['run']> {
    const { clusterId, images } = this.#options;
    const repo = `${ownRepositories}building/${clusterId}`;
    const tag = spec.labels.instance;
    const name = `${repo}:${tag}`;
    this.#activeWithoutOrder.add(spec.order);
    try {
      await images.remove([name]);
      return await this.run(spec, streams, signal, async (container) => {
        const [{ Config: own }, base] = await Promise.all([container.inspect(), images.configOf(spec.image ?? '')]);
        // The engine takes each setting that is absent here from the container, and adds its labels.
        const labels = { ...Object.fromEntries(Object.keys(own.Labels).map((label) => [label, ''])), ...base.Labels };
        const settings = { ...base, Entrypoint: base.Entrypoint ?? [], Labels: labels };
        const request = { _query: { container: container.id, repo, tag }, _body: settings, abortSignal: signal };
        await container.commit(request).catch(failedTo(`create the image of ${spec.labels.service}`));
        await use(name);
      });
    } finally {
      this.#activeWithoutOrder.delete(spec.order);
      await images.remove([name]);
    }
  }

  /** Runs a container of the agent's own programs, as `run` does, but without the checks for an app. */
  async runAs(
    spec: UnitSpec,
    body: Docker.ContainerCreateOptions,
    streams: OneShotStreams,
    signal: AbortSignal,
  ): ReturnType<OneShots['run']> {
    const { docker } = this.#options;
    this.#activeWithoutOrder.add(spec.order);
    try {
      return await this.run(spec, streams, signal, undefined, {
        create: async () =>
          (await docker.createContainer({ _query: {}, _body: body } as Docker.ContainerCreateOptions)).id,
        start: async (id) => void (await docker.getContainer(id).start()),
      });
    } finally {
      this.#activeWithoutOrder.delete(spec.order);
    }
  }

  /**
   * Runs a container to its end with these streams, and removes it. If its exit code is 0, calls `onSuccess` before the
   * removal.
   */
  async run(
    spec: UnitSpec,
    { input, output }: OneShotStreams,
    signal: AbortSignal,
    onSuccess?: (container: Docker.Container) => Promise<void>,
    starter: Starter = this.#options,
  ): ReturnType<OneShots['run']> {
    const remove = (): Promise<void> => this.#remove((order) => order === spec.order);
    let socket: Duplex | undefined;
    const end = (): void => void socket?.destroy();
    await remove();
    try {
      const started = await this.#start(spec, starter);
      ({ socket } = started);
      signal.addEventListener('abort', end);
      signal.throwIfAborted();
      if (input) input.once('error', end).pipe(socket);
      else socket.end();
      let errors = Buffer.alloc(0);
      await connectedRun(socket, started.container, false).output(async (stream, bytes) => {
        if (stream === outputStreams.stdout && output) await output(bytes);
        if (stream === outputStreams.stderr) errors = Buffer.concat([errors, bytes]).subarray(-keptErrorBytes);
      });
      const { StatusCode: code } = (await started.container.wait({ abortSignal: signal })) as { StatusCode: number };
      if (code === 0) await onSuccess?.(started.container);
      return { code, errors: errors.toString() };
    } catch (thrown) {
      if (signal.aborted) throw new PhotonError('aborted', 'interrupted');
      throw engineError(thrown, `run a container of ${spec.labels.service}`);
    } finally {
      signal.removeEventListener('abort', end);
      end();
      input?.destroy();
      await remove();
    }
  }

  /** Creates a container, attaches to its streams, and starts it. */
  async #start(spec: UnitSpec, { create, start }: Starter): Promise<{ container: Docker.Container; socket: Duplex }> {
    const { stream } = this.#options;
    this.#starting++;
    try {
      const container = stream.getContainer(await create(spec));
      const socket = (await container.attach({
        stream: true,
        stdin: true,
        stdout: true,
        stderr: true,
        hijack: true,
      })) as Duplex;
      socket.on('error', () => undefined);
      await start(container.id, await container.inspect());
      return { container, socket };
    } finally {
      this.#starting--;
    }
  }

  /** Removes the containers of the selected orders, except running trials, builds and commands beside apps. */
  remove(isSelected: (orderId: string) => boolean): Promise<void> {
    // Those belong to no real order, so a search for the containers of ended orders would select them.
    return this.#remove((order) => !this.#activeWithoutOrder.has(order) && isSelected(order));
  }

  /** Removes this node's containers of the selected orders. */
  async #remove(isSelected: (orderId: string) => boolean): Promise<void> {
    const { clusterId, docker, nodeId } = this.#options;
    try {
      for (const { Id, Labels } of await docker.listContainers({
        all: true,
        filters: { label: [`${labelNames.cluster}=${clusterId}`] },
      })) {
        const [node, order = ''] = orderOf(Labels)?.split('/') ?? [];
        if (node === nodeId && isSelected(order)) await docker.getContainer(Id).remove({ force: true, v: true });
      }
    } catch (error) {
      if (statusOf(error) !== 404) throw engineError(error, 'remove the container of an order');
    }
  }
}
