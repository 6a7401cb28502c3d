// The events and problems of the last 30 days, in a file of this controller.
// Guarantees: the file has a fixed size, and a stack or node that fills it loses only its own entries, routine ones first. Adding an event
// again changes nothing. No entry is in the future. Writes block the event loop only in small steps. While they fail, readers get a gap.
// Callers must: call `close`.
import type { DatabaseSync } from 'node:sqlite';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { gapEvent, keptMs, type ListedEvent, type PastProblem, type PastQuery, planTrim, type Share } from '#plan/explain/past-events.ts';
import { incidentKeyOf } from '#plan/explain/problems/alerts.ts';
import { type ClusterProblem, recordOfSubject } from '#plan/explain/problems/problem.ts';
import type { ClusterPorts } from '#platform/ports.ts';
import { SqliteFile } from '#platform/system/sqlite.ts';

/** An event with its origin. `key`: the same for its repetitions. `node`: the one that has reported it. */
export interface SourcedEvent {
  key: string;
  node?: string | undefined;
  event: ListedEvent;
}

interface EventLogOptions extends Pick<ClusterPorts, 'clock' | 'clusterId' | 'log'> {
  path: string;
  mostBytes?: number;
}

/**
 * `rank`: 0 is routine, 1 notable for its subject, 2 notable. `topic`: the same for a whole crash loop. `total`, `began` and `stamp`: count
 * and times of the event in the store.
 */
const schema = `
  CREATE TABLE IF NOT EXISTS entries (
    is_problem, key, writer, owner, stack, service, kind, id, rank, topic, first_ms, last_ms, total, began, stamp, bytes, json);
  CREATE INDEX IF NOT EXISTS by_time ON entries (is_problem, last_ms, first_ms, rank, stack, service, kind, id, topic);
  CREATE INDEX IF NOT EXISTS by_key ON entries (key);
  CREATE INDEX IF NOT EXISTS by_service ON entries (service);
  CREATE INDEX IF NOT EXISTS by_share ON entries (writer, owner, rank, last_ms, bytes);
  CREATE TABLE IF NOT EXISTS positions (name PRIMARY KEY, position)`;

type Row = Record<'rowid' | 'first_ms' | 'last_ms' | 'total', number> & Record<'key' | 'began' | 'stamp' | 'json', string>;

/** `last_ms` of a problem that still holds. */
const openMs = Number.MAX_SAFE_INTEGER;
/** The repetitions of an event within this time share an entry. */
const repeatMs = 15 * 60_000;
/** A problem that returns within this time is the same one. */
const relapseMs = 5 * 60_000;
const longestDetails = 2000;
/** A step fits into the room that `#write` leaves. */
const rowsPerStep = 200;

export class EventLog {
  readonly #file: SqliteFile;
  readonly #options: EventLogOptions;
  /** Since when writes fail. */
  #failedMs: number | undefined;

  constructor(options: EventLogOptions) {
    this.#file = new SqliteFile({ mostBytes: 64 * 2 ** 20, ...options, schema });
    this.#options = options;
  }

  /** Returns the newest events that match, newest last. Gaps match every subject and reader. */
  events(query: PastQuery): ListedEvent[] {
    const { clock, clusterId } = this.#options;
    const events = this.#select(0, query).map(({ json }) => JSON.parse(json) as ListedEvent);
    if (this.#failedMs !== undefined && this.#failedMs <= query.untilMs) events.push(gapEvent(clusterId, this.#failedMs, clock.now()));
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

  #select(isProblem: number, { grouped, limit, notable, sinceMs, stacks, subject, untilMs }: PastQuery): Row[] {
    // With max(), SQLite takes the other columns from the latest row of a group.
    const matches = `SELECT rowid AS found, ${grouped ? 'max(last_ms)' : 'last_ms'} AS ended FROM entries
      WHERE is_problem = :isProblem AND last_ms >= :sinceMs AND first_ms <= :untilMs AND rank >= :rank AND (kind = 'gap' OR
        (:stacks IS NULL OR stack IN (SELECT value FROM json_each(:stacks))) AND
        (:id IS NULL OR id = :id AND (kind = :kind OR :kind IS NULL AND kind IN ('instance', 'node'))
          OR service = :id AND coalesce(:kind, 'service') = 'service' OR stack = :id AND :kind = 'stack'))
      ${grouped ? 'GROUP BY topic' : ''} ORDER BY ended DESC, first_ms DESC, rowid DESC LIMIT :limit`;
    const sql = `SELECT first_ms, last_ms, json FROM (${matches}) JOIN entries ON entries.rowid = found ORDER BY ended, first_ms, found`;
    const rank = notable ? (subject ? 1 : 2) : 0;
    const about = { kind: subject?.kind ?? null, id: subject?.id ?? null, stacks: stacks ? JSON.stringify(stacks) : null };
    return this.#file.read((db) => db.prepare(sql).all({ isProblem, sinceMs, untilMs, rank, limit, ...about }) as Row[]);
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
    await this.#write(events, (db, one) => addEvent(db, one, this.#options.clock.now()));
    await this.#write(Object.entries(positions), (db, saved) => db.prepare('REPLACE INTO positions VALUES (?, ?)').run(...saved));
  }

  /** Begins the problems that are new, and ends the absent ones unless the list is partial. `problems`: the most severe first. */
  async setProblems(problems: readonly ClusterProblem[], { isPartial = false } = {}): Promise<void> {
    const nowMs = this.#options.clock.now();
    const incidents = Map.groupBy(problems, (one) => `${one.stack ?? ''} ${incidentKeyOf(one)}`);
    const sql = "SELECT key, rowid, json ->> 'severity' AS severity FROM entries WHERE is_problem = 1 AND last_ms = ?";
    const open = this.#all<Row & { severity: string }>(sql, openMs);
    const severities = new Map(open.map(({ key, severity }) => [key, severity]));
    const ended = isPartial ? [] : open.filter(({ key }) => !incidents.has(key));
    const changed = [...incidents].flatMap(([key, [worst]]) =>
      worst && severities.get(key) !== 'critical' && severities.get(key) !== worst.severity ? { key, worst } : [],
    );
    await this.#write(ended, (db, { rowid }) =>
      db.prepare('UPDATE entries SET last_ms = max(first_ms, ?) WHERE rowid = ?').run(nowMs, rowid),
    );
    await this.#write(changed, (db, { key, worst }) => addProblem(db, key, worst, nowMs));
  }

