// The one format version of records, protocols, exports and the embedded store's file. See docs/adr/0012-one-format-version.md.
import { type ErrorCode, PhotonError } from '#model/core/errors.ts';
import { isObject } from '#model/core/json.ts';

/** The newest format that this version understands. */
export const formatVersion = 2;

/** The format that the text of a meta record names; undefined if none. Reads only that field: a newer record may be invalid here. */
export function formatIn(metaText: string): number | undefined {
  let meta: unknown;
  try {
    meta = JSON.parse(metaText);
  } catch {
    return undefined;
  }
  const format = isObject(meta) ? meta['format'] : undefined;
  return Number.isSafeInteger(format) && Number(format) >= 1 ? Number(format) : undefined;
}

/** The same, only if it is newer than `formatVersion`. */
export function newerFormatIn(metaText: string): number | undefined {
  const format = formatIn(metaText);
  return isNewerFormat(format) ? format : undefined;
}

/** Whether a value is the number of a format that this version does not understand. */
export function isNewerFormat(format: unknown): format is number {
  return Number.isSafeInteger(format) && Number(format) > formatVersion;
}

/** Why a program whose newest format is `own` cannot use data of a format; undefined if it can. It also supports the format before its own. */
export function formatMisfit(format: number, own = formatVersion): 'too_old' | 'too_new' | undefined {
  if (own < format) return 'too_old';
  return format < Math.max(1, own - 1) ? 'too_new' : undefined;
}

/** The refusal to touch data of a newer format. `what`: such as `the export`. `where`: its key or path. */
export function newerFormatError(code: ErrorCode, what: string, format: number, where: string): PhotonError {
  return new PhotonError(code, `${what} has format ${format}, but this program supports only format ${formatVersion}`, {
    where,
    next: 'Nothing was changed. Upgrade this program',
  });
}
