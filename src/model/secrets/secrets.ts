// Names of secrets, and the defaults of `run.secrets` (ADR 18).
import { type Advice, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { AlertChannel, BackupTarget, Run, Secret, SecretUse } from '#model/core/generated.ts';
import { normalizePath } from '#model/core/path.ts';

export type SecretId = Pick<Secret, 'scope' | 'name'>;

export interface SecretVersionId extends SecretId {
  version: string;
}

export interface SecretContent extends SecretId {
  value: Buffer;
  /** `value` is a file of `age` for the cluster's public key. */
  isEncrypted?: boolean;
  /** A deployer has chosen the value (ADR 24). The controller assumes that if a deployer stores it. */
  isByDeployer?: boolean;
}

/** As in Docker. */
export const maxSecretBytes = 500 * 1024;

/** The scope of the cluster's own keys and credentials, which no service can use. */
export const clusterScope = '_cluster';
/** The CA for routes with `tls: internal`. */
export const internalCa: SecretId = { scope: clusterScope, name: 'tls-ca' };
/**
 * Proves to a controller that a request has passed the Caddy on its machine. A node gets the current version, whichever
 * it names.
 */
export const proxyKey: SecretId = { scope: clusterScope, name: 'proxy-key' };
/** The client secret for the OIDC provider. No service can name its scope. */
export const oidcSecret: SecretId = { scope: clusterScope, name: 'oidc' };
const withoutStack = '_';

/** Returns the scope whose secrets the services of a stack, or those without one, can use. */
export function secretScopeOf(stack: string | undefined): string {
  return stack ?? withoutStack;
}

/** Returns the stack of a secret scope; undefined for the scope of services without a stack. */
export function stackOfScope(scope: string): string | undefined {
  return scope === withoutStack ? undefined : scope;
}

/**
 * Checks whether services can use a secret. They can't use the cluster's own keys and registry logins, which are
 * secrets too.
 */
export function isServiceSecret({ name, scope }: SecretId): boolean {
  return /^\w[\w.-]{0,252}$/.test(name) && /^(_|[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)$/.test(scope);
}

/**
 * What is tried in place of the stored secret and its record. Without `keys`, a target keeps its keys and its location.
 */
export type Trial = { target: BackupTarget; keys?: object | undefined } | { channel: AlertChannel; url: string };

/** The result of trying a login at its registry, backup target or alert channel. Empty if all has worked. */
export interface LoginTest {
  /** Why it has failed, and what to do. */
  problem?: string;
  /** What the test could not show. */
  warning?: string;
}

/** A secret as a user names it. */
export interface SecretName {
  /** Without `stack`, also `STACK/NAME`. */
  name: string;
  stack?: string | undefined;
}

/** Parses the name of a secret. Throws `invalid_argument` without quoting the text, which may be a secret value. */
export function parseSecretId({ name: text, stack }: SecretName): SecretId {
  // Without `stack`, the text is `[secret/][STACK/]NAME`.
  const match = stack === undefined ? /^(?:secret\/)?(?:([^/]+)\/)?([^/]+)$/.exec(text) : null;
  const [, scope = secretScopeOf(stack), name = text] = match ?? [];
  if (isServiceSecret({ scope, name }) || isOidcSecret({ scope, name })) return { scope, name };
  throw new PhotonError('invalid_argument', 'the name of the secret or of its stack is invalid', {
    expected: 'letters, digits, dots, dashes and underscores; for a stack lower-case letters, digits and dashes',
  });
}

/** Returns the key of a secret in maps. */
export function secretKey({ name, scope }: SecretId): string {
  return `${scope}/${name}`;
}

/** Formats a secret's id for users: `NAME`, or `STACK/NAME`. */
export function secretName(id: SecretId): string {
  return id.scope === withoutStack ? id.name : secretKey(id);
}

export function secretTitle(id: SecretId): string {
  return `secret/${secretName(id)}`;
}

/** Normalizes a list of secrets: sorted, with the target of each file, and without other defaults or unknown fields. */
export function resolveSecrets(uses: readonly SecretUse[]): SecretUse[] {
  const resolved = uses.map(
    ({ env, gid, mode, name, on_change: onChange = 'restart', signal, target, uid, variables, version }) => ({
      name,
      ...(version !== undefined && { version }),
      ...(env !== undefined && { env }),
      ...(variables && { variables }),
      ...(((env === undefined && !variables) || target !== undefined) && { target: target ?? name }),
      ...(mode !== undefined && { mode }),
      ...(uid !== undefined && { uid }),
      ...(gid !== undefined && { gid }),
      ...(onChange !== 'restart' && { on_change: onChange }),
      ...(signal !== undefined && { signal }),
    }),
  );
  return resolved.sort((a, b) => (destinationOf(a) < destinationOf(b) ? -1 : 1));
}

/** Where an app finds the files of its secrets, unless their targets are absolute. */
export const secretsDirectory = '/run/secrets';

/** Returns the path of a secret's file in a container; undefined if it is no file. */
export function secretPathOf(use: SecretUse): string | undefined {
  const target = resolveSecrets([use])[0]?.target;
  return target && normalizePath(target.startsWith('/') ? target : `${secretsDirectory}/${target}`);
}

/** Returns a key for where the app gets a secret: a set of variables, one variable, or a file. */
const destinationOf = ({ env, name, target, variables }: SecretUse): string =>
  variables ? `==${name}` : env === undefined ? (target ?? name) : `=${env}`;
const restartsOnChange = (use: SecretUse): boolean => (use.on_change ?? 'restart') === 'restart';

/** Checks whether a secret is a file that changes while the app runs. */
export function isReplacedInPlace(use: SecretUse): boolean {
  return !restartsOnChange(use) && secretPathOf(use) !== undefined;
}

/** Returns the part of a secret that counts for the revision. The version counts only if a new one restarts the app. */
export function inRevision(use: SecretUse): SecretUse {
  const { version: _version, ...rest } = use;
  return restartsOnChange(use) ? use : rest;
}

/**
 * Updates a revision's `run` to the requested versions of secrets that don't restart the app. Returns the same object
 * if none differs.
 */
export function withVersionsOf<R extends Run>(run: R, requested: Run | undefined): R {
  if (!requested?.secrets) return run;
  const secrets = run.secrets?.map((use) => {
    if (restartsOnChange(use)) return use;

    const sameName = (requested.secrets ?? []).filter(
      (secret) => secret.name === use.name && !restartsOnChange(secret),
    );
    const bestMatch = sameName.find((candidate) => destinationOf(candidate) === destinationOf(use)) ?? sameName[0];
    const version = bestMatch?.version;
    return version === undefined || version === use.version ? use : { ...use, version };
  });
  return secrets?.some((use, at) => use !== run.secrets?.[at]) ? { ...run, secrets } : run;
}

const deploymentPrefix = 'compose.';

/**
 * Returns the name of a secret that `stack deploy` writes and deletes. `secret create` and `secret set` refuse such a
 * name.
 */
export function deploymentSecretName(kind: 'env' | 'secret' | 'config' | 'file', name: string): string {
  return `${deploymentPrefix}${kind}.${name}`;
}

export function isOfDeployment(name: string): boolean {
  return name.startsWith(deploymentPrefix);
}

/** Returns the secret with the variables that are set in the cluster for a stack. No service can use it. */
export const variablesSecret = (stack: string): SecretId => ({ scope: stack, name: 'stack:variables' });
/** Returns the secret whose versions are the content of a stack's deployments. */
export const deploymentsSecret = (stack: string): SecretId => ({ scope: stack, name: 'stack:deployments' });

/** Encodes the value of a secret with `variables`. Their order does not change the result. */
export function encodeVariables(variables: Readonly<Record<string, string>>): Buffer {
  return Buffer.from(JSON.stringify(Object.entries(variables).sort(([a], [b]) => (a < b ? -1 : 1))));
}

export const maxVariables = 1024;

/** Decodes a value from `encodeVariables`; undefined for any other value. */
export function decodeVariables(value: Buffer): Map<string, string> | undefined {
  try {
    const entries: unknown = JSON.parse(value.toString());
    const isPair = (value: unknown): boolean =>
      Array.isArray(value) &&
      value.length === 2 &&
      value.every((part) => typeof part === 'string' && !part.includes('\0'));
    return Array.isArray(entries) && entries.length <= maxVariables && entries.every(isPair)
      ? new Map(entries)
      : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Decodes a secret that holds environment variables, and returns those that the service lists: validation and grants
 * cover no others. Throws `process_failed` if one is missing.
 */
export function listedVariables({ name, variables }: SecretUse, value: Buffer): [name: string, text: string][] {
  if (!variables) return [];
  const all = decodeVariables(value);
  return Object.keys(variables).map((variable) => {
    const text = all?.get(variable);
    if (text !== undefined) return [variable, text];
    throw new PhotonError('process_failed', `the secret ${name} has no variable ${variable}`, {
      next: 'Deploy the stack again',
    });
  });
}

export function isOidcSecret(id: SecretId): boolean {
  return secretKey(id) === secretKey(oidcSecret);
}

const alertPrefix = 'alert:';

/** Returns the secret with the URL of an alert channel. */
export function alertSecret(channel: string): SecretId {
  return { scope: clusterScope, name: `${alertPrefix}${channel}` };
}

export function isAlertSecret({ name, scope }: SecretId): boolean {
  return scope === clusterScope && name.startsWith(alertPrefix);
}

/** The URL of the receiver of logs, with its login. */
export const logReceiverSecret: SecretId = { scope: clusterScope, name: 'log-receiver' };

export function isLogReceiverSecret(id: SecretId): boolean {
  return secretKey(id) === secretKey(logReceiverSecret);
}

export const gitSecretKinds = ['token', 'key', 'webhook', 'notes'] as const;

/** Returns a secret of a stack that follows a repository. No service can name it. */
export function gitSecret(stack: string, kind: (typeof gitSecretKinds)[number]): SecretId {
  return { scope: stack, name: `git:${kind}` };
}

/** Checks whether a secret is the token or the deploy key of a repository. Operations pass these only to builders. */
export function isGitLogin({ name, scope }: SecretId): boolean {
  return name === gitSecret(scope, 'token').name || name === gitSecret(scope, 'key').name;
}

export function secretCommand(verb: 'create' | 'set' | 'delete', { name, scope }: SecretId): Advice {
  const stack = stackOfScope(scope);
  return commandFor(`${verb}Secret`, { name, stack });
}
