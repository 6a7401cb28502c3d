// Saves the operator's credentials: certificate, key, CA, and the configuration file that names them.
// Guarantees: writes each file completely or not at all; only the owner can read the key. Keeps all other settings of
// the configuration file, and its comments if `[cluster]` can be edited line by line.
import { constants, open } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { text as textOf } from 'node:stream/consumers';
import { isDeepStrictEqual } from 'node:util';
import { parse, stringify } from 'smol-toml';
import { PhotonError } from '#model/core/errors.ts';
import type { ClusterSection } from '#platform/config.ts';
import { diskFiles, fileError, unlessMissing } from '#platform/system/files.ts';
import type { Issued } from './certificates.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';

const maxFileBytes = 1_048_576;

/** The fields of `[cluster]` to set; undefined removes a field. */
type Named = Partial<Record<keyof ClusterSection, string | string[] | undefined>>;

export interface Credentials {
  clusterId: string;
  endpoints: readonly string[];
  issued: Omit<Issued, 'notAfter'>;
  /** The CA of the store, if it is not the cluster's CA. */
  caFile: string | undefined;
}

/**
 * Writes the credentials next to the configuration file and names them there; if that file is for another cluster, in a
 * new one. Returns the file that names them.
 */
export async function saveCredentials(
  configFile: string,
  { clusterId, endpoints, issued, caFile }: Credentials,
): Promise<string> {
  const beside = (name: string): string => join(dirname(configFile), name);
  const ca = `${clusterId}-ca.crt`;
  const cert = `${clusterId}.crt`;
  const key = `${clusterId}.key`;
  const named: Named = {
    cluster_id: clusterId,
    endpoints: [...endpoints],
    ca_file: caFile === undefined ? ca : resolve(caFile),
    cert_file: cert,
    key_file: key,
    username: undefined,
    password_file: undefined,
  };
  const before = (await readConfigFile(configFile)) ?? '';
  const isOurs = [undefined, clusterId].includes(tableIn(before, 'cluster')['cluster_id'] as string | undefined);
  const [file, text] = isOurs ? [configFile, before] : [beside(`${clusterId}.toml`), ''];
  const changed = withTable(text, 'cluster', named);

  await diskFiles.write(beside(key), issued.key, 0o600);
  await diskFiles.write(beside(cert), issued.cert, 0o644);
  if (caFile === undefined) await diskFiles.write(beside(ca), issued.ca, 0o644);
  await diskFiles.write(file, changed, 0o600);
  return file;
}

/**
 * Reads a file of a configuration; undefined if it is missing. Throws unless it is a small regular file: root reads
 * those of users, and a FIFO would block it forever.
 */
export async function readConfigFile(path: string): Promise<string | undefined> {
  const opening = unlessMissing(open(path, constants.O_RDONLY | constants.O_NONBLOCK), undefined);
  await using file = await opening.catch((thrown: unknown) => Promise.reject(fileError(path, thrown)));
  if (!file) return undefined;

  const stats = await file.stat();
  if (!stats.isFile() || stats.size > maxFileBytes)
    throw new PhotonError('invalid_config', 'could not use this file', {
      where: path,
      expected: 'a regular file of at most 1 MiB',
    });
  // It may grow meanwhile.
  return await textOf(file.createReadStream({ end: maxFileBytes }));
}

function tableIn(text: string, table: string): Record<string, unknown> {
  return (parse(text)[table] ?? {}) as Record<string, unknown>;
}

/**
 * Returns a TOML text with these fields set in a table; undefined removes a field. It replaces single lines, so that
 * comments and the rest of the text stay. If that gives a wrong result, it renders the whole text again.
 */
export function withTable(text: string, table: string, changes: Record<string, unknown>): string {
  const fields = definedFields(changes);
  const desired = Object.fromEntries(definedFields({ ...tableIn(text, table), ...changes }));
  const lines = text === '' ? [] : text.replace(/\n$/, '').split('\n');
  const headerAt = lines.findIndex((line) => line.trimStart().startsWith(`[${table}]`));
  if (headerAt < 0) lines.push(...(lines.length > 0 ? [''] : []), `[${table}]`);
  const bodyAt = (headerAt < 0 ? lines.length - 1 : headerAt) + 1;
  const bodyLength = lines.slice(bodyAt).findIndex((line) => /^\s*\[/.test(line));
  const section = lines.splice(bodyAt, bodyLength < 0 ? lines.length : bodyLength);
  const untouchedLines = section.filter(
    (line) => !Object.keys(changes).includes(/^\s*([\w-]+)\s*=/.exec(line)?.[1] ?? ''),
  );
  lines.splice(bodyAt, 0, ...fields.map(([name, value]) => stringify({ [name]: value }).trim()), ...untouchedLines);
  const edited = `${lines.join('\n')}\n`;
  if (unlessThrown(() => isDeepStrictEqual({ ...tableIn(edited, table) }, desired))) return edited;
  // Editing lines failed, for example because a list spans several lines: writes the whole file again.
  return stringify({ ...parse(text), [table]: desired });
}

const definedFields = (table: object): [string, unknown][] =>
  Object.entries(table).filter(([, value]) => value !== undefined);
