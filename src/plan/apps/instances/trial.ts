// Plans the trial before the start of a database: a copy of its container shows which database it opens (ADR 51). Pure.
// Guarantees: no caller can reach a trial. It has no network, no namespace of another container, and no right that the
// app lacks, and it changes no file of its mounts.
import { sha256Hex } from '#model/core/digest.ts';
import type { Assignment } from '#model/core/generated.ts';
import { runOfSlot } from '#model/volumes/mounts.ts';
import { runKey } from '#plan/apps/health/readiness-and-crashes.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { Exposure, FoundDatabase, NodeSnapshot } from '#plan/core/node/snapshot.ts';
import type { Unit, UnitSpec } from '#plan/core/unit.ts';
import { holdsDatabase } from '#plan/volumes/database-detection.ts';
import { anyDatabase, databaseOfRevision, startsUnchecked } from '#plan/volumes/database-ids.ts';
import { hasFurtherAddresses, hasTrials } from '#plan/volumes/new-database.ts';

/** The options that a trial has too. The others need a network, or connect it with other programs or the machine. */
const keptOptions: ReadonlySet<string> = new Set(
  'cpu_shares cpuset domainname files group_add hostname init privileged shm_bytes tmpfs ulimits unset_env working_dir'.split(
    ' ',
  ),
);

/**
 * How long a trial may take to open a database. Its entrypoint may wait for the network, and the app is down meanwhile.
 * `required`: if the app does not start without the result.
 */
const limitsMs = { server: 30_000, other: 10_000, required: 120_000 };

/** Checks whether the next start of a stopped unit must wait for a trial. */
export function isTrialDue(work: LocalInstance, unit: Unit | undefined): boolean {
  return hasTrials(work) && (!unit || work.memory.databases?.tried !== runKey(unit));
}

const mountsOf = ({ run, slot }: Assignment) => runOfSlot(run, slot)?.volumes ?? [];

/**
 * Returns how calls could reach an app past the node's firewall: `network` through the host or shared namespaces, or
 * further addresses; `mount` through a writable bind mount or shared volume. Returns undefined if they can't.
 */
export function exposureOf({ assignments }: NodeSnapshot, own: Assignment): Exposure | undefined {
  const { ipc, join, network } = own.run ?? {};
  if (network === 'host' || ipc === 'host' || join || hasFurtherAddresses(own)) return 'network';

  const others = assignments.filter(({ service, slot }) => service !== own.service || slot !== own.slot);
  if (others.some(({ run }) => run?.join?.service === own.service)) return 'network';

  const written = mountsOf(own).flatMap(({ read_only: isReadOnly, source }) => (isReadOnly ? [] : source));
  const isShared = others.some((other) => mountsOf(other).some(({ source }) => written.includes(source)));
  return isShared || written.some((source) => source.startsWith('/')) ? 'mount' : undefined;
}

/** The databases at the place where an app should have its own; undefined if the agent cannot look there. */
type Stored = readonly FoundDatabase[] | undefined;

/** Returns the path of the database that an app should open, if it is known to be gone from there. */
export function missingDatabaseOf(assignment: Assignment, stored: Stored): string | undefined {
  const own = databaseOfRevision(assignment);
  // A standby without its directory clones its primary.
  if (!own || own.standby || !stored || isRestored(assignment, stored)) return undefined;
  return stored.some(({ id }) => id === own.id) ? undefined : own.path;
}

function isRestored({ databases = [] }: Assignment, stored: Stored): boolean {
  return databases.some(({ id }) => id === anyDatabase) && stored?.length !== 0;
}

/**
 * Checks whether an app must stay stopped if its trial, a start in an isolated container, shows no database. It may
 * start if no caller can have passed the firewall so far, after a restore, or if nothing has changed: a crash or a
 * reboot must not leave it down.
 */
export function isTrialRequired(
  assignment: Assignment,
  { exposure, stored, unit }: { exposure: Exposure; stored: Stored; unit: Unit },
): boolean {
  const { databases, revision } = assignment;
  if (startsUnchecked(assignment) || isRestored(assignment, stored)) return false;
  if (exposure === 'mount' && !databases?.some(({ socket }) => socket)) return false;

  const hasRun = unit.state === 'exited' || databases?.some((database) => database.revision === revision);
  return !hasRun || missingDatabaseOf(assignment, stored) !== undefined;
}

export function trialLimitMs({ run }: Assignment, isRequired: boolean): number {
  if (isRequired) return limitsMs.required;
  return run && holdsDatabase({ run }) ? limitsMs.server : limitsMs.other;
}

/** Returns the names that only a network resolves to an app, as entries of the trial's /etc/hosts. */
function ownHostsOf({ container: { external_networks: networks = [], hostname } = {} }: UnitSpec) {
  const names = [hostname ?? [], ...networks.map(({ aliases = [] }) => aliases)].flat();
  return Object.fromEntries(names.map((name) => [name, '127.0.0.1']));
}

/**
 * Returns the spec of a trial: an isolated copy of the app's container, which shows which database the app opens.
 * `app`: the app's own spec, without a network.
 */
export function trialSpecOf(app: UnitSpec): UnitSpec {
  const {
    cgroup: _cgroup,
    check: _check,
    dns: _dns,
    joined: _joined,
    publications: _all,
    publish: _port,
    publishExtra: _ports,
    resolvConf: _file,
    ...own
  } = app;
  const options = Object.entries(app.container ?? {}).filter(([name]) => keptOptions.has(name));
  const name = `trial-${sha256Hex(`${app.labels.service}/${app.labels.instance}`).slice(0, 16)}`;
  return {
    ...own,
    labels: { ...app.labels, instance: name },
    order: name,
    isTrial: true,
    // A directory that has vanished may have had data, and the app must not find an empty one.
    volumes: app.volumes.map((volume) => ({ ...volume, mustExist: true })),
    container: {
      ...Object.fromEntries(options),
      network: 'none',
      attached: true,
      // A server may listen at a name or an address that only the app has.
      extra_hosts: ownHostsOf(app),
      sysctls: { 'net.ipv4.ip_nonlocal_bind': '1' },
    },
  };
}
