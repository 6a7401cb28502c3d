// Builds the images of a stack's commit or directory. Each becomes a pushed image of this node that is private to the stack.
// Guarantees: a build continues for five minutes without a caller. The same request joins it, or gets its result while
// the node has the images. Another request of the stack cancels it. Its log has a size limit, and neither a long
// variable nor a control character.
import { createWriteStream } from 'node:fs';
import { chown } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import { plainText } from '#api/agent-protocol.ts';
import type { BuildLogQuery, BuildRequest, BuiltImages } from '#api/build-protocol.ts';
import type { Kills } from '#loop/kills.ts';
import { commandLine } from '#model/core/advice.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Node } from '#model/core/generated.ts';
import { ownField, parseJsonObject } from '#model/core/json.ts';
import { pushProblem } from '#plan/images/pushes.ts';
import { isLoopbackRegistry } from '#plan/images/registry-addresses.ts';
import {
  checkBuild,
  type CheckedBuild,
  isFaultOfBuilder,
  registryWordsOf,
  type StackBuildLimits,
  withCommitArgument,
} from '#plan/images/stack-builds.ts';
import { lacksArchitecture } from '#model/nodes/architecture.ts';
import { buildsService, cloneBuildsService } from '#plan/network/addresses/service-addresses.ts';
import { Redactor } from '#plan/secrets/redactor.ts';
import { isRegistryHost } from '#plan/secrets/registry-logins.ts';
import type { Clock, ClusterLogin, Log, Timer } from '#platform/ports.ts';
import { RegistryClient } from '#registry/client.ts';
import type { RegistryLogin } from '#registry/login-for-image.ts';
import { dockerConfigDirectory, findLogin } from '#registry/logins.ts';
import { portsIn, volumesIn } from '#registry/protocol.ts';
import { builderUid, type BuilderTask, type ImageBuilder } from '#agent/core/driver.ts';
import type { CommitFiles } from '#agent/git/commit-files.ts';
import type { OrderTools } from '#agent/volumes/orders/handler.ts';
import { BuildFiles, type BuildRecord, type BuiltImage } from './build-files.ts';
import type { BuildQueue } from './build-queue.ts';
import type { PushedImages } from './pushed-images.ts';

type BuildSource = Pick<CommitFiles, 'archive' | 'read'>;

export interface StackBuildOptions {
  clock: Clock;
  log: Log;
  kills: Kills;
  directory: string;
  arch: Node['arch'];
  limits: StackBuildLimits;
  /** Undefined if no driver can build. */
  builder: ImageBuilder | undefined;
  queue: BuildQueue;
  pushed: Pick<PushedImages, 'keep' | 'receive'>;
  withCommit: <R>(
    source: Pick<BuildRequest, 'commit' | 'remote'> & { stack: string },
    signal: AbortSignal,
    use: (files: BuildSource) => Promise<R>,
  ) => Promise<R>;
  loginOf: (stack: string, registry: string, signal: AbortSignal) => Promise<RegistryLogin | undefined>;
}

type BuildTools = Pick<OrderTools, 'buildNetwork' | 'holdBuildNetwork'>;

const maxRegistries = 32;
const pollMs = 200;
/** Long enough for another controller to take the lead. */
const abandonedMs = 300_000;
/** In characters: the answer for all images of a commit has a limit. */
const maxVolumesLength = 16_000;
const maxLineLength = 2000;
const lineOverhead = 128;
/** In characters. */
const maxLogBytes = 2 * 1024 ** 2;
/** A shorter value, such as `true`, would hide ordinary words. */
const minHiddenLength = 8;
const confinedNote =
  "the build of a clone reaches only the ports 80 and 443 of the internet, and the builder's builds.clone_destinations";

/**
 * Returns the login that a pull would use; undefined if there is none, or if its registry would send it to a token
 * service without TLS.
 */
export async function findBuildLogin(
  registry: string,
  clusterLogin: ClusterLogin,
  signal: AbortSignal,
): Promise<RegistryLogin | undefined> {
  if (clusterLogin.login && (await new RegistryClient().exposes(registry, clusterLogin.login))) return undefined;
  return (await findLogin(registry, clusterLogin, dockerConfigDirectory(), signal)).login;
}

const keyOf = ({ builds, commit, remote, variables }: BuildRequest): string =>
  sha256Hex(JSON.stringify([remote?.url, commit, builds, variables]));

