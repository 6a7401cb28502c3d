// Plans the secrets of the instances on this node: fetch them, write them to memory, signal the app, and remove them.
// Pure.
// Guarantees: no unit is created or started without its secrets. An app gets one signal for all files that change
// together, and none if it has started with them. An instance that is refused or leaves gets no new version. Secrets
// are removed only if the store is trusted.
import { commandName } from '#model/core/advice.ts';
import { type ResolvedRun, resolveRun } from '#model/apps/run.ts';
import { abilitiesOf, driverOf } from '#model/core/drivers.ts';
import type { SecretUse } from '#model/core/generated.ts';
import { explainReason, reasonOf } from '#model/explain/reasons.ts';
import { secretScopeOf, type SecretId, type SecretVersionId } from '#model/secrets/secrets.ts';
import { secretsOf, type UsedSecret } from '#plan/secrets/consumers.ts';
import { secretFilesOf } from '#plan/secrets/files-and-variables.ts';
import type { Unit } from '#plan/core/unit.ts';
import { runKey } from '#plan/apps/health/readiness-and-crashes.ts';
import { type LocalInstance, phaseOf, type Steps } from '#plan/core/node/local-instance.ts';
import { processUserOf } from '#plan/grants/process-users.ts';
import { isReadyHere } from './report.ts';
import { instanceKey, type NodeAction, type NodeSnapshot, type WrittenSecrets } from '#plan/core/node/snapshot.ts';
import { usedRouteSecrets } from '#plan/ingress/node/route-secrets.ts';

/** A signal ends an app that has not installed its handler yet. But one that is not ready may need the new version. */
const signalAfterMs = 30_000;

const isSameSecret = (a: SecretId, b: SecretId): boolean => a.scope === b.scope && a.name === b.name;
const isCached = ({ secrets }: NodeSnapshot, used: UsedSecret): boolean =>
  secrets.cached.some((id) => isSameSecret(id, used) && id.version === used.version);
const startsApp = ({ kind }: NodeAction): boolean => ['create_unit', 'try_unit', 'start_unit'].includes(kind);

/** An instance with secrets. */
interface Position {
  snapshot: NodeSnapshot;
  work: LocalInstance;
  unit: Unit | undefined;
  run: ResolvedRun;
  /** Those of `run.secrets`, in its order. */
  used: UsedSecret[];
  /** Undefined unless they are of this revision. */
  written: WrittenSecrets | undefined;
}

function positionOf(snapshot: NodeSnapshot, work: LocalInstance): Position | undefined {
  const { assignment, name, unit } = work;
  if (!assignment.run?.secrets?.length || !unit.known) return undefined;
  const run = resolveRun(assignment.run);
  const found = snapshot.secrets.written.get(name);
  const written = found?.revision === (assignment.revision ?? '') ? found : undefined;
  return { snapshot, work, unit: unit.value, run, used: secretsOf({ ...assignment, run }), written };
}

/**
 * Adds the actions that an instance's secrets need to `steps`: fetch missing versions, write their files, and signal
 * the app after a change. While a file is missing, it removes the start of the app and reports that as blocked.
 */
export function withSecrets(snapshot: NodeSnapshot, work: LocalInstance, steps: Steps): Steps {
  const at = positionOf(snapshot, work);
  const driver = driverOf(work.assignment);
  const isDesired =
    snapshot.trustLevel !== 'waiting' && !work.refusal && phaseOf(work, snapshot.monotonicMs) === 'desired';
  if (!at || !driver || !isDesired) return steps;
  const { instance_id: instance, revision = '', service } = work.assignment;
  const actionFields = { key: instanceKey(work.name), service, instance, driver };
  const uncached = at.used.flatMap(({ version, ...id }) =>
    version === undefined || isCached(snapshot, { ...id, version }) ? [] : [{ ...id, version }],
  );
  const areFilesCurrent = at.used.every(
    ({ version }, index) => version !== undefined && version === at.written?.versions[index],
  );
  const fetch: NodeAction = {
    ...actionFields,
    key: fetchKey(work),
    kind: 'fetch_secrets',
    secrets: uncached,
    reason: 'it needs them',
  };
  // Even an app that has its files needs them in the agent, which hides them in its output.
  const actions: NodeAction[] = uncached.length === 0 ? [] : [fetch];
  const isEnding = steps.actions.some(({ kind }) => kind === 'stop_unit' || kind === 'remove_unit');
  if (isEnding || (at.unit && at.unit.labels.revision !== revision))
    return { ...steps, actions: [...actions, ...steps.actions] };

  // The signal follows in a later plan than the write, once the app is ready or has run long enough.
  const versions = areFilesCurrent ? undefined : versionsToWrite(at);
  const signals = dueSignals(at);
  if (versions)
    actions.push({
      ...actionFields,
      kind: 'write_secrets',
      ...writeActionFields(at, versions),
      reason: 'it lacks these versions',
    });
  else if (
    at.unit &&
    signals.length > 0 &&
    (isReadyHere(snapshot, work) || Math.abs(snapshot.nowMs - (at.unit.startedAt ?? 0)) >= signalAfterMs)
  )
    actions.push({
      ...actionFields,
      kind: 'signal_unit',
      unit: at.unit.id,
      signals,
      reason: 'the files of its secrets have changed',
    });
  const hasAllFiles = versions !== undefined || at.used.every((_, index) => at.written?.versions[index]);
  if (hasAllFiles || !steps.actions.some(startsApp)) return { ...steps, actions: [...actions, ...steps.actions] };
  return {
    actions: [...actions, ...steps.actions.filter((action) => !startsApp(action))],
    blocked: [{ key: actionFields.key, ...whyWaiting(at) }],
  };
}

