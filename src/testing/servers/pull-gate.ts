// A proxy in front of a registry, with which a test decides how long a pull takes.
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import type { Scratch } from '#testing/scratch.ts';

export interface PullGate {
  /** `HOST:PORT`. */
  address: string;
  /**
   * Holds Docker's requests for layers until `resume`, or their responses after `sentBytes`. `isWaiting` says whether
   * one is held.
   */
  pause: (sentBytes?: number) => { isWaiting: () => boolean; resume: () => void };
}

/** Listens on `ip` until the scratch directory closes. `registry`: its `HOST:PORT`, without TLS. */
export async function startPullGate(scratch: Scratch, ip: string, registry: string): Promise<PullGate> {
  let held: (() => void)[] | undefined;
  let limit = 0;

  async function* upToLimit(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    let sent = 0;
    for await (const chunk of chunks) {
      if (held && sent >= limit) await new Promise<void>((resolve) => held?.push(resolve));
      sent += chunk.length;
      yield chunk;
    }
  }

  const server = createServer((incoming, response) => {
    const { headers, method, url = '' } = incoming;
    // The controller reads blobs too, for the architecture of an image.
    const isLayer = url.includes('/blobs/') && /^(docker|containerd)\//.test(headers['user-agent'] ?? '');
    const forward = (): void => {
      const outgoing = request(`http://${registry}${url}`, { method, headers }, (answer) => {
        const body = isLayer && limit > 0 ? Readable.from(upToLimit(answer)) : answer;
        body.on('error', () => response.destroy()).pipe(response.writeHead(answer.statusCode ?? 502, answer.headers));
      });
      incoming.pipe(outgoing.on('error', () => response.destroy()));
    };
    if (held && isLayer && limit === 0) held.push(forward);
    else forward();
  });
  await once(server.listen(0, ip), 'listening');
  scratch.onClose(() => server.close().closeAllConnections());

  const pause: PullGate['pause'] = (sentBytes = 0) => {
    limit = sentBytes;
    const requests: (() => void)[] = [];
    held = requests;
    const resume = (): void => {
      held = undefined;
      for (const forward of requests.splice(0)) forward();
    };
    return { isWaiting: () => requests.length > 0, resume };
  };
  return { address: `${ip}:${(server.address() as AddressInfo).port}`, pause };
}
