// An agent's API with the output of previous instances, on real files.
import { rm } from 'node:fs/promises';
import { NodeLogs } from '#agent/api/sources.ts';
import { type AgentConfig, pathsOf } from '#agent/config/config.ts';
import { type Archived, LogArchive } from '#agent/logs/log-archive.ts';
import { LogFiles } from '#agent/processes/log-file.ts';
import type { TestApi } from '#controller/api/users/testing/api.ts';
import { dayMs, timestamp } from '#model/core/time.ts';
import { startAgentApi } from './agent-api.ts';
import { ownDirectory } from './owned.ts';

export const nightMs = Date.now() - dayMs;

/**
 * Serves these outputs as the node `n`, with one line for each second from `nightMs` on. Returns the function that
 * stops it.
 */
export async function serveArchivedLogs(
  api: TestApi,
  outputs: readonly (Archived & { lines: string[] })[],
): Promise<() => Promise<void>> {
  const dir = await ownDirectory('run', 'logs');
  const archive = new LogArchive({ ...api, dir: pathsOf(dir).logs, keepMs: dayMs, keepBytes: 1_000_000 });
  for (const { lines, ...instance } of outputs)
    await archive.keep(instance, async () =>
      ReadableStream.from(lines.map((text, at) => [{ time: timestamp(nightMs + 1000 * at), text, at: `1-${at}` }])),
    );
  const logs = new NodeLogs(
    { data_dir: dir, logs: { keep_h: 24, keep_mb: 1 } } as AgentConfig,
    [],
    new LogFiles(dir, api.clock),
    api,
  );
  const agent = await startAgentApi(api, { logs });
  return async () => {
    logs.close();
    await agent.close();
    await rm(dir, { recursive: true });
  };
}
