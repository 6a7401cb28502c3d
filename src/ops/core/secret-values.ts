// The port through which operations reach the values of secrets. `src/api/cluster-secrets.ts` is its real
// implementation.
import { PhotonError } from '#model/core/errors.ts';
import type { LoginTest, SecretContent, SecretId, Trial } from '#model/secrets/secrets.ts';
import type { OpContext } from './context.ts';
import type { ImageAnswer } from '#plan/core/cluster/snapshot.ts';
import type { ServiceTag } from '#plan/secrets/registry-logins.ts';

/**
 * One user's access to secrets. Each call throws `api_unreachable` if no controller answers, and `api_denied` for a
 * viewer.
 */
export interface Secrets {
  /** Returns the version that each value has, or would get. Writes no secret. */
  versionsOf(contents: readonly SecretContent[]): Promise<string[]>;
  /** Returns the version of a value of `encodeVariables`, as `versionsOf` does, with a fingerprint of each variable. */
  fingerprintsOf(content: SecretContent): Promise<{ version: string; variables: Record<string, string> }>;
  /**
   * Makes a value the current version, and changes no service. Throws `too_large`, and with `isNew` `already_exists`. A
   * registry login is tried first, or `unchecked` says why not; an unchecked one replaces no other (`conflict`). The
   * receiver of logs must accept a test line.
   */
  put(content: SecretContent, isNew?: boolean): Promise<{ version: string; changed: boolean; unchecked?: string }>;
  /** Stores a value for a rotation, and returns its version. The current version stays. Throws `too_large`. */
  stage(content: SecretContent): Promise<string>;
  /** Reads a version of a secret, by default the current one. The read is audited. Throws `not_found`. */
  read(id: SecretId, version?: string): Promise<{ version: string; value: Buffer }>;
  /** Deletes a secret. Throws `not_found`, and `conflict` if the secret is in use. */
  delete(id: SecretId): Promise<void>;
  /**
   * Lets the controller try a registry login, the keys of an S3 or SFTP target, or a `trial`. Stores nothing. Throws
   * `not_found`.
   */
  test(id: SecretId, trial?: Trial): Promise<LoginTest>;
  /** Returns what each tag names now. The controller asks the registries with the logins of the stack. */
  digestsOf(stack: string, tags: readonly ServiceTag[]): Promise<ImageAnswer[]>;
  /** Returns the recipient for `age` whose files only controllers decrypt. A viewer gets it too. */
  publicKey(): Promise<string>;
  /** Returns the certificate of the CA for `tls: internal`, in PEM; also for a viewer. */
  internalRoot(): Promise<string>;
  close(): Promise<void>;
}

/** The context of operations that need values of secrets. */
export interface SecretsContext extends OpContext {
  /** Needs a controller, so operations call it only if they must. */
  openSecrets: () => Promise<Secrets>;
  /**
   * Returns the user's context with the rights of a deployer of a database server; undefined unless the server allows
   * the stack, and the user deploys that stack. Only `planDatabases` may call it, and only for records that the user's
   * input cannot shape.
   */
  asDeployerOfServer?: (server: string, stack: string) => Promise<SecretsContext | undefined>;
  /** In the controller's work on a preview: the context that reads the git credentials of the preview's parent. */
  ofPreviewedStack?: SecretsContext;
}

/** Opens the secrets while `use` runs. */
export async function withSecrets<R>(context: SecretsContext, use: (secrets: Secrets) => Promise<R>): Promise<R> {
  const secrets = await context.openSecrets();
  try {
    return await use(secrets);
  } finally {
    await secrets.close();
  }
}

/** Returns the registries' answers by service. A controller asks them, because only it has the logins. */
export async function askRegistries(
  context: SecretsContext,
  stack: string,
  tags: readonly ServiceTag[],
): Promise<Map<string, ImageAnswer>> {
  if (tags.length === 0) return new Map();
  const answers = await withSecrets(context, (secrets) => secrets.digestsOf(stack, tags)).catch((thrown: unknown) => {
    if (!(thrown instanceof PhotonError) || !['api_unreachable', 'api_denied'].includes(thrown.code)) throw thrown;
    return tags.map(() => ({
      refusal: `no controller has asked its registry: ${thrown.message}`,
      advice: thrown.next,
    }));
  });
  return new Map(
    tags.map(({ service }, at) => [service, answers[at] ?? { problem: 'the controller gave no response' }]),
  );
}
