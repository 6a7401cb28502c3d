// Tests that every driver must pass, for all that its row in the table of drivers claims. A simulated driver is only an
// engine.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { afterEach, describe, it, type TestContext } from 'node:test';
import type { Driver } from '#agent/core/driver.ts';
import type { Engine, Unit, UnitSpec } from '#platform/ports.ts';
import type { CheckFailure } from '#plan/core/unit.ts';
import type { PhotonError } from '#model/core/errors.ts';
import { initialOomScore } from '#model/apps/oom-score.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import type { DriverName } from '#model/core/generated.ts';

/** What the suite needs from the test of an engine. */
export interface EngineUnderTest {
  /** Returns the engine of a node. A second call with the same id returns another agent's view of the same machine. */
  engine(nodeId: string): Engine;
  /** Returns a spec that runs an app on a free port. */
  spec(nodeId: string, instance: string): Promise<UnitSpec>;
  /** Occupies the port of a spec with a foreign program. */
  occupy(spec: UnitSpec): Promise<() => Promise<void>>;
  /** Waits for the condition. A simulated clock advances. */
  until(what: string, condition: () => Promise<boolean>): Promise<void>;
  /** Waits for a call that needs the clock. */
  finish<T>(work: Promise<T>): Promise<T>;
  /** Waits until the app answers on its port. */
  answering(spec: UnitSpec): Promise<void>;
  /** Ends the unit's app from outside, like a crash. */
  crash(unit: Unit): Promise<void>;
  /** Returns an app that only SIGKILL ends. */
  deaf(spec: UnitSpec): UnitSpec;
  /** An image on which no other one is built; default: that of the specs. */
  image?: string;
}

/** What the suite needs from the test of a real driver. */
export interface DriverUnderTest extends EngineUnderTest {
  /** Returns the whole driver of `node-1`. */
  driver(): Driver;
  /** A POSIX shell that apps and the commands beside them can run, such as `['/bin/sh']`. */
  shell: readonly string[];
  /** The image with that shell, if the driver has images. */
  shellImage?: string;
  /** Without a shell: an app that prints `one` to standard output and `two` to standard error, and then stays busy. */
  busyCommand?: string[];
}

const { signal } = new AbortController();
const codeIs = (code: string) => (error: unknown) => (error as PhotonError).code === code;

/**
 * Adds a test of ports, signals or commands beside an app, unless the driver runs modules, which have none of these.
 */
function nativeTestsOf(driver: DriverName): (name: string, body: (t: TestContext) => Promise<void>) => void {
  return (name, body) => void (abilitiesOf({ driver }).isModule ?? it(name, body));
}

