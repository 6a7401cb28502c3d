// Measures certificates: how many one core signs, and how long the event loop of a controller is blocked while 500
// nodes request certificates for five services each, within a minute and all at once, with a real etcd. The requests
// come from another thread. Signing is compared with its cryptography alone: one verified and one new signature by
// node:crypto.
import { sign, verify } from 'node:crypto';
import { setFlagsFromString } from 'node:v8';
import { paths } from '#api/protocol.ts';
import type { Store } from '#platform/ports.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { keyOf } from '#model/core/keys.ts';
import { type Authorities, createAuthorities } from '#pki/ca/authority.ts';
import { createCsr, readCsr } from '#pki/x509/csr.ts';
import { issueLeaf } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { commit } from '#store/commit.ts';
import { blockFigure, clusterId, identities, sendRequests, spentMs, withApi } from '#bench/harness/controller-api.ts';
import { type Figure, median } from '#bench/harness/report.ts';

const nodes = 500;
/**
 * Real renewals are spread over days, or over an hour after a CA rotation, so that this is at least sixty times the
 * real rate.
 */
const spreadMs = 60_000;
const longestBlockMs = 20;
/** Limit if all requests come at once, which jitter prevents: still too short for a lease or a caller to notice. */
const longestBurstBlockMs = 100;
const services = ['s0', 's1', 's2', 's3', 's4'];

/** How often `run` completes per second on one core. */
function rateOf(run: () => void): number {
  const start = spentMs();
  let done = 0;
  while (spentMs() - start < 500) {
    for (let at = 0; at < 20; at++) run();
    done += 20;
  }
  return (1000 * done) / (spentMs() - start);
}

function signing({ issuing }: Authorities): Figure {
  const { privateKey } = generateKey();
  const csr = createCsr(privateKey);
  const now = Date.now();
  const issue = (): void =>
    void issueLeaf(issuing, {
      identity: { clusterId, kind: 'service', name: 's0' },
      publicKey: readCsr(csr).publicKey,
      now,
    });
  const body = issuing.certificate.raw;
  const signature = sign('sha256', body, privateKey);
  const { publicKey } = readCsr(csr);
  const bare = (): void => {
    if (!verify('sha256', body, publicKey, signature)) throw new Error('the signature is wrong');
    sign('sha256', body, issuing.key);
  };
  const rates = Array.from({ length: 6 }, () => [rateOf(issue), rateOf(bare)] as const).slice(1);
  return {
    name: 'certificates signed on one core',
    value: median(rates.map(([ours]) => ours)),
    unit: '1/s',
    peer: 'bare ECDSA',
    peerValue: median(rates.map(([, peer]) => peer)),
    compared: 'value',
    target: { at_least: 500 },
  };
}

async function declare(store: Store): Promise<void> {
  const groups = Array.from({ length: nodes }, (_, at) => {
    const id = `node-${at}`;
    const node = {
      key: keyOf(clusterId, 'node', id),
      expect: 0,
      value: encodeRecord({ node_id: id, ip: '127.0.0.1' }),
    };
    const assigned = services.map((service) => ({
      key: keyOf(clusterId, 'assignment', id, service, `${service}-${at}`),
      expect: 0,
      value: '{}',
    }));
    return { writes: [node, ...assigned] };
  });
  const outcomes = await commit(store, groups);
  if (outcomes.some(({ status }) => status !== 'done')) throw new Error('could not write the nodes');
}

function measureRequests(authorities: Authorities, withinMs: number): Promise<{ blockMs: number; rate: number }> {
  return withApi(authorities, async (api) => {
    await declare(api.store);
    const bodiesOf = (csr: string): object[] => services.map((service) => ({ service, csr_pem: csr }));
    const senders = identities(authorities, nodes).map(({ csr, ...own }) => ({ ...own, bodies: bodiesOf(csr) }));
    return sendRequests(
      { port: api.port, ca: authorities.root.certPem, path: paths.certificates, nodes: senders },
      withinMs,
    );
  });
}

/** Other programs on this machine can only increase the value. */
const shortest = (runs: readonly { blockMs: number }[]): number => Math.min(...runs.map(({ blockMs }) => blockMs));

export async function identity(): Promise<Figure[]> {
  // The same V8 flag that build.ts sets for the controller. It does not shrink an existing heap, so that this section
  // must run first.
  setFlagsFromString('--semi-space-growth-factor=1');
  const authorities = createAuthorities({ clusterId, now: Date.now() });
  const signed = signing(authorities);
  const spread = [await measureRequests(authorities, spreadMs), await measureRequests(authorities, spreadMs)];
  const bursts = [
    await measureRequests(authorities, 0),
    await measureRequests(authorities, 0),
    await measureRequests(authorities, 0),
  ];
  const requests = `${nodes} nodes request ${nodes * services.length} certificates`;
  const atOnce = `${requests} at once`;
  return [
    signed,
    blockFigure(`${requests} in ${spreadMs / 1000} s`, shortest(spread), longestBlockMs),
    blockFigure(atOnce, shortest(bursts), longestBurstBlockMs),
    {
      name: `certificates issued by the controller, ${atOnce}`,
      value: Math.max(...bursts.map(({ rate }) => rate)),
      unit: '1/s',
      peer: 'signing alone',
      peerValue: signed.value,
      compared: 'value',
      target: { at_least: 100 },
    },
  ];
}
