// Starts all proxies to compare, with one etcd and certificates of one CA.
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { get, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { buildPrograms } from '#build.ts';
import { startEtcd } from '#testing/etcd.ts';
import { type Scratch, waitFor } from '#testing/scratch.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { type AgentsOptions, declareCluster, ours, startAgents, startNode } from './agents.ts';
import { type App, replies } from './app.ts';
import { call } from './grpc-call.ts';
import { createIdentities, type Identities } from './identities.ts';
import { missingPackage, peers, startPeer } from './peers.ts';
import type { Listener, Path, Proxy } from './proxy.ts';

export interface Selection {
  peers: string[];
  paths: (keyof typeof ours)[];
  /** Another build of the mesh agent to compare with. */
  baseline: string | undefined;
  /** Whether to measure one process with many services, too. */
  node: boolean;
  profileDir: string | undefined;
}

/** The app for each path, behind the last hop. */
export type Apps = Record<Path, App>;

const servicesOfNode = 10;
const answerMs = 5000;

/** Starts the proxies and waits until all answer. Reports and skips proxies that are not installed. */
export async function startProxies(scratch: Scratch, selection: Selection, apps: Apps): Promise<Proxy[]> {
  const identityDir = join(scratch.dir, 'identities');
  mkdirSync(identityDir);
  const identities = createIdentities(identityDir);
  const proxies = [
    ...(await startOurs(scratch, selection, identities, apps)),
    ...(await startPeers(scratch, selection, identities, apps)),
  ];
  await Promise.all(proxies.map(answers));
  // Node writes CPU profiles only when the process ends normally.
  scratch.onClose(async () => void (await Promise.all(proxies.flatMap(({ hops }) => hops.map((hop) => hop.stop())))));
  return proxies;
}

async function startOurs(scratch: Scratch, selection: Selection, identities: Identities, apps: Apps): Promise<Proxy[]> {
  if (selection.paths.length === 0 && !selection.node) return [];
  const etcd = await startEtcd();
  scratch.onClose(() => etcd.stop());
  const store = openEtcd({ endpoints: etcd.endpoints });
  scratch.onClose(() => store.close());
  await declareCluster(store);
  await buildPrograms(scratch.dir, ['photoncloud-mesh-agent']);
  const program = join(scratch.dir, 'photoncloud-mesh-agent');
  const options: AgentsOptions = {
    scratch,
    store,
    endpoints: etcd.endpoints,
    identities,
    program,
    profileDir: selection.profileDir,
  };
  const { baseline } = selection;
  const starting = selection.paths.flatMap((name) => {
    const kind = ours[name];
    const app = apps[kind.path];
    return [
      startAgents(options, `photoncloud-${name}`, kind, app),
      ...(baseline === undefined
        ? []
        : [startAgents({ ...options, program: baseline }, `baseline-${name}`, kind, app)]),
    ];
  });
  return Promise.all([...starting, ...(selection.node ? [startNode(options, servicesOfNode, apps.http)] : [])]);
}

async function startPeers(
  scratch: Scratch,
  selection: Selection,
  identities: Identities,
  apps: Apps,
): Promise<Proxy[]> {
  const proxies: Proxy[] = [];
  for (const name of selection.peers) {
    const peer = peers[name];
    const missing = peer && missingPackage(peer);
    if (missing !== undefined)
      process.stderr.write(`${name} is skipped; to include it, install the Debian package ${missing}\n`);
    else if (peer) proxies.push(await startPeer(scratch, name, peer, identities, apps[peer.path]));
  }
  return proxies;
}

/** Waits until requests get through both hops. */
async function answers({ name, path, listeners: [listener], hops }: Proxy): Promise<void> {
  await waitFor(`an answer through ${name}`, async () => {
    const ended = hops.find((hop) => !hop.running());
    if (ended) throw new Error(`${ended.name} ended: ${ended.log()}`);
    try {
      for (const reply of [replies.small, replies.large])
        await (path === 'grpc' ? call : get200)(listener, reply, AbortSignal.timeout(answerMs));
    } catch (thrown) {
      throw new Error(`${String(thrown)}; ${hops.map((hop) => `${hop.name}: ${hop.log().slice(-500)}`).join('; ')}`, {
        cause: thrown,
      });
    }
    return true;
  });
}

/** Uses node:http because fetch does not allow a custom Host header. */
async function get200({ port, host }: Listener, path: string, signal: AbortSignal): Promise<void> {
  const asked = get({ host: '127.0.0.1', port, path, headers: { host }, agent: false, signal });
  const [{ statusCode }] = (await once(asked, 'response')) as [IncomingMessage];
  asked.destroy();
  if (statusCode !== 200) throw new Error(`status ${statusCode}`);
}
