// What each driver can do. Validation, planners and the CLI read this table, and never compare a driver's name (ADR
// 11).
// Guarantees: a driver of the schema does not compile without its row.
import type { Assignment, DriverName, Run } from './generated.ts';

/** Fields of `run` that a container gets as they are. */
export const plainOptions = [
  'unset_env',
  'device_cgroup_rules',
  'ipc',
  'container_name',
  'hostname',
  'domainname',
  'dns',
  'dns_search',
  'dns_options',
  'tty',
  'stdin_open',
  'attached',
  'cpu_shares',
  'cpuset',
  'memory_reservation_bytes',
  'log_file_bytes',
  'log_files',
] as const;

/** Fields of `run` that only some drivers support. */
export const driverFields = [
  'image',
  'pinned_image',
  'build',
  'volumes',
  'restart_policy',
  'post_start',
  'sandbox',
  'working_dir',
  'image_volumes',
  'volume_paths',
  'files',
  'tmpfs',
  'ipv6',
  'internal',
  'isolated',
  'cloud_metadata',
  'external_networks',
  'publish',
  'shm_bytes',
  'ulimits',
  'sysctls',
  'init',
  'extra_hosts',
  'group_add',
  'labels',
  'devices',
  'gpus',
  'privileged',
  'network',
  'pid',
  'join',
  ...plainOptions,
] as const satisfies readonly (keyof Run)[];

type DriverField = (typeof driverFields)[number];

/** One row of the table. */
export interface DriverAbilities {
  /**
   * The app comes from `run.image`, which the node pulls from a registry. Otherwise `run.command` names a program of
   * the machine.
   */
  hasImage: boolean;
  /** The app has its own root file system and Linux capabilities. The limits of OCI runtimes apply to its record. */
  isContainer: boolean;
  /**
   * The app has its own address on a bridge of its service, and listens at the service's ports. Otherwise it listens on
   * the machine: a process at the `HOST` and `PORT` that the agent sets, a container with `run.network: host` at the
   * service's ports.
   */
  hasOwnNetwork: boolean;
  /**
   * The app runs as a user of the machine: the agent chooses one for each service, and the node's policy may refuse
   * root.
   */
  usesMachineUsers: boolean;
  /**
   * The engine repeats the health command, and reports the result with the unit. Otherwise the agent schedules each
   * check.
   */
  schedulesChecks: boolean;
  /**
   * The app is a WebAssembly module with `run.digest`. It has no signals, health command or shell, and reaches only its
   * sidecar; a job has none.
   */
  isModule?: true;
  /** `run.unit` may name an existing unit of systemd, in place of a command. */
  controlsUnits?: true;
  /** Validation refuses the other `driverFields`. */
  fields: readonly DriverField[];
}

const table: Readonly<Record<DriverName, DriverAbilities>> = {
  docker: {
    hasImage: true,
    isContainer: true,
    hasOwnNetwork: true,
    usesMachineUsers: false,
    schedulesChecks: true,
    fields: driverFields,
  },
  process: {
    hasImage: false,
    isContainer: false,
    hasOwnNetwork: false,
    usesMachineUsers: true,
    schedulesChecks: false,
    controlsUnits: true,
    fields: ['volumes'],
  },
  wasi: {
    hasImage: false,
    isContainer: false,
    hasOwnNetwork: false,
    usesMachineUsers: true,
    schedulesChecks: false,
    isModule: true,
    fields: ['volumes'],
  },
};

/** The exit code of a module that could not start, or whose runtime has crashed. */
export const moduleFailure = 125;

/** All drivers, in the order in which nodes report them. */
export const driverNames = Object.keys(table) as readonly DriverName[];

/** Returns the driver of a run spec, or the default one. */
export function driverOfRun({ driver }: Pick<Run, 'driver'>): DriverName {
  return driver ?? 'docker';
}

/** Returns the driver that runs the app; undefined if the operator starts it, or if there is no app. */
export function driverOf({ managed, run }: Pick<Assignment, 'managed' | 'run'>): DriverName | undefined {
  return managed && run ? driverOfRun(run) : undefined;
}

/** Returns what the driver of a run spec can do for it. For `hasOwnNetwork` of an app, pass its whole run spec. */
export function abilitiesOf(run: Pick<Run, 'driver' | 'network'>): DriverAbilities {
  const row = table[driverOfRun(run)];
  return run.network === 'host' ? { ...row, hasOwnNetwork: false } : row;
}

/** Returns what the driver of an assignment can do; undefined if the agent does not run its app. */
export function appAbilitiesOf(assignment: Pick<Assignment, 'managed' | 'run'>): DriverAbilities | undefined {
  return assignment.managed && assignment.run ? abilitiesOf(assignment.run) : undefined;
}

/** Returns the drivers whose abilities pass a test. */
export function driversThat(test: (abilities: DriverAbilities) => boolean): DriverName[] {
  return driverNames.filter((driver) => test(table[driver]));
}
