import assert from 'node:assert/strict';
import { EventEmitter } from 'node:events';
import { test } from 'node:test';
import type { WebSocket } from 'ws';
import { endSilent } from './end-silent.ts';

test('a websocket ends within a minute of silence, but not while one side only does not read', (context) => {
  context.mock.timers.enable({ apis: ['setInterval'] });
  let ended = 0;
  const open = (isPaused: boolean) =>
    Object.assign(new EventEmitter(), {
      isPaused,
      ping: () => undefined,
      terminate: () => void ended++,
    }) as unknown as WebSocket;
  const unread = open(true);
  const slow = open(false);
  const silent = open(false);
  for (const socket of [unread, slow, silent]) endSilent(socket);
  for (let at = 0; at < 10; at++) {
    context.mock.timers.tick(30_000);
    // The slow side reads no pings, but still sends its own.
    slow.emit('ping');
  }
  assert.equal(ended, 1);
  for (const socket of [unread, slow, silent]) socket.emit('close');
});
