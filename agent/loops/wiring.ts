// Connects the parts of the agent that call each other. A part that only needs the `Wiring` is created in the list of
// agent.ts.
import type { PhotonError } from '#model/core/errors.ts';
import type { Guard } from '#platform/ports.ts';
import { EventRecorder } from '#store/events.ts';
import { Actions } from './actions.ts';
import { type ApplyContext, pullForOrder } from './apply.ts';
import type { AgentConfig, AgentPaths } from '#agent/config/config.ts';
import { idRemapReader, listEngines } from '#agent/core/engines.ts';
import { RouteErrors } from '#agent/ingress/route-errors.ts';
import { ListeningPorts } from '#agent/apps/health/listening-ports.ts';
import { Hooks } from '#agent/apps/health/pre-stop-hooks.ts';
import { Probes } from '#agent/apps/health/probe-scheduler.ts';
import { Verifications } from '#agent/apps/health/verifications.ts';
import { hasJoined, NodeIdentity } from '#agent/certificates/node-certificate.ts';
import { Revocations } from '#agent/certificates/revocations.ts';
import { TrustBundle } from '#agent/certificates/trust-bundle.ts';
import { Downloads } from '#agent/images/downloads.ts';
import { ImageCleaner } from '#agent/images/image-cleaner.ts';
import type { LoopInterfaces } from './interfaces.ts';
import { Keepalived } from '#agent/ingress/keepalived.ts';
import { LocalNames } from '#agent/ingress/local-names/local-names.ts';
import { OsUpdates } from '#agent/reboots/os-updates.ts';
import { Reboots } from '#agent/reboots/reboots.ts';
import type { AgentMetrics } from '#agent/core/metrics.ts';
import { Marks } from '#agent/volumes/orders/marks.ts';
import { Orders } from '#agent/volumes/orders/orders.ts';
import { LocalCalls } from '#agent/network/firewall/local-calls.ts';
import { LastKnown } from '#agent/network/firewall/last-known.ts';
import { LocalPath } from '#agent/network/firewall/local-path.ts';
import { LossyNodes } from '#agent/network/firewall/lossy-nodes.ts';
import { SidecarPath } from '#agent/network/firewall/sidecar-path.ts';
import { LocalTargets } from '#agent/network/firewall/local-targets.ts';
import { FirewallObserver } from '#agent/network/firewall/observe.ts';
import { NodeRanges } from '#agent/network/ranges.ts';
import type { PassResult } from '#agent/core/part.ts';
import { OutputRedactor } from '#agent/secrets/app-output.ts';
import { SecretCache } from '#agent/secrets/cache.ts';
import { InstanceFiles } from '#agent/secrets/instance-files.ts';
import { adminSocket, MeshStore } from '#agent/network/sidecars/sidecar.ts';
import { ServiceUsers } from '#agent/processes/service-users.ts';
import { AgentIdentity } from '#agent/store/agent-identity.ts';
import { Dependencies } from '#agent/apps/dependencies.ts';
import { DesiredStateReader } from '#agent/store/desired.ts';
import { DatabaseWatch } from '#agent/volumes/database-watch.ts';
import { DiskWatch } from '#agent/volumes/disk-watch.ts';
import { TaskOutputs } from '#agent/jobs/job-output.ts';
import { NodeRecords } from '#agent/store/node-records.ts';
import { NodeReports } from './node-reports.ts';
import { NodeSession } from '#agent/store/node-session.ts';
import { Observer } from './observe.ts';
import { SavedState } from '#agent/store/saved-state.ts';
import { SnapshotMaker } from './snapshot.ts';
import { OutageTimer } from '#agent/store/store-outage.ts';
import { PostStarts } from '#agent/apps/post-starts.ts';
import { Fences } from '#agent/apps/fences.ts';
import { Drains } from '#agent/apps/drains.ts';

/** Marks a pass that is due only for the node's heartbeat. */
export const heartbeatKey = 'heartbeat';

