// Names of secrets, and the defaults of `run.secrets` (ADR 18).
import type { Secret, SecretUse } from './generated.ts';
import { normalizePath } from './path.ts';

export type SecretId = Pick<Secret, 'scope' | 'name'>;

export interface SecretVersionId extends SecretId {
  version: string;
}

export interface SecretContent extends SecretId {
  value: Buffer;
}

/** As in Docker. */
export const largestSecretBytes = 500 * 1024;

/** The scope of the cluster's own keys, which no person reads or writes. */
export const clusterScope = '_cluster';
const withoutStack = '_';

/** The scope whose secrets the services of a stack, or those without one, can use. */
export function scopeOf(stack: string | undefined): string {
  return stack ?? withoutStack;
}

/** For people: `secret/NAME`, or `secret/STACK/NAME`. */
export function secretTitle({ name, scope }: SecretId): string {
  return scope === withoutStack ? `secret/${name}` : `secret/${scope}/${name}`;
}

/** One form for all lists that mean the same: sorted, with the target of each file, and without other defaults or unknown fields. */
export function resolveSecrets(uses: readonly SecretUse[]): SecretUse[] {
  const resolved = uses.map(({ env, gid, mode, name, on_change: onChange = 'restart', signal, target, uid, version }) => ({
    name,
    ...(version !== undefined && { version }),
    ...(env !== undefined && { env }),
    ...((env === undefined || target !== undefined) && { target: target ?? name }),
    ...(mode !== undefined && { mode }),
    ...(uid !== undefined && { uid }),
    ...(gid !== undefined && { gid }),
    ...(onChange !== 'restart' && { on_change: onChange }),
    ...(signal !== undefined && { signal }),
  }));
  const placeOf = ({ env, target }: SecretUse): string => target ?? `=${env}`;
  return resolved.sort((a, b) => (placeOf(a) < placeOf(b) ? -1 : 1));
}

/** Where an app finds the files of its secrets, unless their targets are absolute. */
export const secretsDirectory = '/run/secrets';

/** The path of a secret's file in a container; undefined if it is no file. */
export function secretPathOf(use: SecretUse): string | undefined {
  const target = resolveSecrets([use])[0]?.target;
  return target && normalizePath(target.startsWith('/') ? target : `${secretsDirectory}/${target}`);
}

/** What a revision covers of a secret: its version only if a new one restarts the app. */
export function inRevision(use: SecretUse): SecretUse {
  const { version: _version, ...rest } = use;
  return (use.on_change ?? 'restart') === 'restart' ? use : rest;
}
