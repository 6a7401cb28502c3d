// Containers beside those of apps, for users, and their connections to containers with `run.attached`.
// Guarantees: changes only containers with this node's debug label. Each is removed after its use, also by the next
// agent, and as soon as the engine answers. Only `exec` and `cp` use Docker's EXEC.
import { randomBytes } from 'node:crypto';
import type { Duplex } from 'node:stream';
import type Docker from 'dockerode';
import { commandLine } from '#model/core/advice.ts';
import { dockerClient, type EngineSocket } from './client.ts';
import {
  type DebugSpec,
  debugContainerBody,
  debugLabel,
  debugRunOf,
  labelNames,
  withoutLimits,
} from './container-spec.ts';
import { engineError, failedTo, statusOf } from '#agent/drivers/docker/api/errors.ts';
import { connectedRun, startCopy, startExec } from './exec.ts';
import type { HeldStarts } from './held-starts.ts';
import type { DockerImages } from './images.ts';
import { copyCommand } from '#agent/apps/debug/copy-command.ts';
import { PhotonError } from '#model/core/errors.ts';
import { type LocalPolicy, refused } from '#agent/core/policy.ts';
import { containerName } from '#model/apps/unit-names.ts';
import type { DebugRequest, TerminalSize } from '#api/debug-protocol.ts';
import { policyRefusal } from '#plan/grants/node-policy.ts';
import type { ContainerEngine, MayUseImage, NodePorts, Timer, Unit } from '#platform/ports.ts';
import type { DebugRun, DebugTarget } from '#agent/core/driver.ts';

/** The node, and the engine that runs its apps. */
export interface DebugContainersOptions
  extends Pick<NodePorts, 'clock' | 'clusterId' | 'log' | 'nodeId'>,
    EngineSocket {
  /** If the user names none. */
  image: string;
  engine: ContainerEngine & { held: HeldStarts; images: Pick<DockerImages, 'localName'> };
  policy: LocalPolicy;
  /** For an image that a user names: the operator of one stack must not get the private image of another. */
  mayUse: MayUseImage;
}

const answerMs = 120_000;
const againMs = 10_000;

/**
 * Starts containers in the namespaces of an app's container. A start throws `policy_refused`, `image_missing` or
 * engine_*.
 */
export class DebugContainers {
  readonly #options: DebugContainersOptions;
  readonly #docker: Docker;
  /** Without a time limit. */
  readonly #stream: Docker;
  /** Names of the containers in use. */
  readonly #used = new Set<string>();
  #again: Timer | undefined;

  constructor(options: DebugContainersOptions) {
    this.#options = options;
    const { isPodman, socketPath } = options;
    this.#docker = dockerClient({ isPodman, socketPath, timeout: answerMs });
    this.#stream = dockerClient({ isPodman, socketPath });
  }

