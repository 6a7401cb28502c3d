// Finds, pulls, loads and removes images. A local image is used if its caller may; any other is pulled once for all
// with the same login.
// Guarantees: removes nothing that is in use, and only the given names of an image. No error quotes the answer of a
// registry. A login of the cluster is only in memory, until its pull ends.
import { Readable } from 'node:stream';
import type Docker from 'dockerode';
import { commandLine } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { nextStep } from '#model/explain/advice.ts';
import type { AskLogin, Clock, ClusterLogin, ImageStore, MayUseImage, PullProgress } from '#platform/ports.ts';
import { RegistryClient } from '#registry/client.ts';
import { loginAdvice, type RegistryLogin, wantsLogin } from '#registry/login-for-image.ts';
import type { StoredImage } from '#plan/core/node/images-view.ts';
import { isLoopbackRegistry, loopbackPortOf } from '#plan/images/registry-addresses.ts';
import type { PullGuard } from '#agent/network/firewall/pull-guard.ts';
import type { PushStore } from '#agent/core/driver.ts';
import {
  fullReference,
  isImageId,
  isTagged,
  referenceOf,
  registryHostOf,
  repositoryOf,
} from '#plan/images/reference.ts';
import { readProgress } from './pull-progress.ts';
import { labelNames, labelsOf } from './container-spec.ts';
import {
  engineError,
  failedTo,
  pullAdvice,
  pullProblem,
  statusOf,
  messageOf,
} from '#agent/drivers/docker/api/errors.ts';
import { findLogin } from '#registry/logins.ts';
import { imageReference } from '#model/apps/startable.ts';

/** A pull without progress for this long is aborted. */
const silenceMs = 120_000;

/** Untagged images have this in place of a name. */
const nameless = '<none>';

/** How the names begin that agents give to images. */
export const ownRepositories = 'localhost/photoncloud-';

interface Found {
  digest: string;
  /** Its id, if it was pulled now. */
  pulled?: string;
}

type OnProgress = (progress: PullProgress) => void;

interface Pull {
  done: Promise<Found>;
  abort: AbortController;
  waiting: number;
  /** Those of its callers that follow its progress. */
  listeners: Set<OnProgress>;
  /** Its repository, if it uses the login of a stack. */
  privateRepository: string | undefined;
}

/** The servers that the operator has configured for Docker's pulls. */
interface PullHelpers {
  HttpProxy?: string;
  HttpsProxy?: string;
  RegistryConfig?: { Mirrors?: string[] | null } | null;
}

export interface DockerImagesOptions {
  /** For queries. */
  unary: Docker;
  /** For changes, which take longer. */
  work: Docker;
  stream: Docker;
  clock: Clock;
  clusterId: string;
  /** Directory of the Docker configuration with the logins. */
  configDirectory: string;
  guard: PullGuard | undefined;
}

export class DockerImages implements ImageStore, PushStore {
  readonly #options: DockerImagesOptions;
  readonly #registries: RegistryClient;
  /** By image and login. */
  readonly #pulls = new Map<string, Pull>();
  /** The removal that is running, by the full references of its image. */
  #removal: { names: readonly string[]; done: Promise<void> } | undefined;

  constructor(options: DockerImagesOptions) {
    this.#options = options;
    this.#registries = new RegistryClient({ configDirectory: options.configDirectory });
  }