/**
 * Returns the action key for fetching secrets. It is not the instance's: an unreachable controller must not delay a
 * restart or a stop.
 */
function fetchKey({ name }: LocalInstance): string {
  return `secrets/${name}`;
}

function whyWaiting({ snapshot, used, work }: Position): ReturnType<typeof explainReason> {
  const secrets = [...new Set(used.flatMap((secret) => (isCached(snapshot, secret) ? [] : [secret.name])))];
  const wait = snapshot.waits.get(fetchKey(work));
  const hasVersions = used.every(({ version }) => version !== undefined);
  const failure = hasVersions
    ? { problem: wait?.message, advice: wait?.facts?.advice }
    : { problem: 'its assignment names no version', advice: `write the service with ${commandName('apply').text}` };
  return explainReason(reasonOf('secret_pending', { secrets: secrets.slice(0, 8), ...failure }));
}

/**
 * Returns the version to write for each secret; undefined unless the agent has one for all. After a boot, if the fetch
 * has failed, a secret with `on_change` may use another cached version, so that the app can start.
 */
function versionsToWrite({ run, snapshot, unit, used, work, written }: Position): string[] | undefined {
  const takesPrevious =
    unit !== undefined && unit.state !== 'running' && !written && snapshot.waits.has(fetchKey(work));
  const versions = used.flatMap((secret, index) => {
    if (isCached(snapshot, secret)) return secret.version ?? [];
    const mayDiffer = takesPrevious && run.secrets?.[index]?.on_change !== undefined;
    return (mayDiffer && snapshot.secrets.cached.find((other) => isSameSecret(secret, other))?.version) || [];
  });
  return versions.length === used.length ? versions : undefined;
}

function dueSignals({ unit, written }: Position): string[] {
  return unit?.state === 'running' && written?.due?.run === runKey(unit) ? written.due.signals : [];
}

/**
 * Returns the fields of the action that writes these versions of an app's secrets: the changed files, and the signals
 * that follow.
 */
function writeActionFields(at: Position, versions: string[]) {
  const { run, snapshot, unit, work, written } = at;
  const { revision = '', stack } = work.assignment;
  const uses = (run.secrets ?? []).map((use, index) => ({ ...use, version: versions[index] ?? '' }));
  const isChanged = (index: number): boolean => versions[index] !== written?.versions[index];
  const files = secretFilesOf(run).filter((file) => isChanged(file.at));
  const signalOf = (use: SecretUse | undefined): string[] =>
    use?.on_change === 'signal' ? [use.signal ?? 'SIGHUP'] : [];
  const signals = [...new Set([...dueSignals(at), ...files.flatMap((file) => signalOf(uses[file.at]))])].sort();
  const due = unit?.state === 'running' && signals.length > 0 && { due: { run: runKey(unit), signals } };
  const { isContainer, usesMachineUsers } = abilitiesOf(run);
  const user = unit?.uid?.toString() ?? processUserOf(snapshot.processUsers, work.assignment);
  return {
    scope: secretScopeOf(stack),
    uses,
    files,
    isNew: !unit && !written,
    isContainer,
    ...(usesMachineUsers && user !== undefined && { user }),
    // While the files are written, an empty version marks those whose content is unknown.
    during: { revision, versions: versions.map((version, index) => (isChanged(index) ? '' : version)), ...due },
    after: { revision, versions, ...due },
  };
}

/** Removes the files of instances of which nothing else is left. */
export function planSecretRemovals(snapshot: NodeSnapshot, work: readonly LocalInstance[]): Steps {
  // The unit of an instance without a record is in `work` only while its engine answers.
  const isKnown = Object.values(snapshot.engines).every((engine) => engine?.known ?? true);
  const isGone = (name: string): boolean => {
    const found = work.find((instance) => instance.name === name);
    return found ? phaseOf(found, snapshot.monotonicMs) === 'gone' : isKnown && !snapshot.broken.has(name);
  };
  const names = snapshot.trustLevel === 'trusted' ? [...snapshot.secrets.written.keys()].filter(isGone).sort() : [];
  return {
    actions: names.map((name) => ({
      kind: 'remove_secrets',
      key: instanceKey(name),
      name,
      reason: 'the instance has left',
    })),
    blocked: [],
  };
}

/** Returns the cached versions that stay: those in use, and previous ones until their successors have arrived. */
export function keptSecrets(snapshot: NodeSnapshot, work: readonly LocalInstance[]): readonly SecretVersionId[] {
  const { cached } = snapshot.secrets;
  if (snapshot.trustLevel !== 'trusted' || cached.length === 0) return cached;
  const used = work.flatMap((instance) =>
    phaseOf(instance, snapshot.monotonicMs) === 'gone' ? [] : secretsOf(instance.assignment),
  );
  const isUsed = (id: SecretVersionId): boolean =>
    used.some((use) => isSameSecret(id, use) && (id.version === use.version || !isCached(snapshot, use)));
  return [...cached.filter(isUsed), ...usedRouteSecrets(snapshot)];
}

/**
 * Returns the versions of the files that change without a restart, as the app has them; undefined until it has got its
 * signal.
 */
export function secretVersionsOf(snapshot: NodeSnapshot, work: LocalInstance): string[] | undefined {
  const at = positionOf(snapshot, work);
  if (!at?.written || dueSignals(at).length > 0) return undefined;
  const files = secretFilesOf(at.run).filter((file) => at.run.secrets?.[file.at]?.on_change !== undefined);
  const versions = files.map((file) => at.written?.versions[file.at] ?? '');
  return versions.length === 0 || versions.includes('') ? undefined : [...new Set(versions)];
}
