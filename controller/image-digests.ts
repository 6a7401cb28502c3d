// Asks registries for the digests of new revisions' images, while the controller plans.
// Guarantees: each question is answered, also if its registry is not; a silent registry delays others by a few seconds, and only once a
// minute. An answer belongs to one revision: another one asks again, because the tag may have moved.
import PQueue from 'p-queue';
import { asPhotonError } from '#model/errors.ts';
import type { ImageAnswer } from '#plan/cluster/state/snapshot.ts';
import { registryHostOf } from '#plan/shared/image.ts';
import type { Clock, Registries } from '#platform/ports.ts';

interface Options {
  clock: Clock;
  registries: Registries;
  onAnswer: () => void;
}

const mostAtOnce = 16;
/** After a timeout, a registry is not asked for this long. */
const silenceMs = 60_000;

export class ImageDigests {
  /** By the keys of `ask`. */
  readonly answers = new Map<string, ImageAnswer>();
  readonly #options: Options;
  readonly #questions = new Map<string, object>();
  readonly #queue = new PQueue({ concurrency: mostAtOnce });
  readonly #silent = new Map<string, { problem: string; untilMs: number }>();

  constructor(options: Options) {
    this.#options = options;
  }

  /** Asks for new images, and forgets all that are not listed. */
  ask(images: ReadonlyMap<string, string>): void {
    for (const key of this.#questions.keys()) {
      if (images.has(key)) continue;
      this.#questions.delete(key);
      this.answers.delete(key);
    }
    for (const [key, image] of images) {
      if (this.#questions.has(key)) continue;
      const question = {};
      this.#questions.set(key, question);
      void this.#queue.add(async () => {
        if (this.#questions.get(key) !== question) return;
        const answer = await this.#answerFor(image);
        if (this.#questions.get(key) !== question) return;
        this.answers.set(key, answer);
        this.#options.onAnswer();
      });
    }
  }

  async #answerFor(image: string): Promise<ImageAnswer> {
    const { clock, registries } = this.#options;
    const host = registryHostOf(image);
    for (const [other, { untilMs }] of this.#silent) if (untilMs <= clock.monotonic()) this.#silent.delete(other);
    const silent = this.#silent.get(host);
    if (silent) return { problem: silent.problem };
    try {
      return { digest: await registries.digestOf(image) };
    } catch (thrown) {
      const { code, message: problem } = asPhotonError(thrown);
      if (code === 'timeout') this.#silent.set(host, { problem, untilMs: clock.monotonic() + silenceMs });
      return { problem };
    }
  }
}