/** Tests an engine for all that the row of its driver claims. `name`: of the suite. */
export function engineConformance(name: string, driver: DriverName, make: () => EngineUnderTest): void {
  const row = abilitiesOf({ driver });
  const ifNative = nativeTestsOf(driver);
  describe(`engine ${name}`, () => {
    let used: Engine[] = [];
    const on = (test: EngineUnderTest, nodeId = 'node-1'): Engine => {
      const engine = test.engine(nodeId);
      used.push(engine);
      return engine;
    };
    const unitOf = async (engine: Engine, instance: string): Promise<Unit | undefined> =>
      (await engine.list()).find((unit) => unit.labels.instance === instance);
    const created = async (test: EngineUnderTest, engine: Engine, spec: UnitSpec): Promise<string> => {
      if (spec.image && engine.images) await test.finish(engine.images.ensure(spec.image, signal));
      return engine.create(spec);
    };

    afterEach(async () => {
      const test = make();
      for (const engine of used) for (const unit of await engine.list()) await test.finish(engine.remove(unit.id));
      used = [];
    });

    it('creates, starts, stops and removes; each call can be repeated without effect', async () => {
      const test = make();
      const engine = on(test);
      const spec = await test.spec('node-1', 'life-1');
      const id = await created(test, engine, spec);
      assert.equal(await engine.create(spec), id);
      const before = await unitOf(engine, 'life-1');
      assert.deepEqual(before?.labels, spec.labels);
      assert.deepEqual([before?.state, before?.startedAt, before?.exitCode], ['created', undefined, undefined]);
      await engine.start(id);
      await engine.start(id);
      const running = await unitOf(engine, 'life-1');
      assert.equal(running?.state, 'running');
      assert.ok(running.startedAt !== undefined && running.startedAt > 0 && running.pid !== undefined);
      assert.equal(await engine.create(spec), running.id);
      await test.answering(spec);
      await test.finish(engine.stop(running.id, 'SIGTERM', 5));
      await test.finish(engine.stop(running.id, 'SIGTERM', 5));
      const stopped = await unitOf(engine, 'life-1');
      assert.deepEqual(
        [stopped?.state, stopped?.exitCode, stopped?.pid],
        ['exited', row.isModule ? 143 : 0, undefined],
      );
      assert.ok((stopped?.endedAt ?? 0) >= (stopped?.startedAt ?? 0), 'when it ended is known');
      const { text, cut } = await engine.output(running.id);
      assert.deepEqual([typeof text, cut], ['string', false]);
      await test.finish(engine.remove(running.id));
      await test.finish(engine.remove(running.id));
      await test.finish(engine.stop(running.id, 'SIGTERM', 5));
      assert.deepEqual(await engine.list(), []);
    });

    it('has exactly the parts that its row claims', () => {
      const engine = on(make());
      const check = !row.schedulesChecks && !row.isModule;
      assert.deepEqual(
        {
          driver: engine.driver,
          images: !!engine.images,
          networks: !!engine.networks,
          volumes: !!engine.volumes,
          check: !!engine.check,
        },
        { driver, images: row.hasImage, networks: row.hasOwnNetwork, volumes: row.isContainer, check },
      );
    });

    if (row.hasImage)
      it('lists what uses an image, and keeps an image in use', async () => {
        const test = make();
        const engine = on(test);
        const images = engine.images ?? assert.fail();
        const spec = {
          ...(await test.spec('node-1', 'image-1')),
          ...(test.image !== undefined && { image: test.image }),
        };
        const id = await created(test, engine, spec);
        const found = async () => (await images.list()).find(({ names }) => names.includes(spec.image ?? ''));
        assert.equal((await found())?.usedBy, 'cluster');
        await assert.rejects(images.remove([spec.image ?? '']), /could not remove image/);
        await test.finish(engine.remove(id));
        assert.equal((await found())?.usedBy, 'none');
      });

    it('starts an exited unit again', async () => {
      const test = make();
      const engine = on(test);
      const id = await created(test, engine, await test.spec('node-1', 'again-1'));
      await engine.start(id);
      const first = await unitOf(engine, 'again-1');
      assert.ok(first);
      await test.crash(first);
      await test.until('the exit to be seen', async () => (await unitOf(engine, 'again-1'))?.state === 'exited');
      const exited = await unitOf(engine, 'again-1');
      assert.equal(exited?.exitCode, 137);
      await engine.start(exited.id);
      assert.equal((await unitOf(engine, 'again-1'))?.state, 'running');
    });

    ifNative('reports a port in use, and starts the unit once the port is free', async () => {
      const test = make();
      const engine = on(test);
      const spec = await test.spec('node-1', 'port-1');
      const id = await created(test, engine, spec);
      const free = await test.occupy(spec);
      await assert.rejects(engine.start(id), codeIs('port_taken'));
      assert.equal((await unitOf(engine, 'port-1'))?.state, 'created');
      await assert.rejects(engine.start(id), codeIs('port_taken'));
      const { publish: _, ...other } = await test.spec('node-1', 'port-2');
      const extra = await created(test, engine, { ...other, publishExtra: spec.publish ? [spec.publish] : [] });
      await assert.rejects(engine.start(extra), codeIs('port_taken'), 'an extra port');
      await free();
      await engine.start(id);
      const running = await unitOf(engine, 'port-1');
      assert.deepEqual([running?.state, running?.error], ['running', undefined]);
    });

    ifNative('kills a unit that does not stop in time', async () => {
      const test = make();
      const engine = on(test);
      const spec = test.deaf(await test.spec('node-1', 'deaf-1'));
      const id = await created(test, engine, spec);
      await engine.start(id);
      await test.answering(spec);
      const unit = await unitOf(engine, 'deaf-1');
      assert.ok(unit);
      await test.finish(engine.stop(unit.id, 'SIGTERM', 1));
      const stopped = await unitOf(engine, 'deaf-1');
      assert.deepEqual([stopped?.state, stopped?.exitCode], ['exited', 137]);
    });

    it('removes a running unit', async () => {
      const test = make();
      const engine = on(test);
      const id = await created(test, engine, await test.spec('node-1', 'remove-1'));
      await engine.start(id);
      await test.finish(engine.remove((await unitOf(engine, 'remove-1'))?.id ?? ''));
      assert.deepEqual(await engine.list(), []);
    });

    it('the next agent adopts a unit, and the agent of another node cannot change it', async () => {
      const test = make();
      const id = await created(test, on(test), await test.spec('node-1', 'own-1'));
      await on(test).start(id);
      const next = test.engine('node-1');
      const [adopted] = await next.list();
      assert.deepEqual([adopted?.labels.instance, adopted?.state], ['own-1', 'running']);
      const other = test.engine('node-2');
      assert.deepEqual(await other.list(), []);
      await other.stop(adopted?.id ?? '', 'SIGKILL', 0).catch(() => undefined);
      await other.remove(adopted?.id ?? '').catch(() => undefined);
      assert.equal((await next.list())[0]?.state, 'running');
      await assert.rejects(other.create(await test.spec('node-1', 'own-2')));
    });

    it('reports changes', async () => {
      const test = make();
      const engine = on(test);
      const notified = new Set<string>();
      const subscription = engine.subscribe((instance) => notified.add(instance ?? '*'));
      try {
        const id = await created(test, engine, await test.spec('node-1', 'notified-1'));
        await engine.start(id);
        const unit = await unitOf(engine, 'notified-1');
        assert.ok(unit);
        notified.clear();
        await test.crash(unit);
        await test.until('the change to be reported', () => Promise.resolve(notified.has('notified-1')));
      } finally {
        subscription.cancel();
      }
    });

    if (row.isContainer)
      it('deletes a volume that it has created, unless a container uses it, and none of another node', async () => {
        const test = make();
        const engine = on(test);
        const other = on(test, 'node-2');
        const volumes = engine.volumes ?? assert.fail();
        const spec = await test.spec('node-1', 'data-1');
        const id = await created(test, engine, {
          ...spec,
          volumes: [{ source: 'conformance-data', target: '/data', readOnly: false }],
        });
        const ofNode = async (engine: Engine, ...names: string[]) =>
          (await engine.volumes?.list(new Set(names)))?.map(({ isOwn, name }) => [name, isOwn]);
        assert.deepEqual(await ofNode(engine), [['conformance-data', true]]);
        assert.deepEqual(await ofNode(other), []);
        assert.deepEqual(await ofNode(other, 'conformance-data'), [['conformance-data', false]]);
        await assert.rejects(volumes.remove('conformance-data'), codeIs('conflict'));
        await test.finish(engine.remove(id));
        await assert.rejects(other.volumes?.remove('conformance-data') ?? Promise.resolve(), codeIs('policy_refused'));
        assert.equal(await volumes.remove('conformance-data'), true);
        assert.equal(await volumes.remove('conformance-data'), false);
        assert.deepEqual(await ofNode(engine, 'conformance-data'), []);
      });

    if (row.hasOwnNetwork)
      it('creates one network per service, and removes it on request', async () => {
        const test = make();
        const networks = on(test).networks ?? assert.fail();
        const ofOtherNode = test.engine('node-2').networks ?? assert.fail();
        const network = await networks.ensure('net-service');
        const [again, other, elsewhere] = await Promise.all([
          networks.ensure('net-service'),
          networks.ensure('net-other'),
          ofOtherNode.ensure('net-service'),
        ]);
        assert.deepEqual(again, network);
        assert.equal(new Set([network.subnet, other.subnet, elsewhere.subnet]).size, 3);
        assert.deepEqual((await networks.list()).map((network) => network.service).sort(), [
          'net-other',
          'net-service',
        ]);
        for (const network of await networks.list()) await networks.remove(network.name);
        await networks.remove(network.name);
        // The network of another node must stay.
        await networks.remove(elsewhere.name);
        assert.deepEqual(await networks.list(), []);
        assert.equal((await ofOtherNode.list()).length, 1);
        await ofOtherNode.remove(elsewhere.name);
      });
  });
}

