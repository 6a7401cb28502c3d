// The handlers of all actions, one per kind.
// Guarantees: each handler may run again after a crash at any point. Handlers decide nothing; the planner does.
import type { Handlers } from '#loop/executor.ts';
import type {
  AskLogin,
  ClusterLogin,
  MayUseImage,
  CaddyAdmin,
  Engine,
  ImageStore,
  Signer,
  PullProgress,
} from '#platform/ports.ts';
import { drainSecondsOf } from '#model/apps/defaults.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { LoginUser } from '#api/protocol.ts';
import type { DriverName, VolumeOrder } from '#model/core/generated.ts';
import type { OrderImage } from '#model/volumes/orders.ts';
import { policyRefusal } from '#plan/grants/node-policy.ts';
import { caddyServerPath } from '#plan/ingress/node/caddy.ts';
import type { NodeAction } from '#plan/core/node/snapshot.ts';
import { imageKey } from '#plan/core/node/images-view.ts';
import { fullReference, isImageId } from '#plan/images/reference.ts';
import { caddyProcess, managedCaddy } from '#agent/ingress/caddy.ts';
import type { Keepalived } from '#agent/ingress/keepalived.ts';
import type { AgentConfig, AgentPaths } from '#agent/config/config.ts';
import { storeOf } from '#agent/core/engines.ts';
import type { Marks } from '#agent/volumes/orders/marks.ts';
import type { LocalCalls } from '#agent/network/firewall/local-calls.ts';
import type { LocalPath } from '#agent/network/firewall/local-path.ts';
import type { LossyNodes } from '#agent/network/firewall/lossy-nodes.ts';
import type { SidecarPath } from '#agent/network/firewall/sidecar-path.ts';
import type { LocalTargets } from '#agent/network/firewall/local-targets.ts';
import type { FirewallObserver } from '#agent/network/firewall/observe.ts';
import type { NodeRanges } from '#agent/network/ranges.ts';
import type { ImageCleaner } from '#agent/images/image-cleaner.ts';
import type { Hooks } from '#agent/apps/health/pre-stop-hooks.ts';
import type { Verifications } from '#agent/apps/health/verifications.ts';
import type { Fences } from '#agent/apps/fences.ts';
import type { PostStarts } from '#agent/apps/post-starts.ts';
import type { NodeIdentity } from '#agent/certificates/node-certificate.ts';
import type { DatabaseWatch } from '#agent/volumes/database-watch.ts';
import type { DiskWatch } from '#agent/volumes/disk-watch.ts';
import type { TaskOutputs } from '#agent/jobs/job-output.ts';
import type { LoopInterfaces } from './interfaces.ts';
import { refused } from '#agent/core/policy.ts';
import type { ServiceUsers } from '#agent/processes/service-users.ts';
import type { Downloads } from '#agent/images/downloads.ts';
import type { OutputRedactor } from '#agent/secrets/app-output.ts';
import type { SecretCache } from '#agent/secrets/cache.ts';
import type { InstanceFiles } from '#agent/secrets/instance-files.ts';
import { adminSocket, type MeshStore, sidecarProcess } from '#agent/network/sidecars/sidecar.ts';
import type { TrustBundle } from '#agent/certificates/trust-bundle.ts';
import { internalVersion } from '#plan/ingress/node/route-secrets.ts';
import { checkedCertificate, issueRouteCertificate } from '#agent/ingress/route-certificates.ts';
import { requireCopies } from '#agent/volumes/copy-ids.ts';

export interface ApplyContext {
  interfaces: LoopInterfaces;
  config: AgentConfig;
  paths: AgentPaths;
  identity: NodeIdentity;
  bundle: TrustBundle;
  mesh: MeshStore;
  /** `imageKey` → repository digest or id, for pulled and found images. */
  images: Map<string, string>;
  /** `service/instance` → id of the unit created last. */
  created: Map<string, string>;
  /** `service/instance` → restarts by this run of the agent. */
  restarts: Map<string, number>;
  cleaner: ImageCleaner;
  databases: DatabaseWatch;
  disks: DiskWatch;
  downloads: Downloads;
  fences: Fences | undefined;
  hooks: Hooks;
  keepalived: Keepalived;
  postStarts: PostStarts;
  verifications: Verifications;
  marks: Marks;
  outputs: TaskOutputs;
  /** Flags of the sidecars that depend on the firewall. */
  sidecarNames: Map<string, { port: number; range: string }>;
  filter: FirewallObserver;
  localTargets: LocalTargets;
  localCalls: LocalCalls;
  localPath: LocalPath;
  lossyNodes: LossyNodes;
  sidecarPath: SidecarPath;
  ranges: NodeRanges;
  users: ServiceUsers;
  secretCache: SecretCache;
  redactor: OutputRedactor;
  secretFiles: InstanceFiles;
}

