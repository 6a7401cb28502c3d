// A user's browser: curl on a host of the test network, with cookies of its own.
// Guarantees: each request goes to the domain by HTTPS, and checks its certificate.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { run } from '#testing/cluster.ts';
import { entering } from '#testing/net.ts';
import type { Scratch } from '#testing/scratch.ts';

/** What the clients of an app share. */
export interface Laptop {
  /** The network namespace in which they run. */
  netns: string;
  scratch: Scratch;
  domain: string;
  /** The address of the domain. */
  serverIp: string;
  /** The CA of the domain's certificate. */
  caFile: string;
}

export interface Reply {
  /** The HTTP status, such as `503`. Without a complete response, the cause, such as `no connection`. */
  status: string;
  body: string;
}

/** By the exit code of curl. */
const causes: Record<number, string> = {
  7: 'no connection',
  28: 'timeout',
  35: 'TLS error',
  60: 'invalid certificate',
};

/**
 * Checks whether the server has declared that it processes no request of a new HTTP/2 connection, as Caddy does while
 * it reloads. A browser sends such a request again (RFC 9113, section 8.7), but curl 7.88 does not.
 */
function isRefused({ code, stderr }: { code: number | null; stderr: string }): boolean {
  const hasResponse = /^< HTTP/m.test(stderr);
  return code !== 0 && !hasResponse && /^\* .*GOAWAY, error=0, last_stream=0$/m.test(stderr);
}

export class Browser {
  readonly origin: string;
  readonly #laptop: Laptop;
  readonly #cookieFile: string;

  constructor(laptop: Laptop) {
    this.origin = `https://${laptop.domain}`;
    this.#laptop = laptop;
    this.#cookieFile = join(laptop.scratch.dir, `${randomUUID()}.cookies`);
  }

  /** Sends one request, with any result. `flags`: those of curl. */
  async request(path: string, ...flags: string[]): Promise<Reply> {
    const { netns, domain, serverIp, caFile } = this.#laptop;
    const curl = ['curl', '--disable', '--silent', '--verbose', '--write-out', '%{stderr}\nstatus %{http_code}\n'];
    const server = ['--noproxy', '*', '--resolve', `${domain}:443:${serverIp}`, '--cacert', caFile];
    const cookies = ['--cookie', this.#cookieFile, '--cookie-jar', this.#cookieFile];
    const timeouts = ['--connect-timeout', '10', '--max-time', '120'];
    const command = [...curl, ...server, ...cookies, ...timeouts, ...flags, this.origin + path];

    const [enter, where] = entering(netns);
    const first = await run(enter, [where, ...command]);
    const { code, stdout, stderr } = isRefused(first) ? await run(enter, [where, ...command]) : first;
    if (code !== 0) return { status: causes[code] ?? `error ${code} of curl`, body: '' };
    return { status: extract(stderr, /^status (\d+)$/m), body: stdout };
  }

  /** Follows redirects, and returns the body. Rejects unless the request succeeds. */
  async open(path: string, ...flags: string[]): Promise<string> {
    const { status, body } = await this.request(path, '--location', ...flags);
    assert.match(status, /^2\d\d$/, `could not open ${path}: ${status}\n${body.slice(0, 2000)}`);
    return body;
  }

  /** Submits a form, and returns the next page. */
  submit(path: string, fields: Record<string, string>): Promise<string> {
    const flags = Object.entries(fields).flatMap(([name, value]) => ['--data-urlencode', `${name}=${value}`]);
    return this.open(path, ...flags);
  }

  /** Posts JSON, and returns the body of the response. */
  post(path: string, body: object, ...flags: string[]): Promise<string> {
    return this.open(path, '--header', 'Content-Type: application/json', '--data-raw', JSON.stringify(body), ...flags);
  }
}

/** Returns the first group of a pattern in a page. Throws if the page does not match. */
export function extract(page: string, pattern: RegExp): string {
  return pattern.exec(page)?.[1] ?? assert.fail(`could not find ${pattern} in this page:\n${page.slice(0, 2000)}`);
}
