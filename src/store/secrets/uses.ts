// Finds the records that need a secret, in the store itself.
import { parseEntry } from '#model/entry.ts';
import { prefixOf } from '#model/keys.ts';
import type { SecretId } from '#model/secrets.ts';
import { routeSecretsOf, secretsOf } from '#plan/secrets/access.ts';
import type { Store } from '#platform/ports.ts';

export interface SecretUser {
  /** A service, one of its instances, or a revision that a rollback can restore. */
  kind: 'service' | 'assignment' | 'revision';
  service: string;
  version: string | undefined;
}

/** An invalid record that mentions the name counts as a service. The instances of a deleted service only end, and do not count. */
export async function findUsers(store: Store, clusterId: string, { name, scope }: SecretId): Promise<SecretUser[]> {
  const stacks = new Map<string, string | undefined>();
  const users: SecretUser[] = [];
  const services = new Set<string>();
  for (const kind of ['service', 'assignment', 'revision'] as const) {
    for (const kv of (await store.list(prefixOf(clusterId, kind))).kvs) {
      const last = kv.key.split('/').at(-1) ?? '';
      if (kind === 'service') services.add(last);
      // A revision has no stack of its own.
      const parsed = kind === 'service' || kv.value.includes(name) ? parseEntry(clusterId, kv) : undefined;
      const add = (service: string, record: Parameters<typeof secretsOf>[0]): void => {
        for (const used of secretsOf(record))
          if (used.scope === scope && used.name === name) users.push({ kind, service, version: used.version });
      };
      if (!parsed?.ok) {
        if (parsed && kind === 'service' && kv.value.includes(`"${name}"`)) users.push({ kind, service: last, version: undefined });
      } else if (parsed.kind === 'service') {
        stacks.set(parsed.entry.record.name, parsed.entry.record.stack);
        add(parsed.entry.record.name, parsed.entry.record);
        if (routeSecretsOf(parsed.entry.record).some((used) => used.scope === scope && used.name === name))
          users.push({ kind, service: parsed.entry.record.name, version: undefined });
      } else if (parsed.kind === 'assignment') add(parsed.entry.record.service, parsed.entry.record);
      else if (parsed.kind === 'revision') {
        const { service, spec } = parsed.entry.record;
        const stack = stacks.get(service);
        add(service, { ...spec, ...(stack !== undefined && { stack }) });
      }
    }
  }
  return users.filter(({ service }) => services.has(service));
}
