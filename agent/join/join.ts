// photoncloud-agent join: gives this machine an identity, and a configuration if it has none.
// Guarantees: sends nothing to a server that does not present the expected root. Keeps an existing configuration, and
// refuses contradicting flags before it sends or writes anything. The key never leaves this machine. After an
// interruption the same command continues; on a machine that has joined, it does nothing. If the controllers refuse the
// machine's certificate, it joins again with a new token.
import { commandLine, commandName } from '#model/core/advice.ts';
import type { Clock, Files, Random } from '#platform/ports.ts';
import { normalizedIp } from '#model/core/address.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { dockerProxy } from '#model/install/installation.ts';
import { defaultDataDir } from '#model/nodes/node-files.ts';
import { createCsr } from '#pki/x509/csr.ts';
import { findRoot, type FoundRoot } from '#api/find-root.ts';
import { askToJoin, type JoinOutcome } from '#api/join-client.ts';
import { generateKey, type KeyPair, readPrivateKey } from '#pki/x509/keys.ts';
import { askAddresses, askStoreEndpoints } from '#api/signer-client.ts';
import { type BackoffRule, pauseMs } from '#plan/core/backoff.ts';
import { type AgentConfig, parseAgentConfig, pathsOf } from '#agent/config/config.ts';
import { type FoundParts, firstConfig } from './initial-config.ts';
import { credentialsReader, hasJoined, nodeCertificates } from '#agent/certificates/node-certificate.ts';
import { TrustBundle } from '#agent/certificates/trust-bundle.ts';
import { readAgent, refuseForeign } from '#agent/store/persisted-state.ts';
import type { MachineFacts } from '#agent/core/interfaces.ts';
import { hostsOfUrls } from '#plan/network/wireguard/addresses.ts';
import { firstWireguardState } from '#plan/network/wireguard/peers.ts';
import {
  createWireguardKey,
  publicKeyOf,
  readOwnKey,
  readWireguardState,
  writeOwnKey,
  writeWireguardState,
} from '#platform/system/wireguard.ts';

export interface JoinOptions {
  /** `https://HOST:PORT` of one or more controllers, asked in order. */
  apis: readonly string[];
  /** Without a token, the machine waits for an operator's approval. */
  token: string | undefined;
  /** Fingerprint of the root CA, lower-case hex. */
  fingerprint: string;
  configFile: string;
  nodeId: string | undefined;
  ip: string | undefined;
  dataDir: string | undefined;
}

export interface JoinInterfaces {
  files: Files;
  clock: Clock;
  random: Random;
  facts: MachineFacts;
  findParts: () => Promise<FoundParts>;
  /**
   * The address at which other machines reach this one. `towardsController`: the local address of the connection to the
   * controller.
   */
  outwardAddress: (towardsController: string | undefined) => Promise<string | undefined>;
  /** Throws `unsupported` if this machine cannot be part of a WireGuard mesh in this range. */
  checkWireguard: (range: string) => Promise<void>;
  say: (text: string) => void;
}

/**
 * If no controller answers for this long, `join` fails. Controllers accept a repeated request with the same key for as
 * long.
 */
const patienceMs = 10 * 60_000;
/** Timeout per controller for the check whether it still accepts this machine's certificate. */
const askMs = 5000;
/** Short at first, as the controller may just be starting; longer later, as many machines may ask at once. */
const retryRule: BackoffRule = { firstMs: 250, capMs: 10_000, factor: 1.5, forgetAfterMs: 0 };

/**
 * Joins this machine to a cluster: verifies the root CA, asks for admission, and saves the node's certificate, its
 * WireGuard state and, if it has none, a configuration. A machine with an accepted certificate stays as it is. Returns
 * the configuration for the agent. Rejects with `aborted` if the signal fires.
 */
