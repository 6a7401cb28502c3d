// The history of this node, in one SQLite file.
// Guarantees: a minute is one small transaction. If the file is nearly full, the fine resolutions lose their oldest
// steps first. A wrong clock measures no minute twice, and deletes at most a few steps for each one that it writes. A
// reader lets other work run after every few steps.
import type { DatabaseSync } from 'node:sqlite';
import { setImmediate } from 'node:timers/promises';
import {
  addSeries,
  countNames,
  floorTo,
  gaugeNames,
  type HistoryQuery,
  hourMs,
  minuteMs,
  type NodeHistory,
  resolutions,
  type SeriesSums,
  sumNames,
  type Sums,
} from '#plan/explain/usage/history.ts';
import { amountsIn } from '#plan/explain/usage/usage.ts';
import type { Log } from '#platform/ports.ts';
import { SqliteFile } from '#platform/system/sqlite.ts';

// The key begins with the time, so that a minute changes a few neighbouring pages.
const schema = `CREATE TABLE IF NOT EXISTS history (step INTEGER, at INTEGER, stack TEXT, service TEXT, route TEXT,
  ${sumNames.map((name) => `${name} INTEGER`).join()}, PRIMARY KEY (step, at, stack, service, route)) WITHOUT ROWID`;
const insert = `INSERT INTO history VALUES (?, ?, ?, ?, ?, ${sumNames.map(() => '?').join()}) ON CONFLICT DO UPDATE SET
  ${sumNames.map((name) => `${name} = coalesce(${name} + excluded.${name}, ${name}, excluded.${name})`).join()}`;
const selectMinutes = "SELECT minutes FROM history WHERE step = ? AND at = ? AND stack = '' AND service = ''";
// As real numbers: the bytes of a large disk, added over many minutes, exceed the integers of JavaScript.
const sumOf = (name: string): string => `sum(${name} + 0.0) AS ${name}`;
const stepsAtOnce = 24;

/** The rest is room for the next minute. */
const fullest = 0.9;
/** Limits the work of one minute. */
const maxEvictions = 100;

/** Each query has some of these columns. */
type Row = Required<Omit<SeriesSums, 'sums'>> & Sums & { at: number };

export class HistoryFile {
  readonly #file: SqliteFile;

  constructor(path: string, log: Log, maxBytes = 64 * 2 ** 20) {
    this.#file = new SqliteFile({ path, schema, maxBytes, log });
  }

