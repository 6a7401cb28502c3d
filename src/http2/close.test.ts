// The end of a connection after an exception. A file of its own, because the process then continues after exceptions.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { PassThrough } from 'node:stream';
import { test } from 'node:test';
import { continueAfterExceptions } from '#platform/exceptions.ts';
import { silentLog } from '#platform/silent-log.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { Backlog } from './backlog.ts';
import { Connection } from './connection.ts';
import { defaultLimits } from './limits.ts';

test('the user learns of the close, even if its handling throws', async (t) => {
  continueAfterExceptions(silentLog);
  const socket = new PassThrough();
  const clock = new SimulatedClock();
  const cancel = t.mock.fn();
  const onClose = t.mock.fn();
  cancel.mock.mockImplementationOnce(() => assert.fail('thrown on purpose'));
  t.mock.method(clock, 'deadline', () => cancel);
  const limits = { ...defaultLimits, backlog: new Backlog(1000, clock) };
  const connection = new Connection(socket, limits, clock, { onRequest: () => undefined, onClose });
  await once(connection.socket.destroy(), 'close');
  assert.equal(onClose.mock.callCount(), 1);
});
