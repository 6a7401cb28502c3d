// Reads the output of units from the journal of systemd.
// Guarantees: selects entries only by fields that the journal sets itself, so that no other program can add lines.
// Reads no faster than its caller. Its `journalctl` ends with the reader, and with the agent.
import { spawn } from 'node:child_process';
import type { LogItem, LogQuery } from '#api/agent-protocol.ts';
import { PhotonError } from '#model/core/errors.ts';
import { timestamp } from '#model/core/time.ts';
import { LineSplitter } from '#plan/logs/lines.ts';
import type { Clock, Output } from '#platform/ports.ts';
import { runTool } from '#platform/system/exec.ts';
import { defaultPath } from './launch.ts';
import { outputBytes, outputOf } from '#plan/jobs/kept-output.ts';

/** The entries of one unit. */
export interface JournalSource {
  unit: string;
  /** Of the journal; `*` for all. */
  namespace: string;
  /** Earlier entries are not those of the instance. Ms since 1970. */
  sinceMs?: number;
  /** Checks whether the source is removed, which ends a reader that follows. */
  isRemoved(): boolean;
}

interface Entry {
  cursor: string;
  /** Microseconds since 1970. All entries that the journal has read together have the same. */
  us: number;
  sequence: number;
  /** Undefined in the machine's default journal. */
  namespace: string | undefined;
  /** With a newline, unless the journal has split a long line here. */
  bytes: Buffer;
}

interface Fields {
  __CURSOR: string;
  __REALTIME_TIMESTAMP: string;
  /** Numbers are bytes. */
  MESSAGE?: unknown;
  _LINE_BREAK?: unknown;
  _NAMESPACE?: string;
}

const lookEveryMs = 200;
const maxErrorChars = 1000;

/** Waits until the journal has stored all that it has received. Never rejects. */
export async function syncJournal(namespace: string): Promise<void> {
  await runTool('journalctl', [`--namespace=${namespace}`, '--sync']).catch(() => undefined);
}

/**
 * Returns about the last `outputBytes` of a unit's output, by reading its journal backwards. Throws `engine_failed`.
 */
export async function outputOfJournal(source: JournalSource): Promise<Output> {
  const parts: Buffer[] = [];
  let size = 0;
  for await (const entries of entriesOf(source, ['--reverse']))
    for (const { bytes, us } of entries) {
      const isEarlier = us < 1000 * (source.sinceMs ?? 0);
      if (isEarlier || size > outputBytes) return outputOf(Buffer.concat(parts.reverse()), false);
      parts.push(bytes);
      size += bytes.length;
    }
  return outputOf(Buffer.concat(parts.reverse()), false);
}

/**
 * Yields the lines of a unit's journal that a query selects, in batches. With `follow`, it then yields a `live` marker
 * and new lines, until the source is removed. It begins with a `dropped` marker if the journal has deleted the line at
 * `query.after`, unless it still reaches back to `query.completeUntilMs`. Throws `engine_failed`.
 */
export async function* readJournal(
  source: JournalSource,
  query: LogQuery,
  clock: Clock,
  signal: AbortSignal,
): AsyncGenerator<LogItem[]> {
  // `query.after` is the `at` of the last line that the reader has: microseconds, then the sequence number.
  const [, afterUs = 0, afterSequence = 0] = (/^(\d{1,16})-(\d+)$/.exec(query.after ?? '') ?? []).map(Number);
  const sinceUs = Math.max(afterUs, 1000 * (query.sinceMs ?? 0), 1000 * (source.sinceMs ?? 0));
  const tail = afterUs > 0 ? undefined : query.tail;
  const splitter = new LineSplitter(0, false);
  let cursor: string | undefined;
  const since = `--since=@${Math.floor(sinceUs / 1e6)}`;
  const resumeFlags = (): string[] => ['--no-tail', cursor === undefined ? since : `--after-cursor=${cursor}`];
  const isNew = ({ sequence, us }: Entry): boolean => us >= sinceUs && (us > afterUs || sequence > afterSequence);
  let expectsKnownLine = afterUs > 0 && afterUs === sinceUs;
  const read = async function* (flags: readonly string[], until: AbortSignal): AsyncGenerator<LogItem[]> {
    for await (const entries of entriesOf(source, flags, until)) {
      const lacksKnownLine = expectsKnownLine && entries.every(isNew);
      if (lacksKnownLine && !(await reachesBack(entries[0]?.namespace, query.completeUntilMs)))
        yield [{ dropped: true }];
      expectsKnownLine = false;

      cursor = entries.at(-1)?.cursor;
      const items = entries.filter(isNew).flatMap(({ bytes, sequence, us }) =>
        splitter.push(bytes).map(({ end: _end, ...line }) => ({
          time: timestamp(Math.floor(us / 1000)),
          ...line,
          at: `${us}-${sequence}`,
        })),
      );
      if (items.length > 0) yield items;
    }
  };
  // Even without lines to show, the last entry says where to follow.
  for await (const items of read(tail === undefined ? resumeFlags() : [`--lines=${Math.max(1, tail)}`], signal))
    if (tail !== 0) yield items;
  if (!query.follow) return;

  // A quiet unit may have no line left, although none was missed.
  expectsKnownLine = false;
  yield [{ live: true }];
  const removed = new AbortController();
  const until = AbortSignal.any([signal, removed.signal]);
  const abortOnRemoval = async (): Promise<void> => {
    while (!source.isRemoved()) await clock.sleep(lookEveryMs, until);
    removed.abort();
  };
  abortOnRemoval().catch(() => undefined);
  try {
    yield* read(['--follow', ...resumeFlags()], until);
    // The removal has stopped journalctl, perhaps before the last lines.
    if (!signal.aborted) yield* read(resumeFlags(), signal);
  } finally {
    removed.abort();
  }
}

