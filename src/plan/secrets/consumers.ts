// Decides which secrets a record uses, and which records need a secret. Pure.
// Guarantees: an invalid record needs every version of each secret that it may name.
import type { Assignment, IngressTable, Service } from '#model/core/generated.ts';
import { deploymentsSecret, type SecretId, secretScopeOf, variablesSecret } from '#model/secrets/secrets.ts';
import type { ParsedEntry } from '#model/store/entry.ts';
import { parseEntry, parseRecord } from '#model/validation/parse-entry.ts';
import { parseKey } from '#model/core/keys.ts';
import { withRunSpec } from '#model/apps/run-specs.ts';

/** A secret that a record needs. Without a version, no instance can start. */
export interface UsedSecret extends SecretId {
  version: string | undefined;
}

/** Returns the secrets of a service or an assignment. */
export function secretsOf({ run, stack }: Pick<Assignment | Service, 'run' | 'stack'>): UsedSecret[] {
  return (run?.secrets ?? []).map(({ name, version }) => ({ scope: secretScopeOf(stack), name, version }));
}

/** Returns the secrets that the routes of a service name. Ingress nodes use their current versions. */
export function routeSecretsOf({ routes = [], stack }: Pick<Service, 'routes' | 'stack'>): SecretId[] {
  const names = routes.flatMap((route) => [route.tls_secret ?? [], route.basic_auth ?? []].flat());
  return [...new Set(names)].map((name) => ({ scope: secretScopeOf(stack), name }));
}

/** Returns a function that lists the secrets of a published route. `hosts`: those of its table. */
export function publishedSecretsOf(
  hosts: NonNullable<IngressTable['https']>['hosts'] = [],
): (route: PublishedRoute) => SecretId[] {
  const certificates = new Map(hosts.map(({ host, secret }) => [host, secret]));
  return ({ basic_auth: name, host, stack }) =>
    [certificates.get(host) ?? [], name === undefined ? [] : { scope: secretScopeOf(stack), name }].flat();
}

type PublishedRoute = { host: string; stack?: string | undefined; basic_auth?: string | undefined };

/** The kinds that `usersIn` reads, in the order that it needs. A revision counts because a rollback can restore it. */
export const userKinds = ['service', 'assignment', 'revision', 'ingress', 'stack', 'deployment'] as const;

export interface SecretUser {
  /** Of the secret. */
  name: string;
  kind: (typeof userKinds)[number];
  /** For the record of a stack or a deployment, the stack. */
  service: string;
  /** Absent for a route, which follows the current version. */
  version?: string | undefined;
  /** The key of its record, if that is invalid. */
  invalid?: string;
}

/**
 * Returns the records that use these secrets of one scope. An invalid record counts for each secret that it may name.
 * The instances of a deleted service only stop, and do not count. `stored` must list services first.
 */
