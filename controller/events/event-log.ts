// The events and problems of the last 30 days, in a file of this controller.
// Guarantees: the file has a fixed size, and a stack or node that fills it loses only its own entries, routine ones
// first. Adding an event again changes nothing. No entry is in the future. Writes block the event loop only in small
// steps. While they fail, readers get a gap.
// Callers must: call `close`.
import type { DatabaseSync } from 'node:sqlite';
import { timestamp } from '#model/core/time.ts';
import {
  causesPerHour,
  diffProblems,
  displacedOf,
  type EntryWrite,
  type EventEntry,
  openMs,
  type PastEntry,
  planEvent,
  planProblem,
  type ProblemEntry,
  type SourcedEvent,
  subjectKeyOf,
} from '#plan/explain/past-entries.ts';
import {
  gapEvent,
  keptMs,
  type ListedEvent,
  type PastProblem,
  type PastQuery,
  planTrim,
  type Share,
} from '#plan/explain/past-events.ts';
import type { ClusterProblem } from '#plan/explain/problems/problem.ts';
import type { ClusterPorts } from '#platform/ports.ts';
import { SqliteFile } from '#platform/system/sqlite.ts';

interface EventLogOptions extends Pick<ClusterPorts, 'clock' | 'clusterId' | 'log'> {
  path: string;
  maxBytes?: number;
}

/**
 * The columns are the fields of `EventEntry`, with its `value` as `json`. `by_time` has all that a grouped list adds
 * up.
 */
const schema = `
  CREATE TABLE IF NOT EXISTS entries (
    is_problem, key, writer, owner, stack, service, kind, id, rank, topic, first_ms, last_ms, total, began, stamp, bytes, json);
  CREATE INDEX IF NOT EXISTS by_time ON entries (is_problem, last_ms, first_ms, rank, stack, service, kind, id, topic, json ->> 'count');
  CREATE INDEX IF NOT EXISTS by_key ON entries (key);
  CREATE INDEX IF NOT EXISTS by_service ON entries (service);
  CREATE INDEX IF NOT EXISTS by_share ON entries (writer, owner, rank, last_ms, bytes);
  CREATE TABLE IF NOT EXISTS positions (name PRIMARY KEY, position)`;

interface Row {
  rowid: number;
}

type Span = Record<'rowid' | 'first_ms' | 'last_ms', number>;
type Found = Record<'first_ms' | 'last_ms' | 'count', number> & { json: string };

/** A step fits into the room that `#write` leaves. */
const rowsPerStep = 200;

export class EventLog {
  readonly #file: SqliteFile;
  readonly #options: EventLogOptions;
  /** Since when writes fail. */
  #failedMs: number | undefined;

  constructor(options: EventLogOptions) {
    this.#file = new SqliteFile({ maxBytes: 64 * 2 ** 20, ...options, schema });
    this.#options = options;
  }

