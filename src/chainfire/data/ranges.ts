// Reads range requests at a place in the history, in steps: large ranges take many turns of the event loop.
import type { Draft } from '#chainfire/wire/protobuf.ts';
import { KeyValue, type RangeRequest, RangeResponse, sortOrders, sortTargets } from '#chainfire/wire/etcd.ts';
import type { Pace, Steps } from './sliced-work.ts';
import type { Count, History, Page } from './history.ts';
import { Kvs } from './kvs.ts';
import { type KeyRange, keyRange } from './range.ts';
import { type Head, type Place, placeKey, placeOfHead, readHead } from './records.ts';

const pageKeys = 500;
/** The page size if values are read to sort by them. */
const pageValues = 10;
/** Bytes of each value that are compared first; if they are equal, the whole values are read. */
const comparedBytes = 64;
const runLength = 1000;

interface Reading {
  history: History;
  range: KeyRange;
  end: Place;
  kvs: Kvs;
  pace: Pace;
}

interface Extent {
  count: number;
  /** The request's limit cuts off some keys. */
  more: boolean;
}

/** A version to be sorted by a number or by its value. */
interface Candidate extends Place {
  by: number | Buffer;
}

/** Reads a range in steps, as it was before the place `end`. */
export function* readRange(
  history: History,
  request: RangeRequest,
  end: Place,
  pace: Pace,
): Steps<Draft<RangeResponse>> {
  const range = keyRange(request.key, request.range_end);
  if (!range) return {};
  if (request.count_only) return { count: yield* countOf(history, range, end) };
  const kvs = new Kvs(history, RangeResponse.fields.kvs, pace, request.keys_only);
  const isInOrder =
    request.sort_target === sortTargets.key && request.sort_order !== sortOrders.descend && !isFiltered(request);
  const reading = { history, range, end, kvs, pace };
  return { ...(yield* isInOrder ? addInKeyOrder(reading, request) : addSorted(reading, request)), kvs };
}

function* countOf(history: History, range: KeyRange, end: Place): Steps<number> {
  let sum = 0;
  for (let rest: KeyRange | undefined = range; rest;) {
    const part: Count = history.count(rest, end);
    sum += part.count;
    rest = part.rest;
    if (rest) yield;
  }
  return sum;
}

/** Adds the first keys of a range, in key order. */
function* addInKeyOrder({ history, range, end, kvs, pace }: Reading, { limit }: RangeRequest): Steps<Extent> {
  const maxKeys = limit > 0 ? limit : Number.POSITIVE_INFINITY;
  let rest: KeyRange | undefined = range;
  while (rest && kvs.length < maxKeys) {
    const page: Page = history.page(rest, end, Math.min(pageKeys, maxKeys - kvs.length));
    if (pace.spend(page.entriesRead)) yield;
    for (const { value } of page.found) if (kvs.add(placeOfHead(value))) yield;
    rest = page.rest;
  }
  const count = kvs.length + (rest ? yield* countOf(history, rest, end) : 0);
  return { count, more: count > kvs.length };
}

/** Adds the keys that match the request's filters, in the requested order. */
function* addSorted({ history, range, end, kvs, pace }: Reading, request: RangeRequest): Steps<Extent> {
  const { sort_order: order, sort_target: target, limit } = request;
  const maxKeys = limit > 0 ? limit : Number.POSITIVE_INFINITY;
  const fits = filterOf(request);
  // Without an order, etcd sorts only the first `limit` keys and one more.
  const maxSorted = order === sortOrders.none && !isFiltered(request) ? maxKeys + 1 : Number.POSITIVE_INFINITY;
  const candidates: Candidate[] = [];
  let count = 0;
  for (let rest: KeyRange | undefined = range; rest;) {
    const page: Page = history.page(rest, end, target === sortTargets.value ? pageValues : pageKeys);
    for (const { value } of page.found) {
      const head = readHead(value);
      count++;
      if (candidates.length < maxSorted && fits(head))
        candidates.push({ revision: head.revision, sub: head.sub, by: sortKey(history, head, request, count) });
    }
    if (pace.spend(2 * page.entriesRead)) yield;
    rest = page.rest;
  }
  const inOrder = yield* sorted(candidates, comparison(history, order));
  for (const place of inOrder.slice(0, maxKeys)) if (kvs.add(placeKey(place))) yield;
  return { count, more: inOrder.length > maxKeys };
}

function isFiltered(request: RangeRequest): boolean {
  return [
    request.min_mod_revision,
    request.max_mod_revision,
    request.min_create_revision,
    request.max_create_revision,
  ].some((limit) => limit !== 0);
}

function filterOf(request: RangeRequest): (head: Head) => boolean {
  const within = (value: number, min: number, max: number): boolean =>
    (min === 0 || value >= min) && (max === 0 || value <= max);
  return ({ revision, created }) =>
    within(revision, request.min_mod_revision, request.max_mod_revision) &&
    within(created, request.min_create_revision, request.max_create_revision);
}

// ---------------------------------------------------------------- sorting

const valueOf = (history: History, place: Place): Buffer => KeyValue.decode(history.kv(place)).value;

/** Returns the value by which a request sorts a key. `position` is its index among the keys of the range. */
function sortKey(
  history: History,
  head: Head,
  { sort_target: target }: RangeRequest,
  position: number,
): number | Buffer {
  if (target === sortTargets.value) return Buffer.from(valueOf(history, head).subarray(0, comparedBytes));
  if (target === sortTargets.version) return head.version;
  if (target === sortTargets.create) return head.created;
  return target === sortTargets.mod ? head.revision : position;
}

/** Returns the comparator for sorting. `by` has only the start of a value: if two starts tie, it reads both values. */
function comparison(history: History, order: number): (left: Candidate, right: Candidate) => number {
  const direction = order === sortOrders.descend ? -1 : 1;
  return (left, right) => {
    if (typeof left.by === 'number' || typeof right.by === 'number')
      return direction * (Number(left.by) - Number(right.by));
    const isTruncated = left.by.length === comparedBytes;
    return (
      direction *
      (left.by.compare(right.by) || (isTruncated ? valueOf(history, left).compare(valueOf(history, right)) : 0))
    );
  };
}

/** Sorts in steps, by a stable merge sort: equal items keep their order, ascending or descending. */
function* sorted<T>(items: T[], compare: (left: T, right: T) => number): Steps<T[]> {
  if (items.length <= runLength) return items.sort(compare);
  yield;
  const middle = items.length >>> 1;
  const left = yield* sorted(items.slice(0, middle), compare);
  const right = yield* sorted(items.slice(middle), compare);
  const all: T[] = [];
  let fromLeft = 0;
  let fromRight = 0;
  while (fromLeft < left.length && fromRight < right.length) {
    const isRight = compare(right[fromRight] as T, left[fromLeft] as T) < 0;
    all.push((isRight ? right[fromRight++] : left[fromLeft++]) as T);
    if (all.length % runLength === 0) yield;
  }
  return [...all, ...left.slice(fromLeft), ...right.slice(fromRight)];
}