export function usersIn(
  clusterId: string,
  stored: readonly Parameters<typeof parseEntry>[1][],
  { names, scope }: { scope: string; names: readonly string[] },
): SecretUser[] {
  /** Undefined for an invalid service. */
  const scopeByService = new Map<string, string | undefined>();
  const isAsked = (id: SecretId): boolean => id.scope === scope && names.includes(id.name);
  const placeOf = (ids: Record<string, string> | undefined): string => `${ids?.['node_id']}/${ids?.['service']}`;
  const specs = stored.filter(({ key }) => parseKey(clusterId, key)?.kind === 'run-spec');
  const specsAt = Map.groupBy(specs, ({ key }) => placeOf(parseKey(clusterId, key)?.ids));
  const parsedSpecs = new Map<string, ParsedEntry | undefined>();
  const users = stored.flatMap((kv): SecretUser[] => {
    const { ids, kind: found } = parseKey(clusterId, kv.key) ?? {};
    const kind = userKinds.find((kind) => kind === found);
    const service = ids?.['service'] ?? ids?.['name'] ?? '';
    if (kind === 'stack' || kind === 'deployment') {
      const usersOf = kind === 'stack' ? usersInStack : usersInDeployment;
      return ids?.['stack'] === scope ? usersOf(clusterId, kv, scope).filter(({ name }) => names.includes(name)) : [];
    }
    if (!kind || (kind !== 'service' && !scopeByService.has(service))) return [];
    // An assignment may keep its `run` in a separate record.
    const runSpecs = (kind === 'assignment' && specsAt.get(placeOf(ids))) || [];
    const isNamed = (name: string): boolean => [kv, ...runSpecs].some(({ value }) => value.includes(`"${name}"`));
    const possibleNames = scopeByService.get(service) === scope ? names : names.filter(isNamed);
    if (kind !== 'service' && possibleNames.length === 0) return [];
    for (const spec of runSpecs) if (!parsedSpecs.has(spec.key)) parsedSpecs.set(spec.key, parseEntry(clusterId, spec));
    const parsedAlone = parseEntry(clusterId, kv);
    const parsed = parsedAlone && withRunSpec(clusterId, parsedAlone, (key) => parsedSpecs.get(key));
    if (kind === 'service')
      scopeByService.set(service, parsed?.ok ? secretScopeOf((parsed.entry.record as Service).stack) : undefined);
    if (!parsed?.ok) return possibleNames.map((name) => ({ name, kind, service, invalid: kv.key }));
    const used: (SecretId & Pick<SecretUser, 'version'>)[] = [];
    if (parsed.kind === 'service') used.push(...secretsOf(parsed.entry.record), ...routeSecretsOf(parsed.entry.record));
    if (parsed.kind === 'assignment') used.push(...secretsOf(parsed.entry.record));
    // A revision has no stack of its own.
    if (parsed.kind === 'revision')
      used.push(
        ...secretsOf(parsed.entry.record.spec).map((secret) => ({
          ...secret,
          scope: scopeByService.get(service) ?? scope,
        })),
      );
    return used.filter(isAsked).map(({ name, version }) => ({ name, kind, service, version }));
  });
  // A service may keep routes that its record no longer has. The table of an unreachable node may be old, so the latest
  // one decides.
  const [latest] = stored
    .filter(({ key }) => parseKey(clusterId, key)?.kind === 'ingress')
    .sort((a, b) => b.modRevision - a.modRevision);
  const { https, routes = [] } = parseRecord(clusterId, 'ingress', latest) ?? {};
  const secretsOfRoute = publishedSecretsOf(https?.hosts);
  const isOnlyPublished = (id: SecretId): boolean =>
    isAsked(id) && !users.some(({ kind, name }) => kind === 'service' && name === id.name);
  const published = routes
    .filter(({ service }) => scopeByService.has(service))
    .flatMap((route) =>
      secretsOfRoute(route)
        .filter(isOnlyPublished)
        .map(({ name }): SecretUser => ({ name, kind: 'ingress', service: route.service })),
    );
  return [...users, ...published];
}

/**
 * Returns the versions of its secrets for variables and deployments that a stack uses; all if its record is invalid.
 */
function usersInStack(clusterId: string, kv: Parameters<typeof parseEntry>[1], stack: string): SecretUser[] {
  const record = parseRecord(clusterId, 'stack', kv);
  const [variablesUser, deploymentsUser] = [variablesSecret, deploymentsSecret].map(
    (secretOf) => ({ name: secretOf(stack).name, kind: 'stack', service: stack }) as const,
  ) as [SecretUser, SecretUser];
  if (!record) return [variablesUser, deploymentsUser].map((user) => ({ ...user, invalid: kv.key }));
  const users = [
    { ...variablesUser, version: record.variables?.version },
    ...(record.deployments ?? []).map(({ version }) => ({ ...deploymentsUser, version })),
  ];
  return users.filter(({ version }) => version !== undefined);
}

/** Returns the version with the files of a deployment. */
function usersInDeployment(clusterId: string, kv: Parameters<typeof parseEntry>[1], stack: string): SecretUser[] {
  const record = parseRecord(clusterId, 'deployment', kv);
  const user = { name: deploymentsSecret(stack).name, kind: 'stack', service: stack } as const;
  if (!record) return [{ ...user, invalid: kv.key }];
  return record.version === undefined ? [] : [{ ...user, version: record.version }];
}

/** Lists the consumers of a secret for a message. */
export function describeUsers(users: readonly SecretUser[]): string {
  const textOf = ({ invalid, kind, service }: SecretUser): string => {
    if (invalid) return `the invalid record ${invalid}`;
    return kind === 'stack'
      ? `stack/${service}`
      : `${kind === 'ingress' ? 'the published routes of ' : ''}service/${service}`;
  };
  return [...new Set(users.map(textOf))].join(', ');
}
