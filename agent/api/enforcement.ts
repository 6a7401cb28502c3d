// Reports whether this node enforces the current version of some records, for commands that take access away.
// Guarantees: reads the records from the store for each request, so a watch that hangs confirms nothing.
import type { ServerResponse } from 'node:http';
import type { Part, PassResult } from '#agent/core/part.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Peer } from '#model/core/generated.ts';
import { parseKey } from '#model/core/keys.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { type CurrentRecord, type Enforcer, laggingBehind } from '#plan/access/enforcement.ts';
import { enforcedKinds } from '#plan/access/revocations.ts';
import type { ClusterStore, SidecarAdmin } from '#platform/ports.ts';

export interface EnforcementOptions extends ClusterStore {
  sidecars: () => Promise<Pick<SidecarAdmin, 'recordTexts'>[]>;
  /** See `WireguardPart`. */
  peers: () => readonly Peer[] | undefined;
}

export class Enforcement implements Part {
  readonly #options: EnforcementOptions;
  #pass: PassResult | undefined;

  constructor(options: EnforcementOptions) {
    this.#options = options;
  }

  follow(pass: PassResult): void {
    this.#pass = pass;
  }

  /**
   * Returns the components of this node that do not yet enforce the current version of the records at `keys`; `store`
   * before the agent's first pass. Throws `invalid_argument`, and the `store_*` errors.
   */
  async lagging(keys: readonly string[]): Promise<Enforcer[]> {
    const sidecars = await this.#options.sidecars();
    const sidecarTexts = await Promise.all(sidecars.map((sidecar) => sidecar.recordTexts(keys)));
    const records = await Promise.all(keys.map((key) => this.#read(key, sidecarTexts)));
    if (!this.#pass) return ['store'];

    const applied = { ...this.#pass, callRules: this.#pass.reading.callRules, peers: this.#options.peers() };
    return [...new Set(records.flatMap((record) => laggingBehind(applied, record)))];
  }

  /**
   * Reads a record from the store, and checks whether every sidecar has that version. `sidecarTexts` has, for each
   * sidecar, its copies of the records; an empty text means a deleted record.
   */
  async #read(key: string, sidecarTexts: Awaited<ReturnType<SidecarAdmin['recordTexts']>>[]): Promise<CurrentRecord> {
    const { clusterId, store } = this.#options;
    const { ids = {}, kind } = parseKey(clusterId, key) ?? {};
    if (!kind || !enforcedKinds.has(kind)) throw new PhotonError('invalid_argument', `no node enforces ${key}`);
    const { kv } = await store.get(key);
    const parsed = kv && parseEntry(clusterId, kv);
    if (kv && !parsed?.ok) throw new PhotonError('conflict', `${key} is not a valid record`);

    const isCurrent = (file: { key: string; text: string }): boolean =>
      file.key !== key || file.text === (kv?.value ?? '');
    return {
      kind,
      id: Object.values(ids).join('/'),
      record: parsed?.ok ? parsed.entry.record : undefined,
      isInSidecars: sidecarTexts.every((texts) => texts?.some((text) => text.key === key) && texts.every(isCurrent)),
    };
  }
}

export interface EnforcementSource {
  /** Undefined until the agent runs. */
  enforcement: () => Pick<Enforcement, 'lagging'> | undefined;
}

/**
 * Responds with the parts of this node that do not enforce these records yet. No policy of the node turns this off, as
 * the response reveals nothing of the machine.
 */
export async function answerEnforcement(
  source: EnforcementSource,
  keys: readonly string[],
  response: ServerResponse,
): Promise<void> {
  const found = (await source.enforcement()?.lagging(keys)) ?? (['store'] satisfies Enforcer[]);
  response
    .writeHead(200, { 'content-type': 'application/json', 'cache-control': 'no-store', connection: 'close' })
    .end(`${JSON.stringify({ found })}\n`);
}
