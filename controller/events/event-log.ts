// The events and problems of the last 30 days, in a file of this controller.
// Guarantees: the file has a fixed size, and a stack or node that fills it loses only its own entries, routine ones first. Adding an event
// again changes nothing. No entry is in the future.
// Callers must: call `close`.
import type { DatabaseSync } from 'node:sqlite';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { keptMs, type ListedEvent, type PastProblem, type PastQuery, planTrim, type Share } from '#plan/explain/past-events.ts';
import { incidentKeyOf } from '#plan/explain/problems/alerts.ts';
import { type ClusterProblem, recordOfSubject } from '#plan/explain/problems/problem.ts';
import type { Clock, Log } from '#platform/ports.ts';
import { SqliteFile } from '#platform/system/sqlite.ts';

/** An event with its origin. `key`: the same for its repetitions. `node`: the one that has reported it. */
export interface SourcedEvent {
  key: string;
  node?: string | undefined;
  event: ListedEvent;
}

/** `rank`: 0 is routine, 1 notable for its subject, 2 notable. `total` and `stamp`: count and time of the event in the store. */
const schema = `
  CREATE TABLE IF NOT EXISTS entries (is_problem, key, writer, owner, stack, service, kind, id, rank, first_ms, last_ms, total, stamp, json);
  CREATE INDEX IF NOT EXISTS by_time ON entries (is_problem, last_ms, first_ms, rank, stack, service, kind, id);
  CREATE INDEX IF NOT EXISTS by_key ON entries (key);
  CREATE INDEX IF NOT EXISTS by_service ON entries (service);
  CREATE INDEX IF NOT EXISTS by_share ON entries (writer, owner, rank, last_ms);
  CREATE TABLE IF NOT EXISTS positions (name PRIMARY KEY, position)`;

type Row = { rowid: number; key: string; first_ms: number; last_ms: number; total: number; stamp: string; json: string };
type Entry = Omit<Row, 'rowid'> & Record<'is_problem' | 'rank', number> & Record<'writer' | 'owner' | 'kind' | 'id', string> & Owners;
type Owners = Record<'stack' | 'service', string | null>;

/** `last_ms` of a problem that still holds. */
const openMs = Number.MAX_SAFE_INTEGER;
/** The repetitions of an event within this time share an entry. */
const repeatMs = 15 * 60_000;
/** A problem that returns within this time is the same one. */
const relapseMs = 5 * 60_000;
const longestDetails = 2000;
/** A write fits into the room that `#write` leaves. */
export const eventsPerWrite = 200;

export class EventLog {
  readonly #file: SqliteFile;
  readonly #clock: Clock;

  constructor({ clock, mostBytes = 64 * 2 ** 20, ...file }: { path: string; clock: Clock; log: Log; mostBytes?: number }) {
    this.#file = new SqliteFile({ ...file, mostBytes, schema });
    this.#clock = clock;
  }

  /** Returns the newest events that match, newest last. Gaps match every subject and reader. */
  events(query: PastQuery): ListedEvent[] {
    return this.#select(0, query).map(({ json }) => JSON.parse(json) as ListedEvent);
  }