const processStopS = 10;

type SomeHandlers = Partial<Handlers<NodeAction>>;

export function createHandlers(context: ApplyContext): Handlers<NodeAction> {
  return {
    ...networkAndImageHandlers(context),
    ...secretHandlers(context),
    ...unitHandlers(context),
    ...networkHandlers(context),
    ...ingressHandlers(context),
  };
}

/**
 * Returns the digest of an image, after it has pulled it if necessary, or fetched it from another node if it is named
 * by id. Records a pull for the cleaner, and checks the signature if the node's policy requires one.
 */
async function ensureImage(
  { cleaner, interfaces }: ApplyContext,
  store: ImageStore,
  { image, ...user }: { image: string } & LoginUser,
  signal: AbortSignal,
  mayUse: MayUseImage,
  onProgress?: (progress: PullProgress) => void,
): Promise<string> {
  let usedLogin: ClusterLogin = {};
  const askLogin: AskLogin = async (registry) =>
    (usedLogin = (await interfaces.askLogin?.({ ...user, registry })) ?? {});
  const ensure = () => store.ensure(image, signal, askLogin, mayUse, onProgress);
  const { digest, pulled } = await ensure().catch(async (thrown: unknown) => {
    const isElsewhere = isImageId(image) && asPhotonError(thrown).code === 'image_missing';
    if (isElsewhere && (await interfaces.transfers?.fetch(image, signal))) return ensure();
    throw thrown;
  });
  if (pulled !== undefined) await cleaner.notePulled(image, pulled, usedLogin.login && usedLogin.stack);
  await interfaces.policy.admitImage(digest, askLogin);
  return digest;
}

/** Removes images from the cache, so that the next start looks for them again. */
function forgetImages({ images }: ApplyContext, names: readonly string[]): void {
  const gone = new Set(names.map(fullReference));
  for (const key of images.keys()) if (gone.has(fullReference(key.split(' ')[0] ?? ''))) images.delete(key);
}

/** Pulls an image for an order; see `OrderTools.pullImage`. */
export async function pullForOrder(
  context: ApplyContext,
  order: VolumeOrder,
  named: OrderImage,
  signal: AbortSignal,
  onProgress?: (progress: PullProgress) => void,
): Promise<void> {
  const { engines, policy } = context.interfaces;
  const { image, image_digest: digest, service } = named;
  const refusal = policyRefusal(
    { ...policy.rules(), strict: false },
    { run: { image }, ...(digest && { image_digest: digest }) },
  );
  if (refusal) throw refused(refusal);
  const asked = { image: digest ?? image, service, order_id: order.order_id };
  // An order without an app only fetches images for later instances.
  const mayUse: MayUseImage = (id) => !order.app || context.cleaner.isOpenTo(order.app.stack, id);
  await ensureImage(context, provided(storeOf(engines, 'images'), 'images'), asked, signal, mayUse, onProgress);
}

/** Returns the engine of a driver. Throws `engine_failed` if the driver is off. */
function engineOf({ interfaces }: ApplyContext, driver: DriverName): Engine {
  const engine = interfaces.engines[driver];
  if (engine) return engine;
  throw new PhotonError('engine_failed', `the driver ${driver} is not enabled on this node`, {
    next: `Set ${driver}.enabled = true in the agent's configuration, and restart the agent`,
  });
}

/** Returns the handlers of the actions that create and remove networks and images. */
function networkAndImageHandlers(context: ApplyContext) {
  const { cleaner, images, interfaces } = context;
  return {
    ensure_network: async ({ hasIpv6, service }) => {
      const networks = provided(storeOf(interfaces.engines, 'networks'), 'networks');
      await networks.ensure(service, hasIpv6, await context.ranges.forNewBridge());
    },

    remove_network: ({ network }) => provided(storeOf(interfaces.engines, 'networks'), 'networks').remove(network),

    ensure_image: async ({ driver, image, instance, service, stack }, signal) => {
      const store = provided(engineOf(context, driver).images, 'images');
      const request = { image, service, instance_id: instance };
      const digest = await context.downloads.follow(`${service}/${instance}`, (onProgress) =>
        ensureImage(context, store, request, signal, (id) => cleaner.isOpenTo(stack, id), onProgress),
      );
      images.set(imageKey(image, stack), digest);
    },

    remove_image: async ({ image, names }) => {
      cleaner.take();
      forgetImages(context, [image, ...names]);
      await provided(storeOf(interfaces.engines, 'images'), 'images').remove(names);
    },
  } satisfies SomeHandlers;
}

