// Remembers the store's endpoints that the controllers report, so that a configuration still works after the machine in
// it is lost.
// Guarantees: changes no configuration file. What was learned applies only while the file names the same endpoints.
import { join } from 'node:path';
import { sha256Hex } from '#model/core/digest.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readRecords } from '#ops/store/read.ts';
import { reportedEndpoints } from '#plan/store/reported-endpoints.ts';
import { diskFiles } from '#platform/system/files.ts';
import type { Environment, GlobalFlags, Settings } from './options.ts';
import { stateDirectory } from '#platform/user-directories.ts';

export interface LearnedEndpoints {
  endpoints: string[];
  /** Reads the controllers' records, and saves their endpoints for the next command. Never rejects. */
  learn: (context: OpContext) => Promise<void>;
}

/**
 * Returns the store's endpoints as last learned from the controllers, and a function that updates them. Endpoints from
 * a flag or the environment are used as they are.
 */
export async function openLearnedEndpoints(
  settings: Settings,
  flags: GlobalFlags,
  env: Environment,
): Promise<LearnedEndpoints> {
  const { cluster_id: clusterId, endpoints: configured } = settings;
  if ((flags.endpoints ?? env['PHOTONCLOUD_ENDPOINTS']) !== undefined || settings.cert_file === undefined)
    return { endpoints: configured, learn: () => Promise.resolve() };
  const file = join(stateDirectory(env), `endpoints-${clusterId}-${sha256Hex(configured.join()).slice(0, 8)}`);
  const saved = await diskFiles.read(file).catch(() => undefined);
  const endpoints = saved?.match(/^https:\/\/[^/\s]+$/gm) ?? configured;
  const learn = async (context: OpContext): Promise<void> => {
    const controllers = await readRecords(context, 'controller');
    const reported = reportedEndpoints(endpoints, controllers) ?? endpoints;
    if (reported.join() !== endpoints.join()) await diskFiles.write(file, `${reported.join('\n')}\n`, 0o600);
  };
  return { endpoints, learn: (context) => learn(context).catch(() => undefined) };
}