/** The build of one request, with its log. */
class Job {
  readonly stop = new AbortController();
  readonly #lines: string[] = [];
  /** The number of lines so far, with those that were dropped from the beginning. */
  count = 0;
  isOver = false;
  /** It has failed because of this machine. The caller tries the next builder, whose log then counts. */
  isRefused = false;
  callers = 0;
  readonly ended: Promise<BuiltImages>;
  /** Runs while it has no caller. */
  abandoned: Timer | undefined;
  readonly stack: string;
  readonly request: BuildRequest;
  /** Created at the first line: the jobs of a stack run in turn, but a deployer can send many requests at once. */
  #redactor: Redactor | undefined;
  #size = 0;

  constructor(stack: string, request: BuildRequest, run: (job: Job) => Promise<BuiltImages>) {
    this.stack = stack;
    this.request = request;
    this.ended = run(this).finally(() => {
      this.isOver = true;
      this.abandoned?.cancel();
    });
  }

  /** Returns a text for the log: without the values of long variables and control characters, and shortened. */
  shown(text: string): string {
    this.#redactor ??= new Redactor(
      Object.values(this.request.variables)
        .flatMap((value) => value.split(/\r?\n/))
        .filter((part) => part.length >= minHiddenLength),
    );
    return plainText(this.#redactor.redact(text)).slice(0, maxLineLength);
  }