  /** Returns the newest problems that match, in the order of their ends. */
  problems(query: PastQuery): PastProblem[] {
    return this.#select(1, query).map(({ first_ms: firstMs, json, last_ms: lastMs }) => ({
      ...(JSON.parse(json) as PastProblem),
      since: timestamp(firstMs),
      ...(lastMs !== openMs && { ended_at: timestamp(lastMs) }),
    }));
  }

  #select(isProblem: number, { limit, notable, sinceMs, stacks, subject, untilMs }: PastQuery): Row[] {
    const sql = `SELECT first_ms, last_ms, json FROM entries
      WHERE is_problem = :isProblem AND last_ms >= :sinceMs AND first_ms <= :untilMs AND rank >= :rank AND (kind = 'gap' OR
        (:stacks IS NULL OR stack IN (SELECT value FROM json_each(:stacks))) AND
        (:id IS NULL OR id = :id AND (kind = :kind OR :kind IS NULL AND kind IN ('instance', 'node'))
          OR service = :id AND coalesce(:kind, 'service') = 'service' OR stack = :id AND :kind = 'stack'))
      ORDER BY last_ms DESC, first_ms DESC, rowid DESC LIMIT :limit`;
    const rank = notable ? (subject ? 1 : 2) : 0;
    const about = { kind: subject?.kind ?? null, id: subject?.id ?? null, stacks: stacks ? JSON.stringify(stacks) : null };
    return this.#file.read((db) => db.prepare(sql).all({ isProblem, sinceMs, untilMs, rank, limit, ...about }) as Row[]).reverse();
  }

  /** Returns the stack that a service had in its latest event. */
  lastStackOf(service: string): string | undefined {
    const sql = 'SELECT stack FROM entries WHERE service = ? AND +is_problem = 0 ORDER BY rowid DESC LIMIT 1';
    return (this.#file.read((db) => db.prepare(sql).get(service)) as Owners | undefined)?.stack ?? undefined;
  }

  /** Returns what `add` has last saved under this name. */
  position(name: string): number | undefined {
    const found = this.#file.read((db) => db.prepare('SELECT position FROM positions WHERE name = ?').get(name));
    return found?.['position'] as number | undefined;
  }

  /** Adds up to `eventsPerWrite` events, and saves how far their sources have been read. Rejects with SQLite's errors. */
  add(events: readonly SourcedEvent[], positions: Record<string, number> = {}): Promise<void> {
    return this.#write((db) => {
      for (const one of events) addEvent(db, one, this.#clock.now());
      for (const saved of Object.entries(positions)) db.prepare('REPLACE INTO positions VALUES (?, ?)').run(...saved);
    });
  }

  /** Begins the problems that are new, and ends those that are absent. Writes only a change. `problems`: the most severe first. */
  async setProblems(problems: readonly ClusterProblem[]): Promise<void> {
    const nowMs = this.#clock.now();
    const incidents = Map.groupBy(problems, (one) => `${one.stack ?? ''} ${incidentKeyOf(one)}`);
    const sql = "SELECT key, rowid, json ->> 'severity' AS severity FROM entries WHERE is_problem = 1 AND last_ms = ?";
    const open = this.#file.read((db) => db.prepare(sql).all(openMs) as (Row & { severity: string })[]);
    const severities = new Map(open.map(({ key, severity }) => [key, severity]));
    const ended = open.filter(({ key }) => !incidents.has(key));
    const changed = [...incidents].flatMap(([key, [worst]]) =>
      worst && severities.get(key) !== 'critical' && severities.get(key) !== worst.severity ? { key, worst } : [],
    );
    if (ended.length + changed.length === 0) return;
    await this.#write((db) => {
      for (const { rowid } of ended) db.prepare('UPDATE entries SET last_ms = max(first_ms, ?) WHERE rowid = ?').run(nowMs, rowid);
      // The next call finds the others.
      for (const { key, worst } of changed.slice(0, 5 * eventsPerWrite)) addProblem(db, key, worst, nowMs);
    });
  }

  /** Deletes what ended more than 30 days ago. */
  async expire(): Promise<void> {
    const sql = 'DELETE FROM entries WHERE is_problem IN (0, 1) AND last_ms < ?';
    await this.#file.write((db) => db.prepare(sql).run(this.#clock.now() - keptMs));
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  async #write(change: (db: DatabaseSync) => void): Promise<void> {
    while (this.#file.fullness() > 0.9) if (!(await this.#file.write(trim))) break;
    await this.#file.write(change);
  }
}

function lastOf(db: DatabaseSync, key: string): Row | undefined {
  return db.prepare('SELECT rowid, * FROM entries WHERE key = ? ORDER BY rowid DESC LIMIT 1').get(key) as Row | undefined;
}

