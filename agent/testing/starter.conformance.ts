// Tests that every ProcessStarter must pass: the real one and the simulated one.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Launch, ProcessSpec, ProcessStarter } from '#platform/ports.ts';
import type { PhotonError } from '#model/core/errors.ts';

export interface StarterUnderTest {
  /** Returns the starter of a new agent on the same machine. */
  starter(): ProcessStarter;
  /** Returns a program that runs until it is stopped. */
  spec(name: string): ProcessSpec;
  until(what: string, condition: () => Promise<boolean>): Promise<void>;
  finish<T>(work: Promise<T>): Promise<T>;
  /** Starts the next process, as the running process does during a replacement. */
  begin(launch: Launch): Promise<void>;
  /** Kills a process from outside, with SIGKILL. */
  crash(name: string, pid: number): void;
  /** Simulates a reboot, as far as a starter can notice it. */
  reboot?(): void;
}

const failed = (error: unknown) => (error as PhotonError).code === 'process_failed';

export function starterConformance(name: string, make: () => StarterUnderTest): void {
  describe(`process starter ${name}`, () => {
    const end = async (test: StarterUnderTest, ...names: string[]): Promise<void> => {
      const starter = test.starter();
      for (const name of names) {
        await test.finish(starter.stop(name, 'SIGKILL', 0));
        await starter.remove(name);
      }
      assert.deepEqual(
        (await starter.list()).filter((process) => names.includes(process.name)),
        [],
      );
    };
    const only = async (starter: ProcessStarter, name: string) =>
      (await starter.list()).find((process) => process.name === name);

    it('starts a process once, stops it, starts it again, and removes it', async () => {
      const test = make();
      const starter = test.starter();
      const spec = test.spec('one');
      const first = await starter.start(spec);
      assert.equal(first.state, 'running');
      const again = await starter.start(spec);
      assert.deepEqual([again.pid, again.startTime], [first.pid, first.startTime]);
      await assert.rejects(starter.remove('one'), failed);
      await test.finish(starter.stop('one', 'SIGTERM', 5));
      await test.finish(starter.stop('one', 'SIGTERM', 5));
      assert.equal((await only(starter, 'one'))?.state, 'exited');
      const second = await starter.start(spec);
      assert.notEqual(second.pid, first.pid);
      // If another starter removed the process, this one could still save its exit code, and so list it again.
      await test.finish(starter.stop('one', 'SIGKILL', 0));
      await starter.remove('one');
      await end(test, 'one');
      await starter.remove('one');
      await starter.stop('one', 'SIGTERM', 1);
    });

    it('the next agent finds the process, but does not know its exit code', async () => {
      const test = make();
      const previous = test.starter();
      const started = await previous.start({ ...test.spec('adopted'), labels: { role: 'test' } });
      const next = test.starter();
      const found = await only(next, 'adopted');
      assert.deepEqual([found?.pid, found?.startTime, found?.state], [started.pid, started.startTime, 'running']);
      assert.deepEqual(found?.spec.labels, { role: 'test' });
      assert.equal((await next.start(test.spec('adopted'))).pid, started.pid);
      // The previous agent still runs in this test and saves its child's exit: wait for that, or the file would return
      // after its removal.
      const notified: string[] = [];
      const subscription = previous.subscribe((changed) => notified.push(changed));
      await test.finish(next.stop('adopted', 'SIGKILL', 0));
      await test.until('the previous agent to report the end', () => Promise.resolve(notified.includes('adopted')));
      subscription.cancel();
      await end(test, 'adopted');
    });

    it('reports an exit with its code', async () => {
      const test = make();
      const starter = test.starter();
      const notified: string[] = [];
      const subscription = starter.subscribe((changed) => notified.push(changed));
      try {
        const { pid } = await starter.start(test.spec('crashing'));
        test.crash('crashing', pid);
        await test.until('the exit to be reported', () => Promise.resolve(notified.includes('crashing')));
        const exited = await only(starter, 'crashing');
        assert.deepEqual([exited?.state, exited?.exitCode], ['exited', 137]);
      } finally {
        subscription.cancel();
        await end(test, 'crashing');
      }
    });

    it('reports the exit also to an agent that adopted the process', async () => {
      const test = make();
      const { pid } = await test.starter().start(test.spec('foreign'));
      const next = test.starter();
      const notified: string[] = [];
      await next.list();
      const subscription = next.subscribe((changed) => notified.push(changed));
      try {
        test.crash('foreign', pid);
        await test.until('the exit to be reported', () => Promise.resolve(notified.includes('foreign')));
        assert.equal((await only(next, 'foreign'))?.state, 'exited');
      } finally {
        subscription.cancel();
        await end(test, 'foreign');
      }
    });

    it('replaces a running process, which keeps running if the replacement fails', async () => {
      const test = make();
      const starter = test.starter();
      await assert.rejects(
        starter.replace(test.spec('replaced'), (launch) => test.begin(launch)),
        failed,
      );
      const previous = await starter.start(test.spec('replaced'));
      const next = { ...test.spec('replaced'), labels: { program: 'next' } };
      await assert.rejects(starter.replace(next, () => Promise.reject(new Error('no'))));
      assert.deepEqual(await only(starter, 'replaced'), previous);
      const replaced = await starter.replace(next, async (launch) => {
        assert.equal((await only(starter, 'replaced'))?.pid, previous.pid, 'it is the running one until then');
        await test.begin(launch);
      });
      assert.notEqual(replaced.pid, previous.pid);
      const found = await only(test.starter(), 'replaced');
      assert.deepEqual([found?.pid, found?.state, found?.spec.labels], [replaced.pid, 'running', { program: 'next' }]);
      test.crash('replaced', replaced.pid);
      await test.until('its end to be seen', async () => (await only(starter, 'replaced'))?.state === 'exited');
      await end(test, 'replaced');
    });

    it('refuses a missing program, and leaves nothing behind', async () => {
      const test = make();
      const starter = test.starter();
      await assert.rejects(starter.start({ ...test.spec('missing'), command: '/no/such/program' }), failed);
      assert.equal(await only(starter, 'missing'), undefined);
      await assert.rejects(starter.signal('missing', 'SIGHUP'), failed);
    });
  });
}
