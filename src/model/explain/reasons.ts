// The catalog of reasons, which explain a state as data: a closed set of codes, each with typed details and one row in
// its subject.
// Guarantees: programs compare codes and read details, never a sentence; a code that this version does not know is
// shown as it is; details that `reasonOf` made fit into a record.
import type { ErrorFacts } from '#model/core/errors.ts';
import type { Condition, ReasonDetails, ServiceInstance } from '#model/core/generated.ts';
import { appReasons } from '#model/apps/reasons.ts';
import { backupReasons } from '#model/backups/reasons.ts';
import { certificateReasons } from '#model/certificates/reasons.ts';
import { failureReasons } from '#model/core/failures.ts';
import { type Details, fits, type Row, type Shape } from '#model/core/reason-row.ts';
import { recordReasons } from '#model/core/reasons.ts';
import { alertReasons } from './alert-reasons.ts';
import { databaseReasons } from '#model/databases/reasons.ts';
import { grantReasons } from '#model/grants/reasons.ts';
import { imageReasons } from '#model/images/reasons.ts';
import { ingressReasons } from '#model/ingress/reasons.ts';
import { installReasons } from '#model/install/reasons.ts';
import { jobReasons } from '#model/jobs/reasons.ts';
import { logReasons } from '#model/logs/reasons.ts';
import { moveReasons } from '#model/moves/reasons.ts';
import { networkReasons } from '#model/network/reasons.ts';
import { nodeReasons } from '#model/nodes/reasons.ts';
import { placementReasons } from '#model/placement/reasons.ts';
import { rebootReasons } from '#model/reboots/reasons.ts';
import { secretReasons } from '#model/secrets/reasons.ts';
import { stackReasons } from '#model/stacks/reasons.ts';
import { distrustReasons, storeReasons } from '#model/store/reasons.ts';
import { volumeReasons } from '#model/volumes/reasons.ts';

const reasons = {
  ...failureReasons,
  ...recordReasons,
  ...distrustReasons,
  ...storeReasons,
  ...certificateReasons,
  ...secretReasons,
  ...grantReasons,
  ...imageReasons,
  ...volumeReasons,
  ...networkReasons,
  ...ingressReasons,
  ...nodeReasons,
  ...placementReasons,
  ...appReasons,
  ...logReasons,
  ...jobReasons,
  ...moveReasons,
  ...backupReasons,
  ...databaseReasons,
  ...stackReasons,
  ...rebootReasons,
  ...installReasons,
  ...alertReasons,
} as const;

export type ReasonCode = keyof typeof reasons;
export const reasonCodes = Object.keys(reasons) as readonly ReasonCode[];
type DetailsOf<C extends ReasonCode> = Parameters<(typeof reasons)[C]['sentence']>[0];
/** A code with its details. */
export type Reason<C extends ReasonCode = ReasonCode> = {
  [K in C]: { readonly code: K; readonly details: DetailsOf<K> };
}[C];
/** Details may be left out if the code has none that it needs. */
type Given<C extends ReasonCode> = [Needed<DetailsOf<C>>] extends [never]
  ? [details?: DetailsOf<C>]
  : [details: DetailsOf<C>];
type Needed<D> = { [N in keyof D]-?: undefined extends D[N] ? never : N }[keyof D];

const maxLengths = { text: 1000, list: 64 };

/** Creates a reason. Long texts and lists in its details are truncated, so that it fits into a record. */
export function reasonOf<C extends ReasonCode>(code: C, ...[details]: Given<C>): Reason<C> {
  return { code, details: truncateDetails(details ?? {}) };
}

function truncateDetails(details: object): Record<string, unknown> {
  const defined = Object.entries(details).filter(([, value]) => value !== undefined);
  return Object.fromEntries(defined.map(([name, value]) => [name, truncateValue(value)]));
}