export async function joinCluster(
  interfaces: JoinInterfaces,
  options: JoinOptions,
  signal: AbortSignal,
): Promise<AgentConfig> {
  const { files, clock, say } = interfaces;
  const { apis, configFile } = options;
  const text = await files.read(configFile);
  const config = text === undefined ? undefined : parseAgentConfig(text, configFile);
  if (config) refuseFlags(config, options);
  if (config && (await hasJoined(config, files, clock)) === true && !(await isRefused(config, interfaces, options))) {
    await refuseIgnoredFlags(config, interfaces, options);
    say(`this machine has joined already, as ${nameOf(config)}`);
    if (options.token !== undefined) say('the token was not used: the node keeps its roles and labels');
    return config;
  }
  const root = await untilControllerResponds(interfaces, apis, signal, (api) => findRoot(api, [options.fingerprint]));
  const dataDir = config?.data_dir ?? options.dataDir ?? defaultDataDir;
  const nodeId = await requestedNodeId(interfaces, options, { config, dataDir, clusterId: root.clusterId ?? '' });
  const key = await joiningKey(files, dataDir);
  const meshKey = await meshKeyOf(files, dataDir);
  const joined = await requestAdmission(interfaces, options, { key, root, nodeId, meshKey }, signal);
  await saveMesh(files, dataDir, joined, meshKey);
  const finalConfig = config ?? (await makeConfig(interfaces, options, { dataDir, joined }));
  await new TrustBundle(files, pathsOf(finalConfig.data_dir).bundle).replace(joined.certificate.bundlePem);
  const certificates = nodeCertificates(finalConfig, files, clock);
  // The previous certificates are no longer accepted. After an interruption here, the same command continues with the
  // saved key.
  await certificates.clear();
  await certificates.place(key, joined.certificate);
  await files.remove(joiningKeyFile(dataDir));
  say(`this machine has joined, as ${nameOf(finalConfig)}`);
  // A node that replaces another one keeps its record.
  const ipInRecord =
    options.ip === undefined || joined.wireguard ? undefined : await recordedIp(finalConfig, interfaces, apis);
  if (ipInRecord !== undefined && normalizedIp(ipInRecord) !== normalizedIp(options.ip ?? ''))
    say(
      `--ip had no effect: the record of the node has the address ${ipInRecord}. To change it: ${commandLine('readForEdit', { kind: 'node', id: joined.nodeId })}`,
    );
  return finalConfig;
}

/**
 * Creates a mesh key, as the previous one may be stolen. A member of the store keeps its key: no node could learn
 * another one.
 */
async function meshKeyOf(files: Files, dataDir: string): Promise<string> {
  const state = await readWireguardState(files, pathsOf(dataDir));
  return (
    (state?.relays.includes(state.address) ? await readOwnKey(files, pathsOf(dataDir)) : undefined) ??
    createWireguardKey()
  );
}

/** Saves the key and the first state of WireGuard after a join, or removes both if the join gave none. */
async function saveMesh(files: Files, dataDir: string, { cluster, wireguard }: Joined, meshKey: string): Promise<void> {
  const paths = pathsOf(dataDir);
  if (!wireguard) {
    // In a mesh for containers, the agent then creates a new key.
    await files.remove(paths.wireguardKey);
    return files.remove(paths.wireguard);
  }
  await writeOwnKey(files, paths, meshKey);
  await writeWireguardState(
    files,
    paths,
    firstWireguardState(wireguard.range, wireguard.address, wireguard.peers, hostsOfUrls(cluster.endpoints)),
  );
}

function nameOf({ cluster, node }: AgentConfig): string {
  return `${node.node_id} of the cluster ${cluster.cluster_id}`;
}

/** Checks whether a controller with the expected root refuses this machine's certificate, as after `node delete`. */
async function isRefused(
  config: AgentConfig,
  { files, clock }: JoinInterfaces,
  { apis, fingerprint, token }: JoinOptions,
): Promise<boolean> {
  // Without a token, the machine could not get a new certificate at once.
  if (token === undefined) return false;
  const ids = { clusterId: config.cluster.cluster_id, nodeId: config.node.node_id };
  for (const api of apis) {
    try {
      const { rootPem: bundlePem } = await findRoot(api, [fingerprint], askMs);
      const credentials = async () => ({ ...(await credentialsReader(config, files, clock)()), bundlePem });
      await askStoreEndpoints({ ...ids, api, credentials, clock, timeoutMs: askMs });
      return false;
    } catch (error) {
      // An unreachable controller has refused nothing.
      if (['api_denied', 'identity_revoked'].includes(asPhotonError(error).code)) return true;
    }
  }
  return false;
}

/**
 * Throws `invalid_argument` if the flags name another cluster or address than those of this node. A controller that
 * does not respond is no error: some machines run this command at each boot.
 */