  /** Returns the newest events that match, newest last. Gaps match every subject and reader. */
  events(query: PastQuery): ListedEvent[] {
    const { clock, clusterId } = this.#options;
    const events = this.#select(0, query).map(({ count, first_ms: firstMs, json }) => ({
      ...(JSON.parse(json) as ListedEvent),
      first_at: timestamp(firstMs),
      count: Math.min(count, Number.MAX_SAFE_INTEGER),
    }));
    if (this.#failedMs !== undefined && this.#failedMs <= query.untilMs)
      events.push(gapEvent(clusterId, this.#failedMs, clock.now()));
    return events.slice(-query.limit);
  }

  /** Returns the newest problems that match, in the order of their ends. */
  problems(query: PastQuery): PastProblem[] {
    return this.#select(1, query).map(({ first_ms: firstMs, json, last_ms: lastMs }) => ({
      ...(JSON.parse(json) as PastProblem),
      since: timestamp(firstMs),
      ...(lastMs !== openMs && { ended_at: timestamp(lastMs) }),
    }));
  }

  /**
   * Returns the newest events (`isProblem` 0) or problems (1) that match a query, oldest first. With `grouped`, the
   * entries of one topic become its latest one, with their total count. `notable` leaves out the less important ranks.
   */
  #select(isProblem: number, { grouped, limit, notable, sinceMs, stacks, subject, untilMs }: PastQuery): Found[] {
    const matches = `FROM entries
      WHERE is_problem = :isProblem AND last_ms >= :sinceMs AND first_ms <= :untilMs AND rank >= :rank AND (kind = 'gap' OR
        (:stacks IS NULL OR stack IN (SELECT value FROM json_each(:stacks))) AND
        (:id IS NULL OR id = :id AND (kind = :kind OR :kind IS NULL AND kind IN ('instance', 'node'))
          OR service = :id AND coalesce(:kind, 'service') = 'service' OR stack = :id AND :kind = 'stack'))`;
    const newest = 'ORDER BY ended DESC, start DESC, found DESC LIMIT :limit';
    const each = `SELECT rowid AS found, first_ms AS start, last_ms AS ended, NULL AS repeats ${matches} ${newest}`;
    // Unlike sum(), total() does not fail for the counts of a hostile node.
    const totals = `SELECT topic AS found, min(first_ms) AS start, max(last_ms) AS ended, total(json ->> 'count') AS repeats
      ${matches} GROUP BY topic ${newest}`;
    const latest = `SELECT max(rowid) ${matches} AND topic = totals.found AND last_ms = totals.ended`;
    const groups = `SELECT (${latest}) AS found, start, ended, repeats FROM (${totals}) AS totals`;
    const sql = `SELECT start AS first_ms, last_ms, coalesce(repeats, json ->> 'count') AS count, json
      FROM (${grouped ? groups : each}) JOIN entries ON entries.rowid = found ORDER BY ended, start, found`;
    const rank = notable ? (subject ? 1 : 2) : 0;
    const about = {
      kind: subject?.kind ?? null,
      id: subject?.id ?? null,
      stacks: stacks ? JSON.stringify(stacks) : null,
    };
    return this.#file.read(
      (db) => db.prepare(sql).all({ isProblem, sinceMs, untilMs, rank, limit, ...about }) as Found[],
    );
  }

  #all<T>(sql: string, ...values: (string | number)[]): T[] {
    return this.#file.read((db) => db.prepare(sql).all(...values) as T[]);
  }

  /** Returns the stack that a service had in its latest event. */
  lastStackOf(service: string): string | undefined {
    const sql = 'SELECT stack FROM entries WHERE service = ? AND +is_problem = 0 ORDER BY rowid DESC LIMIT 1';
    return this.#all<{ stack: string | null }>(sql, service)[0]?.stack ?? undefined;
  }

  /** Returns what `add` has last saved under this name. */
  position(name: string): number | undefined {
    return this.#all<{ position: number }>('SELECT position FROM positions WHERE name = ?', name)[0]?.position;
  }

  /** Adds events, and then saves how far their sources have been read. Rejects with SQLite's errors. */
  async add(events: readonly SourcedEvent[], positions: Record<string, number> = {}): Promise<void> {
    await this.#write(events, (db, source) => {
      const last = lastOf(db, source.key) as (EventEntry & Row) | undefined;
      const write = planEvent(source, last, this.#options.clock.now());
      if (write) save(db, 0, write, last);
    });
    await this.#write(Object.entries(positions), (db, saved) =>
      db.prepare('REPLACE INTO positions VALUES (?, ?)').run(...saved),
    );
  }

  /**
   * Begins the problems that are new, and ends the absent ones unless the list is partial. `problems`: the most severe
   * first.
   */
  async setProblems(problems: readonly ClusterProblem[], { isPartial = false } = {}): Promise<void> {
    const nowMs = this.#options.clock.now();
    const sql = "SELECT key, rowid, json ->> 'severity' AS severity FROM entries WHERE is_problem = 1 AND last_ms = ?";
    const { changed, ended } = diffProblems(
      problems,
      this.#all<Row & { key: string; severity: ClusterProblem['severity'] }>(sql, openMs),
    );
    await this.#write(isPartial ? [] : ended, (db, { rowid }) =>
      db.prepare('UPDATE entries SET last_ms = max(first_ms, ?) WHERE rowid = ?').run(nowMs, rowid),
    );
    await this.#write(changed, (db, change) => {
      const last = lastOf(db, change.key) as (ProblemEntry & Row) | undefined;
      const recent = lastEndedOf(db, subjectKeyOf(change.problem));
      const write = planProblem(change, { last, endedMs: recent[0]?.last_ms ?? 0 }, nowMs);
      const displaced = write.replaces ? undefined : displacedOf(recent, nowMs);
      if (displaced) remove(db, displaced);
      save(db, 1, write, last);
    });
  }

  /** Deletes what ended more than 30 days ago. */
  async expire(): Promise<void> {
    const sql = 'SELECT rowid FROM entries WHERE is_problem IN (0, 1) AND last_ms < ?';
    await this.#remove(this.#all<Row>(sql, this.#options.clock.trustedNow() - keptMs));
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  /** Writes items to the log in steps, and trims the log whenever it is nearly full. */
  async #write<T>(items: readonly T[], change: (db: DatabaseSync, item: T) => unknown): Promise<void> {
    try {
      for (const step of stepsOf(items)) {
        while (this.#file.fullness() > 0.9) if (!(await this.#trim())) break;
        await this.#file.write((db) => step.forEach((item) => change(db, item)));
        this.#failedMs = undefined;
      }
    } catch (thrown) {
      this.#failedMs ??= this.#options.clock.now();
      throw thrown;
    }
  }

  /**
   * Deletes a tenth of the entries that have ended, and returns whether there were any. Only indexes are read to choose
   * them.
   */
  async #trim(): Promise<boolean> {
    const sizes =
      'SELECT writer, owner, sum(bytes) AS bytes, count(*) AS entries FROM entries WHERE last_ms < ? GROUP BY 1, 2';
    const cuts = planTrim(this.#all<Share & { entries: number }>(sizes, openMs));
    const oldest =
      'SELECT rowid FROM entries WHERE writer = ? AND owner = ? AND last_ms < ? ORDER BY rank, last_ms LIMIT ?';
    for (const step of stepsOf(cuts))
      await this.#remove(
        step.flatMap(({ part, share }) =>
          this.#all<Row>(oldest, share.writer, share.owner, openMs, Math.ceil(part * share.entries)),
        ),
      );
    return cuts.length > 0;
  }

  async #remove(rows: readonly Row[]): Promise<void> {
    for (const step of stepsOf(rows)) await this.#file.write((db) => step.forEach((row) => remove(db, row)));
  }
}

