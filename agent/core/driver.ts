// The interface that each driver implements. `src/model/core/drivers.ts` says which of its optional parts a driver must
// have.
import type { Readable, Writable } from 'node:stream';
import type { AgentConfig } from '#agent/config/config.ts';
import type { DebugRequest, TerminalSize } from '#api/debug-protocol.ts';
import type { LocalPolicy } from './policy.ts';
import type { LocalStarter } from '#agent/processes/supervisor.ts';
import type { LogItem, LogQuery } from '#api/agent-protocol.ts';
import type { Usage } from '#plan/explain/usage/usage.ts';
import type { CheckedBuild, StackBuildLimits } from '#plan/images/stack-builds.ts';
import type { RegistryLogin } from '#registry/login-for-image.ts';
import type { ExternalNetwork } from '#plan/stacks/external-networks.ts';
import type { ComposeContainer, DataQuery, ForeignData } from '#plan/volumes/outside-writers.ts';
import type { OldContainer } from '#model/stacks/takeover.ts';
import type { Clock, Engine, Log, MayUseImage, Unit, UnitSpec, VolumeDirectories } from '#platform/ports.ts';
import type { StateFiles } from '#platform/system/state-files.ts';

/** The images that were pushed or built for this cluster. */
export interface PushStore {
  /** Lists the ids of the pushed images. Throws engine_*. */
  listPushed(): Promise<string[]>;
  /**
   * Makes an image that the engine has a pushed one with this id. `name`: in the engine; by default the id. Throws
   * engine_*.
   */
  adopt(id: string, name?: string): Promise<void>;
  /** Returns the size of an image in bytes. Throws engine_*. */
  sizeOf(image: string): Promise<number>;
  /** Opens the archive that `docker save` writes. Throws engine_*. */
  save(image: string): Promise<Readable>;
  /**
   * Loads an archive as `docker save` writes it, whose image has the given tag. Throws the error of the archive, and
   * engine_*.
   */
  load(id: string, archive: (tag: string) => AsyncIterable<Buffer>): Promise<void>;
}

/**
 * Containers that run once for an order, with `UnitSpec.order`. Their image must be on the node. All methods throw
 * engine_*.
 */
export interface OneShots {
  /** Returns the app's volumes with those of its image, and its whole command. */
  describe(app: UnitSpec): Promise<{ volumes: UnitSpec['volumes']; command: string[] }>;
  /**
   * Runs a container to its end, or until the signal, and removes it. Resolves with its exit code and the end of its
   * error output.
   */
  run(spec: UnitSpec, streams: OneShotStreams, signal: AbortSignal): Promise<{ code: number; errors: string }>;
  /** As `run`. After the exit code 0, calls `use` with a temporary name of the image with the container's changes. */
  build(
    spec: UnitSpec,
    streams: OneShotStreams,
    signal: AbortSignal,
    use: (name: string) => Promise<void>,
  ): ReturnType<OneShots['run']>;
  /** Removes the containers of the selected orders. */
  remove(isSelected: (orderId: string) => boolean): Promise<void>;
}

/**
 * The first of the 65,536 users and groups of a build. It is above the ranges that `useradd` and systemd give to
 * containers.
 */
export const builderUid = 0x7000_0000;

/** One image of a stack. */
export interface BuilderTask {
  stack: string;
  build: CheckedBuild;
  /**
   * The first image of its commit. The images of earlier commits are removed before it, or one could pose as a base
   * image.
   */
  isFirst: boolean;
  dockerfile: Buffer;
  /** The one beside the Dockerfile, with its name. */
  dockerignore: Buffer | undefined;
  secrets: readonly { id: string; value: Buffer }[];
  logins: readonly RegistryLogin[];
  limits: StackBuildLimits;
  network: string;
  /** A directory of `builderUid` that stays between the builds of the stack. */
  cache: string;
  /** Another one, with the context as `0.tar`, and the additional ones from `1.tar` on. */
  work: string;
}

/** Builds images from Dockerfiles, apart from the engine's own images. */
export interface ImageBuilder {
  /**
   * Unpacks the result, as `docker save` writes it, to `image` in the task's `work`. Throws `process_failed` with the
   * last line if the build fails, `image_missing` if a registry is down, `unsupported` if the machine lacks a program,
   * and engine_*.
   */
  build(task: BuilderTask, print: (line: string) => void, signal: AbortSignal): Promise<void>;
}

