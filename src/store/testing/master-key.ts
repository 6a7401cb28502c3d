// A master key for tests that create their CA without `init`.
import { encodeRecord } from '#model/validation/validate.ts';
import { keyOf } from '#model/core/keys.ts';
import { MasterKeyFiles, masterKeyOf } from '#pki/ca/master-keys.ts';
import type { Store } from '#platform/ports.ts';

export async function addMasterKey(store: Store, clusterId: string, caDir: string): Promise<void> {
  const key = masterKeyOf();
  await new MasterKeyFiles(caDir).save(key);
  await store.transact(
    [],
    [{ type: 'put', key: keyOf(clusterId, 'master-keys'), value: encodeRecord({ current: key.id }) }],
  );
}
