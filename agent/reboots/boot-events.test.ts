import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { PassResult } from '#agent/core/part.ts';
import { silentLog } from '#platform/silent-log.ts';
import { BootEvents } from './boot-events.ts';

type Arguments = ConstructorParameters<typeof BootEvents>;

/** A machine whose `run` starts an agent for one pass. */
function createMachine() {
  const saved = new Map<string, string>();
  const messages = [] as string[];
  const disk = { isFull: false };
  const files = {
    read: async (path: string) => saved.get(path),
    readAs: async (path: string, parse: (text: string) => unknown) =>
      saved.has(path) ? parse(saved.get(path) ?? '') : undefined,
    write: async (path: string, text: string) =>
      disk.isFull ? Promise.reject(new Error('ENOSPC')) : void saved.set(path, text),
    remove: async (path: string) => void saved.delete(path),
  };
  const note = (notes: { message: string }[]) => messages.push(...notes.map(({ message }) => message));
  const run = async (bootId: string, trustLevel = 'trusted'): Promise<BootEvents> => {
    const options = { facts: { bootId }, files, log: silentLog, paths: { boot: 'boot', running: 'running' } };
    const part = new BootEvents(...([options, { note }] as unknown as Arguments));
    await part.start();
    await part.follow({
      snapshot: { isShuttingDown: false, nodeId: 'n1', trustLevel },
      work: [],
    } as unknown as PassResult);
    return part;
  };
  return { disk, messages, run };
}

test('a clean reboot is not unexpected, even if the agent had crashed and then never reached the store', async () => {
  const { messages, run } = createMachine();
  await run('first');
  await (await run('first', 'unknown')).close();
  await run('second');
  assert.deepEqual(messages, ['the machine has rebooted']);
});

test('a clean reboot is not unexpected, even if the disk is full', async () => {
  const { disk, messages, run } = createMachine();
  const agent = await run('first');
  disk.isFull = true;
  await agent.close();
  await run('second');
  assert.deepEqual(messages, ['the machine has rebooted']);
});
