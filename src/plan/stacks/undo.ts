// Decides what the rollback of one service changes in the source of its stack, so that later deployments keep it. Pure.
// Guarantees: undoes only what has changed the spec of that service. An environment variable that was changed again
// since stays.
import { revisionOf } from '#model/apps/revision.ts';
import type { Deployment, Service, Stack } from '#model/core/generated.ts';
import { ownField, sameJson } from '#model/core/json.ts';
import type { RevisionSpec } from '#plan/apps/rollouts/spec.ts';
import { isWhole, keepsFiles } from './deployments.ts';
import { overridesOf, overridesWith } from './overrides.ts';

type Spec = Parameters<typeof revisionOf>[0];
type Specs = NonNullable<Deployment['changed_specs']>;

/** Returns the digest of what the files and variables decide in a spec: restarts and pulls outlast a deployment. */
export function specDigestOf(spec: Spec): string {
  const { pinned_image: _pin, ...run } = spec.run ?? {};
  return revisionOf({ ...spec, run, restart: 0 }) ?? '';
}

/** Returns the field `changed_specs` of a deployment with these changes. */
export function changedSpecs(changes: readonly { base: Service | undefined; record: Service }[]): Specs {
  return Object.fromEntries(
    changes.flatMap(({ base, record }) => {
      const [from, to] = [base && specDigestOf(base), specDigestOf(record)];
      return from === to || record.kind === 'job' ? [] : [[record.name, { ...(from !== undefined && { from }), to }]];
    }),
  );
}

/**
 * Returns the deployments that have changed a service since it had this spec, newest first. Undefined if the history
 * does not reach back to it, or lacks files that a rollback needs.
 */
export function deploymentsToUndo(
  deployments: readonly Deployment[],
  service: string,
  spec: RevisionSpec,
): Deployment[] | undefined {
  const digest = specDigestOf(spec);
  const changeIn = ({ changed_specs: specs = {} }: Deployment) => ownField(specs, service) as Specs[string] | undefined;
  const changing = deployments.filter(changeIn);
  const wrote = changing.findIndex((one) => changeIn(one)?.to === digest);
  // No deployment has written a spec that is from `edit service` or `secret set`.
  const count = wrote < 0 ? changing.findIndex((one) => changeIn(one)?.from === digest) + 1 : wrote;
  if (wrote < 0 && count === 0) return undefined;
  const undone = changing.slice(0, count);
  const isKept = (number: number): boolean =>
    deployments.some((one) => one.number === number && one.version !== undefined);
  return undone.every(({ number }) => [number - 1, number, deployments[0]?.number ?? 0].every(isKept))
    ? undone
    : undefined;
}

/** The part of a deployment's content that a rollback compares. */
interface Source {
  overrides?: Stack['overrides'];
  bundle: { variables: Record<string, string> };
  directories: Record<string, string>;
  variables: Record<string, string>;
}

/** A deployment to undo, with the content before and after it. */
export interface Step<Content extends Source = Source> {
  deployment: Deployment;
  before: Content;
  after: Content;
}

/** Returns the oldest step that has changed the files; undefined if they stay. `steps`: newest first. */
export function firstEdit<Content extends Source>(steps: readonly Step<Content>[]): Step<Content> | undefined {
  return steps.findLast(
    ({ after, before, deployment }) =>
      !keepsFiles(deployment.origin) &&
      !sameJson([before.bundle, before.directories], [after.bundle, after.directories]),
  );
}

/**
 * Returns the variables that get a previous value, or null. `used`: the names that the files use after the rollback.
 */
export function restoredVariables(
  steps: readonly Step[],
  stored: Readonly<Record<string, string>>,
  used: readonly string[],
) {
  return Object.fromEntries(
    used.flatMap((name) => {
      const valueIn = (variables: Readonly<Record<string, string>>) =>
        (ownField(variables, name) ?? null) as string | null;
      const changing = steps.filter(({ after, before }) => valueIn(before.variables) !== valueIn(after.variables));
      const [last, first] = [changing[0], changing.at(-1)];
      if (!last || !first || valueIn(last.after.variables) !== valueIn(stored)) return [];
      return valueIn(first.before.variables) === valueIn(stored)
        ? []
        : [[name, valueIn(first.before.variables)] as const];
    }),
  );
}