/**
 * The containers of Docker Compose that a stack replaces. Both methods can run again after an interruption, and throw
 * engine_*.
 */
export interface OldContainers {
  /** Stops them so that the engine never starts them, and frees their names. Throws `not_found` if one is missing. */
  stop(containers: readonly OldContainer[], signal: AbortSignal): Promise<void>;
  /**
   * Undoes `stop`, once their services have no containers on this node. Throws `process_failed` if one does not run
   * afterwards.
   */
  start(containers: readonly OldContainer[], signal: AbortSignal): Promise<void>;
}

export interface OneShotStreams {
  input?: Readable;
  output?: (bytes: Buffer) => Promise<void>;
}

/** One way to run apps on this node. The agent's loop uses only `engine`; the other parts serve users and metrics. */
export interface Driver {
  /** Runs the units. Undefined if the driver is disabled, and only lets users inspect the units that it has left. */
  readonly engine: Engine | undefined;
  /**
   * Returns the output of an instance; undefined if the driver has no unit of it. It ends after the current output;
   * with `follow`, when the unit is removed or the signal fires. Throws engine_*.
   */
  readLogs(instanceId: string, query: LogQuery, signal: AbortSignal): Promise<AsyncGenerator<LogItem[]> | undefined>;
  /** Measures running units of this driver, in their order. Never rejects: what can't be read is absent. */
  measure(units: readonly Unit[]): Promise<Usage[]>;
  /** Lists the pids of running units, in their order; none for a unit on another machine. Never rejects. */
  listProcesses(units: readonly Unit[]): Promise<number[][]>;
  /**
   * Prepares commands beside apps, and removes those that a previous agent has left. Called once, if the agent serves
   * its API.
   */
  openDebug(policy: LocalPolicy, mayUse: MayUseImage): FindDebugTarget;
  readonly pushes?: PushStore;
  /** Returns the ids of the instances of a service whose tag names another image by now. Throws engine_*. */
  readonly findOutdated?: (service: string) => Promise<string[]>;
  readonly directories?: VolumeDirectories;
  /** The data and the containers of other programs. All methods throw engine_*. */
  readonly foreign?: {
    find(query: DataQuery): Promise<ForeignData[]>;
    containers(query: DataQuery): Promise<ComposeContainer[]>;
    hasProject(name: string): Promise<boolean>;
    traefikNetworks(): Promise<string[]>;
  };
  readonly oldContainers?: OldContainers;
  /** The networks of other programs. Throws engine_*. */
  readonly externalNetworks?: { list(): Promise<ExternalNetwork[]> };
  readonly oneShots?: OneShots;
  readonly builder?: ImageBuilder;
  storageDirectories?(): StorageDirectories;
}

/** Where a driver keeps its data. A directory is undefined if it is on another machine, or not known yet. */
export interface StorageDirectories {
  images?: string | undefined;
  volumes?: string | undefined;
}

/** What the agent gives to each driver. */
export interface DriverContext {
  config: AgentConfig;
  clock: Clock;
  log: Log;
  files: StateFiles;
  /** Starts detached processes. */
  starter: LocalStarter;
}

/**
 * Builds a driver without waiting for another program. Returns undefined if it is disabled. Throws `invalid_config`.
 */
export type OpenDriver = (context: DriverContext) => Driver | undefined;

/** Resolves with undefined if the instance does not run here. */
export type FindDebugTarget = (service: string, instanceId: string) => Promise<DebugTarget | undefined>;

/** A running container or process of an app. */
export interface DebugTarget {
  /** It is a container that waits for the request `attach` instead. */
  isHeld?: true;
  /** Starts a command beside or in it. Removes everything if that fails, or if the signal fires before. */
  start(request: DebugRequest, signal: AbortSignal): Promise<DebugRun>;
}

/** A command beside an app. */
export interface DebugRun {
  input: Writable;
  /** Passes on all output with the number of its stream, and resolves at its end. */
  output(send: (stream: number, bytes: Buffer) => Promise<void>): Promise<void>;
  /** Resizes the terminal. Never rejects: the command may have ended. */
  resize(size: TerminalSize): Promise<void>;
  exitCode(): Promise<number>;
  /** Ends the command, and everything that it has started. */
  remove(): Promise<void>;
}