  /**
   * Returns the digest of an image, and pulls it first unless the caller may use the local one. `mayUse` decides that
   * by the image's id; an image that no pull has named is open to all. Callers with the same login share a pull.
   */
  async ensure(
    image: string,
    signal: AbortSignal,
    askLogin?: AskLogin,
    mayUse?: MayUseImage,
    onProgress?: OnProgress,
  ): Promise<Found> {
    if (this.#removal?.names.includes(fullReference(image))) await this.#removal.done.catch(() => undefined);
    const local = await this.#local(image);
    // The engine has an image before its pull has ended, and so before the agent knows whose it is.
    const isBeingPulled = [...this.#pulls.values()].some((pull) => pull.privateRepository === repositoryOf(image));
    if (local && (local.isLoaded || (mayUse?.(local.id) ?? !isBeingPulled))) return { digest: local.digest };
    if (image.startsWith('sha256:')) {
      throw new PhotonError('image_missing', `image ${image} is not on this node, and an image id can't be pulled`, {
        facts: { image },
        next: `If the cluster built it from git, build it again: ${commandLine('resumeStack', { stack: 'STACK' })}. Otherwise send it from a machine whose Docker has it: ${commandLine('pushLocalImage', { image })}`,
      });
    }
    const registry = registryHostOf(image);
    if (isLoopbackRegistry(registry) && loopbackPortOf(registry) === undefined) {
      throw new PhotonError(
        'image_missing',
        `could not pull ${image}: it is not on this node, and ${registry} without a port is no registry`,
        {
          facts: { image },
          next: `Build or load the image on the node; if a compose file builds it, add --build to stack deploy. Or correct its name, for example to the id that this prints: ${commandLine('pushLocalImage', { image })}`,
        },
      );
    }
    const clusterLogin = askLogin ? await untilAborted(askLogin(registry), signal) : {};
    if ((local !== undefined || isBeingPulled) && !isTagged(image))
      await untilAborted(this.#checkAccess(image, clusterLogin), signal);
    const key = JSON.stringify([image, clusterLogin]);
    const sharedPull = this.#pulls.get(key) ?? this.#begin(key, image, clusterLogin);
    sharedPull.waiting++;
    if (onProgress) sharedPull.listeners.add(onProgress);
    try {
      return await untilAborted(sharedPull.done, signal);
    } finally {
      if (onProgress) sharedPull.listeners.delete(onProgress);
      // The pull stops when its last caller has stopped waiting.
      if (--sharedPull.waiting === 0) sharedPull.abort.abort();
    }
  }

  /**
   * Asks the registry for access. Docker does not ask it for a digest that it has pulled before, so such a pull proves
   * nothing.
   */
  async #checkAccess(image: string, clusterLogin: ClusterLogin): Promise<void> {
    await this.#registries.digestOf(image, clusterLogin).catch((thrown: unknown) => {
      const { facts, message, next = 'Check the registry; the agent retries the pull' } = asPhotonError(thrown);
      throw new PhotonError('image_missing', `could not pull ${image}: ${message}`, {
        cause: thrown,
        facts: { ...facts, image },
        next,
      });
    });
  }

