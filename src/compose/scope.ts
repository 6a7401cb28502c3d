// Defines the input and the result of the rules that convert the keys of a service, and parses common values for them.
import { parseBytes } from '#model/core/bytes.ts';
import type { Run, Service } from '#model/core/generated.ts';
import type { Attachment } from '#plan/stacks/external-networks.ts';
import type { Place, RelativePath } from '#plan/stacks/paths.ts';
import type { Effect } from './file/findings.ts';
import type { ClusterVariables, Variables } from './file/interpolate.ts';
import type { Files } from './file/load.ts';
import { type Fields, fieldsOf, type Part, textOf } from './file/part.ts';
import type { ServiceName } from './names.ts';
import { isObject } from '#model/core/json.ts';

/** A secret whose value the compose files give. */
export interface GivenSecret {
  name: string;
  value: Buffer;
  /** Of the file with the value, which Docker Compose would mount. */
  path?: string;
}

export interface Project {
  /** Part of the names of volumes and images, as with Docker. */
  name: string;
  /** The name that Docker Compose gives it, whatever that of the stack is. */
  ownName: string;
  /** All compose files as one. */
  model: Part;
  /** Its services, with those whose profiles are not enabled. */
  allServices: Fields;
  variables: Variables;
  /** The same without the inherited defaults. */
  ownVariables: Variables;
  cluster: ClusterVariables;
  files: Files;
  /** The stack of all services. */
  stack: string | undefined;
  /** By the names in the compose file. */
  names: ReadonlyMap<string, ServiceName>;
  /** Records of the stack's services whose profiles are not enabled. */
  inactive: readonly string[];
  /** Names of the images that were built. */
  built: ReadonlySet<string>;
  /** By absolute path. The rule for `volumes` adds to it. */
  relative: Map<string, RelativePath>;
  /** By name. The rules for `volumes`, `configs` and `secrets` add to it. */
  secrets: Map<string, GivenSecret>;
  /** As in `Conversion`. The rule for `env_file` adds to both. */
  absentEnvFiles: Set<string>;
  dotEnvNames: Map<string, string[]>;
  /** As in `ComposeInput`. */
  isDeployment: boolean;
  ownSecrets: readonly string[];
  knownJobs: ReadonlySet<string> | undefined;
  places: ReadonlyMap<string, Place> | undefined;
  attached: ReadonlyMap<string, Attachment>;
  /** Of the first compose file. */
  directory: string;
  /** Services that others wait for until they have ended. */
  jobs: ReadonlySet<string>;
}

export interface Scope {
  /** The name in the compose file. */
  service: string;
  /** The whole service. */
  at: Part;
  keys: Fields;
  project: Project;
  /** `key` is relative to the service. */
  report: (effect: Effect, at: Pick<Part, 'source' | 'line'>, key: string, why: string) => void;
}

/** A part of a record. Lists and objects of several rules are joined. */
export type Piece = Partial<Service>;

export type Rule = (part: Part, scope: Scope) => Piece;

/** Merges two values deeply: lists are concatenated, objects are merged by key, and otherwise `b` wins. */
export function joinPieces(a: unknown, b: unknown): unknown {
  if (Array.isArray(a) && Array.isArray(b)) return [...(a as unknown[]), ...(b as unknown[])];
  if (!isObject(a) || !isObject(b)) return b;
  const joined = new Map(Object.entries(a));
  for (const [name, value] of Object.entries(b))
    joined.set(name, joined.has(name) ? joinPieces(joined.get(name), value) : value);
  return Object.fromEntries(joined);
}

/** Merges the run specs that several entries of a key produce. */
export function joinRuns(runs: readonly Run[]): Piece {
  return { run: runs.reduce((all, run) => joinPieces(all, run) as Run, {}) };
}

/** Returns the variables of `environment` that have a value: their own, or else that of the project. */
export function variablesOf(part: Part | undefined, { variables }: Project): Record<string, string> {
  const entries = [...fieldsOf(part)].map(([name, value]) => [
    name,
    value.value === null ? variables.get(name) : textOf(value),
  ]);
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined)) as Record<string, string>;
}

const secondsByUnit = new Map(Object.entries({ ns: 1e-9, us: 1e-6, µs: 1e-6, ms: 0.001, s: 1, m: 60, h: 3600 }));

/** Parses a duration such as `1m30s` into seconds. Refuses other texts. */
export function secondsOf(part: Part, key: string, { report }: Scope): number {
  const text = textOf(part);
  const amounts = [...text.matchAll(/(\d+(?:\.\d+)?)(ns|us|µs|ms|s|m|h)/gy)];
  if (text === '' || amounts.map(([all]) => all).join('') !== text) {
    if (text !== '0') report('refused', part, key, `${JSON.stringify(text)} is not a duration such as 1m30s`);
    return 0;
  }
  return amounts.reduce((sum, [, amount, unit = '']) => sum + Number(amount) * (secondsByUnit.get(unit) ?? 0), 0);
}

/** Parses a size such as `64m` into bytes. Refuses other texts. */
export function bytesOf(part: Part, key: string, { report }: Scope): number {
  const bytes = parseBytes(textOf(part));
  if (bytes === undefined) report('refused', part, key, `${JSON.stringify(textOf(part))} is not a size such as 64m`);
  return bytes ?? 0;
}

/** Parses a number. Refuses other texts. */
export function numberOf(part: Part, key: string, { report }: Scope): number {
  const number = Number(textOf(part) || Number.NaN);
  if (!Number.isFinite(number)) report('refused', part, key, `${JSON.stringify(textOf(part))} is not a number`);
  return Number.isFinite(number) ? number : 0;
}