/** Adds an entry, or replaces `previous`. */
function save(db: DatabaseSync, entry: Entry, previous: Row | false | undefined): void {
  if (previous) db.prepare('DELETE FROM entries WHERE rowid = ?').run(previous.rowid);
  const names = Object.keys(entry);
  db.prepare(`INSERT INTO entries (${names.join()}) VALUES (:${names.join(', :')})`).run(entry);
}

/** The store counts all occurrences of an event. An entry gets those since the previous entry. */
function addEvent(db: DatabaseSync, { event: { details, ...event }, key, node }: SourcedEvent, nowMs: number): void {
  const { count: total, id, kind, last_at: stamp, mark, stack = null } = event;
  const last = lastOf(db, key);
  const [beganMs = 0, lastMs = 0] = [event.first_at, stamp].map((at) => Math.min(nowMs, parseTimestamp(at) ?? nowMs));
  if ((last?.total === total && last.stamp === stamp) || lastMs < nowMs - keptMs) return;
  const isContinued = last !== undefined && beganMs <= last.last_ms && total > last.total;
  const isMerged = last !== undefined && lastMs >= last.last_ms && lastMs - last.first_ms < repeatMs;
  const firstMs = isMerged ? last.first_ms : isContinued ? lastMs : Math.min(beganMs, lastMs);
  const count = total - (isContinued ? last.total : 0) + (isMerged ? (JSON.parse(last.json) as ListedEvent).count : 0);
  const kept = details && JSON.stringify(details).length <= longestDetails ? { details } : {};
  const json = JSON.stringify({ ...event, ...kept, count, first_at: timestamp(firstMs), last_at: timestamp(lastMs) });
  const service = kind === 'service' ? id : (event.service ?? null);
  const about = { writer: node ?? '', owner: stack ?? service ?? '', stack, service, kind: mark === 'gap' ? mark : kind, id };
  const rank = mark ? (event.is_detail ? 1 : 2) : 0;
  save(db, { is_problem: 0, key, ...about, rank, first_ms: firstMs, last_ms: lastMs, total, stamp, json }, isMerged && last);
}

function addProblem(db: DatabaseSync, key: string, problem: ClusterProblem, nowMs: number): void {
  const { message, reason, severity, since = '', stack, subject } = problem;
  const last = lastOf(db, key);
  const isSame = last !== undefined && nowMs - last.last_ms < relapseMs;
  const firstMs = isSame ? last.first_ms : Math.min(nowMs, Math.max(parseTimestamp(since) ?? nowMs, last?.last_ms ?? 0));
  const isMilder = isSame && (JSON.parse(last.json) as PastProblem).severity === 'critical';
  const json = isMilder ? last.json : JSON.stringify({ subject, stack, severity, reason, message: message.slice(0, 1000) });
  const [kind = '', id = ''] = recordOfSubject(subject).split('/');
  const service = ['service', 'backup', 'archive'].includes(kind) ? id : null;
  const about = { writer: kind === 'node' ? id : '', owner: stack ?? service ?? '', stack: stack ?? null, service, kind, id };
  save(db, { is_problem: 1, key, ...about, rank: 2, first_ms: firstMs, last_ms: openMs, total: 0, stamp: '', json }, isSame && last);
}

/** Deletes a tenth of the entries that have ended, and returns whether there were any. */
function trim(db: DatabaseSync): boolean {
  const sizes = `SELECT writer, owner, sum(length(json)) AS bytes, count(*) AS entries FROM entries WHERE last_ms < ${openMs} GROUP BY 1, 2`;
  const shares = db.prepare(sizes).all() as unknown as (Share & { entries: number })[];
  const remove = db.prepare(`DELETE FROM entries WHERE rowid IN (SELECT rowid FROM entries
    WHERE writer = ? AND owner = ? AND last_ms < ${openMs} ORDER BY rank, last_ms LIMIT ?)`);
  for (const { part, share } of planTrim(shares)) remove.run(share.writer, share.owner, Math.ceil(part * share.entries));
  return shares.length > 0;
}
