// Sends the output of an instance, one JSON object a line.
// Guarantees: reads no faster than the client, so that it needs little memory. A client that takes nothing for minutes
// is disconnected, and can continue after its last line.
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { Slices } from '#platform/time/time-slices.ts';
import { parseTimestamp } from '#model/core/time.ts';
import type { LogItem, LogLine, LogQuery } from '#api/agent-protocol.ts';
import type { LogRequest, LogSource } from '#agent/logs/source.ts';
import { refuse } from '#api/clients/gate.ts';
import type { NodePolicy } from '#model/core/generated.ts';
import { functionRefusal } from '#plan/grants/node-policy.ts';

const patienceMs = 300_000;
/** Shows that the connection is alive while there is no output. */
const emptyLineEveryMs = 15_000;

/** Of all clients together: their requests must not delay the agent's own work. */
const slices = new Slices();

interface LogOptions {
  logs: LogSource;
  policy: () => NodePolicy;
}

/** Responds with the removed instances whose logs this node still has, one JSON object a line. */
export async function answerGone({ logs, policy }: LogOptions, name: string, response: ServerResponse): Promise<void> {
  const refusal = functionRefusal('logs', policy());
  if (refusal !== undefined) return refuse(response, 403, 'policy_refused', refusal);
  const text = (await logs.gone(name)).map((instance) => `${JSON.stringify(instance)}\n`).join('');
  response.writeHead(200, { 'content-type': 'application/x-ndjson', connection: 'close' }).end(text);
}

export async function answerLogs(
  { logs, policy }: LogOptions,
  asked: LogRequest & { problem: string | undefined },
  response: ServerResponse,
): Promise<void> {
  if (asked.problem !== undefined) return refuse(response, 400, 'invalid_argument', `${asked.problem} is invalid`);
  const refusal = functionRefusal('logs', policy());
  if (refusal !== undefined) return refuse(response, 403, 'policy_refused', refusal);
  if (!(await sendLogs(response, logs, asked)))
    refuse(response, 404, 'not_found', 'this node has no output of the instance');
}

/**
 * Streams the log lines that match the query, one JSON object a line. Returns false, and sends nothing, if this node
 * has no log of the instance.
 */
async function sendLogs(response: ServerResponse, source: LogSource, asked: LogRequest): Promise<boolean> {
  const clientLeft = new AbortController();
  response.once('close', () => clientLeft.abort());
  const { grep, tail, untilMs } = asked.query;
  const open = (query: LogQuery) => source.read({ ...asked, query }, clientLeft.signal);
  let query = asked.query;
  // With a filter, `tail` counts only the lines that match, so a first read finds where those begin.
  if ((grep ?? untilMs) !== undefined && tail !== undefined) {
    const { tail: _tail, ...rest } = query;
    const wholeLog = await open({ ...rest, follow: false });
    if (!wholeLog) return false;
    const after = await positionBefore(wholeLog, asked.query, tail);
    query = { ...rest, ...(after !== undefined && { after }) };
  }
  const found = await open(query);
  if (!found) return false;
  response.writeHead(200, { 'content-type': 'application/x-ndjson', 'cache-control': 'no-store', connection: 'close' });
  response.flushHeaders();
  const keepAlive = setInterval(() => response.writableNeedDrain || response.write('\n'), emptyLineEveryMs);
  try {
    for await (const items of found) {
      const text = await slices.run(() =>
        items.flatMap((item) => (matches(item, query) ? `${JSON.stringify(item)}\n` : [])).join(''),
      );
      if (text !== '' && !response.write(text)) await drained(response, clientLeft.signal);
      if (clientLeft.signal.aborted) break;
    }
  } finally {
    clearInterval(keepAlive);
  }
  response.end();
  return true;
}

/**
 * Checks whether a log item passes the text and the end time of a query. The filter is a plain text: with a pattern,
 * one line could cost the agent minutes.
 */
function matches(item: LogItem, { grep = '', untilMs }: LogQuery): boolean {
  return (
    !('text' in item) ||
    (item.text.includes(grep) && (untilMs === undefined || (parseTimestamp(item.time) ?? 0) <= untilMs))
  );
}

/** Returns the position before the last `tail` lines that match; undefined if there are fewer. */
async function positionBefore(
  found: AsyncGenerator<LogItem[]>,
  query: LogQuery,
  tail: number,
): Promise<string | undefined> {
  const positions: (string | undefined)[] = [];
  let last: LogLine | undefined;
  const note = (items: readonly LogItem[]): void => {
    for (const item of items) {
      if (!('text' in item)) continue;
      if (matches(item, query)) positions.push(last?.at);
      if (positions.length > tail) positions.shift();
      last = item;
    }
  };
  for await (const items of found) await slices.run(() => note(items));
  if (positions.length < tail) return undefined;
  return tail === 0 ? last?.at : positions[0];
}

/** Waits until the client has read the buffered output or has left. Disconnects it after `patienceMs`. */
async function drained(response: ServerResponse, gone: AbortSignal): Promise<void> {
  const late = setTimeout(() => response.destroy(), patienceMs);
  await once(response, 'drain', { signal: gone }).catch(() => undefined);
  clearTimeout(late);
}
