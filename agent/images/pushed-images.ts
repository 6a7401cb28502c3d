// The images that users or other nodes have sent to this node, and those that it has built.
// Guarantees: each push is in the audit log before its first byte is read. The engine is the only record of them, so an
// image that another program removes is no longer reported. The cleaner knows each of them, and when it was last
// pushed.
// An image that a stack has built stays private to it, unless a user sends all of its content.
import type { PushRequest } from '#api/image-protocol.ts';
import type { PushReport } from '#api/protocol.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { sameJson } from '#model/core/json.ts';
import { maxPushedImages, pushProblem, sumOf } from '#plan/images/pushes.ts';
import type { DiskSpace } from '#plan/core/node/snapshot.ts';
import type { Clock, Log } from '#platform/ports.ts';
import type { PushStore } from '#agent/core/driver.ts';
import type { Part } from '#agent/core/part.ts';
import { archiveOf } from './archive.ts';
import type { ImageCleaner } from './image-cleaner.ts';

export interface PushedImagesOptions {
  clock: Clock;
  log: Log;
  /** Undefined if no enabled driver has images. */
  store: Pick<PushStore, 'adopt' | 'listPushed' | 'load'> | undefined;
  disk: () => Promise<DiskSpace | undefined>;
  /** Writes to the audit log, or throws. */
  report: (report: PushReport) => Promise<void>;
}

interface Follower {
  cleaner: Pick<ImageCleaner, 'isOpenTo' | 'knows' | 'noteBuilt' | 'notePulled' | 'ownerOf'>;
  onChange: () => void;
}

const listEveryMs = 20_000;

export class PushedImages {
  readonly #options: PushedImagesOptions;
  readonly #arriving = new Set<PushRequest>();
  /** Set once the cleaner has loaded its state. */
  #follower: Follower | undefined;
  #ids: readonly string[] | undefined;
  #listings = 0;

  constructor(options: PushedImagesOptions) {
    this.#options = options;
  }

  /** Returns the ids of the pushed images; undefined until the engine has answered. */
  ids(): readonly string[] | undefined {
    return this.#ids;
  }

  /** Returns the part of the agent that keeps `ids` current. It must start after the cleaner. */
  part(follower: Follower): Part {
    const { clock, log } = this.#options;
    let listedAtMs = Number.NEGATIVE_INFINITY;
    return {
      start: () => void (this.#follower = follower),
      follow: () => {
        if (clock.monotonic() - listedAtMs < listEveryMs) return;
        listedAtMs = clock.monotonic();
        this.#list().catch((thrown: unknown) =>
          log.debug({ err: asPhotonError(thrown) }, 'could not list the pushed images'),
        );
      },
    };
  }

  /**
   * Checks whether a user may run an image, pushed or pulled, without a pull; undefined if the agent does not know
   * it.
   */
  isOpenToAll(id: string): boolean | undefined {
    return this.#follower ? this.#follower.cleaner.isOpenTo(undefined, id) : false;
  }

  /** Returns the stack to which an image is private. Throws `conflict` until the cleaner has loaded its state. */
  ownerOf(id: string): string | undefined {
    if (!this.#follower) throw new PhotonError('conflict', 'its agent is starting');
    return this.#follower.cleaner.ownerOf(id);
  }

  /**
   * Checks whether the node has this pushed image, and `stack` may run it; without `stack`, whether all may. If so, it
   * counts as just pushed, which delays its removal: a service is about to name it.
   */
  async keep(id: string, stack?: string): Promise<boolean> {
    // Throws until the cleaner has loaded its state, because only the cleaner knows whose image it is.
    if (stack !== undefined) this.ownerOf(id);
    if (!(await this.#list()).includes(id) || this.#follower?.cleaner.isOpenTo(stack, id) === false) return false;
    await this.#follower?.cleaner.notePulled(id, id, stack);
    return true;
  }

  /**
   * Makes an image of the engine a pushed one, and reports it at once. `stack`: it has built the image. Throws
   * engine_*.
   */
  adopt(id: string, name?: string, stack?: string): Promise<void> {
    return this.#add(id, stack, async () => this.#options.store?.adopt(id, name));
  }

  /**
   * Receives an image from a user and loads it into the engine. Throws as `pushProblem` if the node has no room for it.
   * Otherwise it writes the audit log, and calls `open`, which passes the sender's bytes to `load`. That throws as
   * `archiveOf`, and engine_*.
   */
  async receive(
    user: string,
    request: PushRequest,
    open: (load: (sent: AsyncIterator<Buffer>) => Promise<void>) => Promise<void>,
  ): Promise<void> {
    const { disk, log, report, store } = this.#options;
    const { id, name, sizes, stack } = request;
    if (!store) throw new PhotonError('policy_refused', 'this node runs no containers');
    const present = await this.#list();
    const space = await disk();
    const owners = [
      ...present.map((image) => this.#follower?.cleaner.ownerOf(image)),
      ...[...this.#arriving].map((request) => request.stack),
    ];
    const stackImageCount = stack === undefined ? undefined : owners.filter((owner) => owner === stack).length;
    const facts = { sizes, present: present.length, ofStack: stackImageCount, disk: space };
    const problem = pushProblem({ ...facts, arriving: [...this.#arriving].map((request) => sumOf(request.sizes)) });
    if (problem) throw problem;
    this.#arriving.add(request);
    try {
      await report({ user, image: id, name });
      await open(async (sent) => {
        try {
          await this.#add(id, stack, () => store.load(id, (tag) => archiveOf(request, tag, sent)));
          if (!(await this.#list()).includes(id))
            throw new PhotonError('engine_failed', 'the engine has not kept the image');
          log.info({ user, image: id, name }, 'loaded a pushed image');
        } catch (thrown) {
          log.warn({ err: asPhotonError(thrown), user, image: id }, 'could not load a pushed image');
          throw thrown;
        }
      });
    } finally {
      this.#arriving.delete(request);
    }
  }

  async #add(id: string, stack: string | undefined, store: () => Promise<void>): Promise<void> {
    const cleaner = this.#follower?.cleaner;
    if (cleaner && stack !== undefined) await cleaner.noteBuilt(id, stack, store);
    else await store().then(() => cleaner?.notePulled(id, id));
    await this.#list();
  }

  /** Lists the ids of the pushed images, and updates the node's report and the cleaner with them. */
  async #list(): Promise<string[]> {
    const listing = ++this.#listings;
    const ids = (await this.#options.store?.listPushed()) ?? [];
    const { cleaner, onChange } = this.#follower ?? {};
    const reported = ids.toSorted().slice(0, maxPushedImages);
    // The answer to a later question may have come first.
    if (listing === this.#listings && !sameJson(reported, this.#ids)) {
      this.#ids = reported;
      onChange?.();
    }
    for (const id of ids) if (cleaner?.knows(id) === false) await cleaner.notePulled(id, id);
    return ids;
  }
}
