// Ends a websocket whose other side has disappeared without closing it.
// Guarantees: ends it within about a minute. A side that does not read for a while, such as a client behind a pager,
// loses nothing.
// Both sides must call this, with `autoPong: false`: each receives the pings of the other one. `ws` would end a
// connection on which 60 answers to them wait for a side that does not read.
import type { WebSocket } from 'ws';
import { contain } from '#platform/exceptions.ts';

const pingEveryMs = 20_000;
const maxSilent = 3;

/** Sends pings until the channel closes, and terminates it if nothing arrives for about a minute. */
export function endSilent(channel: WebSocket): void {
  let silentChecks = 0;
  const resetSilence = (): void => void (silentChecks = 0);
  const check = (): void => {
    // A side that does not read receives no pings. The connection then ends when its own ping can't be sent.
    if (channel.isPaused) resetSilence();
    else if (++silentChecks === maxSilent) return channel.terminate();
    channel.ping();
  };
  const checks = setInterval(contain('api_channel', { destroy: () => channel.terminate() }, check), pingEveryMs);
  channel.on('message', resetSilence).on('ping', resetSilence).on('pong', resetSilence);
  channel.once('close', () => clearInterval(checks));
}
