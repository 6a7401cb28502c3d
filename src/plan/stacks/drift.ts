// Drift: what users have changed in the services of a stack since its deployment, as with `scale` or `apply`. Pure.
// Guarantees: a merge keeps each field that only one side has changed.
import type { SecretUse, Service } from '#model/core/generated.ts';
import { isObject, ownField, sameJson } from '#model/core/json.ts';
import { isRolledOut, type KeptDeployment } from '#model/stacks/deployments.ts';
import { withoutDefaults } from '#model/validation/strip-defaults.ts';
import { requestIn } from '#plan/apps/rollouts/replaced-change.ts';
import { withAuthor } from '#plan/grants/authors.ts';
import { servicesIn } from './deployment-records.ts';

/** Returns `current` with the change from `base` to `next`. If both have changed a field, `next` decides. */
export function withChange(current: Service, base: Service, next: Service): Service {
  const merged = mergeValue(current, base, next) as Service;
  if (!merged.run) return merged;

  const run = { ...merged.run };
  if (run.secrets) run.secrets = run.secrets.map((use) => withRotation(use, current, base));
  if (run.image !== next.run?.image) {
    // A pin belongs to its tag.
    delete run.pinned_image;
    if (current.run?.pinned_image !== undefined) run.pinned_image = current.run.pinned_image;
  }

  // If a deployer wrote one side, the result counts as a deployer's, unless it executes the same as the other side.
  const service = { ...merged, run };
  if (current.run?.by_deployer) return withAuthor(service, next, 'deployer');
  return next.run?.by_deployer ? withAuthor(service, current, 'deployer') : service;
}

/** Returns a secret with its version in `current`, if only that side has changed it. Lists are not merged otherwise. */
function withRotation(use: SecretUse, current: Service, base: Service): SecretUse {
  const versionIn = ({ run }: Service) => run?.secrets?.find(({ name }) => name === use.name)?.version;
  const version = versionIn(current);
  return version !== undefined && !use.variables && use.version === versionIn(base) ? { ...use, version } : use;
}

/** Merges three ways, field by field: `current` stays unless `next` differs from `base`. Lists count as one value. */
function mergeValue(current: unknown, base: unknown, next: unknown): unknown {
  if (sameJson(base, next)) return current;
  if (!isObject(current) || !isObject(base) || !isObject(next)) return next;

  const names = new Set([current, base, next].flatMap(Object.keys));
  const fields = [...names].map(
    (name) => [name, mergeValue(ownField(current, name), ownField(base, name), ownField(next, name))] as const,
  );
  return Object.fromEntries(fields.filter(([, value]) => value !== undefined));
}

/** A service as its files describe it, and as it runs. */
export interface Drift {
  converted: Service;
  running: Service;
}

/**
 * Returns the services of a deployment that users have changed, by name. Until it is rolled out, its own records count
 * as those that run.
 */
export function driftOf(deployment: KeptDeployment | undefined, stored: readonly Service[]): Map<string, Drift> {
  const drift = new Map<string, Drift>();
  if (!deployment) return drift;

  const conversions = servicesIn(deployment.converted);
  const storedByName = new Map(stored.map((service) => [service.name, service]));
  for (const [name, deployed] of servicesIn(deployment.services)) {
    const converted = conversions.get(name) ?? deployed;
    const running = isRolledOut(deployment) ? storedByName.get(name) : deployed;
    if (running && !sameService(converted, running)) drift.set(name, { converted, running });
  }
  return drift;
}

/** Checks whether two records differ at most in defaults that one of them omits. */
export function sameService(a: Service, b: Service): boolean {
  return sameJson(withoutDefaults('service', a), withoutDefaults('service', b));
}

/** The fields of `rollout restart`, `promote` and `undo`. A deployment takes them from the stored record. */
const keptFields = ['restart', 'promoted', 'returned_to'];

/** Returns the fields that a user has changed, such as `replicas` or `run.image`. */
export function driftedFields({ converted, running }: Drift): string[] {
  const [before, after] = [converted, running].map((service) => withoutDefaults('service', service)) as [
    Service,
    Service,
  ];
  const runFields = changedFields(fieldsOfRun(before), fieldsOfRun(after)).filter((name) => name !== 'by_deployer');
  const others = changedFields(before, after).filter((name) => name !== 'run' && !keptFields.includes(name));
  return [...others, ...runFields.map((name) => `run.${name}`)];
}

/** Returns the fields of `run` as the user knows them: the secret with the environment variables counts as `env`. */
function fieldsOfRun({ run: { env, secrets = [], ...run } = {} }: Service): object {
  const variables = secrets.filter((use) => use.variables);
  return { ...run, env: [env ?? {}, variables], secrets: secrets.filter((use) => !use.variables) };
}

function changedFields(before: object, after: object): string[] {
  const had = new Map(Object.entries(before));
  const has = new Map(Object.entries(after));
  return [...new Set([...had.keys(), ...has.keys()])].filter((name) => !sameJson(had.get(name), has.get(name)));
}

/** Checks whether two records request the same revision, and both run or both are stopped. Scaling does not count. */
export function requestsSameRevision(a: Service | undefined, b: Service | undefined): boolean {
  return (a && requestedState(a)) === (b && requestedState(b));
}

/** Returns the revision that a record requests, with ` stopped` if it requests no replica. Empty without `run`. */
export function requestedState(service: Service): string {
  const { replicas, revision = '' } = requestIn(service);
  return replicas === 0 ? `${revision} stopped` : revision;
}
