// Changes fields in the configuration files of a machine or a user.
import { stat } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import { parse } from 'smol-toml';
import type { ClusterSection } from '#platform/config.ts';
import { diskFiles } from '#platform/system/files.ts';
import { readConfigFile, withTable } from '#install/store/client-config.ts';

/**
 * Sets fields in tables of a TOML file, and keeps all other lines. Ignores a file that is missing, or is for another
 * cluster.
 */
export async function changeSettings(
  file: string,
  clusterId: string,
  tables: Record<string, Record<string, unknown>>,
): Promise<void> {
  // Operators name it as --config to have no configuration.
  if (file === '/dev/null') return;

  const before = (await readConfigFile(file)) ?? '';
  if ((parse(before)['cluster'] as Partial<ClusterSection> | undefined)?.cluster_id !== clusterId) return;
  const after = Object.entries(tables).reduce((text, [name, fields]) => withTable(text, name, fields), before);
  if (isDeepStrictEqual(parse(after), parse(before))) return;
  const { gid, mode } = await stat(file);
  await diskFiles.write(file, after, mode & 0o777, gid);
}
