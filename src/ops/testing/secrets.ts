// The port `Secrets` over a real vault, without a controller.
import type { OpContext } from '#ops/context.ts';
import type { SecretsContext } from '#ops/secrets/context.ts';
import { masterKeyOf } from '#pki/ca/master-keys.ts';
import { Vault } from '#store/secrets/vault.ts';

const key = masterKeyOf();
const guard = { key: 'absent', modRevision: 0 };

/** The vault of a test cluster. */
export function vaultOf(context: OpContext): Vault {
  return new Vault({ ...context, keys: { current: () => Promise.resolve({ key, guard }), find: () => Promise.resolve(key) } });
}

export function memorySecrets(context: OpContext): SecretsContext['openSecrets'] {
  const vault = vaultOf(context);
  return () =>
    Promise.resolve({
      versionsOf: (contents) => vault.versionsOf(contents),
      put: (content, isNew) => vault.put(content, context.operator, isNew),
      read: (id, version) => vault.read(id, version, context.operator),
      delete: (id) => vault.delete(id, context.operator),
      close: () => Promise.resolve(),
    });
}
