// A proxy in front of a registry, with which a test decides how long a pull takes.
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Scratch } from '#e2e/harness/scratch.ts';

export interface PullGate {
  /** `HOST:PORT`. */
  address: string;
  /** Holds Docker's requests for layers until `resume`. `isWaiting` says whether one has arrived. */
  pause: () => { isWaiting: () => boolean; resume: () => void };
}

/** Listens on `ip` until the scratch directory closes. `registry`: its `HOST:PORT`, without TLS. */
export async function startPullGate(scratch: Scratch, ip: string, registry: string): Promise<PullGate> {
  let held: (() => void)[] | undefined;

  const server = createServer((incoming, response) => {
    const { headers, method, url = '' } = incoming;
    const forward = (): void => {
      const outgoing = request(`http://${registry}${url}`, { method, headers }, (answer) => {
        answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers));
      });
      incoming.pipe(outgoing.on('error', () => response.destroy()));
    };
    // The controller reads blobs too, for the architecture of an image.
    const isLayer = url.includes('/blobs/') && /^(docker|containerd)\//.test(headers['user-agent'] ?? '');
    if (held && isLayer) held.push(forward);
    else forward();
  });
  await once(server.listen(0, ip), 'listening');
  scratch.onClose(() => server.close().closeAllConnections());

  const pause: PullGate['pause'] = () => {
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