  /** Starts a pull that several callers can share, and registers it under `key` until it ends. */
  #begin(key: string, image: string, clusterLogin: ClusterLogin): Pull {
    const abort = new AbortController();
    const listeners = new Set<OnProgress>();
    const report: OnProgress = (progress) => {
      for (const listener of listeners) listener(progress);
    };
    const done = this.#pull(image, clusterLogin, abort, report).finally(() => this.#pulls.delete(key));
    // If all callers have left, no caller handles this error.
    done.catch(() => undefined);
    const pull = {
      done,
      abort,
      waiting: 0,
      listeners,
      privateRepository: clusterLogin.login && clusterLogin.stack ? repositoryOf(image) : undefined,
    };
    this.#pulls.set(key, pull);
    return pull;
  }

  /**
   * Lists the engine's images, each with whether this cluster or another program uses it. A pushed image is listed
   * under the id with which it was pushed.
   */
  async list(): Promise<StoredImage[]> {
    const { clusterId, unary } = this.#options;
    try {
      const images = await unary.listImages({ all: true });
      // Listed last, so that a new container is not missed.
      const containers = await unary.listContainers({ all: true });
      // The agent would forget an image that it has built on, and with it which stacks may run that.
      const built = images.filter(({ RepoTags: tags }) => tags?.some((tag) => tag.startsWith(ownRepositories)));
      const parents = new Set(images.flatMap((image) => (built.includes(image) ? [] : image.ParentId)));
      const used = new Set([
        ...containers.map(({ ImageID: id }) => id),
        ...built.map(({ ParentId: parent }) => parent),
      ]);
      const foreign = new Set(
        containers.filter(({ Labels }) => Labels[labelNames.cluster] !== clusterId).map(({ ImageID: id }) => id),
      );
      return images.map(({ Id: id, RepoDigests: digests, RepoTags: tags, Size: sizeBytes }) => ({
        id,
        // The API returns null in place of an empty list.
        names: [...((tags as string[] | null) ?? []), ...(digests ?? [])].filter((name) => !name.startsWith(nameless)),
        sizeBytes,
        usedBy: foreign.has(id) || parents.has(id) ? 'others' : used.has(id) ? 'cluster' : 'none',
        ...this.#pushedIds(tags).map((own) => ({ id: own, names: [this.#tagOf(own)], isPushed: true as const }))[0],
      }));
    } catch (error) {
      throw engineError(error, 'list the images');
    }
  }

  /** Returns the ids of the instances of a service that were created from a tag which names another image by now. */
  async findOutdated(service: string): Promise<string[]> {
    const { clusterId, unary } = this.#options;
    const label = [`${labelNames.cluster}=${clusterId}`, `${labelNames.service}=${service}`];
    const containers = await unary
      .listContainers({ all: true, filters: { label } })
      .catch(failedTo('list the containers'));

    const outdated: string[] = [];
    for (const { Id: id } of containers) {
      // The list has an id in place of a tag that has moved.
      const container = await unary
        .getContainer(id)
        .inspect()
        .catch((error: unknown) => {
          if (statusOf(error) !== 404) throw engineError(error, `inspect container ${id}`);
        });
      if (!container || !isTagged(container.Config.Image)) continue;
      const current = await this.#inspectAs(container.Config.Image);
      // Some versions of Podman leave out the algorithm.
      const isSame = current?.Id.replace('sha256:', '') === container.Image.replace('sha256:', '');
      if (current && !isSame) outdated.push(labelsOf(container.Config.Labels).instance);
    }
    return outdated;
  }

  /**
   * Returns the tag of a pushed image, its only name. The cluster is part of it, because several may use one engine.
   */
  #tagOf(id: string): string {
    return id.replace('sha256', this.#pushRepository());
  }

  #pushRepository(): string {
    return `${ownRepositories}pushed/${this.#options.clusterId}`;
  }

  #pushedIds(tags: readonly string[] | null | undefined): string[] {
    return (tags ?? []).map((tag) => tag.replace(this.#pushRepository(), 'sha256')).filter(isImageId);
  }

  async listPushed(): Promise<string[]> {
    await this.#removal?.done.catch(() => undefined);
    try {
      const images = await this.#options.unary.listImages({ filters: { reference: [this.#pushRepository()] } });
      return images.flatMap(({ RepoTags: tags }) => this.#pushedIds(tags));
    } catch (error) {
      throw engineError(error, 'list the images');
    }
  }

  async adopt(id: string, name = id): Promise<void> {
    const { name: repo, tag } = referenceOf(this.#tagOf(id));
    await this.#options.work
      .getImage(name)
      .tag({ repo, tag })
      .catch(failedTo(`tag image ${id}`));
  }

  async sizeOf(image: string): Promise<number> {
    return (await this.#inspect(image))?.Size ?? 0;
  }

  async save(image: string): Promise<Readable> {
    const saving = this.#options.stream.getImage(await this.localName(image)).get();
    return (await saving.catch(failedTo(`save image ${image}`))) as Readable;
  }

  /** Loads an image from an archive into the engine. */
  async load(id: string, archive: (tag: string) => AsyncIterable<Buffer>): Promise<void> {
    const body = Readable.from(archive(this.#tagOf(id)), { objectMode: false });
    let failure: string | undefined;
    try {
      failure = await readProgress(await this.#options.stream.loadImage(body, { quiet: true }), () => undefined);
    } catch (error) {
      throw body.errored ?? engineError(error, 'load the image');
    } finally {
      body.destroy();
    }
    if (failure !== undefined) throw new PhotonError('engine_failed', `Docker could not load the image: ${failure}`);
  }

  /**
   * Returns the name by which the engine knows an image. If it keeps images in containerd, it gives a pushed one
   * another id.
   */
  async localName(image: string): Promise<string> {
    return isImageId(image) && (await this.#inspectAs(this.#tagOf(image))) ? this.#tagOf(image) : image;
  }

  async remove(names: readonly string[]): Promise<void> {
    const removal = { names: names.map(fullReference), done: this.#remove(names) };
    this.#removal = removal;
    await removal.done.finally(() => (this.#removal = undefined));
  }

  async #remove(names: readonly string[]): Promise<void> {
    for (const name of names) {
      try {
        await this.#options.work.getImage(name).remove({ force: false, noprune: true });
      } catch (error) {
        // With the last tag of a repository, its digests are removed too.
        if (statusOf(error) !== 404) throw engineError(error, `remove image ${name}`);
      }
    }
  }

  /** Returns the defaults of containers of a local image; empty if it is gone. */
  async configOf(image: string): Promise<Partial<Docker.ImageInspectInfo['Config']>> {
    return (await this.#inspect(image))?.Config ?? {};
  }

  /**
   * Finds an image in the engine, and returns its digest and id. `isLoaded`: the name is a tag that no pull has set.
   * Returns undefined if it is missing, or found only by a name that a deployer could have guessed.
   */
  async #local(image: string): Promise<{ digest: string; id: string; isLoaded?: boolean } | undefined> {
    const found = await this.#inspect(image);
    if (!found) return undefined;
    const { digest, name } = referenceOf(image);
    const tags = found.RepoTags ?? [];
    const pushed = this.#pushedIds(found.RepoTags);
    if (pushed.includes(image)) return { digest: image, id: image };
    // Any deployer can guess the name of a build's result, and the agent does not know yet whose it is.
    if (pushed.length === 0 && tags.some((tag) => tag.startsWith(`${ownRepositories}building/`))) return undefined;
    const hasTag = tags.some((tag) => !tag.startsWith(ownRepositories) && fullReference(tag) === fullReference(image));
    // The engine also finds an image by the first digits of its id, which any deployer can guess.
    if (/^(sha256:)?[0-9a-f]+$/.test(image) && !isImageId(image) && !hasTag) return undefined;
    // With containerd's image store, images that no registry has get such digests too.
    const digests = (found.RepoDigests ?? []).filter(
      (candidate) => digest !== undefined || !candidate.startsWith('localhost/'),
    );
    // One image may have several digests: one for each manifest that contains it.
    const ownRepositoryDigest =
      digests.find((candidate) => candidate === `${name}@${digest}`) ??
      digests.find((digest) => digest.startsWith(`${name}@`));
    const isLoaded = hasTag && !digests.some((digest) => repositoryOf(digest) === repositoryOf(image));
    return { digest: ownRepositoryDigest ?? digests[0] ?? found.Id, id: pushed[0] ?? found.Id, isLoaded };
  }

  async #inspect(image: string): Promise<Docker.ImageInspectInfo | undefined> {
    // The name becomes a part of a URL, and a deployer can write any text to the store.
    if (!imageReference.test(image))
      throw new PhotonError('image_missing', `${JSON.stringify(image)} is not the name of an image`, {
        next: 'Correct the name of the image',
      });
    return this.#inspectAs(await this.localName(image));
  }

  async #inspectAs(image: string): Promise<Docker.ImageInspectInfo | undefined> {
    try {
      return await this.#options.unary.getImage(image).inspect();
    } catch (error) {
      if (statusOf(error) === 404) return undefined;
      throw engineError(error, `look for image ${image}`);
    }
  }

  /** Pulls an image with the login that fits its registry. Adds advice on logins to an error of the registry. */
  async #pull(image: string, ofCluster: ClusterLogin, abort: AbortController, report: OnProgress): Promise<Found> {
    const { configDirectory } = this.#options;
    const registry = registryHostOf(image);
    if (ofCluster.login && (await this.#registries.exposes(registry, ofCluster.login)))
      throw new PhotonError(
        'image_missing',
        `could not pull ${image}: its registry would send the login to a token service without TLS`,
        {
          facts: { image },
          next: 'Give the token service an https address in the configuration of the registry; the agent retries the pull',
        },
      );
    const found = await findLogin(registry, ofCluster, configDirectory, abort.signal);
    try {
      return await this.#guarded(image, () => this.#pullWith(found.login, image, abort, report));
    } catch (error) {
      if (!(error instanceof PhotonError) || error.facts.registry === undefined) throw error;
      throw new PhotonError('image_missing', error.message, {
        cause: error,
        facts: error.facts,
        next: loginAdvice(registry, ofCluster, found, configDirectory),
      });
    }
  }

  /**
   * Runs a pull under the firewall's pull guard, if there is one, which allows the registry and Docker's proxies and
   * mirrors.
   */
  async #guarded(image: string, pull: () => Promise<Found>): Promise<Found> {
    const { guard, unary } = this.#options;
    if (!guard) return pull();
    const info = (await unary
      .info()
      .catch((error: unknown) => Promise.reject(engineError(error, `pull ${image}`)))) as PullHelpers;
    const helpers = [info.HttpProxy, info.HttpsProxy, ...(info.RegistryConfig?.Mirrors ?? [])].flatMap(
      (url) => url || [],
    );
    return guard.during(registryHostOf(image), helpers, pull);
  }

  /** Pulls an image with this login, and reports the progress. Fails if the engine stays silent for `silenceMs`. */
  async #pullWith(
    login: RegistryLogin | undefined,
    image: string,
    abort: AbortController,
    report: OnProgress,
  ): Promise<Found> {
    const { clock, stream } = this.#options;
    let silent = false;
    const watch = (): { cancel(): void } =>
      clock.after(silenceMs, () => {
        silent = true;
        abort.abort();
      });
    let timer = watch();
    let failure: string | undefined;
    try {
      const { digest, name, tag } = referenceOf(image);
      const options = { fromImage: name, tag: digest ?? tag, abortSignal: abort.signal };
      const progress = (await stream.createImage(login, options)) as NodeJS.ReadableStream & { destroy(): void };
      abort.signal.addEventListener('abort', () => progress.destroy(), { once: true });
      failure = await readProgress(progress, (downloaded) => {
        timer.cancel();
        timer = watch();
        if (downloaded.total_bytes > 0) report(downloaded);
      });
    } catch (error) {
      if (silent)
        throw new PhotonError('engine_failed', `could not pull ${image}: no progress for ${silenceMs / 1000} s`, {
          cause: error,
        });
      if (abort.signal.aborted) throw new PhotonError('aborted', `pulling ${image} was stopped`, { cause: error });
      throw pullError(error, image);
    } finally {
      timer.cancel();
    }
    // A broken stream looks like a complete one: only an inspection proves that the image is here.
    const pulled = failure === undefined ? await this.#local(image) : undefined;
    if (pulled) return { digest: pulled.digest, pulled: pulled.id };
    throw failedPullError(image, failure ?? 'the pull ended early');
  }
}

function failedPullError(image: string, engineMessage: string): PhotonError {
  if (/no space left|disk quota/i.test(engineMessage)) {
    return new PhotonError('disk_full', `could not pull ${image}: ${pullProblem(engineMessage)}`, {
      next: nextStep('disk_full'),
    });
  }
  return new PhotonError('image_missing', `could not pull ${image}: ${pullProblem(engineMessage)}`, {
    facts: { image, ...(wantsLogin(engineMessage) && { registry: registryHostOf(image) }) },
    next: pullAdvice(engineMessage, registryHostOf(image)),
  });
}

/**
 * Converts the error of a pull. The engine reports an unreachable registry with status 500; for the caller the image is
 * missing.
 */
function pullError(thrown: unknown, image: string): PhotonError {
  const error = engineError(thrown, `pull ${image}`);
  return statusOf(thrown) === undefined || error.code === 'engine_unreachable'
    ? error
    : failedPullError(image, messageOf(thrown));
}

/** Waits for `work`, but rejects once the signal aborts. The work itself continues. */
function untilAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const stop = (): void =>
      reject(new PhotonError('aborted', 'stopped while waiting for an image', { cause: signal.reason }));
    if (signal.aborted) {
      stop();
      return;
    }
    signal.addEventListener('abort', stop, { once: true });
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', stop));
  });
}