/** What parts are built from. */
export interface Wiring {
  interfaces: LoopInterfaces;
  config: AgentConfig;
  metrics: AgentMetrics | undefined;
  /** The options that many parts take. */
  common: LoopInterfaces & {
    clusterId: string;
    nodeId: string;
    paths: AgentPaths;
    storeEndpoints: () => readonly string[];
    /** For writes beside the reports: the own session, while the store is trusted. */
    guard: () => Guard | undefined;
  };
  /** Asks for a pass; without a key, for a full one. */
  mark: (key?: string) => void;
  lastPass: () => PassResult | undefined;
  /** Ends the loop, and gives the reason to `Agent.ended`. */
  end: (error: PhotonError) => void;
}

/** See `createNamedParts`. */
export type NamedParts = ReturnType<typeof createNamedParts>;

/** Creates the parts that the loop or another part calls, and starts none. */
export function createNamedParts(wiring: Wiring) {
  const { common, metrics, mark } = wiring;
  const context = createApplyContext(wiring);
  const events = createEvents(wiring);
  const identity = new AgentIdentity(common);
  const observer = new Observer({ ...common, onLate: () => mark('late') });
  const revocations = new Revocations({ ...common, onChange: () => mark('revoked') });
  const saved = createSavedState(wiring, context.identity, revocations);
  const reboots = new Reboots({ ...common, onRefused: () => mark('report') });
  const osUpdates =
    common.osUpdater && new OsUpdates({ ...common, updater: common.osUpdater, onChange: () => mark('report') });
  const localNames = new LocalNames({ ...common, onChange: () => mark('report') });
  const memory = common.watchMemory?.(() => mark('report'));
  const routeErrors = new RouteErrors(() => mark('report'));
  const reports: NodeReports = new NodeReports({
    context,
    observer,
    events,
    storeEndpoints: common.storeEndpoints,
    session: () => session.current,
    localNames: (before) => localNames.report(before),
    osUpdate: () => osUpdates?.report(),
    conditions: () =>
      [saved, reboots, osUpdates, memory, routeErrors, common.wireguard, common.ufw, common.forwarder].flatMap(
        (part) => part?.conditions() ?? [],
      ),
    onDue: (isHeartbeat) => mark(isHeartbeat ? heartbeatKey : 'report'),
  });
  const session = new NodeSession({
    ...common,
    identity,
    events,
    onChange: () => {
      // The controller may have marked instances as lost while there was no session.
      reports.reporter.forget();
      mark();
    },
    onRefused: wiring.end,
  });
  const records = new NodeRecords({
    ...common,
    onLiveness: (kv, revision) => session.current?.seen(kv, revision),
    onChange: (key) => {
      if (key !== undefined) reports.reporter.noteChange(key);
      mark(key);
    },
  });
  const probes = new Probes({ ...common, onChange: mark });
  const actions = new Actions({ context, events, metrics, onFree: mark });
  const listening = new ListeningPorts({ ...common, onChange: mark });
  const drains = createDrains(wiring, context, observer);
  const snapshots = new SnapshotMaker({ context, drains, listening, observer, revocations });
  const dependencies = new Dependencies({ ...common, onRead: () => mark('dependencies') });
  const orders = createOrders(wiring, context, records);
  return {
    actions,
    context,
    databases: context.databases,
    dependencies,
    drains,
    events,
    identity,
    listening,
    localNames,
    memory,
    orders,
    osUpdates,
    probes,
    reboots,
    records,
    reports,
    revocations,
    routeErrors,
    saved,
    session,
    snapshots,
  };
}

function createEvents({ common, metrics, lastPass }: Wiring) {
  return new EventRecorder({
    ...common,
    by: `agent/${common.nodeId}`,
    fence: common.guard,
    ttlS: () => lastPass()?.reading.eventsTtlS ?? 0,
    kept: { files: common.files, path: common.paths.eventsLease },
    onOutcome: (outcome, count) => metrics?.events(outcome, count),
  });
}

function createDrains({ common, config, mark }: Wiring, context: ApplyContext, observer: Observer): Drains {
  return new Drains({
    ...common,
    inSidecar: ({ instance_id, service }) =>
      observer.inbound(adminSocket(config, common.paths, service), service, instance_id),
    localCalls: context.localCalls,
    onChange: mark,
  });
}