/** Returns the handlers of the actions that bring secrets to apps. */
function secretHandlers(context: ApplyContext) {
  const { interfaces, secretCache, secretFiles } = context;
  return {
    fetch_secrets: async ({ instance, secrets, service }) => {
      const received = await signerOf(interfaces).secrets(service, instance);
      const values = secrets.map((id) => {
        const found = received.find(({ name, version }) => name === id.name && version === id.version);
        if (!found)
          throw new PhotonError('conflict', `the assignment of ${instance} has changed since the agent read it`);
        return { id, value: found.value };
      });
      for (const { id, value } of values) secretCache.add(id, value);
    },

    write_secrets: (action) => secretFiles.write(action),

    // The signal is recorded after it is sent: if the agent crashes in between, the app gets it again.
    signal_unit: async ({ driver, instance, service, signals, unit }) => {
      for (const signal of signals) await engineOf(context, driver).signal(unit, signal);
      await secretFiles.signalled(`${service}/${instance}`);
    },

    remove_secrets: ({ name }) => secretFiles.remove(name),
  } satisfies SomeHandlers;
}

/** Returns the handlers of the actions that create, start, stop and remove containers and processes. */
function unitHandlers(context: ApplyContext) {
  const { created, hooks, interfaces, restarts } = context;
  const checkCopies = (copies: Parameters<typeof requireCopies>[2]): Promise<void> =>
    requireCopies(interfaces.findCopy, context.config.node.node_id, copies);
  /** The units whose logs are saved, so that a repeated removal does not save them twice. */
  const withSavedLogs = new Set<string>();

  return {
    create_unit: async ({ copies, driver, spec, service, instance }) => {
      await checkCopies(copies);
      try {
        created.set(`${service}/${instance}`, await engineOf(context, driver).create(spec));
      } catch (thrown) {
        // The image was removed by another program: the next attempt pulls it again.
        if (thrown instanceof PhotonError && thrown.code === 'image_missing' && spec.image !== undefined)
          forgetImages(context, [spec.image]);
        throw thrown;
      }
    },

    try_unit: async (action, signal) => {
      await checkCopies(action.copies);
      await context.databases.runTrial(engineOf(context, action.driver), action, signal);
    },

    start_unit: async ({ copies, driver, unit, service, instance, restart }) => {
      const name = `${service}/${instance}`;
      const id = unit ?? created.get(name);
      if (id === undefined)
        throw new PhotonError('internal', `could not start ${name}: no container or process was created for it`);
      await checkCopies(copies);
      await context.fences?.beforeStart(name, id);
      await engineOf(context, driver).start(id, Object.keys(copies ?? {}));
      if (restart) restarts.set(name, (restarts.get(name) ?? 0) + 1);
    },

    pre_stop: ({ service, instance, unit, target }) =>
      Promise.resolve(hooks.begin(`${service}/${instance}`, unit, target)),

    stop_unit: ({ driver, unit, signal, timeoutS }) => engineOf(context, driver).stop(unit, signal, timeoutS),

    remove_unit: async ({ driver, unit, service, instance, stack }) => {
      if (!withSavedLogs.has(unit)) await interfaces.keepLogs?.({ service, instanceId: instance, stack });
      withSavedLogs.add(unit);
      await engineOf(context, driver).remove(unit);
      withSavedLogs.delete(unit);
      created.delete(`${service}/${instance}`);
    },
  } satisfies SomeHandlers;
}

/** Returns the handlers of the actions for Caddy, the certificates of routes, and keepalived. */
function ingressHandlers({ config, interfaces, keepalived, paths, secretCache }: ApplyContext) {
  return {
    fetch_route_secret: async ({ id, rootsPem, secret }) => {
      const value = await signerOf(interfaces).routeSecret(secret);
      const checked = rootsPem === undefined ? value : await checkedCertificate(config.caddy.command, value, rootsPem);
      secretCache.add({ ...id, version: secret.version }, checked);
    },
    issue_route_certificate: async ({ ca, host, id, validUntilMs }) => {
      const { notAfterMs, value } = await issueRouteCertificate(signerOf(interfaces), host, validUntilMs);
      secretCache.add({ ...id, version: internalVersion(notAfterMs, ca) }, value);
    },
    start_caddy: async () => {
      const user = await interfaces.prepareCaddyUser?.();
      await interfaces.processes.start(
        await managedCaddy(config, paths, interfaces.files, interfaces.environment, user),
      );
    },
    stop_caddy: ({ isForShutdown }) => endProcess(interfaces, caddyProcess, 'SIGTERM', isForShutdown),
    put_routes: async ({ acmeRoots, path, value }) => {
      if (acmeRoots !== undefined) await interfaces.files.write(paths.acmeRoots, acmeRoots, 0o644);
      await caddyOf(interfaces).put(path, value);
    },
    remove_routes: () => caddyOf(interfaces).remove(caddyServerPath),
    start_keepalived: (action) => keepalived.run(action.config, action.checksAddress),
    reload_keepalived: (action) => keepalived.reload(action.config),
    stop_keepalived: ({ isForShutdown = false }) => keepalived.stop(isForShutdown),
  } satisfies SomeHandlers;
}

