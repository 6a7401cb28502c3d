// Hides the secrets of an app in what it has printed, before that enters the store.
// Guarantees: only the app's own secrets count, so it can't test a guess of another's.
import type { Assignment } from '#model/core/generated.ts';
import { secretKey, secretScopeOf } from '#model/secrets/secrets.ts';
import { secretsOf } from '#plan/secrets/consumers.ts';
import { textsToHide } from '#plan/secrets/printed-secrets.ts';
import { Redactor } from '#plan/secrets/redactor.ts';
import type { SecretCache } from './cache.ts';

const withheld = '(not stored: the agent has restarted, and lacks the secrets that it must hide here)';

export class OutputRedactor {
  readonly #cache: Pick<SecretCache, 'get' | 'list'>;
  /** `versions`: those of the secrets from which it was built. */
  readonly #redactors = new WeakMap<Assignment, { versions: string; redactor: Redactor }>();

  constructor(cache: Pick<SecretCache, 'get' | 'list'>) {
    this.#cache = cache;
  }

  /** Returns an app's output without its secrets, or only a remark if the agent does not have all of them. */
  outputOf(assignment: Assignment, printed: string): string {
    const cached = new Set(this.#cache.list().map(secretKey));
    const hasAll = secretsOf(assignment).every((used) => cached.has(secretKey(used)));
    return hasAll || printed === '' ? this.redact(assignment, printed) : withheld;
  }

  /** Hides each version that the agent has of an app's secrets: the app may still use a previous one. */
  redact(assignment: Assignment, text: string): string {
    const scope = secretScopeOf(assignment.stack);
    const cached = this.#cache.list().filter((id) => id.scope === scope);
    const used = (assignment.run?.secrets ?? []).flatMap((use) =>
      cached.filter(({ name }) => name === use.name).map((id) => ({ id, use })),
    );
    const versions = used.map(({ id }) => id.version).join();

    let known = this.#redactors.get(assignment);
    if (known?.versions !== versions) {
      const texts = used.flatMap(({ id, use }) => textsToHide(use, this.#cache.get(id)));
      known = { versions, redactor: new Redactor(texts) };
      this.#redactors.set(assignment, known);
    }
    return known.redactor.redact(text);
  }
}