  readonly print = (text: string): void => {
    const line = this.shown(text);
    this.#lines.push(line);
    this.count++;
    // A line also takes memory if it is empty.
    this.#size += line.length + lineOverhead;
    if (this.#size > maxLogBytes) this.#dropOldest();
  };

  /** Drops many lines at once, because that moves all others. */
  #dropOldest(): void {
    let dropped = 0;
    while (this.#size > maxLogBytes * 0.95) this.#size -= (this.#lines[dropped++]?.length ?? 0) + lineOverhead;
    this.#lines.splice(0, dropped);
  }

  /** Returns the log from the line with the number `first` on. A note replaces lines that were dropped. */
  linesFrom(first: number): string[] {
    const at = first - this.count + this.#lines.length;
    return at < 0 ? ['(lines are missing here: the log is too long)', ...this.#lines] : this.#lines.slice(at);
  }
}

export class StackBuilds {
  readonly #options: StackBuildOptions;
  readonly #files: BuildFiles;
  /** The last job of each stack, until it has ended. */
  readonly #running = new Map<string, Job>();
  #tools: BuildTools | undefined;

  constructor(options: StackBuildOptions) {
    this.#options = options;
    this.#files = new BuildFiles(options.directory, options.limits.diskBytes, options.clock);
  }

  /** Connects the builds to the agent's loop, which creates their bridge. */
  useOrders(tools: BuildTools): void {
    this.#tools = tools;
  }

  /**
   * Builds the images of a commit. Callers with the same request share a build; another request cancels the stack's
   * running one. `callerSignal` fires if the caller no longer waits. Throws `process_failed`, `invalid_argument` or
   * `too_large` if the commit can't be built. Any other error is one of this node.
   */
  build(stack: string, request: BuildRequest, callerSignal?: AbortSignal): Promise<BuiltImages> {
    const runningJob = this.#running.get(stack);
    const canJoin = runningJob && keyOf(runningJob.request) === keyOf(request) && !runningJob.stop.signal.aborted;
    const job = canJoin
      ? runningJob
      : new Job(stack, request, (job) =>
          this.#run(job).finally(() => this.#running.get(stack) === job && this.#running.delete(stack)),
        );
    this.#running.set(stack, job);
    job.callers++;
    job.abandoned?.cancel();
    const leave = (): void => {
      if (--job.callers === 0 && !job.isOver)
        job.abandoned = this.#options.clock.after(abandonedMs, () => job.stop.abort());
    };
    if (callerSignal?.aborted) leave();
    else callerSignal?.addEventListener('abort', leave);
    return job.ended;
  }

  /**
   * Yields the log of the newest build whose commit begins with `commit`; with `follow`, until it ends. With `running`,
   * saved logs do not count; with `failed`, a failed build comes first. Throws `not_found` if there is none, or if the
   * build failed because of this machine.
   */
  async *lines(
    stack: string,
    { commit = '', failed, follow, running }: BuildLogQuery,
    signal: AbortSignal,
  ): AsyncGenerator<string[]> {
    const failure = failed ? await this.#files.read(stack, commit, 'failures') : undefined;
    if (failure) return yield failure.lines;

    const job = this.#running.get(stack);
    const missing = new PhotonError('not_found', `the builder has no build of ${stack}${commit && ` at ${commit}`}`);
    if (!job?.request.commit.startsWith(commit)) {
      const record = running ? undefined : await this.#files.read(stack, commit);
      if (!record) throw missing;
      return yield record.lines;
    }
    for (let next = 0, isLast = false; !isLast;) {
      isLast = follow !== true || job.isOver;
      const lines = job.linesFrom(next);
      next = job.count;
      yield lines;
      if (!isLast) await this.#options.clock.sleep(pollMs, signal);
    }
    if (job.isRefused) throw missing;
  }

  /** Cancels the build of a stack, and removes its cache and its logs. */
  async forget(stack: string): Promise<void> {
    await this.#cancel(stack);
    await this.#files.forget(stack);
  }

  removeIdleCaches(): Promise<void> {
    return this.#files.removeIdleCaches();
  }

  async #cancel(stack: string): Promise<void> {
    const job = this.#running.get(stack);
    job?.stop.abort();
    await job?.ended.catch(() => undefined);
  }

  /**
   * Builds the images of a commit, unless the same build has succeeded and its images exist. It first cancels the
   * stack's previous build, and drops the cache if this commit failed before. Saves the log, unless the failure is this
   * machine's.
   */
  async #run(job: Job): Promise<BuiltImages> {
    const { request, stack } = job;
    const key = keyOf(job.request);
    // This job is not registered yet.
    await this.#cancel(stack);
    await this.#files.claim(stack, request.remote?.url ?? '');
    const lastRecord = await this.#files.read(stack, request.commit);
    if (lastRecord?.key === key && lastRecord.built) {
      const present = await Promise.all(
        Object.values(lastRecord.built).map(({ id }) => this.#options.pushed.keep(id, stack)),
      );
      if (present.every(Boolean)) return lastRecord.built;
    }
    if (lastRecord?.isFailed) await this.#files.removeCache(stack);
    const record: Omit<BuildRecord, 'lines'> = { key };
    try {
      const name = `build ${stack} ${request.commit}`;
      return (record.built = await this.#options.kills.unlessFrozen(name, 'the build', () => this.#buildAll(job)));
    } catch (thrown) {
      const { code, message, next } = job.stop.signal.aborted
        ? new PhotonError('conflict', 'the build was cancelled')
        : asPhotonError(thrown);
      job.print(message);
      record.isFailed = code === 'process_failed';
      job.isRefused = isFaultOfBuilder(code);
      throw new PhotonError(code, job.shown(message), { next });
    } finally {
      if (!job.isRefused) await this.#save(job, { ...record, lines: job.linesFrom(0) });
    }
  }

  /** Saves the record of a build that has ended. An error is only logged. */
  async #save({ request: { commit }, stack, stop }: Job, record: BuildRecord): Promise<void> {
    try {
      await this.#files.write(stack, commit, record, 'records');
      if (!record.built && !stop.signal.aborted) await this.#files.write(stack, commit, record, 'failures');
    } catch (error) {
      this.#options.log.warn({ err: error, stack }, 'could not save the log of a build');
    }
  }

  /** Builds the images of a request one after another, and returns them by name. */
  async #buildAll(job: Job): Promise<BuiltImages> {
    const { builder, limits, queue, withCommit } = this.#options;
    const { request, stack, stop } = job;
    const checked = request.builds.map(checkBuild);
    const builds = request.remote ? checked.map((build) => withCommitArgument(build, request.commit)) : checked;
    const tools = this.#tools;
    if (!builder)
      throw new PhotonError('unsupported', 'could not build: a builder needs Docker, and an agent that runs as root', {
        next: 'Move the role builder to such a node',
      });
    if (!tools) throw new PhotonError('conflict', 'could not build: the agent is starting');
    const built: BuiltImages = {};
    const service = request.is_confined ? cloneBuildsService : buildsService;
    if (request.is_confined) job.print(confinedNote);
    const release = tools.holdBuildNetwork(service);
    try {
      for (const [at, build] of builds.entries()) {
        const { image } = build;
        job.print(`building ${image} from ${request.remote ? `commit ${request.commit}` : 'the directory'}`);
        for (const flag of new Set(build.ignored)) job.print(`ignoring ${flag}: the builder has its own cache`);
        const inDocker =
          (network: string) => async (places: Pick<BuilderTask, 'cache' | 'work'>, signal: AbortSignal) => {
            const inputs = await withCommit({ ...request, stack }, signal, (files) =>
              this.#collect(job, build, files, places.work, signal),
            );
            await builder.build(
              { ...inputs, ...places, stack, build, isFirst: at === 0, network, limits },
              job.print,
              signal,
            );
          };
        const run = (network: string, signal: AbortSignal) =>
          this.#files.use(stack, signal, inDocker(network), (result) => this.#load(stack, image, result));
        built[image] = await queue
          .run({ ...tools, stack, service, signal: stop.signal, show: job.print }, run)
          .catch((thrown: unknown) => {
            const { code, message, next } = asPhotonError(thrown);
            throw new PhotonError(code, `could not build ${image}: ${message}`, { next });
          });
        job.print(`built ${image} as ${built[image].id}`);
      }
      return built;
    } finally {
      release();
    }
  }

