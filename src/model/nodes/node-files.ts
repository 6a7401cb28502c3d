// Paths of an agent's files, shared by all programs that read them.

/** The agent's configuration file, unless the command line names another. */
export const defaultConfigFile = '/etc/photoncloud/node-agent.toml';

export const defaultDataDir = '/var/lib/photoncloud';

/** Returns the paths of the files below the agent's `data_dir`. */
export function pathsOf(dataDir: string) {
  return {
    /** The node's certificates and the roots that all programs on this node trust. */
    identity: `${dataDir}/identity`,
    bundle: `${dataDir}/identity/bundle.pem`,
    uid: `${dataDir}/state/identity.json`,
    lease: `${dataDir}/state/lease`,
    eventsLease: `${dataDir}/state/events-lease`,
    forwardedLogs: `${dataDir}/state/forwarded-logs.json`,
    store: `${dataDir}/state/store.json`,
    storePlace: `${dataDir}/state/store-place.json`,
    controllers: `${dataDir}/state/controllers.json`,
    desired: `${dataDir}/state/desired.json`,
    kills: `${dataDir}/state/kills.txt`,
    time: `${dataDir}/state/time.json`,
    history: `${dataDir}/state/history.db`,
    boot: `${dataDir}/state/boot.json`,
    running: `${dataDir}/state/running`,
    osUpdate: `${dataDir}/state/os-update.json`,
    outage: `${dataDir}/state/outage.json`,
    hooks: `${dataDir}/state/hooks.json`,
    postStarts: `${dataDir}/state/post-starts.json`,
    images: `${dataDir}/state/images.json`,
    users: `${dataDir}/state/users.json`,
    namesPorts: `${dataDir}/state/names-ports.json`,
    networks: `${dataDir}/state/networks.json`,
    addresses: `${dataDir}/state/addresses.json`,
    blockedNodes: `${dataDir}/state/blocked-nodes.json`,
    /** A file for each directory target that the node has written to, with its location. */
    backupTargets: `${dataDir}/state/backup-targets`,
    /** One file for each repository in a directory target, with the newest backup that the node has saved there. */
    savedBackups: `${dataDir}/state/saved-backups`,
    /** The paths of the machine that instances have mounted for writing. */
    usedPaths: `${dataDir}/state/used-paths.json`,
    takenOver: `${dataDir}/state/taken-over.json`,
    secondWriters: `${dataDir}/state/second-writers.json`,
    /** What the agent last wrote to each file of `meshConfig`, as `SERVICE.json`. */
    savedMeshConfig: `${dataDir}/state/sidecars`,
    /** The peers of the WireGuard mesh, and the node's private key there. */
    wireguard: `${dataDir}/state/wireguard.json`,
    wireguardKey: `${dataDir}/state/wireguard.key`,
    /** Of copies of volumes on which no app may start. */
    marks: `${dataDir}/marks`,
    /** What the handlers of orders keep. */
    orders: `${dataDir}/orders`,
    /** Encrypted secrets, for a boot without controllers, and their key. */
    secrets: `${dataDir}/secrets`,
    secretsKey: `${dataDir}/state/secrets.key`,
    /** Containers have it as /etc/resolv.conf. */
    resolvConf: `${dataDir}/resolv.conf`,
    /** Content of `run.files`. */
    files: `${dataDir}/files`,
    /** Directories that `stack deploy` has sent, until they are in their volumes. */
    archives: `${dataDir}/archives`,
    /** The commits that a builder has fetched. */
    git: `${dataDir}/git`,
    /** The caches and logs of the builds of stacks. */
    builds: `${dataDir}/builds`,
    meshConfig: `${dataDir}/mtls-agent.d`,
    mesh: `${dataDir}/mesh`,
    certificates: `${dataDir}/mesh/certs`,
    processes: `${dataDir}/processes`,
    /** Output of instances that are gone. */
    logs: `${dataDir}/logs`,
    caddy: `${dataDir}/caddy`,
    /** Outside of Caddy's directory, in which its user could place a link. */
    acmeRoots: `${dataDir}/acme-roots.pem`,
    caddySocket: `${dataDir}/caddy/admin.sock`,
    keepalived: `${dataDir}/keepalived`,
  };
}
export type AgentPaths = ReturnType<typeof pathsOf>;

/** Kernel setting: whether pending connections of a closing listener move to another listener on the same port. */
export const migrateFile = '/proc/sys/net/ipv4/tcp_migrate_req';

/** Beside each certificate of a node or a service: its number in the order of arrival. Absent or damaged: 0. */
export const sequenceFile = 'sequence';
