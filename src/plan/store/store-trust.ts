// Decides whether a store is the one that this cluster's programs know. Agents, sidecars and controllers use the same
// rule. Pure.
// Guarantees: a store of another cluster, an emptied one, or one restored from an older state is not trusted until its
// epoch is raised above the remembered one. An unreadable record is unknown, not absent: the remembered values stay
// valid. A cluster of an unsupported format is not trusted, whatever its epoch, and neither is one whose restore is not
// confirmed.
import type { ParsedEntry } from '#model/store/entry.ts';
import type { ClusterMeta, StoreHistory } from '#model/core/generated.ts';
import { formatVersion, isUnsupportedFormat } from '#model/store/format.ts';
import { keyOf } from '#model/core/keys.ts';
import { type Reason, reasonOf, sentenceOf } from '#model/explain/reasons.ts';
import { nextStep } from '#model/explain/advice.ts';
import type { distrustReasons } from '#model/store/reasons.ts';
import { hasMark, type HistoryMark, latestMark } from './store-history.ts';

/** What a program remembers of the store that it last trusted, even after a restart. */
export interface StoreMemory {
  uid?: string;
  epoch: number;
  /** The highest revision seen. */
  revision: number;
  /** The latest mark seen; absent if the store had none yet. */
  mark?: HistoryMark;
  /** The store was seen at a lower revision since. Its revision may grow again, but the lost data stays lost. */
  set_back?: true;
  /** The cluster was seen with this unsupported format since. */
  format?: number;
}

/** The current state of a store. */
export interface StoreView {
  revision: number;
  meta: Pick<ClusterMeta, 'uid' | 'epoch' | 'format' | 'restore'> | 'absent' | 'invalid';
  history: StoreHistory | 'absent' | 'invalid';
  /** The node's own record, if the program is an agent. */
  node?: 'present' | 'absent' | 'invalid';
}

/** Why a store is not trusted. */
export type StoreRefusal = Reason<keyof typeof distrustReasons>;

/**
 * `memory`: what to remember from now on. `raised`: the epoch is higher than the remembered one, so older records may
 * have been restored.
 */
export type StoreTrust =
  | { trusted: true; memory: StoreMemory; raised: boolean }
  | { trusted: false; memory: StoreMemory | undefined; refusal: StoreRefusal };

/**
 * Decides whether a program may act on the store that it sees. `before`: its memory; undefined if it has trusted no
 * store yet. A store that is another one, or has returned to an older state, is refused unless its epoch was raised.
 * The result also has the memory to keep from now on.
 */
export function trustStore(before: StoreMemory | undefined, seen: StoreView): StoreTrust {
  const { revision, history } = seen;
  if (seen.meta === 'absent')
    return { trusted: false, memory: before, refusal: reasonOf('no_meta', { uid: before?.uid }) };
  const meta = seen.meta === 'invalid' ? (before ?? {}) : seen.meta;
  const unsupportedFormat = formatRefusal(meta.format);
  if (unsupportedFormat)
    return {
      trusted: false,
      memory: before && { ...before, format: unsupportedFormat.details.format },
      refusal: unsupportedFormat,
    };
  const restore = seen.meta === 'invalid' ? undefined : seen.meta.restore;
  if (restore?.confirmed === false)
    return {
      trusted: false,
      memory: before,
      refusal: reasonOf('restore_unconfirmed', { backup_at: restore.backup_at }),
    };
  const epoch = meta.epoch ?? 0;
  const raised = before !== undefined && epoch > before.epoch;
  if (before && !raised) {
    const refusal = whyStoreIsUntrusted(before, meta.uid, history);
    if (refusal) return { trusted: false, memory: before, refusal };
    if (revision < before.revision || before.set_back)
      return {
        trusted: false,
        memory: { ...before, set_back: true },
        refusal: reasonOf('older_state', { epoch: before.epoch }),
      };
  }
  if (seen.node === 'absent') return { trusted: false, memory: before, refusal: reasonOf('no_node_record') };
  if (seen.node === 'invalid') return { trusted: false, memory: before, refusal: reasonOf('invalid_node_record') };
  const mark = typeof history === 'string' ? (raised ? undefined : before?.mark) : latestMark(history);
  const memory = {
    ...(meta.uid !== undefined && { uid: meta.uid }),
    epoch: Math.max(epoch, before?.epoch ?? 0),
    revision,
    ...(mark && { mark }),
  };
  return { trusted: true, memory, raised };
}