/** Tests a real driver: its engine, its health commands, and what users use. */
export function driverConformance(name: DriverName, make: () => DriverUnderTest): void {
  engineConformance(name, name, make);

  describe(`driver ${name}`, () => {
    const { schedulesChecks } = abilitiesOf({ driver: name });
    const ifNative = nativeTestsOf(name);
    const policy = { rules: () => ({}), admitImage: () => Promise.resolve() };
    const script = (text: string): string[] => [...make().shell, '-c', text];
    /** Starts an app that prints two lines, and is busy until the test ends. */
    const run = async (t: TestContext, instance: string, change: Partial<UnitSpec> = {}) => {
      const test = make();
      const driver = test.driver();
      const engine = driver.engine ?? assert.fail('it is disabled');
      const command = test.busyCommand ?? script('echo one; echo two >&2; while :; do :; done');
      const app = { command, args: [], stopSignal: 'SIGKILL' };
      const image = test.shellImage !== undefined && { image: test.shellImage };
      const id = await engine.create({ ...(await test.spec('node-1', instance)), ...app, ...image, ...change });
      t.after(() => engine.remove(id));
      await engine.start(id);
      const unit = async () =>
        (await engine.list()).find(({ labels }) => labels.instance === instance) ?? assert.fail('it is not listed');
      return { test, driver, engine, unit };
    };

    it('reads both streams of an instance, and nothing of an unknown one', async (t) => {
      const { test, driver, engine, unit } = await run(t, 'logs-1');
      const lines = async (): Promise<string[]> => {
        const texts: string[] = [];
        const found = (await driver.readLogs('logs-1', { follow: false }, signal)) ?? assert.fail('it has no logs');
        for await (const items of found) texts.push(...items.flatMap((item) => ('text' in item ? item.text : [])));
        return texts;
      };
      await test.until('both lines', async () => (await lines()).length >= 2);
      assert.deepEqual((await lines()).sort(), ['one', 'two']);
      assert.deepEqual((await engine.output((await unit()).id)).text.trim().split('\n').sort(), ['one', 'two']);
      assert.equal(await driver.readLogs('logs-2', { follow: false }, signal), undefined);
    });

    it('measures a running unit, and nothing of one that is gone', async (t) => {
      const { test, driver, unit } = await run(t, 'usage-1');
      const running = await unit();
      const units = [{ ...running, id: '0'.repeat(64) }, running];
      await test.until('its usage', async () => {
        const [gone, { cpuS: cpu = 0, memoryBytes: memory = 0 } = {}] = await driver.measure(units);
        assert.deepEqual(gone, {});
        return cpu > 0 && memory > 0;
      });
    });

    it('lists the processes of a running unit, which the kernel kills before the daemons', async (t) => {
      const { test, driver, unit } = await run(t, 'score-1');
      const running = await unit();
      const [gone, pids = []] = await driver.listProcesses([{ ...running, id: '0'.repeat(64) }, running]);
      assert.deepEqual([gone, pids.includes(running.pid ?? 0)], [[], true]);
      await test.until(
        'its score',
        async () => Number(await readFile(`/proc/${running.pid}/oom_score_adj`, 'utf8')) === initialOomScore,
      );
    });

    ifNative('runs a command beside an app, and beside no other instance', async (t) => {
      const { driver, unit } = await run(t, 'debug-1');
      const { service } = (await unit()).labels;
      const find = driver.openDebug(policy, () => true);
      assert.deepEqual([await find(service, 'debug-2'), await find('other', 'debug-1')], [undefined, undefined]);
      const target = (await find(service, 'debug-1')) ?? assert.fail('the app is not found');
      const beside = await target.start({ command: script('read line; echo "read $line"; exit 3') }, signal);
      try {
        let printed = '';
        beside.input.write('this\n');
        await beside.output((_stream, bytes) => Promise.resolve(void (printed += bytes.toString())));
        assert.deepEqual([printed, await beside.exitCode()], ['read this\n', 3]);
      } finally {
        await beside.remove();
      }
      assert.equal((await unit()).state, 'running');
    });

    ifNative('reports a health command that passes, and the exit code and output of one that fails', async (t) => {
      const failureOf = async (instance: string, command: string[]): Promise<CheckFailure | undefined> => {
        const check = {
          command,
          intervalMs: 200,
          timeoutMs: 60_000,
          startPeriodMs: 0,
          startIntervalMs: 200,
          retries: 1,
        };
        const { test, engine, unit } = await run(t, instance, schedulesChecks ? { check } : {});
        if (!schedulesChecks)
          return engine.check ? engine.check(instance, command, check.timeoutMs) : assert.fail('it has no check');
        await test.until('the first check', async () => ((await unit()).health?.state ?? 'starting') !== 'starting');
        return (await unit()).health?.failure;
      };
      assert.equal(await failureOf('check-1', script('exit 0')), undefined);
      const failure = await failureOf('check-2', script('echo broken; exit 1'));
      assert.deepEqual([failure?.exitCode, failure?.output.trim()], [1, 'broken']);
    });
  });
}
