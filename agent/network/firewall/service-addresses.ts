// Follows the virtual addresses of all services in the store.
// The caller must: call close().
import { calledName } from '#model/core/address.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import type { ServiceAddress } from '#model/core/generated.ts';
import { prefixOf } from '#model/core/keys.ts';
import { retryOnce } from '#platform/exceptions.ts';
import type { ClusterPorts } from '#platform/ports.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';

export interface ServiceAddressesOptions extends ClusterPorts {
  onChange: () => void;
}

export class ServiceAddresses {
  readonly #options: ServiceAddressesOptions;
  readonly #records = new Map<string, ServiceAddress>();
  #mirror: Mirror | undefined;
  #list: readonly ServiceAddress[] | undefined;

  constructor(options: ServiceAddressesOptions) {
    this.#options = options;
  }

  open(): void {
    const { clusterId, onChange, store } = this.#options;
    this.#mirror = openMirror(store, [prefixOf(clusterId, 'service-address')], this.#options);
    this.#mirror.onChange(({ changes, relisted }) =>
      retryOnce('record', () => {
        for (const { key, after } of changes) {
          const parsed = after && parseEntry(clusterId, after);
          if (!parsed) this.#records.delete(key);
          else if (parsed.ok && parsed.kind === 'service-address') this.#records.set(key, parsed.entry.record);
        }
        if (changes.length === 0 && !relisted) return;
        this.#list = [...this.#records.values()];
        onChange();
      }),
    );
  }

  /** Returns the addresses; undefined until the store has listed them. */
  get records(): readonly ServiceAddress[] | undefined {
    return this.#list;
  }

  close(): void {
    this.#mirror?.close();
  }
}

/** Address by service, and by extra port of a service (`back:9443`). Should one have two, all programs choose the same one. */
export function addressesByName(records: readonly ServiceAddress[]): ReadonlyMap<string, string> {
  const found = new Map<string, string>();
  for (const record of records) {
    const { address, released_at: released } = record;
    const name = calledName(record);
    const other = found.get(name);
    if (released === undefined && (other === undefined || address < other)) found.set(name, address);
  }
  return found;
}
