// The interface between the parts of a simulated machine.
import type { CallView } from '#model/network/sidecar-view.ts';
import type { Refusal } from '#plan/network/policies/refusal-counts.ts';
import type { Clock, ObservedProcess, Random, SidecarAdmin, UnitSpec } from '#platform/ports.ts';
import type { SimulatedFiles } from './files.ts';
import type { Gate } from './gate.ts';

/** How an app behaves after its start. */
export interface AppBehaviour {
  /** When probes begin to pass. */
  healthyAfterMs?: number;
  /** When it exits by itself. */
  exitAfterMs?: number;
  exitCode?: number;
  /** What a container prints at its start, and in each health check that fails. */
  prints?: string;
  oomKills?: number;
  /** Only SIGKILL ends it. */
  ignoresSignals?: boolean;
}

/** The services that a sidecar reports. */
export type Served = NonNullable<Awaited<ReturnType<SidecarAdmin['services']>>>;

export interface SimulatedMachine {
  readonly clock: Clock;
  readonly random: Random;
  readonly gate: Gate;
  readonly files: SimulatedFiles;
  readonly docker: { healthyAt(instance: string): number | undefined };
  readonly processes: {
    all(): ObservedProcess[];
    running(name: string): ObservedProcess | undefined;
    healthyAt(instance: string): number | undefined;
  };
  readonly connections: ReadonlyMap<string, number>;
  readonly refusals: Refusal[];
  readonly calls: readonly CallView[];
  readonly unhealthy: ReadonlySet<string>;
  readonly starts: { instance: string; atMs: number }[];
  readonly signals: string[];
  readonly stops: string[];
  readonly called: string[];
  page: (instance: string) => number;
  hook: (instance: string) => { status: number; afterMs: number };
  deaf: { misses: number; serves: Map<string, Served> } | undefined;
  closed: boolean;
  behaviour: (instance: string, spec: UnitSpec | undefined) => AppBehaviour;
  holderOf(addr: string, port: number): { instance?: string } | undefined;
}
