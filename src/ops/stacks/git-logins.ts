// Reads the credentials for the repository that a stack follows.
// Guarantees: a token is returned only for the URL for which a user gave it.
import type { GitSource, Stack } from '#model/core/generated.ts';
import { gitSecret, type SecretId } from '#model/secrets/secrets.ts';
import { type GitRemote, parseGitUrl } from '#model/stacks/git.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { hasSecret } from '#ops/store/change.ts';
import { readRecord } from '#ops/store/read.ts';
import type { DeployKey } from '#pki/deploy-key.ts';
import { previewedStackOf } from '#plan/stacks/previews.ts';

/** Returns the text of a secret; undefined if it does not exist. */
export async function readText(context: SecretsContext, id: SecretId): Promise<string | undefined> {
  return (await hasSecret(context, id))
    ? String((await withSecrets(context, (secrets) => secrets.read(id))).value)
    : undefined;
}

export async function readDeployKey(context: SecretsContext, stack: string): Promise<DeployKey | undefined> {
  const text = await readText(context, gitSecret(stack, 'key'));
  return text === undefined ? undefined : JSON.parse(text);
}

/** Returns the repository of a stack with the credentials that are stored for it. */
export async function remoteOf(
  context: SecretsContext,
  stack: string,
  git: Pick<GitSource, 'host_key' | 'url'>,
): Promise<GitRemote> {
  const { host_key: hostKey, url } = git;
  if (parseGitUrl(url).scheme === 'ssh') {
    const key = await readDeployKey(context, stack);
    return { url, ...(key && { private_key: key.private_key }), ...(hostKey !== undefined && { host_key: hostKey }) };
  }
  const text = (await readText(context, gitSecret(stack, 'token'))) ?? '';
  // The secret is `URL\nTOKEN`, so that a token is sent only to the URL for which it was given.
  return text.startsWith(`${url}\n`) ? { url, token: text.slice(url.length + 1) } : { url };
}

/**
 * Returns the repository that a stack follows. A preview has no credentials of its own, and uses those of its parent,
 * for what the parent's branch reads.
 */
export async function followedRemoteOf(context: SecretsContext, record: Stack, git: GitSource): Promise<GitRemote> {
  const parent = previewedStackOf(record);
  if (parent === undefined) return remoteOf(context, record.stack, git);

  const parentContext = context.ofPreviewedStack ?? context;
  const base = (await readRecord(parentContext, 'stack', [parent]))?.source?.git;
  if (base?.url !== git.url) return { url: git.url };
  return { ...(await remoteOf(parentContext, parent, git)), base_ref: base.ref };
}
