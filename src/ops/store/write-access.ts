// Explains which role may write a record, and checks it before a command that needs several transactions.
import type { Operation, Store } from '#platform/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import { clusterIn, parseKey } from '#model/core/keys.ts';
import { roleToWrite } from '#plan/access/access-roles.ts';
import { nameOf } from './kinds.ts';

/** Fails like a write of these keys if the store denies it, but writes nothing: the guard never holds, and rights are checked first. */
export async function testWrite(store: Store, keys: readonly string[]): Promise<void> {
  const operations = keys.map((key): Operation => ({ type: 'put', key, value: '' }));
  await store.transact([{ key: keys[0] ?? '', modRevision: Number.MAX_SAFE_INTEGER }], operations);
}

/** Names the role that a denied write needs; returns other errors unchanged. */
export function explainDeniedWrite(thrown: unknown, operations: readonly Operation[]): unknown {
  if (!(thrown instanceof PhotonError) || thrown.code !== 'store_denied') return thrown;
  const keys = operations.map(({ key }) => key);
  const role = roleToWrite(keys);
  // The record that needs the most rights.
  const key = keys.find((one) => roleToWrite([one]) === role) ?? '';
  const parsed = parseKey(clusterIn(key) ?? '', key);
  const name = parsed ? nameOf(parsed.kind, Object.values(parsed.ids)) : key;
  return new PhotonError('store_denied', `you may not write ${name}: this needs the role ${role}`, {
    next: `An operator with the CA directory can grant it: photoncloud-ctl store credentials --name NAME --role ${role}. If you have it, store secure repairs its permissions`,
    cause: thrown,
  });
}
