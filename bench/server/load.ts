// Sends requests without a pause, with h2load: HTTP/1.1 for `http`, and HTTP/2 for `https`, as browsers do.
// Guarantees: a rate counts only if no request has failed, and the bodies had the size of the file.
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

const run = promisify(execFile);

const connections = 32;

export interface Request {
  url: string;
  /** `IP:PORT` of the proxy. */
  address: string;
  /** The size of the expected body. */
  bytes: number;
}

/** Sends one request, and rejects unless it gets the status 200 and a whole body. */
export async function checkResponse({ address, bytes, url }: Request): Promise<true> {
  const output = ['--silent', '--output', '/dev/null', '--write-out', '%{http_code} %{size_download}'];
  const { stdout } = await run('curl', [
    ...output,
    '--insecure',
    '--noproxy',
    '*',
    '--connect-to',
    `::${address}`,
    url,
  ]);
  if (stdout !== `200 ${bytes}`) throw new Error(`${url} at ${address}: expected 200 ${bytes}, found ${stdout}`);
  return true;
}

/** Returns the number of responses in this time. */
export async function countResponses({ address, bytes, url }: Request, seconds: number): Promise<number> {
  const protocol = url.startsWith('https:') ? '--npn-list=h2' : '--h1';
  const args = [protocol, `--clients=${connections}`, `--duration=${seconds}`, `--connect-to=${address}`, url];
  // h2load may ignore the duration if the server closes connections.
  const { stdout } = await run('h2load', args, { timeout: 1000 * (seconds + 30) });

  const responses = Number(/(\d+) succeeded, 0 failed, 0 errored, 0 timeout/.exec(stdout)?.[1]);
  const hasOnlySuccesses = stdout.includes(' 2xx, 0 3xx, 0 4xx, 0 5xx');
  // At the end, each connection may have received a part of one more body.
  const surplus = Number(/\((\d+)\) data/.exec(stdout)?.[1]) - responses * bytes;
  const hasWholeBodies = surplus >= 0 && surplus <= connections * bytes;
  if (responses > 0 && hasOnlySuccesses && hasWholeBodies) return responses;
  throw new Error(`could not measure ${url} at ${address}: not each response was a 200 with ${bytes} bytes\n${stdout}`);
}