function* stepsOf<T>(items: readonly T[]): Generator<T[]> {
  for (let at = 0; at < items.length; at += rowsPerStep) yield items.slice(at, at + rowsPerStep);
}

function remove(db: DatabaseSync, { rowid }: Row): void {
  db.prepare('DELETE FROM entries WHERE rowid = ?').run(rowid);
}

function lastOf(db: DatabaseSync, key: string): (PastEntry<unknown> & Row) | undefined {
  const row = db.prepare('SELECT rowid, * FROM entries WHERE key = ? ORDER BY rowid DESC LIMIT 1').get(key);
  return row && ({ ...row, value: JSON.parse(String(row['json'])) as unknown } as PastEntry<unknown> & Row);
}

/** Returns the entries that have ended last, of those whose keys begin with a prefix; the latest first. */
function lastEndedOf(db: DatabaseSync, prefix: string): Span[] {
  const sql = `SELECT rowid, first_ms, last_ms FROM entries
    WHERE key BETWEEN :prefix AND :prefix || '~' AND +last_ms < :openMs ORDER BY +last_ms DESC LIMIT :causesPerHour`;
  return db.prepare(sql).all({ prefix, openMs, causesPerHour }) as Span[];
}

function save(db: DatabaseSync, isProblem: number, write: EntryWrite<PastEntry<unknown>>, last: Row | undefined): void {
  if (write.replaces && last) remove(db, last);
  const { value, ...columns } = write.entry;
  const json = JSON.stringify(value);
  const row = { is_problem: isProblem, ...columns, json, bytes: json.length };
  const names = Object.keys(row);
  db.prepare(`INSERT INTO entries (${names.join()}) VALUES (:${names.join(', :')})`).run(row);
}
