// Connects the user's terminal to a command in or beside an app, through the agent of its node.
// Guarantees: ends with the exit code of the command. Without a terminal here, input and output pass unchanged.
import { once } from 'node:events';
import type { Readable, Writable } from 'node:stream';
import { createWebSocketStream, type WebSocket } from 'ws';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import { type DebugRequest, outputStreams, parseDebugEnd, type TerminalSize } from '#api/debug-protocol.ts';
import type { PlacedInstance } from '#ops/core/agents.ts';
import { withDebugChannel } from '#ops/apps/debug.ts';
import type { Context } from '#cli/core/context.ts';
import type { Environment } from '#cli/core/options.ts';

/** The program's own input and output, for a command that a user uses like a local one. */
export interface Streams {
  readonly stdin: Readable & { isTTY?: boolean };
  readonly stdout: Writable & { isTTY?: boolean; columns?: number; rows?: number };
  readonly stderr: Writable;
  /** Whether the terminal passes all keys and all output unchanged. */
  setRaw?: (isRaw: boolean) => void;
}

/** Requests a terminal if input and output are one. */
export function terminalOf(streams: Streams, env: Environment): Pick<DebugRequest, 'terminal'> {
  return streams.stdin.isTTY && streams.stdout.isTTY
    ? { terminal: { ...sizeOf(streams), type: env['TERM'] || 'xterm' } }
    : {};
}

/** Runs a command for the user, and returns its exit code. */
export async function attach(
  context: Context,
  instance: PlacedInstance,
  request: DebugRequest,
  streams: Streams,
): Promise<number> {
  const code = await withDebugChannel(context, instance, (channel) => converse(channel, request, streams));
  if (code !== undefined) return code;
  if (context.signal.aborted) return exitCodes.interrupted;
  throw new PhotonError('api_unreachable', `the connection to ${instance.node_id} closed, which stopped the command`);
}

/**
 * Sends a request over the websocket of a debug session, and then connects it to stdin, stdout and stderr. Returns the
 * command's exit code; undefined if the connection ended before.
 */
export async function converse(
  channel: WebSocket,
  request: DebugRequest,
  streams: Streams,
): Promise<number | undefined> {
  const { stderr, stdin, stdout } = streams;
  const stream = createWebSocketStream(channel, { readableObjectMode: true, decodeStrings: false });
  // The loop below ends too.
  stream.on('error', () => undefined);
  // Not through the stream: if the command has ended, a failed write would destroy it with the unread output.
  const send: Send = (data) => new Promise((resolve) => channel.send(data, (error) => resolve(!error)));
  const resize = (): void => void send(JSON.stringify(sizeOf(streams)));
  void send(JSON.stringify(request));
  if (request.terminal) {
    streams.setRaw?.(true);
    stdout.on('resize', resize);
  }
  // The end of the connection ends it too.
  sendInput(stdin, send).catch(() => undefined);
  try {
    for await (const data of stream as AsyncIterable<Buffer | string>) {
      // A text message ends the session. A binary one is output, whose first byte names the stream.
      if (typeof data === 'string') return exitCodeIn(data);
      const target = data[0] === outputStreams.stderr ? stderr : stdout;
      if (!target.write(data.subarray(1))) await once(target, 'drain');
    }
  } catch (thrown) {
    if (thrown instanceof PhotonError) throw thrown;
  } finally {
    stdout.off('resize', resize);
    if (request.terminal) streams.setRaw?.(false);
  }
  return undefined;
}

function exitCodeIn(text: string): number {
  const end = parseDebugEnd(text) ?? { message: 'the agent sent an invalid message' };
  if ('exit_code' in end) return end.exit_code;
  throw new PhotonError('process_failed', end.message);
}

/** Resolves with false if the connection has ended. */
type Send = (data: Buffer | string) => Promise<boolean>;

async function sendInput(stdin: Readable, send: Send): Promise<void> {
  for await (const bytes of stdin as AsyncIterable<Buffer>) if (!(await send(bytes))) return;
  await send(JSON.stringify({ end: true }));
}

function sizeOf({ stdout: { columns, rows } }: Streams): TerminalSize {
  return { columns: columns || 80, rows: rows || 24 };
}