/**
 * Returns the values of the shell that return if these variables of the cluster are removed. Content lacks those that
 * the cluster has.
 */
export function uncoveredVariables(
  steps: readonly Step[],
  restored: Readonly<Record<string, string | null>>,
): Record<string, string> {
  return Object.fromEntries(
    Object.keys(restored).flatMap((name) => {
      const first = steps.findLast(
        ({ after, before }) => ownField(before.variables, name) !== ownField(after.variables, name),
      );
      const value = ownField(first?.before.bundle.variables ?? {}, name) as string | undefined;
      return restored[name] === null && value !== undefined ? [[name, value] as const] : [];
    }),
  );
}

/** Returns the overrides of a stack without what the steps have changed for a service. */
export function restoredOverrides(steps: readonly Step[], { overrides }: Pick<Stack, 'overrides'>, service: string) {
  const own = steps.reduce(
    (present, { after, before }) => {
      const [had, got] = [overridesOf(before.overrides, service), overridesOf(after.overrides, service)];
      return {
        routes: undoList(present.routes, had.routes, got.routes, ({ host }) => host),
        databases: undoList(present.databases, had.databases, got.databases, ({ env }) => env),
      };
    },
    overridesOf(overrides, service),
  );
  return overridesWith(overrides, service, own);
}

/** Undoes in `present` the change from `before` to `after`, and keeps all other entries. */
function undoList<T>(
  present: T[] | undefined,
  before: T[] | undefined,
  after: T[] | undefined,
  keyOf: (one: T) => string,
): T[] {
  const has = (list: T[] | undefined, entry: T): boolean => list?.some((one) => sameJson(one, entry)) === true;
  const kept = present?.filter((one) => has(before, one) || !has(after, one)) ?? [];
  return [
    ...kept,
    ...(before?.filter((one) => !has(after, one) && !kept.some((other) => keyOf(other) === keyOf(one))) ?? []),
  ];
}

/**
 * Returns the services that a rollback may write: those that any deployment has changed since the oldest step began.
 */
export function servicesSince(deployments: readonly Deployment[], steps: readonly Step[]): Set<string> {
  const oldest = steps.at(-1)?.deployment.number ?? Infinity;
  return new Set(
    deployments.flatMap(({ dropped = [], number, services = [] }) =>
      number < oldest ? [] : [...services, ...dropped],
    ),
  );
}

/**
 * Returns the latest deployment if it is the rollback of a service, concerns this one, and has not written all of its
 * records.
 */
export function unfinishedUndo([latest]: readonly Deployment[], service: string): Deployment | undefined {
  const { origin, services = [] } = latest ?? {};
  return latest && origin?.rolled_back && !isWhole(latest) && [origin.rolled_back, ...services].includes(service)
    ? latest
    : undefined;
}

/** Returns a sentence for each access rule that no longer applies as it did to a path that the service still serves. */
export function lostAccessRules({ routes: had = [] }: Service, { routes: has = [] }: Service): string[] {
  return had.flatMap((route) => {
    const { host, path = '' } = route;
    const [serving] = has
      .filter((one) => one.host === host && (path || '/').startsWith(one.path ?? '/'))
      .sort((a, b) => (b.path?.length ?? 0) - (a.path?.length ?? 0));
    return (['allow', 'basic_auth', 'forward_auth'] as const)
      .filter((rule) => serving && route[rule] !== undefined && !sameJson(route[rule], serving[rule]))
      .map(
        (rule) => `${host}${path} ${serving?.[rule] === undefined ? 'loses its' : 'gets another'} access rule ${rule}`,
      );
  });
}

/** Returns a converted service with the scale of its record: a rollback neither starts nor stops replicas. */
export function withScaleOf(converted: Service, stored: Service | undefined): Service {
  if (!stored || stored.mode !== converted.mode || stored.kind !== converted.kind) return converted;
  const { replicas: _replicas, stopped: _stopped, ...rest } = converted;
  return {
    ...rest,
    ...(stored.replicas !== undefined && { replicas: stored.replicas }),
    ...(stored.stopped && { stopped: true }),
  };
}
