// The port `Secrets` over a real vault, without a controller.
import type { OpContext } from '#ops/core/context.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { masterKeyOf } from '#pki/ca/master-keys.ts';
import type { ImageAnswer } from '#plan/core/cluster/snapshot.ts';
import { decryptContent, publicKeyOf } from '#store/secrets/age.ts';
import { Vault } from '#store/secrets/vault.ts';

const key = masterKeyOf();
const guard = { key: 'absent', modRevision: 0 };

/** Returns the vault of a test cluster. */
export function vaultOf(context: OpContext): Vault {
  return new Vault({
    ...context,
    keys: { current: () => Promise.resolve({ key, guard }), find: () => Promise.resolve(key) },
  });
}

export function memorySecrets(
  context: OpContext,
  registry = (_image: string): ImageAnswer => ({ problem: 'no registry answers' }),
): SecretsContext['openSecrets'] {
  const vault = vaultOf(context);
  return () =>
    Promise.resolve({
      versionsOf: async (contents) =>
        vault.versionsOf(await Promise.all(contents.map((content) => decryptContent(vault, content)))),
      fingerprintsOf: (content) => vault.fingerprintsOf(content),
      put: async (content, isNew) => vault.put(await decryptContent(vault, content), context.operator, isNew),
      stage: (content) => vault.stage(content, context.operator),
      read: (id, version) => vault.read(id, version, context.operator),
      delete: (id) => vault.delete(id, context.operator),
      test: () => Promise.resolve({ warning: 'no controller has tried it' }),
      digestsOf: (_stack, tags) => Promise.resolve(tags.map(({ image }) => registry(image))),
      publicKey: () => publicKeyOf(vault),
      internalRoot: () => Promise.resolve('the root'),
      close: () => Promise.resolve(),
    });
}
