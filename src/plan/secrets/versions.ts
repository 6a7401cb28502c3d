// Decides which versions of a secret are kept, and which ones a service gets. Pure.
import type { Run, Secret, Service } from '#model/core/generated.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import { secretScopeOf, withVersionsOf } from '#model/secrets/secrets.ts';
import type { SecretUser, UsedSecret } from './consumers.ts';

type Versions = Secret['versions'];

/** So many versions are kept, and all that are in use. */
export const keptVersions = 10;

/** Returns the versions that are kept after `next` has become the current one, and those whose values are deleted. */
export function nextVersions(
  previous: Versions,
  next: Versions[number],
  users: readonly SecretUser[],
): { kept: Versions; dropped: string[] } {
  const all = [next, ...previous.filter(({ version }) => version !== next.version)];
  // A transaction is limited: the next change drops the rest.
  const dropped = all
    .slice(keptVersions)
    .flatMap(({ version }) =>
      users.some((user) => user.invalid !== undefined || user.version === version) ? [] : [version],
    )
    .slice(-keptVersions);
  return { kept: all.filter(({ version }) => !dropped.includes(version)), dropped };
}

/** Returns the service with the version that `choose` returns for each secret; undefined keeps the version. */
export function withVersions(service: Service, choose: (used: UsedSecret) => string | undefined): Service {
  const { run, stack } = service;
  if (!run?.secrets) return service;
  const secrets = run.secrets.map((use) => {
    const version = choose({ scope: secretScopeOf(stack), name: use.name, version: use.version });
    return version === undefined ? use : { ...use, version };
  });
  return { ...service, run: { ...run, secrets } };
}

/**
 * Returns the reason `secret_missing` unless the version is among `versions`, which are empty if the secret does not
 * exist.
 */
export function secretMissing(
  { name, scope, version }: UsedSecret,
  versions: readonly string[],
  { routes }: Pick<Service, 'routes'> = {},
): Reason<'secret_missing'> | undefined {
  if (version !== undefined && versions.includes(version)) return undefined;
  const use = routes?.some((route) => route.basic_auth === name) ? 'basic_auth' : undefined;
  return reasonOf('secret_missing', { scope, name, lacks: versions.length === 0 ? 'secret' : 'version', version, use });
}

/** Describes the versions of secrets with which a service runs a previous revision; undefined if it has no secrets. */
export function describeVersions(previous: Run | undefined, requested: Run | undefined): string | undefined {
  const uses = withVersionsOf(previous ?? {}, requested).secrets ?? [];
  const text = [...new Set(uses.map(({ name, version = 'none' }) => `version ${version} of the secret ${name}`))].join(
    ', ',
  );
  return text.length > 1000 ? `${text.slice(0, 1000)}…` : text || undefined;
}
