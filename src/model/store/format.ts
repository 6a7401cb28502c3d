// The one format version of records, protocols, exports and the embedded store's file. See
// docs/adr/0012-one-format-version.md.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { type ErrorCode, PhotonError } from '#model/core/errors.ts';
import { parseJsonObject } from '#model/core/json.ts';

/** The newest format that this version understands. */
export const formatVersion = 4;

/** There is no migration from earlier formats. */
const firstFormat = 3;

/**
 * Returns the oldest format that a program supports: that before its own, so that a cluster can be upgraded machine by
 * machine.
 */
const oldestFormatOf = (own: number): number => Math.max(firstFormat, own - 1);

/**
 * The oldest format that this version understands. A meta record that a user wrote without `format` counts as having
 * it.
 */
export const oldestFormat = oldestFormatOf(formatVersion);

/**
 * Returns the format that the text of a meta record names; undefined if none. Reads only that field: a newer record may
 * be invalid here.
 */
export function formatIn(metaText: string): number | undefined {
  const format = parseJsonObject(metaText)?.['format'];
  return Number.isSafeInteger(format) && Number(format) >= 1 ? Number(format) : undefined;
}

/** Returns the format that the text of a meta record names, if this version does not understand it. */
export function unsupportedFormatIn(metaText: string): number | undefined {
  const format = formatIn(metaText);
  return isUnsupportedFormat(format) ? format : undefined;
}

/** Returns whether a value is the number of a format that this version does not understand. */
export function isUnsupportedFormat(format: unknown): format is number {
  return Number.isSafeInteger(format) && formatMisfit(Number(format)) !== undefined;
}

/**
 * Returns whether a program is too old or too new for data of `format`; undefined if it can use the data. `own`: the
 * newest format of the program.
 */
export function formatMisfit(format: number, own = formatVersion): 'too_old' | 'too_new' | undefined {
  if (own < format) return 'too_old';
  return format < oldestFormatOf(own) ? 'too_new' : undefined;
}

/** Names the formats that a program with the newest format `own` supports, such as `formats 3 and 4`. */
export function describeFormats(own = formatVersion): string {
  const oldest = oldestFormatOf(own);
  return oldest < own ? `formats ${oldest} and ${own}` : `format ${own}`;
}

/** Returns what an operator does with a cluster whose format is too old for a program. */
export function adviceOnOlderFormat(format: number): string | Advice {
  return format < firstFormat
    ? 'create a new cluster, and apply your records to it: there is no migration from that format, so save the data of the volumes first'
    : advise`upgrade to a release with format ${format + 1} first, and run ${commandFor('finishUpgrade')}`;
}

/**
 * Returns the refusal to touch data of an unsupported format. `what`: such as `the export`. `where`: its key or path.
 */
export function formatError(code: ErrorCode, what: string, format: number, where: string): PhotonError {
  return new PhotonError(code, `${what} has format ${format}, but this program supports only ${describeFormats()}`, {
    where,
    next: advise`Nothing was changed. ${format > formatVersion ? 'Upgrade this program' : advise`To continue, ${adviceOnOlderFormat(format)}`}`,
  });
}
