// An app that proves which secrets it has, without showing them.
import { patienceMs } from './scratch.ts';

/** Digests of the file `token` and of the variable TOKEN, as the app has read them at its start or its last SIGHUP. */
export interface SecretDigests {
  pid: number;
  file: string;
  variable: string;
}

const source = `
const digest = (value) => require('node:crypto').createHash('sha256').update(value).digest('hex');
const read = () => digest(require('node:fs').readFileSync(process.env.PHOTONCLOUD_SECRETS + '/token'));
const seen = { pid: process.pid, file: read(), variable: digest(process.env.TOKEN ?? '') };
process.on('SIGHUP', () => (seen.file = read()));
require('node:http').createServer((_, answer) => answer.end(JSON.stringify(seen))).listen(process.env.PORT, process.env.HOST ?? '127.0.0.1');
`;

export const secretApp = { driver: 'process', command: [process.execPath, '-e', source], stop_timeout_s: 1 };

export async function digestsAt(host: string, port: number | undefined): Promise<SecretDigests> {
  return (await (
    await fetch(`http://${host}:${port}/`, { signal: AbortSignal.timeout(patienceMs) })
  ).json()) as SecretDigests;
}