function truncateValue(value: unknown): unknown {
  if (Array.isArray(value)) return value.slice(0, maxLengths.list).map(truncateValue);
  return typeof value === 'string' ? truncateText(value) : value;
}

function truncateText(text: string): string {
  return text.length > maxLengths.text ? `${text.slice(0, maxLengths.text - 1)}…` : text;
}

/** Converts a failure to a reason. If its code is unknown or its facts do not fit, the reason is `internal`. */
export function reasonOfFailure({
  code,
  message,
  facts,
}: {
  code: string;
  message: string;
  facts?: ErrorFacts;
}): Reason {
  return (
    readReason(code, truncateDetails({ problem: message, ...facts })) ?? reasonOf('internal', { problem: message })
  );
}

/** Adds details to a reason, including details that its code does not declare. */
export function withDetails({ code, details }: Reason, more: ReasonDetails): Reason {
  return { code, details: { ...details, ...more } } as Reason;
}

/** Returns the sentence of a reason, for the operator. */
export function sentenceOf({ code, details }: Reason): string {
  return rowOf(code).sentence(details as Details<Shape>);
}

/** Parses the reason in a record; undefined if this version does not know the code, or if the details do not fit it. */
export function readReason(
  code: string | undefined,
  details: Readonly<Record<string, unknown>> = {},
): Reason | undefined {
  return isReasonCode(code) && fits(rowOf(code).shape, details) ? ({ code, details } as unknown as Reason) : undefined;
}

/** Checks whether this version knows the code. */
export function isReasonCode(code: string | undefined): code is ReasonCode {
  return code !== undefined && Object.hasOwn(reasons, code);
}

/** Returns the row of a code, without the types of its details. */
export function rowOf(code: ReasonCode): Row<Shape> {
  return reasons[code] as unknown as Row<Shape>;
}

// ---------------------------------------------------------------- in records

/** A reason in a condition, a blocked entry or an event. */
export interface Explained<C extends ReasonCode = ReasonCode> {
  reason: C;
  details?: ReasonDetails;
  message: string;
}

/** Creates a reason with its sentence, in the form that conditions and events store. */
export function explain<C extends ReasonCode>(code: C, ...args: Given<C>): Explained<C> {
  return explainReason(reasonOf(code, ...args) as Reason) as Explained<C>;
}

export function explainReason(reason: Reason): Explained {
  return {
    reason: reason.code,
    ...(hasDetails(reason) && { details: reason.details as ReasonDetails }),
    message: truncateText(sentenceOf(reason)),
  };
}

/**
 * The fields by which an instance, and a task of a job, carry their reason. A record that an operator wrote may have
 * the text alone.
 */
export type ReasonFields = Pick<ServiceInstance, 'reason' | 'reason_code' | 'reason_details'>;

export function reasonFields(reason: Reason): ReasonFields {
  return explainedFields(explainReason(reason));
}

/** Returns the reason fields of a record for a condition or a blocked entry. */
export function explainedFields({
  reason,
  details,
  message,
}: Pick<Condition, 'reason' | 'details' | 'message'>): ReasonFields {
  return {
    reason: `${reason}: ${message}`.slice(0, maxLengths.text),
    reason_code: reason,
    ...(details && { reason_details: details }),
  };
}

/** Copies the reason fields of a record unchanged. */
export function reasonFieldsOf({ reason, reason_code, reason_details }: ReasonFields): ReasonFields {
  return {
    ...(reason !== undefined && { reason }),
    ...(reason_code !== undefined && { reason_code }),
    ...(reason_details && { reason_details }),
  };
}

/** Returns the text of the reason that a record carries, without its code: for sentences that contain it. */
export function reasonTextOf({ reason, reason_code: code }: ReasonFields): string | undefined {
  return code !== undefined && reason?.startsWith(`${code}: `) ? reason.slice(code.length + 2) : reason;
}

function hasDetails({ details }: Reason): boolean {
  return Object.keys(details).length > 0;
}
