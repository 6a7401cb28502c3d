// Finds images that the agent may remove, and remembers which ones it has pulled, and for which stacks.
// Guarantees: an image is offered only if the engine and a controller have just answered. Without a state file, no
// image is the agent's own. A problem here never delays a pass or a start.
import { asPhotonError } from '#model/core/errors.ts';
import { stillPulled, unusedImages } from '#plan/images/unused-images.ts';
import type { PulledImage, UnusedImage } from '#plan/core/node/images-view.ts';
import type { DiskSpace, NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { maxImages } from '#api/protocol.ts';
import { asJson } from '#platform/system/state-files.ts';
import { storeOf } from '#agent/core/engines.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import type { AgentConfig } from '#agent/config/config.ts';
import type { Part } from '#agent/core/part.ts';

export interface ImageCleanerOptions {
  interfaces: Pick<AgentInterfaces, 'clock' | 'engineDisk' | 'engines' | 'files' | 'log' | 'signer'>;
  settings: AgentConfig['images'];
  /** The state file. */
  path: string;
  /** Called when there is an image to remove. */
  onFound: () => void;
}

/** A search removes at most one image. */
const everyMs = 5 * 60_000;
/** After the removal of a pushed image: builds can add many in an hour. */
const soonMs = 15_000;
/** An older answer of the engine and the controller may be wrong by now. */
const freshMs = 30_000;

/** Offers the planner one unused image at a time. */
export class ImageCleaner implements Part {
  readonly #options: ImageCleanerOptions;
  #pulled: readonly PulledImage[] = [];
  /** Ids of the images that `noteBuilt` is about to record. */
  readonly #arriving: string[] = [];
  #savedText = '';
  #saving = Promise.resolve();
  #searchAtMs = Number.NEGATIVE_INFINITY;
  #takenId: string | undefined;
  #found: { image: UnusedImage; atMs: number } | undefined;
  /** With the images. */
  #disk: DiskSpace | undefined;

  constructor(options: ImageCleanerOptions) {
    this.#options = options;
  }

  async start(): Promise<void> {
    const { interfaces, path } = this.#options;
    this.#pulled = (await interfaces.files.readAs(path, (text) => pulledIn(asJson(text)))) ?? [];
  }

  knows(id: string): boolean {
    return this.#arriving.includes(id) || this.#pulled.some((image) => image.id === id);
  }

  /** Returns the stack to which a built image is private. */
  ownerOf(id: string): string | undefined {
    return this.#pulled.find((image) => image.id === id)?.stacks?.[0];
  }

  /**
   * Checks whether the services of a stack may run an image without a pull of their own; undefined if the agent does
   * not know the image.
   */
  isOpenTo(stack: string | undefined, id: string): boolean | undefined {
    const known = this.#pulled.find((image) => image.id === id);
    if (!known) return this.#arriving.includes(id) ? false : undefined;
    return known.stacks?.some((candidate) => candidate === stack) ?? true;
  }

  /** Records the image that `store` gives to the engine as private to a stack. It is never open to all in between. */
  async noteBuilt(id: string, stack: string, store: () => Promise<void>): Promise<void> {
    this.#arriving.push(id);
    try {
      await store();
      await this.notePulled(id, id, stack);
    } finally {
      this.#arriving.splice(this.#arriving.indexOf(id), 1);
    }
  }

  /**
   * Records an image after each pull and each push. `stack`: the pull used this stack's login, so the image is private
   * to the stacks that did. Once it was recorded without a stack, it is open to all, and has no `stacks`.
   */
  async notePulled(name: string, id: string, stack?: string): Promise<void> {
    const { names = [], stacks } = this.#pulled.find((image) => image.id === id) ?? { stacks: [] };
    const image: PulledImage = {
      id,
      names: [...new Set([...names, name])],
      usedAtMs: this.#options.interfaces.clock.now(),
      ...(stacks && stack !== undefined && { stacks: [...new Set([...stacks, stack])] }),
    };
    await this.#save([...this.#pulled.filter((other) => other.id !== id), image]);
  }

  /**
   * Starts a search if one is due. Returns the unused image that a recent one has found. Call in each pass.
   */
  view(isTrusted: boolean): Pick<NodeSnapshot, 'unusedImage'> {
    const nowMs = this.#options.interfaces.clock.monotonic();
    if (isTrusted && nowMs >= this.#searchAtMs) {
      this.#searchAtMs = nowMs + everyMs;
      void this.#search();
    }
    const found = this.#found && nowMs - this.#found.atMs < freshMs ? this.#found.image : undefined;
    // It may have been pushed again since the search.
    const isUnused = found && this.#pulled.some(({ id, usedAtMs }) => id === found.id && usedAtMs === found.usedAtMs);
    return isUnused ? { unusedImage: found } : {};
  }

  /** Forgets the found image. Call before a removal: if it fails, the next search decides again. */
  take(): void {
    const { id, isPushed } = this.#found?.image ?? {};
    // The same image again: its removal has failed.
    if (isPushed && id !== this.#takenId) this.#searchAtMs = this.#options.interfaces.clock.monotonic() + soonMs;
    this.#takenId = id;
    this.#found = undefined;
  }

  /** Measures the engine's disk, looks for an image to remove, and reports if there is one. */
  async #search(): Promise<void> {
    const { interfaces, onFound } = this.#options;
    try {
      this.#disk = await interfaces.engineDisk?.();
      const image = await this.#find();
      if (!image) return;
      this.#found = { image, atMs: interfaces.clock.monotonic() };
      onFound();
    } catch (thrown) {
      interfaces.log.warn(
        { err: asPhotonError(thrown) },
        'could not find out which images are unused: the agent removes none',
      );
    }
  }

  /** Returns the next image to remove, if any. It also updates the list of the images that the agent has pulled. */
  async #find(): Promise<UnusedImage | undefined> {
    const { interfaces, settings } = this.#options;
    const { clock, engines, signer } = interfaces;
    const images = storeOf(engines, 'images');
    const before = this.#pulled;
    if (!images || before.length === 0) return undefined;
    const stored = await images.list();
    const nowMs = clock.now();
    // Images that were pulled meanwhile may be missing in the answer.
    const recent = this.#pulled.filter((image) => !before.includes(image));
    const known = stillPulled(before, stored, nowMs).filter(({ id }) => !recent.some((image) => image.id === id));
    await this.#save([...known, ...recent]);
    if (!settings.remove || !signer) return undefined;
    const facts = { pulled: known, stored, disk: this.#disk, settings, nowMs, trustedMs: clock.trustedNow() };
    // A service may name an image by its id, which can't be pulled again.
    const names = unusedImages({ ...facts, needed: new Set() }).flatMap((image) => [image.id, ...image.names]);
    const needed = new Set<string>();
    for (let at = 0; at < names.length; at += maxImages)
      for (const name of await signer.neededImages(names.slice(at, at + maxImages))) needed.add(name);
    return unusedImages({ ...facts, needed })[0];
  }

  /**
   * Saves the pulled images. Without the file, the agent removes fewer after a restart, and every stack may run those
   * that it has.
   */
  async #save(pulled: readonly PulledImage[]): Promise<void> {
    const { files, log } = this.#options.interfaces;
    this.#pulled = pulled;
    const write = async (): Promise<void> => {
      const text = `${JSON.stringify({ pulled: this.#pulled })}\n`;
      if (text === this.#savedText) return;
      await files.write(this.#options.path, text, 0o600);
      this.#savedText = text;
    };
    // One write after another, so that the last one has the latest state.
    this.#saving = this.#saving.then(write).catch((thrown: unknown) => {
      log.warn({ err: asPhotonError(thrown) }, 'could not save which images the agent has pulled');
    });
    await this.#saving;
  }
}

function pulledIn(value: unknown): PulledImage[] | undefined {
  const { pulled } = (value ?? {}) as { pulled?: unknown };
  return Array.isArray(pulled) && pulled.every(isPulledImage) ? pulled : undefined;
}

function isPulledImage(value: unknown): value is PulledImage {
  const { id, names, stacks = [], usedAtMs } = (value ?? {}) as Partial<Record<keyof PulledImage, unknown>>;
  const areTexts = (list: unknown): boolean => Array.isArray(list) && list.every((value) => typeof value === 'string');
  return typeof id === 'string' && areTexts(names) && areTexts(stacks) && typeof usedAtMs === 'number';
}