  /**
   * Adds the sums of the minute that begins at `atMs` to each resolution. If that minute was recorded before, it adds
   * only the counts. Older steps expire by `trustedMs`. Rejects if the file can't be written.
   */
  add(atMs: number, series: readonly SeriesSums[], trustedMs = atMs): Promise<void> {
    return this.#file.write((database) => {
      this.#makeRoom(database, atMs, trustedMs);
      const isMeasured = measuredMinutes(database, minuteMs, atMs) > 0;
      const statement = database.prepare(insert);
      for (const { stack, service, route, sums } of series) {
        const added: Sums = isMeasured ? amountsIn(sums, countNames) : sums;
        const values = sumNames.map((name) => added[name] ?? null);
        for (const { stepMs } of resolutions)
          statement.run(stepMs, floorTo(atMs, stepMs), stack, service, route, ...values);
      }
    });
  }

  /**
   * Reads the history of usage that a query selects: `points` has its sums for each time step, and `series` the totals
   * for each stack, service and route. An empty service means the node itself. Rejects if the file can't be read, or
   * the signal fires.
   */
  async read(query: HistoryQuery, signal?: AbortSignal): Promise<NodeHistory> {
    const names = (['stack', 'service', 'route'] as const).filter((name) => query[name] !== undefined);
    const values = names.map((name) => query[name] ?? '');
    const selected = [...names.map((name) => `${name} = ?`), query.service === '' ? 'TRUE' : "service != ''"].join(
      ' AND ',
    );
    const range = 'FROM history WHERE step = ? AND at >= ? AND at < ?';
    const selectMeasured = `SELECT at, minutes ${range} AND stack = '' AND service = ''`;
    // The services of a stack run at the same time.
    const selectSteps = `SELECT at, max(running_minutes) AS running_minutes, ${[...gaugeNames, ...countNames].map(sumOf).join()}
      ${range} AND ${selected} GROUP BY at`;
    const selectSeries = `SELECT stack, service, route, min(at) AS first_ms, max(at) AS last_ms, ${sumNames.map(sumOf).join()}
      ${range} AND ${selected} GROUP BY stack, service, route`;
    // A sum of several stacks could not be filtered for a user who sees only one.
    const hasSums = query.stack !== undefined || query.service === '';
    const stepMs = this.#file.read((database) => stepOf(database, query));
    const points = new Map<number, Sums>();
    const totals = new Map<string, SeriesSums>();
    for (let fromMs = floorTo(query.sinceMs, stepMs); fromMs < query.untilMs; fromMs += stepsAtOnce * stepMs) {
      const untilMs = Math.min(fromMs + stepsAtOnce * stepMs, query.untilMs);
      const select = (sql: string, parameters: string[]) =>
        this.#file.read(
          (database) => database.prepare(sql).all(stepMs, fromMs, untilMs, ...parameters) as unknown as Row[],
        );
      for (const row of [...select(selectMeasured, []), ...(hasSums ? select(selectSteps, values) : [])])
        points.set(row.at, { ...points.get(row.at), ...amountsIn(row, sumNames) });
      for (const { stack, service, route, first_ms, last_ms, ...sums } of select(selectSeries, values))
        addSeries(totals, { stack, service, route, first_ms, last_ms, sums });
      await setImmediate(undefined, { signal });
    }
    return { stepMs, points: [...points].map(([atMs, sums]) => ({ atMs, sums })), series: [...totals.values()] };
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  /** Deletes the expired steps of the history, and younger ones too while the file is too full. */
  #makeRoom(database: DatabaseSync, nowMs: number, trustedMs: number): void {
    const deletion = database.prepare('DELETE FROM history WHERE step = ? AND at = ?');
    /** Deletes the oldest step of a resolution if it is older than this, and returns whether it did. */
    const evict = (stepMs: number, keptMs: number): boolean => {
      const atMs = oldestOf(database, stepMs);
      return atMs + stepMs <= Math.min(nowMs, trustedMs) - keptMs && deletion.run(stepMs, atMs).changes > 0;
    };
    // Two for each new step: this catches up after downtime.
    for (const { keptMs, stepMs } of resolutions)
      if (nowMs % stepMs === 0 && evict(stepMs, keptMs)) evict(stepMs, keptMs);
    for (let count = 0; count < maxEvictions && this.#file.fullness() > fullest; count++)
      if (!resolutions.some(({ stepMs }) => evict(stepMs, 60 * stepMs)))
        for (const { stepMs } of resolutions) evict(stepMs, -Infinity);
  }
}

/** Returns the start of the oldest step of a resolution; infinite if it has none. */
function oldestOf(database: DatabaseSync, stepMs: number): number {
  return Number(database.prepare('SELECT min(at) AS at FROM history WHERE step = ?').get(stepMs)?.['at'] ?? Infinity);
}

/** Returns the minutes that the node has measured in one step. */
function measuredMinutes(database: DatabaseSync, stepMs: number, atMs: number): number {
  return Number(database.prepare(selectMinutes).get(stepMs, atMs)?.['minutes'] ?? 0);
}

/**
 * Returns the finest resolution, at least as coarse as the requested one, that still covers the query's range. A
 * resolution is incomplete if the hourly one has data in the range that it has already deleted.
 */
function stepOf(database: DatabaseSync, { sinceMs, untilMs, ...query }: HistoryQuery): number {
  const anyHour = database.prepare('SELECT 1 FROM history WHERE step = ? AND at >= ? AND at < ? LIMIT 1');
  const isComplete = (stepMs: number): boolean => {
    const oldestMs = oldestOf(database, stepMs);
    if (oldestMs <= sinceMs) return true;
    const oldestHourMs = floorTo(oldestMs, hourMs);
    if (anyHour.get(hourMs, floorTo(sinceMs, hourMs), Math.min(untilMs, oldestHourMs))) return false;
    if (untilMs <= oldestHourMs) return true;
    // The hour of the oldest step has lost its first steps, unless the node began to measure then.
    const minutesByStep = Array.from({ length: hourMs / stepMs }, (_, at) =>
      measuredMinutes(database, stepMs, oldestHourMs + at * stepMs),
    );
    return minutesByStep.reduce((sum, minutes) => sum + minutes) >= measuredMinutes(database, hourMs, oldestHourMs);
  };
  return resolutions.find(({ stepMs }) => stepMs >= query.stepMs && isComplete(stepMs))?.stepMs ?? hourMs;
}