/** Returns the refusal of a cluster with this format; undefined if this version understands it. */
export function formatRefusal(format: number | undefined): Reason<'unsupported_format'> | undefined {
  return isUnsupportedFormat(format) ? reasonOf('unsupported_format', { format, supported: formatVersion }) : undefined;
}

/** Returns the evidence that this is not the remembered store, whatever its revision. */
function whyStoreIsUntrusted(
  { uid: known, epoch, mark }: StoreMemory,
  uid: string | undefined,
  history: StoreView['history'],
): StoreRefusal | undefined {
  if (known !== undefined && uid === undefined) return reasonOf('uid_lost', { uid: known, epoch });
  if (known !== undefined && uid !== undefined && uid !== known)
    return reasonOf('foreign_store', { uid, known, epoch });
  const isMissing = mark !== undefined && history !== 'invalid' && (history === 'absent' || !hasMark(history, mark));
  return isMissing ? reasonOf('older_state', { epoch }) : undefined;
}

/** Returns what `trustStore` needs to know of a store. `read` returns the record under a key, or undefined. */
export function viewOfStore(
  clusterId: string,
  revision: number,
  read: (key: string) => ParsedEntry | undefined,
): StoreView {
  const meta = read(keyOf(clusterId, 'cluster'));
  const history = read(keyOf(clusterId, 'history'));
  return {
    revision,
    meta: viewOfMeta(meta),
    history: history ? (history.ok && history.kind === 'history' ? history.entry.record : 'invalid') : 'absent',
  };
}

/** Reads the cluster's meta record. Of an invalid one, only an unsupported format counts. */
function viewOfMeta(meta: ParsedEntry | undefined): StoreView['meta'] {
  if (!meta) return 'absent';
  if (meta.ok && meta.kind === 'cluster') return meta.entry.record;
  const format = formatOf(meta);
  return format === undefined ? 'invalid' : { format };
}

/** Returns the format that a meta record names; of an invalid record, only an unsupported one. */
export function formatOf(meta: ParsedEntry | undefined): number | undefined {
  if (!meta?.ok) return meta?.invalid.unsupportedFormat;
  return meta.kind === 'cluster' ? meta.entry.record.format : undefined;
}

/** Parses the memory of the store that a program saved to disk; undefined if it is invalid. */
export function parseStoreMemory(value: unknown): StoreMemory | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  const { uid, epoch, revision, mark, set_back: setBack, format } = value as Record<string, unknown>;
  if (!Number.isSafeInteger(epoch) || !Number.isSafeInteger(revision) || (uid !== undefined && typeof uid !== 'string'))
    return undefined;
  const { number, id, changes } = (mark ?? {}) as Partial<HistoryMark>;
  const isMark = typeof number === 'number' && typeof id === 'string' && typeof changes === 'number';
  return {
    ...(uid !== undefined && { uid }),
    epoch: Number(epoch),
    revision: Number(revision),
    ...(isMark && { mark: { number, id, changes } }),
    ...(setBack === true && { set_back: true }),
    ...(isUnsupportedFormat(format) && { format }),
  };
}

/** Merges two memories of one program, whose parts read the store at different moments. */
export function laterMemory(a: StoreMemory | undefined, b: StoreMemory | undefined): StoreMemory | undefined {
  if (!a || !b) return a ?? b;
  if (a.epoch !== b.epoch) return a.epoch > b.epoch ? a : b;
  const later = a.revision > b.revision ? a : b;
  return { ...later, ...((a.set_back || b.set_back) && { set_back: true as const }) };
}

/** Returns the log line of a program that does not trust its store. */
export function refusalText(refusal: StoreRefusal): string {
  return `the store is not trusted: ${sentenceOf(refusal)}. Nothing is stopped or removed. ${nextStep(refusal.code, {}, refusal.details).text}`;
}
