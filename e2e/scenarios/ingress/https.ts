// Three ingress nodes behind one name, and an ACME server whose challenges always arrive at a node that did not order.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { request } from 'node:https';
import type { TLSSocket } from 'node:tls';
import type { HostCertificate } from '#plan/explain/findings/https.ts';
import { type Cluster, type Output, startCluster } from '#testing/cluster.ts';
import { demoAppPath } from '#testing/images.ts';
import { patienceMs } from '#testing/scratch.ts';
import { type AcmeServer, startAcme } from '#testing/servers/acme.ts';
import {
  apply,
  call,
  eventually,
  type Manifest,
  nodesActive,
  nodesOf,
  readRecord,
  serviceOf,
} from '#e2e/scenarios/support.ts';

export interface Front {
  cluster: Cluster;
  acme: AcmeServer;
  /** `HOST NODE` of each challenge that another node has answered for NODE. */
  passedOn: Set<string>;
  /**
   * Deploys the demo app on node-3. The ACME server waits until every node has the routes, as a failed order is retried
   * only after a minute.
   */
  deploy(name: string, fields: Manifest, wait?: string): Promise<Output>;
  /** The rows of `tls list` for a host, once it has this state on all nodes with an agent. */
  reaches(host: string, state: HostCertificate['state']): Promise<HostCertificate[]>;
}

/** The balancer has the address `127.0.0.{firstHost - 1}`. It answers 503 for `blocked.example` and `localhost`. */
export async function startFront(
  { name, firstHost }: { name: string; firstHost: number },
  lifetimeS?: number,
): Promise<Front> {
  const cluster = await startCluster({ name, nodes: 3, firstHost, https: true });
  try {
    return await addFront(cluster, `127.0.0.${firstHost - 1}`, lifetimeS);
  } catch (thrown) {
    // A running cluster would keep the test's process from ending and printing the error.
    await cluster.stop();
    throw thrown;
  }
}

async function addFront(cluster: Cluster, address: string, lifetimeS: number | undefined): Promise<Front> {
  const acme = await startAcme(cluster.scratch, address, lifetimeS);
  const passedOn = new Set<string>();
  const balancer = createServer(({ headers, url = '' }, response) => {
    const host = headers.host?.replace(/:80$/, '') ?? '';
    void (
      ['blocked.example', 'localhost'].includes(host)
        ? Promise.reject(new Error(host))
        : askWrongNode(cluster, host, url)
    ).then(
      ({ body, orderedBy, status }) => {
        if (status === 200) passedOn.add(`${host} ${orderedBy}`);
        response.writeHead(status).end(body);
      },
      () => response.writeHead(503).end(),
    );
  });
  await once(balancer.listen(80, address), 'listening');
  cluster.scratch.onClose(() => balancer.close().closeAllConnections());
  await apply(cluster, ...nodesOf(cluster, (node) => ({ ...node, roles: ['worker', 'ingress'] })));
  const meta = { ...(await readRecord(cluster, 'meta')), acme: { directory: acme.directory, roots_pem: acme.ownRoot } };
  const put = await cluster.ctl(['apply', 'cluster', '-f', '-'], JSON.stringify(meta));
  assert.equal(put.code, 0, put.stderr);
  await nodesActive(cluster);
  return {
    cluster,
    acme,
    passedOn,
    deploy: (service, fields, wait = '300s') => {
      const run = { driver: 'process', command: [process.execPath, demoAppPath] };
      const record = {
        kind: 'Service',
        ...serviceOf(service, { placement: { constraints: ['zone==c'] }, ...fields }),
        run,
      };
      acme.program.signal('SIGSTOP');
      return cluster
        .ctl(['apply', `--wait=${wait}`, '-f', '-'], JSON.stringify(record))
        .finally(() => acme.program.signal('SIGCONT'));
    },
    reaches: (host, state) =>
      eventually(cluster, `${host} to be ${state}`, async () => {
        const rows = (await cluster.ctlJson<HostCertificate[]>(['domain', 'list'])).filter(
          (row) => row.host === host && row.state !== 'unknown',
        );
        return rows.length > 0 && rows.every((row) => row.state === state) ? rows : undefined;
      }),
  };
}

async function askWrongNode(
  { agents }: Cluster,
  host: string,
  path: string,
): Promise<{ orderedBy: string; status: number; body: string }> {
  // With this header, a node answers only its own challenges.
  const own = await Promise.all(
    agents.map(({ ip }) =>
      call({ host: ip, port: 80 }, host, path, { 'photoncloud-challenge': '1' }).catch(() => undefined),
    ),
  );
  const ordering = agents.find((_, at) => own[at]?.status === 200) ?? assert.fail();
  const wrong = agents.findLast((_, at) => own[at]?.status === 404) ?? assert.fail();
  return { orderedBy: ordering.nodeId, ...(await call({ host: wrong.ip, port: 80 }, host, path)) };
}

/** One HTTPS request on a new connection, which trusts only `ca`. Returns the serial number of the certificate. */
export function servedSerial(address: string, host: string, ca: string, path = '/'): Promise<string> {
  return new Promise((resolve, reject) => {
    const options = {
      host: address,
      port: 443,
      path,
      servername: host,
      headers: { host },
      ca,
      agent: false,
      timeout: patienceMs,
    };
    const sent = request(options, (answer) => {
      if (answer.statusCode === 200) resolve((answer.socket as TLSSocket).getPeerCertificate().serialNumber);
      else reject(new Error(`${host} at ${address} answered ${answer.statusCode}`));
      answer.resume();
    });
    sent.once('timeout', () => sent.destroy(new Error(`no response within ${patienceMs} ms`)));
    sent.once('error', reject);
    sent.end();
  });
}