/** Checks whether the oldest entry of a journal, of any unit, is not later than a time. It deletes the oldest first. */
async function reachesBack(namespace: string | undefined, timeMs: number | undefined): Promise<boolean> {
  if (timeMs === undefined) return false;
  for await (const [oldest] of entriesOf({ namespace }, [])) if (oldest) return oldest.us <= 1000 * timeMs;
  return false;
}

/** Runs journalctl, and yields the entries in batches: by default those of all units, in the default journal. */
async function* entriesOf(
  { namespace, unit }: { namespace: string | undefined; unit?: string },
  flags: readonly string[],
  signal?: AbortSignal,
): AsyncGenerator<Entry[]> {
  const format = ['--quiet', '--all', '--output=json', '--output-fields=MESSAGE,_LINE_BREAK,_NAMESPACE'];
  const command = ['journalctl', ...format, ...flags];
  if (namespace !== undefined) command.push(`--namespace=${namespace}`);
  if (unit !== undefined) command.push(`_SYSTEMD_UNIT=${unit}`);
  const child = spawn('setpriv', ['--pdeathsig', 'KILL', ...command], {
    env: { PATH: defaultPath },
    stdio: ['ignore', 'pipe', 'pipe'],
    killSignal: 'SIGKILL',
    signal,
  });
  let problem = '';
  child.on('error', ({ message }) => (problem ||= message));
  const ended = new Promise<number | null>((resolve) => child.once('close', resolve));
  try {
    child.stderr.setEncoding('utf8').on('data', (text: string) => (problem = (problem + text).slice(-maxErrorChars)));
    let rest = '';
    for await (const chunk of child.stdout.setEncoding('utf8')) {
      const lines = (rest + (chunk as string)).split('\n');
      rest = lines.pop() ?? '';
      if (lines.length > 0) yield lines.map(entryOf);
    }
    if ((await ended) !== 0 && !signal?.aborted && problem !== '')
      throw new PhotonError(
        'engine_failed',
        `could not read the journal of ${unit ?? 'this machine'}: ${problem.trim()}`,
      );
  } finally {
    child.kill('SIGKILL');
  }
}

/** Parses a line of journalctl's JSON. Its bytes end with a newline, unless the journal has split a long line. */
function entryOf(line: string): Entry {
  const {
    __CURSOR: cursor,
    __REALTIME_TIMESTAMP: us,
    _LINE_BREAK: lineBreak,
    _NAMESPACE: namespace,
    MESSAGE: output,
  } = JSON.parse(line) as Fields;
  const bytes = Array.isArray(output)
    ? Buffer.from(output as number[])
    : Buffer.from(typeof output === 'string' ? output : '');
  return {
    cursor,
    us: Number(us),
    namespace,
    sequence: Number.parseInt(/;i=([0-9a-f]+);/.exec(cursor)?.[1] ?? '0', 16),
    bytes: lineBreak === 'line-max' ? bytes : Buffer.concat([bytes, Buffer.from('\n')]),
  };
}
