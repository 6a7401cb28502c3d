// Containers beside those of apps, for people.
// Guarantees: changes only containers with this node's debug label. Each is removed after its use, also by the next agent, and as soon as the
// engine answers. Uses attach, not exec.
import { randomBytes } from 'node:crypto';
import type { Duplex } from 'node:stream';
import type Docker from 'dockerode';
import { dockerClient } from './client.ts';
import { debugContainerBody, debugLabel, debugRunOf, labelNames } from './container-spec.ts';
import { engineError, statusOf } from './errors.ts';
import { type LocalPolicy, refused } from '#agent/policy.ts';
import { containerName } from '#model/unit-names.ts';
import { type DebugRequest, outputStreams, type TerminalSize } from '#api/debug-protocol.ts';
import { FrameSplitter } from '#plan/logs/docker-frames.ts';
import { policyRefusal } from '#plan/access/node-policy.ts';
import type { Clock, ContainerEngine, Log, Timer, Unit } from '#platform/ports.ts';
import type { DebugRun, DebugTarget } from '#agent/debug/sessions.ts';

/** The node, and the engine that runs its apps. */
export interface DebugContainersOptions {
  clusterId: string;
  nodeId: string;
  /** Default: DOCKER_HOST, or Docker's default socket. */
  socketPath?: string;
  /** If the person names none. */
  image: string;
  engine: ContainerEngine;
  policy: LocalPolicy;
  clock: Clock;
  log: Log;
}

const answerMs = 120_000;
const againMs = 10_000;

/** Starts containers in the namespaces of an app's container. A start throws `policy_refused`, `image_missing` or engine_*. */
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
    const { socketPath } = options;
    this.#docker = dockerClient({ socketPath, timeout: answerMs });
    this.#stream = dockerClient({ socketPath });
  }

  async find(service: string, instanceId: string): Promise<DebugTarget | undefined> {
    const units = await this.#options.engine.list();
    const unit = units.find(({ labels, state }) => labels.service === service && labels.instance === instanceId && state === 'running');
    return unit && { start: (request, signal) => this.#start(unit, request, signal) };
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

  async #start({ id: target, labels }: Unit, request: DebugRequest, signal: AbortSignal): Promise<DebugRun> {
    const { clusterId, engine, image: usual, nodeId, policy } = this.#options;
    const { command, image = usual, terminal } = request;
    const app = await this.#docker
      .getContainer(target)
      .inspect()
      .catch((thrown: unknown) => Promise.reject(engineError(thrown, `inspect the container of ${labels.instance}`)));
    const refusal = policyRefusal(policy.rules(), { run: debugRunOf(image, app) });
    if (refusal) throw refused(refusal);
    const { digest } = await engine.images.ensure(image, signal);
    await policy.admitImage(digest);
    const name = `${containerName(clusterId, labels.instance)}-debug-${randomBytes(4).toString('hex')}`;
    const spec = { clusterId, nodeId, image: digest, target, ...(command && { command }), ...(terminal && { term: terminal.type }) };
    this.#used.add(name);
    const remove = (): Promise<void> => {
      this.#used.delete(name);
      return this.clean();
    };
    try {
      const body = debugContainerBody({ ...spec, app });
      const { id } = await this.#docker.createContainer({ _query: { name }, _body: body } as Docker.ContainerCreateOptions);
      return { ...(await this.#attach(id, terminal)), remove };
    } catch (thrown) {
      await remove();
      throw engineError(thrown, `start a container beside ${labels.instance}`);
    }
  }

  /** Starts the container. */
  async #attach(id: string, terminal: TerminalSize | undefined): Promise<Omit<DebugRun, 'remove'>> {
    const [container, attached] = [this.#docker.getContainer(id), this.#stream.getContainer(id)];
    const streams = { stream: true, stdin: true, stdout: true, stderr: true, hijack: true };
    const socket = (await attached.attach(streams)) as Duplex;
    socket.on('error', () => undefined);
    const resize = async ({ columns, rows }: TerminalSize): Promise<void> => {
      await container.resize({ h: rows, w: columns }).catch(() => undefined);
    };
    await container.start();
    if (terminal) await resize(terminal);
    return {
      input: socket,
      output: async (send) => {
        const frames = new FrameSplitter();
        for await (const chunk of socket as AsyncIterable<Buffer>) {
          const parts = terminal ? [{ stream: outputStreams.stdout, bytes: chunk }] : frames.push(chunk);
          for (const { bytes, stream } of parts) await send(stream, bytes);
        }
      },
      resize,
      exitCode: async () => ((await attached.wait()) as { StatusCode: number }).StatusCode,
    };
  }
}