  /** Deletes what ended more than 30 days ago. */
  async expire(): Promise<void> {
    const sql = 'SELECT rowid FROM entries WHERE is_problem IN (0, 1) AND last_ms < ?';
    await this.#remove(this.#all<Row>(sql, this.#options.clock.now() - keptMs));
  }

  close(): Promise<void> {
    return this.#file.close();
  }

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

  /** Deletes a tenth of the entries that have ended, and returns whether there were any. Only indexes are read to choose them. */
  async #trim(): Promise<boolean> {
    const sizes = 'SELECT writer, owner, sum(bytes) AS bytes, count(*) AS entries FROM entries WHERE last_ms < ? GROUP BY 1, 2';
    const cuts = planTrim(this.#all<Share & { entries: number }>(sizes, openMs));
    const oldest = 'SELECT rowid FROM entries WHERE writer = ? AND owner = ? AND last_ms < ? ORDER BY rank, last_ms LIMIT ?';
    for (const step of stepsOf(cuts))
      await this.#remove(
        step.flatMap(({ part, share }) => this.#all<Row>(oldest, share.writer, share.owner, openMs, Math.ceil(part * share.entries))),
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

function lastOf(db: DatabaseSync, key: string): Row | undefined {
  return db.prepare('SELECT rowid, * FROM entries WHERE key = ? ORDER BY rowid DESC LIMIT 1').get(key) as Row | undefined;
}

/** Adds an entry, or replaces `previous`. */
function save(db: DatabaseSync, entry: Record<string, string | number | null>, json: string, previous: Row | false): void {
  if (previous) remove(db, previous);
  const row = { ...entry, json, bytes: json.length };
  const names = Object.keys(row);
  db.prepare(`INSERT INTO entries (${names.join()}) VALUES (:${names.join(', :')})`).run(row);
}

/** The store counts all occurrences of an event. An entry gets those since the previous entry. */
function addEvent(db: DatabaseSync, { event: { details, ...event }, key, node }: SourcedEvent, nowMs: number): void {
  const { count: total, first_at: began, id, kind, last_at: stamp, mark, reason, stack = null } = event;
  const last = lastOf(db, key);
  const [beganMs = 0, lastMs = 0] = [began, stamp].map((at) => {
    const ms = Math.min(nowMs, parseTimestamp(at) ?? nowMs);
    // The store keeps a node's events for hours, so its clock is wrong.
    return node !== undefined && ms < nowMs - keptMs ? nowMs : ms;
  });
  if ((last?.total === total && last.stamp === stamp) || lastMs < nowMs - keptMs) return;
  const isContinued = last?.began === began && total > last.total;
  const isMerged = last !== undefined && lastMs >= last.last_ms && lastMs - last.first_ms < repeatMs;
  const firstMs = isMerged ? last.first_ms : isContinued ? lastMs : Math.min(beganMs, lastMs);
  const count = total - (isContinued ? last.total : 0) + (isMerged ? (JSON.parse(last.json) as ListedEvent).count : 0);
  const kept = details && JSON.stringify(details).length <= longestDetails ? { details } : {};
  const json = JSON.stringify({ ...event, ...kept, count, first_at: timestamp(firstMs), last_at: timestamp(lastMs) });
  const service = kind === 'service' ? id : (event.service ?? null);
  const about = { writer: node ?? '', owner: stack ?? service ?? '', stack, service, kind: mark === 'gap' ? mark : kind, id };
  const rank = mark ? (event.is_detail ? 1 : 2) : 0;
  const topic = mark === 'crash' || mark === 'failure' ? `${service ?? id} ${reason}` : key;
  save(db, { is_problem: 0, key, ...about, rank, topic, first_ms: firstMs, last_ms: lastMs, total, began, stamp }, json, isMerged && last);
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
  save(db, { is_problem: 1, key, ...about, rank: 2, first_ms: firstMs, last_ms: openMs }, json, isSame && last);
}
