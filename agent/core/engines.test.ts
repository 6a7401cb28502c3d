import assert from 'node:assert/strict';
import { test } from 'node:test';
import { driverContextOf } from '#agent/testing/driver-context.ts';
import { driverNames } from '#model/core/drivers.ts';
import { enginesOf, listEngines, storeOf } from './engines.ts';
import { openDrivers } from '#agent/loops/drivers.ts';

const place = { clusterId: 'c', nodeId: 'n', dataDir: '/nowhere' };

test('each entry of the list builds the driver of its name, and a disabled driver has no engine', () => {
  const context = driverContextOf(place);
  const enabled = listEngines(enginesOf(openDrivers(context))).map(({ driver }) => driver);
  assert.deepEqual(
    enabled,
    driverNames.filter((driver) => context.config[driver]?.enabled),
  );
  for (const off of enabled) {
    const config = { ...context.config, [off]: { ...context.config[off], enabled: false } };
    assert.deepEqual(
      Object.keys(enginesOf(openDrivers({ ...context, config }))).sort(),
      enabled.filter((driver) => driver !== off).sort(),
    );
  }
});

test('a node has the images, networks and volumes of one driver, and refuses a second driver with any of them', () => {
  const { docker = assert.fail(), process = assert.fail() } = enginesOf(openDrivers(driverContextOf(place)));
  for (const store of ['images', 'networks', 'volumes'] as const) {
    assert.equal(storeOf({ docker, process }, store), docker[store]);
    assert.equal(storeOf({ process }, store), undefined);
    const second = Object.create(process, { [store]: { value: docker[store] } }) as typeof process;
    assert.throws(() => enginesOf([{ engine: docker }, { engine: second }]), {
      code: 'invalid_config',
      message: new RegExp(store),
    });
  }
});
