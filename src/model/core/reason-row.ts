// One row of the catalog of reasons: which details a code has, its sentence, its advice and its severity.
import { type Advice, advise, commandFor } from './advice.ts';

/** Type of a detail in a record. A trailing `?` makes it optional. */
export type Field = 'text' | 'number' | 'texts' | 'text?' | 'number?' | 'texts?';
export type Shape = Readonly<Record<string, Field>>;
type Value<F extends Field> = F extends 'text' | 'text?'
  ? string
  : F extends 'number' | 'number?'
    ? number
    : readonly string[];
export type Details<S extends Shape> = {
  readonly [N in keyof S as S[N] extends `${string}?` ? never : N]: Value<S[N]>;
} & {
  readonly [N in keyof S as S[N] extends `${string}?` ? N : never]?: Value<S[N]> | undefined;
};

/** What advice names: the surroundings of the reason. */
export interface About {
  node: string;
  service: string;
  /** Command that edits the record. */
  edit: Advice;
  /** `SERVICE/INSTANCE_ID` */
  instance: string;
  /** Command that lets the instance leave its node. */
  release: Advice;
  /** `SERVICE/RUN` */
  run: string;
  /** Where the app's output is. */
  output: Advice;
  /** How to replace a faulty revision: by a fixed one, or by the previous one if there is any. */
  replace: string | Advice;
  /** Command that replaces a private key. */
  renew?: Advice;
  /** API addresses of the controllers that sign certificates; undefined if the cluster was not read. */
  signers?: readonly string[];
  /** Set if the service is known to have no backup. */
  hasNoBackup?: boolean;
}

/** Placeholders for the surroundings that a reader does not know. */
export const unnamed: About = {
  node: 'NODE',
  service: 'SERVICE',
  edit: commandFor('readForEdit', { kind: 'KIND', id: 'ID' }),
  instance: 'SERVICE/INSTANCE_ID',
  release: commandFor('releaseVolumes', { slots: ['SERVICE/SLOT'] }),
  run: 'SERVICE/RUN',
  output: advise`its output: ${commandFor('readLogs', { subjects: ['INSTANCE'] })}`,
  replace: 'deploy or apply a fixed version',
};

/** What the operator can do: an imperative phrase in lower case, without a full stop. */
export type RowAdvice<S extends Shape> = string | Advice | ((about: About, details: Details<S>) => string | Advice);

/**
 * The most severe first. `critical`: something does not work. `warning`: it works less well, or soon fails. `notice`:
 * sends no alert.
 */
export const severities = ['critical', 'warning', 'notice'] as const;
export type Severity = (typeof severities)[number];

export interface Row<S extends Shape> {
  readonly shape: S;
  /** What holds or happened. Starts in lower case, ends without a full stop. */
  readonly sentence: (details: Details<S>) => string;
  readonly advice?: RowAdvice<S>;
  /** Absent: a warning. */
  readonly severity?: Severity;
}

/** Returns the row of a reason that the operator may have to act on. */
export function row<const S extends Shape>(
  shape: S,
  sentence: Row<S>['sentence'],
  advice: NoInfer<RowAdvice<S>>,
  severity: Severity = 'warning',
): Row<S> {
  return { shape, sentence, advice, severity };
}

/** Returns a row without advice: for an event, or for a part of another reason, such as what one node lacks. */
export function fact<const S extends Shape>(shape: S, sentence: Row<S>['sentence']): Row<S> {
  return { shape, sentence };
}

/** Checks whether details that were read from a record have the fields and types that a reason's row declares. */
export function fits(shape: Shape, details: Readonly<Record<string, unknown>>): boolean {
  return Object.entries(shape).every(([name, field]) => isOf(field, details[name]));
}

function isOf(field: Field, value: unknown): boolean {
  if (value === undefined) return field.endsWith('?');
  if (field.startsWith('texts')) return Array.isArray(value) && value.every((value) => typeof value === 'string');
  return typeof value === (field.startsWith('text') ? 'string' : 'number');
}
