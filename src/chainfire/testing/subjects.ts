// The servers that the same tests run against.
import { join } from 'node:path';
import { programFile } from '#testing/programs.ts';
import { startEtcd } from '#testing/etcd.ts';
import { createScratch, type Program, type Scratch, startProgram, waitFor } from '#testing/scratch.ts';
import { silentLog } from '#platform/silent-log.ts';
import { type ServerOptions, startServer } from '#chainfire/server.ts';
import * as wire from '#chainfire/wire/etcd.ts';
import { Client } from './client.ts';

export interface RunningServer {
  url: string;
  stop(): Promise<void>;
}

export const subjects: Record<'etcd' | 'chainfire', () => Promise<RunningServer>> = {
  etcd: async () => {
    const etcd = await startEtcd();
    return { url: etcd.endpoints[0] ?? '', stop: () => etcd.stop() };
  },
  chainfire: () => startChainfire(),
};

/** Starts Chainfire in this process, in its own data directory. `stop` throws the errors that occurred inside it. */
export async function startChainfire(
  options: Partial<ServerOptions> = {},
): Promise<RunningServer & { server: Awaited<ReturnType<typeof startServer>> }> {
  const scratch = await createScratch('chainfire');
  const faults: unknown[] = [];
  const log = { ...silentLog, error: (fields: unknown) => void faults.push(fields) };
  const listen = [{ host: '127.0.0.1', port: 0 }];
  const server = await startServer({ dir: scratch.dir, name: 'default', quotaBytes: 2 ** 33, listen, log, ...options });
  return {
    url: server.url,
    server,
    stop: async () => {
      await server.close();
      await scratch.close();
      if (faults.length > 0)
        throw new AggregateError(
          faults.map((fault) => (fault as { err?: unknown }).err ?? fault),
          'the server had errors inside',
        );
    },
  };
}

export const mainFile = programFile('chainfire');

/** Starts Chainfire as a process, with its data in `data` of that directory. */
export function startChainfireProgram(scratch: Scratch, url: string): Program {
  const args = [mainFile, '--data-dir', join(scratch.dir, 'data'), '--listen-client-url', url];
  return startProgram(scratch, {
    name: 'chainfire',
    command: process.execPath,
    args,
    logFile: join(scratch.dir, 'chainfire.log'),
  });
}

/** Resolves with a client when the server answers. */
export function answering(url: string): Promise<Client> {
  return waitFor('the store to answer', async () => {
    const client = new Client(url);
    try {
      await client.call('KV/Range', wire.RangeRequest, wire.RangeResponse, { key: Buffer.from('a') });
      return client;
    } catch (thrown) {
      client.close();
      throw thrown;
    }
  });
}
