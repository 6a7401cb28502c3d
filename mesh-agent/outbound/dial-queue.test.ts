import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { Dials } from './dial-queue.ts';

describe('connections to one endpoint', () => {
  it('are opened a few at a time, in order', async () => {
    const dials = new Dials();
    let now = 0;
    let most = 0;
    const open = async (): Promise<void> => {
      most = Math.max(most, ++now);
      await turn();
      now--;
    };
    await Promise.all(Array.from({ length: 1000 }, () => dials.take(open)));
    assert.deepEqual([now, most], [0, 16]);
    await Promise.all(Array.from({ length: 1000 }, () => dials.take(open)));
    assert.deepEqual([now, most], [0, 16]);
  });

  it('fail together while they wait for a failing one, and later ones are tried', async () => {
    const dials = new Dials();
    let tried = 0;
    const down = async (): Promise<never> => {
      tried++;
      await turn();
      throw new Error('down');
    };
    const results = await Promise.allSettled(Array.from({ length: 1000 }, () => dials.take(down)));
    assert.deepEqual([results.filter(({ status }) => status === 'rejected').length, tried], [1000, 16]);
    assert.equal(await dials.take(() => Promise.resolve('up')), 'up');
  });
});
