// Counts refused callers for the audit log, so that a flood becomes a few records, and no record waits for long.
// Guarantees: limited memory; counts are kept and retried if the store fails; continuous refusals do not push other
// acts out of the audit log chain, whose length is limited.
// Callers must: call `flush` at the end.
import { contain } from '#platform/exceptions.ts';
import { FailureLimit } from '#platform/net/rate-limit.ts';
import type { Clock, Log, Timer } from '#platform/ports.ts';
import type { AuditChain } from '#store/audit/chain.ts';

export interface Refused {
  actor: string;
  action: string;
  subject: string;
  reason: string;
  count?: number;
}

const waitMs = 5000;
/** Long-term interval between records; up to `maxBurst` of them may follow each other without it. */
const everyMs = 30 * 60_000;
const maxBurst = 20;
const maxKinds = 50;
/** Of one actor, in `noteRequest`. */
const maxKindsOfActor = 20;
/** Of one actor, in `noteAtOnce`; then one every half hour. */
const maxAtOnce = 5;
/** Of all actors together, in `noteAtOnce`. */
const allAtOnce = { burst: 200, refillMs: 5 * 60_000 };

export class Refusals {
  readonly #audit: AuditChain;
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #counted = new Map<string, Required<Refused>>();
  readonly #atOnce: FailureLimit;
  readonly #allAtOnce: FailureLimit;
  #timer: Timer | undefined;
  /** When the records written so far would end if they were written every half hour; monotonic. */
  #budgetUsedUntilMs = 0;

  constructor({ audit, clock, log }: { audit: AuditChain; clock: Clock; log: Log }) {
    this.#audit = audit;
    this.#clock = clock;
    this.#log = log;
    this.#atOnce = new FailureLimit({ clock, burst: maxAtOnce, refillMs: everyMs, maxAddresses: 4096 });
    this.#allAtOnce = new FailureLimit({ clock, ...allAtOnce, maxAddresses: 1 });
  }

  /**
   * Records a refusal. It writes the first ones of an actor at once, unless many actors have used up the common budget;
   * then it only counts, as `note` does.
   */
  noteAtOnce(refused: Refused): void {
    if (this.#atOnce.fail(refused.actor) === 'limited' || this.#allAtOnce.fail('all') === 'limited') this.note(refused);
    else contain('refusals', undefined, () => this.#write([{ count: 1, ...refused }]))();
  }

  /**
   * Counts a refused request of a user. The user chooses its subject and reason, so beyond a few kinds only the number
   * is kept.
   */
  noteRequest(request: Omit<Refused, 'action'>): void {
    const refused = { ...request, action: 'request_refused' };
    const own = [...this.#counted.values()].filter(({ actor }) => actor === refused.actor);
    const hasRoom =
      this.#counted.has(keyOf(refused)) || (own.length < maxKindsOfActor && this.#counted.size < maxKinds);
    this.note(hasRoom ? refused : { ...refused, subject: 'others', reason: 'others' });
  }

  /** Counts a refusal, and schedules the write of the counts to the audit log. */
  note(refused: Refused): void {
    // A sender that varies its data must not fill the memory: further refusals are counted by action and reason only.
    const hasRoom = this.#counted.size < maxKinds || this.#counted.has(keyOf(refused));
    const refusal = hasRoom ? refused : { ...refused, actor: 'anonymous', subject: 'others' };
    const key = keyOf(refusal);
    const count = (this.#counted.get(key)?.count ?? 0) + (refused.count ?? 1);
    this.#counted.set(key, { ...refusal, count });
    // Each write uses `everyMs` of a budget. Once more than `maxBurst` writes are ahead of time, the next one waits.
    const aheadMs = this.#budgetUsedUntilMs - this.#clock.monotonic();
    this.#timer ??= this.#clock.after(
      Math.max(waitMs, aheadMs - maxBurst * everyMs),
      contain('refusals', undefined, () => this.flush()),
    );
  }

  async flush(): Promise<void> {
    this.#timer?.cancel();
    this.#timer = undefined;
    const all = [...this.#counted.values()];
    this.#counted.clear();
    if (all.length > 0 && (await this.#write(all)))
      this.#budgetUsedUntilMs = Math.max(this.#budgetUsedUntilMs, this.#clock.monotonic()) + everyMs;
  }

  /** Returns whether the refusals were written. If not, they are counted again. */
  async #write(all: readonly Required<Refused>[]): Promise<boolean> {
    const outcome = await this.#audit.commit(
      { writes: [] },
      all.map((refusal) => ({ ...refusal, result: 'refused' as const })),
    );
    if (outcome.status === 'done') return true;
    this.#log.warn({ status: outcome.status }, 'could not write refusals to the audit log yet');
    for (const refusal of all) this.note(refusal);
    return false;
  }
}

function keyOf({ actor, action, subject, reason }: Refused): string {
  return JSON.stringify([actor, action, subject, reason]);
}
