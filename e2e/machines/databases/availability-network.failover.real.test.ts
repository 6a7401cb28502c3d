// Three machines lose one at a time, while clients write: the machine stays on, and returns with its state.
// With FAULTS, that many random faults of all kinds happen instead; SEED chooses them.
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { after, afterEach, before, test } from 'node:test';
import { faults, openShop, type Shop } from '#e2e/machines/availability.ts';

let shop: Shop;

before(async () => {
  shop = await openShop('availability-network');
});
afterEach((t) => shop?.cluster.explainFailure(t));
after(() => shop?.stop());

const count = Number(process.env['FAULTS'] ?? 0);
for (const fault of count > 0 ? [] : (['is cut off', 'receives nothing', 'is frozen'] as const))
  test(`each machine in turn ${fault}: writes continue, no second primary acknowledges one, and redundancy returns`, () =>
    shop.surviveOnEach(fault));

for (let round = 0; round < count; round++) {
  const [kind = 0, number = 0] = hash('sha256', `${process.env['SEED']} ${round}`, 'buffer');
  const fault = (Object.keys(faults) as (keyof typeof faults)[])[kind % Object.keys(faults).length] ?? assert.fail();
  test(`fault ${round + 1}: node-${(number % 3) + 1} ${fault}`, () =>
    shop.survive(fault, shop.cluster.machine((number % 3) + 1)));
}
