// Decides which variables of a stack count as an operator's, and which its services would lose. Pure.
// Guarantees: only a value that an operator has chosen counts so, and only until a deployer changes any variable.
import type { Service } from '#model/core/generated.ts';
import { ownField } from '#model/core/json.ts';
import { relativePath } from '#model/core/path.ts';
import { defaultIn } from '#model/stacks/defaults.ts';
import type { DefaultVersions } from './defaults.ts';

/** The variables of a stack that are set in the cluster. */
export interface StoredVariables {
  /** `SERVICE:NAME` is only for one service, and `_default:NAME` is a default of the cluster that the stack inherits. */
  values: Record<string, string>;
  /** The names of those that an operator has set. Any deployer of the stack may have set the others, except defaults. */
  of_operators: string[];
}

/** The variables after a change. `changed`: the names that get another value, or are removed. */
export interface PlannedVariables extends StoredVariables {
  changed: string[];
  /** Of the defaults among the values. */
  defaults?: DefaultVersions;
}

/**
 * Applies changes, in which null removes a variable. `isChosen`: the user has given the values, instead of restoring
 * them. Any change by a deployer empties `of_operators`.
 */
export function variablesAfter(
  before: StoredVariables,
  changes: Readonly<Record<string, string | null>>,
  { isChosen, isOperator }: { isChosen: boolean; isOperator: boolean },
): PlannedVariables {
  const stored = new Map(Object.entries(before.values));
  const values = new Map(
    Object.entries({ ...before.values, ...changes }).filter((entry): entry is [string, string] => entry[1] !== null),
  );
  const changed = Object.keys(changes).filter((name) => values.get(name) !== stored.get(name));
  const stillOfOperators =
    isOperator || changed.length === 0 ? before.of_operators.filter((name) => !changed.includes(name)) : [];
  const trusted = [...stillOfOperators, ...(isOperator && isChosen ? Object.keys(changes) : [])];
  return {
    values: Object.fromEntries(values),
    of_operators: [...values.keys()].filter((name) => trusted.includes(name)).sort(),
    changed,
  };
}

/** Returns the names of the variables that a deployer may have set. */
export function setByDeployers({ of_operators: trusted, values }: StoredVariables): string[] {
  return Object.keys(values).filter((name) => !trusted.includes(name) && defaultIn(name) === undefined);
}

/** What compose files describe, and which files `.env` they use. */
interface Converted {
  project: { directory: string };
  /** Their environment variables are not encrypted yet. */
  services: readonly Service[];
  dotEnvNames: ReadonlyMap<string, readonly string[]>;
  absentEnvFiles: readonly string[];
}

/** Returns the variables that services had from a `.env`, and that they lack because that file is missing now. */
export function lostVariables(before: Converted, after: Converted): string[] {
  // Another clone has another directory.
  const absent = after.absentEnvFiles.map((path) => relativePath(after.project.directory, path));
  const ofLostFiles = [...before.dotEnvNames].flatMap(([path, names]) =>
    absent.includes(relativePath(before.project.directory, path)) ? names : [],
  );

  const previous = new Map(before.services.map(({ name, run }) => [name, run?.env]));
  const lost = after.services.flatMap(({ name, run }) => {
    const withValue = ofLostFiles.filter((variable) => Boolean(ownField(previous.get(name) ?? {}, variable)));
    return withValue.filter((variable) => !Object.hasOwn(run?.env ?? {}, variable));
  });
  return [...new Set(lost)];
}