  /**
   * Returns how to open a terminal at an instance: by attaching, if its container waits for a user to start, or else in
   * or beside the running container. Undefined if it is neither.
   */
  async find(service: string, instanceId: string): Promise<DebugTarget | undefined> {
    const { engine } = this.#options;
    const unit = (await engine.list()).find(
      ({ labels }) => labels.service === service && labels.instance === instanceId,
    );
    if (unit && engine.held.has(unit.id))
      return { isHeld: true, start: ({ terminal }) => this.#startHeld(unit, terminal) };
    return unit?.state === 'running' ? { start: (request, signal) => this.#start(unit, request, signal) } : undefined;
  }

  /** Removes containers that are not in use. Repeats that until it succeeds. */
  async clean(): Promise<void> {
    const { clusterId, log, nodeId } = this.#options;
    this.#again?.cancel();
    try {
      const label = [`${labelNames.cluster}=${clusterId}`, `${debugLabel}=${nodeId}`];
      for (const { Id, Names } of await this.#docker.listContainers({ all: true, filters: { label } }))
        if (!Names.some((name) => this.#used.has(name.slice(1)))) await this.#remove(Id);
    } catch (thrown) {
      log.debug({ err: engineError(thrown, 'remove containers of debug') }, 'the agent retries it');
      this.#cleanLater();
    }
  }

  #cleanLater(): void {
    this.#again?.cancel();
    this.#again = this.#options.clock.after(againMs, () => void this.clean());
  }

  async #remove(id: string): Promise<void> {
    try {
      await this.#docker.getContainer(id).remove({ force: true, v: true });
    } catch (thrown) {
      if (statusOf(thrown) !== 404 && statusOf(thrown) !== 409) throw thrown;
      // It may not be gone: the engine lists a new container before other requests find it.
      this.#cleanLater();
    }
  }

  /**
   * Starts a user's shell, `exec` or `cp`. A shell runs in a debug container beside the app, and `exec` in the app's
   * own. `cp` tries the app's container, and falls back to a debug container. Throws `policy_refused` if the app has
   * more host access than the node's policy allows.
   */
  async #start(unit: Unit, request: DebugRequest, signal: AbortSignal): Promise<DebugRun> {
    const { clock, image, policy } = this.#options;
    const { id, labels } = unit;
    const app = await this.#docker
      .getContainer(id)
      .inspect()
      .catch(failedTo(`inspect the container of ${labels.instance}`));
    const { copy, exec } = request;
    if (!copy && !exec) return this.#startBeside(unit, app, request, signal);
    const { exec: mayExec, host_access: ceiling } = policy.rules();
    const refusal = ceiling && policyRefusal({ host_access: ceiling }, { run: debugRunOf(image, app) });
    if (refusal) throw refused(refusal);
    const inside = { container: this.#stream.getContainer(id), instance: labels.instance, clock, signal };
    if (!copy) return startExec(inside, request);
    const run = mayExec === false ? undefined : await startCopy(inside, copy, app.HostConfig);
    if (run) return run;
    // There, /proc/1/root is not the app's root directory.
    if (app.HostConfig.PidMode)
      throw new PhotonError(
        'unsupported',
        'for an app with run.pid or run.join.pid, cp needs EXEC, and sh and tar in its image',
        {
          next: `Open a shell beside the app instead: ${commandLine('debug', { instance: labels.instance })}`,
        },
      );
    return this.#startBeside(unit, app, { command: copyCommand(copy, '/proc/1/root') }, signal);
  }

  /** Starts a debug container beside a running instance, if the node's policy allows its image. */
  async #startBeside(
    { id: target, labels }: Unit,
    app: DebugSpec['app'],
    request: DebugRequest,
    signal: AbortSignal,
  ): Promise<DebugRun> {
    const { clusterId, engine, image: defaultImage, mayUse, nodeId, policy } = this.#options;
    const { command, image = defaultImage, terminal } = request;
    const refusal = policyRefusal(policy.rules(), { run: debugRunOf(image, app) });
    if (refusal) throw refused(refusal);
    const { digest } = await engine.images.ensure(
      image,
      signal,
      undefined,
      image === defaultImage ? undefined : mayUse,
    );
    await policy.admitImage(digest);
    const name = `${containerName(clusterId, labels.instance)}-debug-${randomBytes(4).toString('hex')}`;
    const local = await engine.images.localName(digest);
    const spec = {
      clusterId,
      nodeId,
      image: local,
      target,
      ...(command && { command }),
      ...(terminal && { term: terminal.type }),
    };
    this.#used.add(name);
    const remove = (): Promise<void> => {
      this.#used.delete(name);
      return this.clean();
    };
    try {
      const body = withoutLimits(debugContainerBody({ ...spec, app }), (await engine.info()).missingLimits);
      const { id } = await this.#docker.createContainer({
        _query: { name },
        _body: body,
      } as Docker.ContainerCreateOptions);
      return { ...(await this.#attach(id, terminal, () => this.#docker.getContainer(id).start())), remove };
    } catch (thrown) {
      await remove();
      throw engineError(thrown, `start a container beside ${labels.instance}`);
    }
  }

  /**
   * Attaches to the container of a task that waits for a user, and starts it. The agent's loop stops and removes it
   * later.
   */
  async #startHeld({ id, labels }: Unit, terminal: TerminalSize | undefined): Promise<DebugRun> {
    return this.#attach(id, terminal, this.#options.engine.held.take(id)).catch(
      failedTo(`connect to the container of ${labels.instance}`),
    );
  }

  /** Attaches to a container and then starts it, so that none of its output is lost. */
  async #attach(id: string, terminal: TerminalSize | undefined, start: () => Promise<unknown>): Promise<DebugRun> {
    const attached = this.#stream.getContainer(id);
    const socket = (await attached.attach({
      stream: true,
      stdin: true,
      stdout: true,
      stderr: true,
      hijack: true,
    })) as Duplex;
    const run = connectedRun(socket, this.#docker.getContainer(id), terminal !== undefined);
    await start().catch((thrown: unknown) => {
      socket.destroy();
      throw thrown;
    });
    // Asked at once: the loop removes an ended task, perhaps before a slow reader has all its output.
    const exited = attached.wait() as Promise<{ StatusCode: number }>;
    exited.catch(() => undefined);
    if (terminal) await run.resize(terminal);
    return { ...run, exitCode: async () => (await exited).StatusCode };
  }
}