function createOrders({ common, mark }: Wiring, context: ApplyContext, records: NodeRecords): Orders {
  return new Orders({
    ...common,
    marks: context.marks,
    mirror: () => records.mirror,
    pullImage: ({ order, signal }, image, onProgress) => pullForOrder(context, order, image, signal, onProgress),
    onChange: () => mark('orders'),
  });
}

/** Returns what the handlers of actions and the snapshot share. */
function createApplyContext({ interfaces, config, common, mark }: Wiring): ApplyContext {
  const { clock, clusterId, fenceDeadlines, files, log, paths, prober, uid } = common;
  const bundle = new TrustBundle(files, paths.bundle);
  const secretCache = new SecretCache(common);
  const redactor = new OutputRedactor(secretCache);
  interfaces.wireguard?.onChange(() => mark('wireguard'));
  const localCalls = new LocalCalls(interfaces);
  return {
    interfaces,
    config,
    paths,
    secretCache,
    redactor,
    secretFiles: new InstanceFiles(interfaces.memory, secretCache, idRemapReader(interfaces.engines)),
    bundle,
    identity: new NodeIdentity({ config, files, clock, log, bundle }),
    mesh: new MeshStore({
      files: interfaces.sidecarUser?.shared(files) ?? files,
      stateFiles: files,
      paths,
      bundle,
      clock,
      clusterId,
    }),
    databases: new DatabaseWatch({ ...common, onChange: mark }),
    hooks: new Hooks({ prober, files, log, path: paths.hooks, onChange: mark }),
    keepalived: new Keepalived({ ...common, config, onChange: () => mark('keepalived') }),
    fences: fenceDeadlines && new Fences({ ...common, deadlines: fenceDeadlines, onChange: () => mark('report') }),
    postStarts: new PostStarts({ ...common, path: paths.postStarts, onChange: mark }),
    verifications: new Verifications({ clock, prober, onChange: mark }),
    outputs: new TaskOutputs({ ...common, redactor, onKept: mark }),
    cleaner: new ImageCleaner({
      interfaces,
      settings: config.images,
      path: paths.images,
      onFound: () => mark('images'),
    }),
    disks: new DiskWatch({ ...interfaces, onChange: () => mark('disks') }),
    downloads: new Downloads({ clock, onChange: mark }),
    filter: new FirewallObserver({ interfaces, config, paths, onChange: () => mark('packet-filter') }),
    localTargets: new LocalTargets({ ...common, onChange: () => mark('packet-filter') }),
    localCalls,
    localPath: new LocalPath({
      ...interfaces,
      saved: new LastKnown(files, paths.blockedNodes, ['node']),
      onChange: () => mark('packet-filter'),
    }),
    lossyNodes: new LossyNodes({
      ...interfaces,
      recentCalls: () => localCalls.recentCalls(),
      onChange: () => mark('packet-filter'),
    }),
    sidecarPath: new SidecarPath({ ...interfaces, onChange: () => mark('packet-filter') }),
    ranges: new NodeRanges(interfaces, config),
    users: new ServiceUsers({ config, files, path: paths.users, uid }),
    marks: new Marks(files, paths.marks, () => mark('orders')),
    images: new Map(),
    created: new Map(),
    restarts: new Map(),
    sidecarNames: new Map(),
  };
}

/** Creates the object that keeps the node's desired state on disk and times outages of the store. */
function createSavedState({ config, common }: Wiring, identity: NodeIdentity, revocations: Revocations): SavedState {
  const { clock, facts, files, log, paths } = common;
  const { bootId } = facts;
  const drivers = new Set(listEngines(common.engines).map(({ driver }) => driver));
  const isBarred = (): boolean => {
    const own = identity.current();
    return own !== undefined && revocations.check(own).revoked?.reissue === false;
  };
  const isRefused = async (): Promise<boolean> => (await hasJoined(config, files, clock)) === 'invalid';
  const desired = new DesiredStateReader({
    ...common,
    environment: config.cluster.environment,
    drivers,
    bootId,
    isBarred,
    isRefused,
  });
  return new SavedState(desired, new OutageTimer({ clock, files, path: paths.outage, bootId }), log);
}
