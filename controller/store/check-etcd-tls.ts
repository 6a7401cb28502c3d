// Checks which of the cluster's CAs etcd accepts for clients, and which it uses for its own certificates. A CA rotation
// waits for both, because etcd reads its trusted CAs only at its start.
// Guarantees: an unreachable member keeps its last result; without any result, it accepts no CA. A store with
// certificates of another CA does not delay a rotation. Repeats the check only while the cluster has more than one CA.
// Callers must: call `close`.
import type { X509Certificate } from 'node:crypto';
import { noteException } from '#platform/exceptions.ts';
import type { Timer } from '#platform/ports.ts';
import type { Controller } from '#model/core/generated.ts';
import { type Authorities, isUnexpired } from '#pki/ca/authority.ts';
import { testHandshake } from '#store/etcd/tls-handshake.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { ownCertificates, type StoreIdentityOptions } from './client-certificate.ts';

export interface EtcdTlsCheckOptions extends StoreIdentityOptions {
  /** Current endpoints of the store. */
  endpoints: () => readonly string[];
  onChange: () => void;
}

/** CAs whose client certificates a member accepts, and the CA of its own certificate. */
interface Answer {
  takes: readonly string[];
  shows: string | undefined;
}

const againMs = 15_000;

export class EtcdTlsCheck {
  readonly #options: EtcdTlsCheckOptions;
  readonly #certificateOf: ReturnType<typeof ownCertificates>;
  readonly #answers = new Map<string, Answer>();
  readonly #watch: { cancel(): void };
  #timer: Timer | undefined;
  #runningCheck: Promise<void> | undefined;
  #reported = '';
  #closed = false;

  constructor(options: EtcdTlsCheckOptions) {
    this.#options = options;
    this.#certificateOf = ownCertificates(options);
    this.#watch = options.authorities.onChange(() => this.#startCheck());
  }

  /** Returns which CAs the members accept and present; undefined if the store has no TLS. */
  current(): Controller['store'] {
    const members = this.#members();
    if (members.length === 0) return undefined;
    const answers = members.map((endpoint) => this.#answers.get(endpoint));
    const ids = this.#trusted().map(({ issuing }) => issuing.caId);
    return {
      takes: ids.filter((id) => answers.every((answer) => answer?.takes.includes(id))),
      shows: [...new Set(answers.flatMap((answer) => answer?.shows ?? []))].sort(),
    };
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#watch.cancel();
    this.#timer?.cancel();
    await this.#runningCheck;
  }

  #members(): string[] {
    return this.#options.endpoints().filter((endpoint) => endpoint.startsWith('https:'));
  }

  #trusted(): readonly Authorities[] {
    // The list of CAs may not have been read yet, or have CAs that are missing here.
    return unlessThrown(() => this.#options.authorities.trusted()) ?? [];
  }

  #startCheck(): void {
    this.#timer?.cancel();
    this.#runningCheck ??= this.#askAll()
      .catch((thrown: unknown) => noteException('store_trust', thrown))
      .finally(() => {
        this.#runningCheck = undefined;
        if (!this.#closed && this.#trusted().length > 1)
          this.#timer = this.#options.clock.after(againMs, () => this.#startCheck());
      });
  }

  async #askAll(): Promise<void> {
    await Promise.all(this.#members().map((endpoint) => this.#ask(endpoint)));
    const now = JSON.stringify(this.current());
    if (now !== this.#reported && !this.#closed) this.#options.onChange();
    this.#reported = now;
  }

  /** Tests which CAs a member of etcd accepts and which one signed its certificate, and saves the answer. */
  async #ask(endpoint: string): Promise<void> {
    const generations = this.#trusted();
    const ca = generations.map(({ root }) => root.certPem).join('');
    const acceptedCaIds: string[] = [];
    let server: X509Certificate | undefined;
    for (const { issuing } of generations.filter((generation) => isUnexpired(generation, this.#options.clock.now()))) {
      const handshake = await testHandshake(endpoint, { ...this.#certificateOf(issuing), ca });
      if (handshake.answer === 'none') return;
      if (handshake.answer !== 'accepted') continue;
      acceptedCaIds.push(issuing.caId);
      server = handshake.server;
    }
    const serverIssuer = generations.find(({ issuing }) => server?.checkIssued(issuing.certificate));
    // A member that accepts none of these CAs uses other certificates or passwords: it must not delay the rotation.
    this.#answers.set(endpoint, {
      takes: acceptedCaIds.length > 0 ? acceptedCaIds : generations.map(({ issuing }) => issuing.caId),
      shows: serverIssuer?.root.caId,
    });
  }
}