  /**
   * Writes the build contexts to `work` as numbered tar files. Returns the Dockerfile, its ignore file, the build
   * secrets, and the logins of the registries that it names.
   */
  async #collect(
    { request, stack }: Job,
    build: CheckedBuild,
    files: BuildSource,
    work: string,
    signal: AbortSignal,
  ): Promise<Pick<BuilderTask, 'dockerfile' | 'dockerignore' | 'logins' | 'secrets'>> {
    const missing = (what: string, next?: string): never => {
      throw new PhotonError('invalid_argument', `${what} is missing`, { next });
    };
    const contextPaths = [build.context, ...build.contexts.map(([, contextPath]) => contextPath)];
    for (const [at, path] of contextPaths.entries()) {
      await pipeline(files.archive(path), createWriteStream(`${work}/${at}.tar`), { signal });
      await chown(`${work}/${at}.tar`, builderUid, builderUid);
    }
    const path = build.dockerfile;
    const found = path === '-' ? Buffer.from(build.inline) : await files.read(path);
    const dockerfile = found ?? (await files.read(path.replace(/\/Dockerfile$/, '/dockerfile'))) ?? missing(path);
    const secrets = [];
    for (const { from, id, name } of build.secrets) {
      const value = from === 'src' ? await files.read(name) : ownField(request.variables, name);
      const next = from === 'env' ? `Set it with: ${commandLine('setStackVariable', { stack, name })}` : undefined;
      secrets.push({
        id,
        value: Buffer.from((value as Buffer | string | undefined) ?? missing(`${name}, for the secret ${id},`, next)),
      });
    }
    // On the loopback of a build, its own steps would get the login.
    const hosts = registryWordsOf(dockerfile.toString(), build).filter(
      (word) => isRegistryHost(word) && !isLoopbackRegistry(word),
    );
    const logins = [];
    for (const host of hosts.slice(0, maxRegistries))
      logins.push((await this.#options.loginOf(stack, host, signal)) ?? []);
    const dockerignore = path === '-' ? undefined : await files.read(`${path}.dockerignore`);
    return { dockerfile, dockerignore, secrets, logins: logins.flat() };
  }

  /** Gives the engine a built image, with the checks of a push. */
  async #load(stack: string, name: string, image: BuiltImage): Promise<BuiltImages[string]> {
    const { config, id, sizes } = image;
    const { arch, pushed } = this.#options;
    const imageArch = String(parseJsonObject(config)?.['architecture']);
    if (lacksArchitecture({ ...(arch && { arch }) }, [imageArch]))
      throw new PhotonError(
        'invalid_argument',
        `the image is for ${imageArch.slice(0, 20)}, and the builder is ${arch}`,
      );
    const tooLarge = pushProblem({ sizes, arriving: [], present: 0, disk: undefined });
    if (tooLarge) throw new PhotonError('too_large', tooLarge.message);
    const volumes = volumesIn(config);
    if (JSON.stringify(volumes).length > maxVolumesLength)
      throw new PhotonError('too_large', 'the image declares too many volumes');
    if (!(await pushed.keep(id, stack)))
      await pushed.receive(`stack ${stack}`, { id, name, sizes, stack }, (load) =>
        load(image.read()[Symbol.asyncIterator]() as AsyncIterator<Buffer>),
      );
    return { id, volumes, ports: portsIn(config) };
  }
}