async function refuseIgnoredFlags(
  config: AgentConfig,
  interfaces: JoinInterfaces,
  { apis, fingerprint, ip }: JoinOptions,
): Promise<void> {
  const clusterId = config.cluster.cluster_id;
  const nodeId = config.node.node_id;
  const found = await Promise.any(apis.map((api) => findRoot(api, [fingerprint], askMs))).catch(() => undefined);
  if ((found?.clusterId ?? clusterId) !== clusterId)
    throw new PhotonError(
      'invalid_argument',
      `this machine is ${nameOf(config)}, and can't also join the cluster ${found?.clusterId}`,
      {
        next: 'First remove it from its cluster: docs/guides/add-machines.md#remove-or-replace-a-machine',
      },
    );
  if (ip === undefined) return;
  const saved = await readWireguardState(interfaces.files, pathsOf(config.data_dir));
  const mesh = saved?.isForContainers ? undefined : saved;
  const actual = mesh
    ? mesh.peers.find(({ address }) => address === mesh.address)?.endpoint
    : await recordedIp(config, interfaces, apis);
  const change = commandLine('readForEdit', mesh ? { kind: 'peer', id: mesh.address } : { kind: 'node', id: nodeId });
  if (actual === undefined)
    interfaces.say(`--ip has no effect on a node, and its address is not known here. To change it: ${change}`);
  else if (normalizedIp(actual) !== normalizedIp(ip))
    throw new PhotonError(
      'invalid_argument',
      `--ip ${ip} would have no effect: this machine is node/${nodeId} already, at ${actual}`,
      {
        next: `Omit the flag. To change the address: ${change}`,
      },
    );
}

/** Returns the address in the node's record; undefined if no controller answers, or none has verified it yet. */
async function recordedIp(
  config: AgentConfig,
  { clock, files }: JoinInterfaces,
  api: readonly string[],
): Promise<string | undefined> {
  const clusterId = config.cluster.cluster_id;
  const nodeId = config.node.node_id;
  const asking = {
    clusterId,
    nodeId,
    api,
    credentials: credentialsReader(config, files, clock),
    clock,
    timeoutMs: askMs,
  };
  return (await askAddresses(asking, { peers: [nodeId] }).catch(() => []))[0]?.ip;
}

/** Throws `invalid_argument` if `--node-id` or `--data-dir` contradicts the existing configuration. */
function refuseFlags(config: AgentConfig, { configFile, nodeId, dataDir }: JoinOptions): void {
  const pairs = [
    ['--node-id', nodeId, '$.node.node_id', config.node.node_id],
    ['--data-dir', dataDir, '$.data_dir', config.data_dir],
  ] as const;
  for (const [flag, flagValue, path, current] of pairs) {
    if (flagValue === undefined || flagValue === current) continue;
    throw new PhotonError('invalid_argument', `${flag} is ${flagValue}, but ${path} is ${current}`, {
      where: configFile,
      next: `Omit ${flag}, or edit the file`,
    });
  }
}

interface Place {
  config: AgentConfig | undefined;
  dataDir: string;
  /** The cluster id of the root CA. */
  clusterId: string;
}

/**
 * Returns the node id to request; undefined if the controller chooses it. Refuses contradictions before the token is
 * used.
 */
async function requestedNodeId(
  interfaces: JoinInterfaces,
  options: JoinOptions,
  { config, dataDir, clusterId }: Place,
): Promise<string | undefined> {
  if (config && config.cluster.cluster_id !== clusterId) {
    throw new PhotonError(
      'invalid_argument',
      `$.cluster.cluster_id is ${config.cluster.cluster_id}, but the root CA is of ${clusterId}`,
      {
        where: options.configFile,
        next: `Use a controller and the CA fingerprint of cluster ${config.cluster.cluster_id}, or another --config`,
      },
    );
  }
  const paths = pathsOf(dataDir);
  const owner = (await readAgent(interfaces.files, paths))?.owner;
  const nodeId = config?.node.node_id ?? options.nodeId ?? owner?.nodeId;
  if (owner && nodeId !== undefined) refuseForeign(owner, { clusterId, nodeId }, paths);
  return nodeId;
}

const joiningKeyFile = (dataDir: string): string => `${pathsOf(dataDir).identity}/joining.key`;

/** Returns the key to join with: the saved one of an interrupted run, or a new one. */
async function joiningKey(files: Files, dataDir: string): Promise<KeyPair> {
  const path = joiningKeyFile(dataDir);
  const privateKeyPem = await files.read(path);
  if (privateKeyPem !== undefined) return { privateKey: readPrivateKey(privateKeyPem), privateKeyPem };
  const made = generateKey();
  await files.write(path, made.privateKeyPem, 0o600);
  return made;
}

// ---------------------------------------------------------------- requests to the controllers

type Joined = Extract<JoinOutcome, { joined: true }>;

interface Candidate {
  key: KeyPair;
  root: FoundRoot;
  nodeId: string | undefined;
  /** The private key for a WireGuard mesh. */
  meshKey: string;
}

