// Asks registries for the digests and architectures of new revisions' images, while the controller plans.
// Guarantees: each question is answered, even if its registry is not; a silent registry delays others by a few seconds,
// and only once a minute. A stack gets half of the requests at most. An answer belongs to one revision: another one
// asks again, because the tag may have moved. Without a digest, it asks again after a minute. A refusal stays until the
// registry accepts the login.
import PQueue from 'p-queue';
import { asPhotonError } from '#model/core/errors.ts';
import type { ImageAnswer, ImageQuestion } from '#plan/core/cluster/snapshot.ts';
import { registryHostOf } from '#plan/images/reference.ts';
import type { Clock, ClusterLogin, Registries } from '#platform/ports.ts';
import { openLogin } from '#store/secrets/logins.ts';
import type { Vault } from '#store/secrets/vault.ts';

interface Options {
  clock: Clock;
  registries: Registries;
  vault?: Pick<Vault, 'value'> | undefined;
  onAnswer: () => void;
}

const maxAtOnce = 16;
const maxKept = 4096;
/** After a timeout, a registry is not asked for this long. */
const silenceMs = 60_000;
/** The image may be pushed later, or the login may get more rights. */
const askAgainMs = 60_000;

export class ImageDigests {
  /** By the keys of `ask`. */
  readonly answers = new Map<string, ImageAnswer>();
  readonly #options: Options;
  readonly #questions = new Map<string, { againAtMs?: number }>();
  readonly #queue = new PQueue({ concurrency: maxAtOnce });
  /** A deployer chooses any number of registries that respond slowly. */
  readonly #queuesOfStacks = new Map<string, PQueue>();
  readonly #timedOutRegistries = new Map<string, { problem: string; untilMs: number }>();
  /** By digest. Docker Hub counts each question as a pull, and `update.follow` asks on a schedule. */
  readonly #architectures = new Map<string, string[]>();

  constructor(options: Options) {
    this.#options = options;
  }

  /**
   * Starts a registry lookup for each image that is new or due for a retry, and forgets all that are not listed. The
   * results appear in `answers`.
   */
  ask(images: ReadonlyMap<string, ImageQuestion>): void {
    for (const key of this.#questions.keys()) {
      if (images.has(key)) continue;
      this.#questions.delete(key);
      this.answers.delete(key);
    }
    const { clock } = this.#options;
    for (const [key, asked] of images) {
      const before = this.#questions.get(key);
      if (before && (before.againAtMs ?? Number.POSITIVE_INFINITY) > clock.monotonic()) continue;
      const question: { againAtMs?: number } = {};
      this.#questions.set(key, question);
      this.#enqueue(asked.stack, async () => {
        if (this.#questions.get(key) !== question) return;
        const answer = await this.#answerFor(asked, this.answers.get(key));
        if (this.#questions.get(key) !== question) return;
        if (!('digest' in answer)) question.againAtMs = clock.monotonic() + askAgainMs;
        this.answers.set(key, answer);
        this.#options.onAnswer();
      });
    }
  }

  /**
   * Queues a question to a registry. Each stack may use only half of the queue. Without `stack`, the question is the
   * cluster's own, or uses its login.
   */
  #enqueue(stack: string | undefined, work: () => Promise<void>): void {
    const run = (): Promise<void> => this.#queue.add(work);
    if (stack === undefined) return void run();

    const queue = this.#queuesOfStacks.get(stack) ?? new PQueue({ concurrency: maxAtOnce / 2 });
    this.#queuesOfStacks.set(stack, queue);
    void queue.add(run).then(() => queue.size + queue.pending === 0 && this.#queuesOfStacks.delete(stack));
  }

  /** Returns the architectures of an image; undefined if the registry fails, as the digest is still of use. */
  async #architecturesOf(digest: string, login: ClusterLogin): Promise<string[] | undefined> {
    const known = this.#architectures;
    const found =
      known.get(digest) ?? (await this.#options.registries.architecturesOf(digest, login).catch(() => undefined));
    if (known.size >= maxKept) known.clear();
    if (found) known.set(digest, found);
    return found;
  }

  /**
   * Asks the registry for an image's digest and architectures. Returns a `refusal` if the login is unreadable or
   * denied, and a `problem` if the image is missing. After any other fault, and for a while after a timeout of that
   * registry, it keeps the previous answer: a fault must not release a refused revision.
   */
  async #answerFor({ image, ...loginChoice }: ImageQuestion, previous: ImageAnswer | undefined): Promise<ImageAnswer> {
    const { clock, registries, vault } = this.#options;
    const host = registryHostOf(image);
    for (const [other, { untilMs }] of this.#timedOutRegistries)
      if (untilMs <= clock.monotonic()) this.#timedOutRegistries.delete(other);
    const recentTimeout = this.#timedOutRegistries.get(host);
    if (recentTimeout) return previous ?? { problem: recentTimeout.problem };
    let login: ClusterLogin | undefined;
    try {
      login = await openLogin(vault, loginChoice);
      const digest = await registries.digestOf(image, login);
      const architectures = await this.#architecturesOf(digest, login);
      return { digest, ...(architectures && { architectures }) };
    } catch (thrown) {
      const { code, facts, message: problem, next: advice } = asPhotonError(thrown);
      if (!login) return { refusal: `could not read the login for ${host}: ${problem}`, advice };
      if (facts.registry !== undefined) return { refusal: problem, advice };
      if (code === 'timeout') this.#timedOutRegistries.set(host, { problem, untilMs: clock.monotonic() + silenceMs });
      return code === 'not_found' ? { problem, isAbsent: true } : (previous ?? { problem });
    }
  }
}