/** Returns the handlers of the actions for the firewall and the sidecars. */
function networkHandlers(context: ApplyContext) {
  const { interfaces, config, filter, localCalls, paths, identity, bundle, mesh, sidecarNames } = context;
  const sidecarOf = (service: string) => interfaces.sidecar(adminSocket(config, paths, service));
  // Asks for a reload without waiting for it: a stopped sidecar reads its files when it starts. If the request is lost,
  // the planner notices, because the sidecar reports what it serves.
  const requestReload = (service: string): void =>
    void sidecarOf(service)
      .reload()
      .catch(() => undefined);
  return {
    write_packet_filter: async ({ range, rules }) => {
      await localCalls.collect();
      await filter.write(rules, range);
    },
    restore_docker_chains: () => filter.restoreDockerChains(),
    allow_local_calls: () => filter.allowLocalCalls(),
    remove_packet_filter: ({ range }) => filter.remove(range),
    write_hosts: ({ content }) => filter.writeHosts(content),
    write_resolv_conf: ({ content }) => filter.writeResolvConf(content),
    trust_roots: async ({ roots }) => {
      await bundle.trust(roots, signerOf(interfaces));
      const services = [...(await mesh.view(false)).files.keys()];
      for (const service of config.mesh.isolation === 'node' ? services.slice(0, 1) : services) requestReload(service);
    },
    renew_identity: () => identity.renew(signerOf(interfaces)),
    issue_certificate: ({ service }) => mesh.issue(service, signerOf(interfaces)),
    write_mesh_config: async ({ service, config }) => {
      await mesh.writeConfig(service, config);
      requestReload(service);
    },
    remove_mesh_config: async ({ service, keeps }) => {
      await mesh.removeService(service, keeps);
      if (config.mesh.isolation === 'node') requestReload(service);
    },
    reload_sidecar: ({ service }) => {
      mesh.expectReload();
      return sidecarOf(service).reload();
    },
    prune_certificates: ({ service, directories }) => mesh.prune(service, directories),
    start_sidecar: async ({ service, replaces }) => {
      await interfaces.sidecarUser?.prepare();
      await mesh.prepare();
      const spec = sidecarProcess(config, paths, service, interfaces, sidecarNames);
      await (replaces
        ? interfaces.processes.replace(spec, (launch) => sidecarOf(service ?? '').handOver(launch))
        : interfaces.processes.start(spec));
    },
    // After SIGTERM the sidecar would wait for a replacement.
    stop_sidecar: ({ isForShutdown, process }) => endProcess(interfaces, process, 'SIGINT', isForShutdown),
  } satisfies SomeHandlers;
}

/** Returns `store`, or throws if it is missing: the planner asks only for what the row of an enabled driver claims. */
function provided<Store>(store: Store | undefined, what: string): Store {
  if (store) return store;
  throw new PhotonError('internal', `no enabled driver has ${what}`);
}

function signerOf(interfaces: LoopInterfaces): Signer {
  if (interfaces.signer) return interfaces.signer;
  throw new PhotonError('api_unreachable', 'no controller is configured', {
    next: "Set controller.api in the agent's configuration, and restart the agent",
  });
}

function caddyOf(interfaces: LoopInterfaces): CaddyAdmin {
  if (interfaces.caddy) return interfaces.caddy;
  throw new PhotonError('caddy_unreachable', 'caddy.mode is off on this node', {
    next: "Set caddy.mode in the agent's configuration, and restart the agent",
  });
}

/** Stops and removes a process. In a shutdown its log stays, and open requests get the time of a drain. */
async function endProcess(
  interfaces: LoopInterfaces,
  name: string,
  signal: string,
  isForShutdown = false,
): Promise<void> {
  await interfaces.processes.stop(name, signal, isForShutdown ? drainSecondsOf({}) : processStopS);
  if (!isForShutdown) await interfaces.processes.remove(name);
}