/**
 * Asks a controller to admit this machine, and repeats that while it waits for an operator. If the cluster has a
 * WireGuard mesh, it checks that the machine can join that, and asks again with its public key.
 */
async function requestAdmission(
  interfaces: JoinInterfaces,
  options: JoinOptions,
  { key, root, nodeId, meshKey }: Candidate,
  signal: AbortSignal,
): Promise<Joined> {
  const { clock, facts, say } = interfaces;
  const { machineId, hostname, cpuMillicores, memoryBytes } = facts;
  const ip = options.ip ?? (await interfaces.outwardAddress(root.localAddress));
  const applicant = {
    ...(options.token !== undefined && { token: options.token }),
    ...(nodeId !== undefined && { node_id: nodeId }),
    machine_id: machineId,
    hostname,
    ...(ip !== undefined && { ip }),
    capacity: { cpu_millicores: cpuMillicores, memory_bytes: memoryBytes },
  };
  const next = options.token === undefined ? adviceForWaiting : adviceForToken;
  let isAnnounced = false;
  let meshFields: { wireguard_key?: string } = {};
  for (;;) {
    // After a lost answer, the same request with the same key is accepted again.
    const outcome = await untilControllerResponds(interfaces, options.apis, signal, (api) =>
      askToJoin(
        api,
        { ...applicant, ...meshFields, csr_pem: createCsr(key.privateKey) },
        { rootPem: root.rootPem, clock, next },
      ),
    );
    if (outcome.joined) return outcome;
    if ('wireguardRange' in outcome) {
      await interfaces.checkWireguard(outcome.wireguardRange);
      meshFields = { wireguard_key: publicKeyOf(meshKey) };
      continue;
    }
    if (!isAnnounced) say(waitingText(machineId, outcome.keySha256));
    isAnnounced = true;
    await clock.sleep(outcome.retryAfterMs, signal);
  }
}

const adviceForToken = `The token may be used, expired or revoked. Create another: ${commandLine('createToken')}`;
const adviceForWaiting = `If ${commandLine('listPendingMachines')} shows another key for this machine, remove that request: ${commandName('rejectMachine').text}. Or join with a token: ${commandLine('createToken')}`;

function waitingText(machineId: string, keySha256: string): string {
  return `waiting for an operator to approve this machine: ${commandLine('approveMachine', { machine: machineId })}
  machine id  ${machineId}
  key         sha256:${keySha256}  (${commandLine('listPendingMachines')} must show the same)`;
}

/**
 * Calls `attempt` for each controller in order, and returns the first result. While all are unreachable, it prints why
 * and retries for `patienceMs`. Any other error is thrown at once.
 */
async function untilControllerResponds<T>(
  { clock, random, say }: JoinInterfaces,
  apis: readonly string[],
  signal: AbortSignal,
  attempt: (api: string) => Promise<T>,
): Promise<T> {
  const sinceMs = clock.monotonic();
  let lastPrinted = '';
  for (let failures = 1; ; failures++) {
    const problems: PhotonError[] = [];
    for (const api of apis) {
      try {
        return await attempt(api);
      } catch (thrown) {
        const error = asPhotonError(thrown);
        if (error.code !== 'api_unreachable') throw error;
        problems.push(error);
      }
    }
    const [problem] = problems;
    if (problem && clock.monotonic() - sinceMs >= patienceMs) throw problem;
    const text = problems.map((problem) => problem.explain()).join('\n');
    if (text !== lastPrinted) say(`${text}\nretrying`);
    lastPrinted = text;
    await clock.sleep(pauseMs(retryRule, failures, random.next()), signal);
  }
}

// ---------------------------------------------------------------- the configuration

interface Answered {
  dataDir: string;
  joined: Joined;
}

/** Writes the agent's first configuration file after a join, and returns the configuration. */
async function makeConfig(
  interfaces: JoinInterfaces,
  { apis, configFile }: JoinOptions,
  { dataDir, joined }: Answered,
): Promise<AgentConfig> {
  const { nodeId, cluster } = joined;
  // Controllers name their address in the mesh first.
  const text = firstConfig(
    { dataDir, nodeId, cluster, apis: joined.wireguard ? [...cluster.controllers, ...apis] : apis },
    await interfaces.findParts(),
  );
  const config = parseAgentConfig(text, configFile);
  await interfaces.files.write(configFile, text, 0o600);
  interfaces.say(`wrote ${configFile}`);
  if (cluster.hardened && config.docker.socket !== dockerProxy.socket)
    interfaces.say(
      'WARN  this machine is not hardened, unlike its cluster: that needs Docker, systemd, and a package of PhotonCloud',
    );
  return config;
}
