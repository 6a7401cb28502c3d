// The history of this node, in one SQLite file.
// Guarantees: a minute is one small transaction. If the file is nearly full, the fine resolutions lose their oldest steps first. A wrong
// clock deletes only a few steps for each one that it writes, and measures no minute twice. A reader lets other work run after each step.
import type { DatabaseSync } from 'node:sqlite';
import { setImmediate } from 'node:timers/promises';
import {
  addSeries,
  addSums,
  countNames,
  floorTo,
  type HistoryQuery,
  hourMs,
  minuteMs,
  type NodeHistory,
  resolutions,
  type SeriesSums,
  sumNames,
  type Sums,
} from '#plan/explain/usage/history.ts';
import type { Series } from '#plan/explain/usage/requests.ts';
import { amountsIn } from '#plan/explain/usage/usage.ts';
import type { Log } from '#platform/ports.ts';
import { SqliteFile } from '#platform/system/sqlite.ts';

// The key begins with the time, so that a minute changes a few neighbouring pages.
const schema = `CREATE TABLE IF NOT EXISTS history (step INTEGER, at INTEGER, stack TEXT, service TEXT, route TEXT,
  ${sumNames.map((name) => `${name} INTEGER`).join()}, PRIMARY KEY (step, at, stack, service, route)) WITHOUT ROWID`;
const insert = `INSERT INTO history VALUES (?, ?, ?, ?, ?, ${sumNames.map(() => '?').join()}) ON CONFLICT DO UPDATE SET
  ${sumNames.map((name) => `${name} = coalesce(${name} + excluded.${name}, ${name}, excluded.${name})`).join()}`;
const selectMinutes = "SELECT minutes FROM history WHERE step = ? AND at = ? AND stack = '' AND service = ''";

/** The rest is room for the next minute. */
const fullest = 0.9;
/** Limits the work of one minute. */
const mostEvictions = 100;

export class HistoryFile {
  readonly #file: SqliteFile;

  constructor(path: string, log: Log, mostBytes = 64 * 2 ** 20) {
    this.#file = new SqliteFile({ path, schema, mostBytes, log });
  }

  /** Records the minute that begins at this time. Rejects if the file can't be written. */
  add(atMs: number, series: readonly SeriesSums[]): Promise<void> {
    return this.#file.write((database) => {
      this.#makeRoom(database, atMs);
      const isMeasured = Boolean(database.prepare(selectMinutes).get(minuteMs, atMs)?.['minutes']);
      const statement = database.prepare(insert);
      for (const { stack, service, route, sums } of series) {
        const added: Sums = isMeasured ? amountsIn(sums, countNames) : sums;
        const values = sumNames.map((name) => added[name] ?? null);
        for (const { stepMs } of resolutions) statement.run(stepMs, floorTo(atMs, stepMs), stack, service, route, ...values);
      }
    });
  }

  /** Rejects if the file can't be read. */
  async read(query: HistoryQuery): Promise<NodeHistory> {
    const selected = (['stack', 'service', 'route'] as const).filter((name) => query[name] !== undefined);
    const conditions = ['step = ?', 'at = ?', ...selected.map((name) => `${name} = ?`), ...(query.service === '' ? [] : ["service != ''"])];
    const { stepMs, selectNext, selectRows } = this.#file.read((database) => ({
      stepMs: stepOf(database, query),
      // The node's own row is the first of each step.
      selectNext: database.prepare(
        'SELECT at, minutes FROM history WHERE step = ? AND at >= ? AND at < ? ORDER BY at, stack, service LIMIT 1',
      ),
      selectRows: database.prepare(`SELECT * FROM history WHERE ${conditions.join(' AND ')}`),
    }));
    // A sum of several stacks could not be filtered for a user who sees only one.
    const hasSums = query.stack !== undefined || query.service === '';
    const [points, totals]: [NodeHistory['points'], Map<string, SeriesSums>] = [[], new Map()];
    for (let fromMs = floorTo(query.sinceMs, stepMs); ; await setImmediate()) {
      const next = this.#file.read(() => selectNext.get(stepMs, fromMs, query.untilMs));
      if (!next) break;
      const [atMs, minutes] = [Number(next['at']), Number(next['minutes'] ?? 0)];
      const rows = this.#file.read(() => selectRows.all(stepMs, atMs, ...selected.map((name) => query[name] ?? ''))) as unknown as (Series &
        Sums)[];
      for (const row of rows) addSeries(totals, { stack: row.stack, service: row.service, route: row.route, sums: row });
      points.push({ atMs, sums: { ...(hasSums && rows.reduce<Sums>(addSums, {})), minutes } });
      fromMs = atMs + stepMs;
    }
    return { stepMs, points, series: [...totals.values()] };
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  #makeRoom(database: DatabaseSync, nowMs: number): void {
    const deletion = database.prepare('DELETE FROM history WHERE step = ? AND at = ?');
    /** Deletes the oldest step of a resolution if it is older than this, and returns whether it did. */
    const evict = (stepMs: number, keptMs: number): boolean => {
      const atMs = oldestOf(database, stepMs);
      return atMs + stepMs <= nowMs - keptMs && deletion.run(stepMs, atMs).changes > 0;
    };
    // Two for each new step: this catches up after downtime.
    for (const { keptMs, stepMs } of resolutions) if (nowMs % stepMs === 0 && evict(stepMs, keptMs)) evict(stepMs, keptMs);
    for (let count = 0; count < mostEvictions && this.#file.fullness() > fullest; count++)
      if (!resolutions.some(({ stepMs }) => evict(stepMs, 60 * stepMs))) for (const { stepMs } of resolutions) evict(stepMs, -Infinity);
  }
}

/** Returns the start of the oldest step of a resolution; infinite if it has none. */
function oldestOf(database: DatabaseSync, stepMs: number): number {
  return Number(database.prepare('SELECT min(at) AS at FROM history WHERE step = ?').get(stepMs)?.['at'] ?? Infinity);
}

/** Returns the requested step, or a longer one if hours of the range are older than all steps of that resolution. */
function stepOf(database: DatabaseSync, query: HistoryQuery): number {
  const lost = database.prepare('SELECT 1 FROM history WHERE step = ? AND at >= ? AND at < ? AND at <= ? LIMIT 1');
  const isComplete = (stepMs: number): boolean =>
    !lost.get(hourMs, floorTo(query.sinceMs, hourMs), query.untilMs, oldestOf(database, stepMs) - hourMs);
  return resolutions.find(({ stepMs }) => stepMs >= query.stepMs && isComplete(stepMs))?.stepMs ?? hourMs;
}
