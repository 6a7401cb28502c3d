// Opens new connections to one endpoint, a few at a time.
// Guarantees: many simultaneous callers open no more connections than both sides can handshake in time; if one fails,
// the waiting callers fail with it at once, and can try another endpoint.

const maxParallel = 16;

interface Waiting {
  begin: () => void;
  fail: (reason: unknown) => void;
}

export class Dials {
  #underWay = 0;
  #waiting: Waiting[] = [];

  /** Runs a dial when fewer than `maxParallel` are under way. If one fails, all waiting callers get its error. */
  async take<T>(run: () => Promise<T>): Promise<T> {
    if (this.#underWay < maxParallel) this.#underWay++;
    // The finished caller passes its slot on.
    else await new Promise<void>((begin, fail) => this.#waiting.push({ begin, fail }));
    try {
      return await run();
    } catch (thrown) {
      for (const { fail } of this.#waiting.splice(0)) fail(thrown);
      throw thrown;
    } finally {
      const next = this.#waiting.shift();
      if (next) next.begin();
      else this.#underWay--;
    }
  }
}
