// What the operator can do about a reason, by its code: the only place for such advice. Readers add it to the sentence.
// Guarantees: every code has advice, one that this version does not know too.
import { shellWord } from '#model/shell-word.ts';
import type { DetailsOf, ReasonCode } from '#model/reasons.ts';
import { wireguardPort } from '#model/wireguard.ts';
import type { eventReasons } from './event.ts';
import type { failureReasons } from './failure.ts';
import type { placementReasons } from './placement.ts';
import { deleteCommand, editCommand, releaseVolumeCommand, restoreCommand, secretCommand, uncordonCommand } from './commands.ts';

/** What advice names: the surroundings of the reason. */
export interface About {
  node: string;
  service: string;
  /** Command that edits the record. */
  edit: string;
  /** `SERVICE/INSTANCE_ID` */
  instance: string;
  /** Command that lets the instance leave its node. */
  release: string;
  /** `SERVICE/RUN` */
  run: string;
  /** Where the app's output is. */
  output: string;
  /** How to replace a faulty revision: by a fixed one, or by the previous one if there is any. */
  replace: string;
  /** API addresses of the controllers that sign certificates; undefined if the cluster was not read. */
  signers?: readonly string[];
}

/** For an absent node of a WireGuard mesh, whose agent may well run. */
export const checkMeshPath = `run photoncloud-ctl doctor on the node: it must reach UDP port ${wireguardPort} of the control plane`;

const checkEngine = "check that the engine runs on the node (systemctl status docker), and the agent's socket setting";

const unnamed: About = {
  node: 'NODE',
  service: 'SERVICE',
  edit: 'photoncloud-ctl edit KIND ID',
  instance: 'SERVICE/INSTANCE_ID',
  release: 'photoncloud-ctl volume release SERVICE/SLOT',
  run: 'SERVICE/RUN',
  output: 'its output: photoncloud-ctl logs INSTANCE',
  replace: 'apply a fixed revision',
};

/** Some conditions have a type, which has the advice, and one of several reasons. */
type ConditionType = 'clock_off';
type ConditionReason = 'ahead' | 'behind' | 'in_progress' | 'done' | 'liveness_absent';
type Advised = ReasonCode | ConditionType;
type Advice<C extends Advised> = string | ((about: About, details: C extends ReasonCode ? DetailsOf<C> : object) => string);

export const enableDriver = "set enabled = true for the driver in the agent's configuration and restart the agent";
const fixedRunc = '1.2.8, 1.3.3, 1.4.0 or a later release of these series';
const enableControllers = "turn the missing cgroup controllers on in the node's boot options, such as cgroup_enable=memory, and reboot it";
const memoryKeys = 'mem_limit or deploy.resources.limits.memory in a compose file, resources.memory_bytes in a record';
const cpuKeys = 'cpus or deploy.resources.limits.cpus in a compose file, resources.cpu_millicores in a record';
const editMeta = 'photoncloud-ctl edit cluster';

function signatureAdvice(image: string, found: string | undefined): string {
  const sign = `sign it with a key of policy.signed_by: cosign sign --key cosign.key ${image}. The agent checks again`;
  if (found === undefined || found === 'no_registry')
    return 'push the image to a registry, sign it there with cosign sign --key, and use that name in run.image';
  if (found === 'other_key') return `if you trust that key, add it to policy.signed_by and restart the agent; otherwise ${sign}`;
  if (found === 'too_many') return `delete the signatures and attestations that you do not need; cosign tree ${image} lists them`;
  return found === 'unsupported' ? `the agent reads only signatures of cosign sign with an ECDSA key; ${sign}` : sign;
}

function raise(epoch: number): string {
  return `raise epoch above ${epoch}: ${editMeta}`;
}

const general = "read the log of the program that reports it, and the record's events";

/** Codes that may do without advice of their own: events tell what happened, errors have their next step, and a node that lacks something is part of no_node. */
type Optional =
  | ConditionReason
  | keyof typeof eventReasons
  | keyof typeof failureReasons
  | Exclude<keyof typeof placementReasons, 'no_node' | 'constraint_failed' | 'affinity_unmet'>;

const advice: { readonly [C in Exclude<Advised, Optional>]: Advice<C> } & { readonly [C in Optional]?: Advice<C> } = {
  // The cluster and its store.
  no_meta: (_, { uid }) =>
    `check the cluster id and the endpoints; restore a lost record from a backup${uid === undefined ? '' : `, with uid ${uid}`}, or create a new cluster: photoncloud-ctl init --environment ENV`,
  invalid_meta: `correct the record: ${editMeta}`,
  uid_lost: (_, { epoch }) => `put the uid back: ${editMeta}; or, to continue without it, ${raise(epoch)}`,
  foreign_store: (_, { epoch }) => `check the endpoints; or, to continue with this store, ${raise(epoch)}`,
  older_state: (_, { epoch }) => `to continue with the restored state, ${raise(epoch)}`,
  restore_unconfirmed:
    'list what the backup does not know: photoncloud-ctl cluster reconnect. To stop that and continue: photoncloud-ctl cluster confirm-restore',
  newer_format: (_, { program = 'this program' }) => `upgrade ${program}: until then it changes nothing`,
  no_node_record: 'check node_id; if the record was deleted by mistake, apply it again: photoncloud-ctl apply -f FILE',
  invalid_node_record: ({ node }) => `correct the record: photoncloud-ctl edit node ${node}`,
  no_leader: 'start photoncloud-controller; if one runs, its log and /readyz show why it does not lead',
  alert_failed: (_, { channel }) =>
    `check the receiver, or add the channel again with another URL; then run photoncloud-ctl alert test ${channel}`,
  controller_missing: 'start photoncloud-controller there, or remove the machine: photoncloud-ctl control-plane remove',
  store_full:
    'run `photoncloud-ctl store compact`, then `photoncloud-ctl store defrag`; if the store is soon full again, free disk space or raise its quota',
  not_seen: 'wait a few seconds; if it stays, read the log and /readyz of the leading controller',
  mass_loss: ({ node }) =>
    `check the network and the store: once the agents are back, the cluster continues by itself. Set the state of a dead machine to failed: photoncloud-ctl edit node ${node}. If fewer nodes are missing, the controller replaces them after the grace period`,
  invalid_record: ({ edit }) => `fix the record: ${edit}; until then nothing that it describes is changed`,
  unknown_field: ({ edit }) => `remove the field, or correct its name: ${edit}`,
  unknown_key: 'delete the key with etcdctl, unless another program uses it',
  call_denied: (_, { source, target }) =>
    `if ${source} should call ${target}, apply an MTLSPolicy with source_service: ${source}, target_service: ${target} and access: allow; otherwise one with access: deny`,
  machine_waiting: 'list them with photoncloud-ctl node list --pending',
  addresses_used_up: `set a larger service_range: ${editMeta}; all services get new addresses`,
  in_service_range: `set service_range to a network that no machine uses: ${editMeta}`,
  address_unknown: 'correct or delete these records: the controller gives the service an address again',
  routed: 'nothing: the controller continues by itself',
  ca_rotation: 'photoncloud-ctl cert rotate-ca --status shows all that it waits for',
  ca_signer_missing: 'start a controller with the CA directory (--ca-dir)',
  ca_key_missing: (_, { ca, controller }) =>
    `copy the directory ${ca} to the CA directory of controller ${controller}: photoncloud-ctl control-plane sync`,
  ca_store_distrusts: 'photoncloud-ctl control-plane sync; for the embedded store or your own etcd: photoncloud-ctl store secure',
  ca_store_outdated: 'photoncloud-ctl control-plane sync; for the embedded store or your own etcd: photoncloud-ctl store secure',
  ca_node_distrusts: (_, { node }) => `wait a few seconds; if it stays, run photoncloud-ctl why node/${node}`,
  ca_node_absent: (_, { node }) => `repair node ${node}, or delete it: photoncloud-ctl node delete ${node}`,
  ca_certificate_pending: 'nothing: its agent replaces the certificate',
  ca_certificate_valid: 'nothing: the certificate expires',
  // Services and their rollouts.
  constraint_failed: ({ edit }) =>
    `correct the expression, and test for a label before reading it, as in has(node.labels.zone) && node.labels.zone == "a": ${edit}`,
  affinity_unmet: ({ service }) => `place its instances again, unless their data binds them: photoncloud-ctl rollout restart ${service}`,
  no_node: (_, { faulty }) =>
    faulty === undefined
      ? 'free capacity on a node, add a node, or ask for less: lower its limits of CPU and memory, or change its placement or ports'
      : `repair ${faulty}: photoncloud-ctl why node/${faulty} says how; or add a node that fits`,
  node_unfit: ({ edit }) => `fix that on the node, or exclude the node with placement: ${edit}`,
  moves_soon: 'repair the node: photoncloud-ctl status shows its conditions',
  no_matching_node: ({ edit }) => `give a node the roles and labels that placement names, or change it: ${edit}`,
  bound: ({ release }, { volume }) =>
    `${volume === undefined ? 'to let it move' : `move its data: photoncloud-ctl volume move ${volume} --to NODE; or, to start elsewhere without its data`}: ${release}; or scale the service down`,
  data_apart: ({ edit }) =>
    `give one of its volumes another name: ${edit}; or bring the data to one node: photoncloud-ctl volume move NAME --to NODE`,
  data_unrecorded: (_, { nodes, volume }) =>
    `confirm the node with its data: ${nodes.map((node) => `photoncloud-ctl volume bind ${volume} ${node}`).join('; or ')}`,
  data_unreported: (_, { volume }) =>
    `start the agents of these nodes, or delete the nodes; if an agent runs, its node has too many volumes to report: delete unused ones there; or name the node with the data: photoncloud-ctl volume bind ${volume} NODE`,
  held_for_move: 'nothing: it starts when the move has ended. To see its progress: photoncloud-ctl volume moves',
  moving: (_, { volume }) => `nothing: it continues by itself. To cancel it: photoncloud-ctl volume move ${volume} --cancel`,
  rebalancing: 'nothing: it continues by itself. To cancel it: photoncloud-ctl rebalance --cancel',
  move_queued: 'nothing: it continues by itself',
  move_refused: 'see what keeps the data on its node',
  move_failed: (about, details) => `the data is still where it was. Remove the cause, then ${moveAgain(about, details)}`,
  move_cancelled: moveAgain,
  move_done: 'nothing',
  held_for_restore: (_, { revision, service }) =>
    revision === undefined
      ? 'nothing: it starts when the restore has ended. To see its progress: photoncloud-ctl volume moves'
      : `run the restore command again; or, once all slots are restored: photoncloud-ctl rollout undo ${service} --to-revision ${revision}`,
  data_not_restored: (_, { volume }) => `restore it: ${restoreCommand(volume)}; or start without it: ${releaseVolumeCommand(volume)}`,
  path_not_restored: (_, { node, path }) =>
    `copy or mount ${path} on node ${node}, and run install --restore there again. To accept an empty directory: photoncloud-ctl volume start-empty ${shellWord(path)}`,
  restoring: (_, { volume }) => `nothing: it continues by itself. To cancel it: photoncloud-ctl volume move ${volume} --cancel`,
  restore_failed: 'fix that, and run the restore command again; the data in use has not changed',
  restore_done: 'nothing',
  copy_diverged: (_, { node, volume }) =>
    `copy it into a volume that a service can mount: photoncloud-ctl volume copy ${volume} NAME --node ${node}; or continue with it, without the writes since the restore: photoncloud-ctl volume choose ${volume} --node ${node}; or discard it: photoncloud-ctl volume delete ${volume} --node ${node}`,
  cloning: 'if it has failed, remove the cause, and run the command again',
  data_on_deleted_node: (_, { slots, volume }) =>
    `let the machine join again; or make sure that it is off, and restore a backup: ${restoreCommand(volume)} --machine-is-off; or start empty: ${releaseVolumeCommand(...slots)}`,
  data_on_failed_node: (_, { volume }) =>
    `repair the node; or make sure that its machine is off, and restore the data elsewhere: ${restoreCommand(volume)} --machine-is-off`,
  pinned: ({ instance }) => `repair the node, or have the instance replaced elsewhere: ${deleteCommand(instance)}`,
  local_volume: ({ release }) => `repair the node, or start elsewhere without its data: ${release}`,
  node_unknown: 'apply or fix the Node record that it names',
  port_conflict: 'give one of the instances another port, or delete it',
  still_registered: (_, { instance }) => `remove run from the service, or end the registration as an operator: ${deleteCommand(instance)}`,
  image_differs: ({ edit }) => `name the image by its digest (run.image: REPOSITORY@sha256:…), so that all nodes run the same: ${edit}`,
  grant_missing: (_, { lacks, service }) =>
    lacks === 'revision'
      ? `correct the service, or return to that revision as an operator: photoncloud-ctl rollout undo ${service}`
      : `an operator checks and grants it: photoncloud-ctl grant add ${service}; or remove the access from the service`,
  quota_exceeded: (_, { stack }) =>
    `lower replicas or resources in the stack; or an operator raises the quota: ${editCommand('quota', stack)}`,
  quota_needs_resources: (_, { resource }) => `set it: ${resource === 'memory_bytes' ? memoryKeys : cpuKeys}`,
  quota_in_use: 'wait until they have ended; drain_s and run.stop_timeout_s limit that time',
  size_exceeded: 'run fewer instances, or move large files into the image or a volume',
  secret_missing: (_, { lacks, ...id }) =>
    lacks === 'secret'
      ? `create it: ${secretCommand('create', id)}`
      : `apply the service without a version, to use the current one; or set the secret again: ${secretCommand('set', id)}`,
  ungranted_writer: 'nothing: that instance is stopping',
  image_pending: 'nothing: its instances start when the registry has answered, or after a few seconds',
  login_needed: 'see the logins: photoncloud-ctl registry list',
  unheard: 'wait a few seconds; if it stays, read the log of the agent on its node',
  waiting_for_dependency: (_, { services: [first = 'SERVICE'] = [] }: { services?: readonly string[] }) =>
    `see why ${first} is not ready: photoncloud-ctl why service/${first}`,
  dependency_cycle: 'remove one of the services from `after`',
  no_ingress: ({ edit }) =>
    `start a node with Caddy and the role ingress, or add the role to one: ${edit}. For photoncloud-ctl dev, install Caddy and start a new cluster with --dir`,
  routes_pending: ({ node }) => `wait a few seconds; if it stays, run photoncloud-ctl why node/${node}`,
  host_taken: ({ edit }) => `choose another host name, or first remove it from the other stack: ${edit}`,
  host_reserved: ({ edit }) => `choose another host name: ${edit}`,
  routes_too_large: ({ edit }) => `use fewer routes in its stack, or shorter headers, allow lists and pages: ${edit}`,
  dashboard_unserved: 'add the role ingress to the node of a control-plane machine: photoncloud-ctl edit node NODE',
  auth_refused: 'apply an MTLSPolicy with access: allow for these services, or name another service in forward_auth',
  route_conflict: ({ edit }) => `remove the route from one of the services: ${edit}`,
  tls_conflict: ({ edit }) => `remove tls from the route, or set the same in both services: ${edit}`,
  route_closed: (_, { cause, listen, node = unnamed.node, service }) => {
    if (cause === 'grant')
      return `an operator applies the service with --allow-host-access; photoncloud-ctl why ${service} shows its grant`;
    if (cause === 'limit') return 'remove another TCP or UDP route';
    if (cause === 'sidecar') return `read the sidecar's log: ${nodeLogs({ node })}`;
    const other = `another port for listen: ${editCommand('service', service)}`;
    if (cause === 'policy') return `change the policy in the agent's configuration and restart the agent, or choose ${other}`;
    return cause === 'program' ? `free the port (ss -ltunp 'sport = :${listen}' shows the process), or choose ${other}` : `choose ${other}`;
  },
  ingress_behind: ({ node }) => `wait a few seconds; if it stays, run photoncloud-ctl why node/${node}`,
  rollout_deadline: 'nothing: the rollout continues by itself',
  rollout_paused: ({ service }) => `photoncloud-ctl rollout resume ${service}`,
  canary_waiting: ({ service }) => `photoncloud-ctl rollout promote ${service}, or photoncloud-ctl rollout undo ${service}`,
  canary_impossible: ({ service }) => `remove update.canary, or continue without a canary: photoncloud-ctl rollout promote ${service}`,
  rollout_failed: ({ replace, service }) => `read the output of its instances: photoncloud-ctl logs ${service}; then ${replace}`,
  update_skipped: 'fix that: the controller tries again on schedule',
  update_returned: ({ service }) => `read why: photoncloud-ctl logs ${service} --previous; then push a fixed image`,
  update_failed: (_, { at, previous, service }) =>
    `restore the data and the revision from before the update: photoncloud-ctl backup restore ${service} --at ${at} --to-revision ${previous}`,
  rollout_rolled_back: ({ service }) =>
    `read the output of the instances that failed: photoncloud-ctl logs ${service} --previous; then apply a fixed revision`,
  min_ready: 'nothing: it counts once it has been ready for update.min_ready_s',
  // Nodes.
  node_lost: 'check the machine, its network and its agent; if the agent returns in time, nothing is replaced',
  node_failed: ({ node }) => `repair the machine or its agent; if it is gone for good: photoncloud-ctl node delete ${node}`,
  node_deleted: 'nothing: the controller replaces or removes the instance. To keep the node, apply its record again',
  node_doubt: 'check the machine, its network and its agent; a new leader waits before it counts a node as lost',
  no_agent: ({ node }) =>
    `run photoncloud-ctl node token create --node ${node}, then the printed command on the machine; if it has joined, start photoncloud-agent there`,
  suspended: ({ node }) =>
    `an agent never writes that much, so check the machine. If it is compromised: photoncloud-ctl node delete ${node} --force; otherwise: photoncloud-ctl node resume ${node}`,
  clock_off: setClocks,
  cordoned: ({ node }) => `to let it take new instances: ${uncordonCommand(node)}`,
  draining: 'nothing: the drain continues by itself',
  no_instance_record: 'nothing: the controller restores the record or deletes the assignment',
  ending: 'nothing: the instance ends by itself',
  task_running: ({ run }) => `wait for the run to end, or stop it: photoncloud-ctl job stop ${run}`,
  service_deleted: ({ instance }) => `delete the instance: ${deleteCommand(instance)}`,
  unmanaged: ({ instance }) => `stop it, then delete its record: ${deleteCommand(instance)}`,
  leaves_last: 'nothing: it stops by itself',
  replacement_pending: ({ node, service }) => `run photoncloud-ctl why service/${service}; to end the drain: ${uncordonCommand(node)}`,
  engine_unreachable: checkEngine,
  engine_lost: checkEngine,
  engine_failed: "read the engine's log on the node; the agent retries",
  backups_unprotected: 'back up to S3 or SFTP instead: photoncloud-ctl backup target add',
  backup_programs_missing:
    'install rclone and restic on its machine; on Debian 12 and 13: apt install rclone restic. This check follows within five minutes',
  live_restore_off: 'run photoncloud-ctl install on the node, or set "live-restore": true in its daemon.json',
  limits_off: enableControllers,
  limits_ignored: `${enableControllers}; or choose other nodes with placement`,
  disk_full: 'free disk space on the node',
  no_space: 'free disk space on the node',
  disk_read_only: 'look for disk errors in the log of the kernel (journalctl -k), repair the file system, and mount it writable',
  pool_unmounted: 'mount its disk on the node, or remove the pool from [pools] in node-agent.toml',
  disk_low:
    'free disk space on the node: docker system df shows what Docker uses. The agent removes unused images by itself, but only those that it has pulled',
  firewall_failed: 'check ufw on the machine: ufw status. Until it works, new nodes may not reach this one',
  wireguard_failed: 'check on the machine that wireguard-tools and nftables are installed, and that its agent runs as root',
  address_gone: ({ edit }) =>
    `give the machine its address again, or set ip to the new one: ${edit}. With node.follow_address = true the agent does that itself`,
  address_refused: ({ edit }, { cause }) => {
    const byHand = `if you know the machine's address, enter it as ip and remove any joined_from: ${edit}`;
    const isUnreached = cause === 'not_there' || cause === 'no_api';
    return isUnreached ? `let the controller reach the agent's API (agent_api in its configuration, port 9102); or, ${byHand}` : byHand;
  },
  driver_off: `${enableDriver}, or keep the service off the node with placement`,
  policy_refused: (_, { rule, value, found }) => {
    if (rule === 'strict') return 'set run.sandbox.strict: true in the service, or keep the service off the node with placement';
    if (rule === 'signed_by') return signatureAdvice(value, found);
    return `allow it with policy.${rule} in the agent's configuration and restart the agent, or change the service`;
  },
  internal_open:
    'install nftables on the node and turn on mesh.packet_filter, or remove run.internal of the service: in a compose file, internal of its network',
  users_used_up: "set a larger process.uid_range in the agent's configuration and restart the agent, or set run.user of the service",
  caddy_off: "set caddy.mode in the agent's configuration, or remove the role ingress from the node",
  caddy_unreachable: "check that Caddy runs on the node, and its admin address in the agent's configuration",
  accounts_unusable: 'check that a controller runs, and that the secret has lines as `htpasswd -nB USER` prints them',
  caddy_too_old: 'install Caddy 2.7 or newer on the node, or remove ingress.proxy_protocol: photoncloud-ctl edit cluster',
  ingress_unreachable: ({ node }) => `check the firewalls between this machine and the node, then run photoncloud-ctl why node/${node}`,
  route_failed: ({ node }, { service }) => `run photoncloud-ctl why ${service}, then photoncloud-ctl why node/${node}`,
  caddy_refused: "read Caddy's log on the node",
  local_name_pending:
    'wait a minute; if it stays, check that an ingress node has a later version than 1.0.0, and that routes have at most 64 such names',
  local_name_taken: 'rename the route or the device; the node retries by itself. Ingress nodes on one network need the same label site',
  local_name_reserved: 'rename the route, or give that node the role ingress',
  local_name_failed: 'fix that, or use a name of your DNS server; the node retries by itself',
  https_pending: (about) => `wait a minute; if it stays, read Caddy's log: ${nodeLogs(about)}`,
  https_failed:
    'fix that; the node retries by itself. An ACME server must reach port 80 of an ingress node, and the ingress nodes must reach that port of each other',
  https_unusable: 'fix that; the node retries by itself, and keeps a previous certificate until then',
  https_expires: 'get a new certificate, and store it in the secret of the route: photoncloud-ctl secret set NAME',
  https_expired: (about) => `renew it: ${nodeLogs(about)} shows why the node has no newer one`,
  host_elsewhere: 'point the name at the ingress nodes, or at a load balancer that passes ports 80 and 443 to them',
  sidecar_down: (about) => `read the sidecar's log: ${nodeLogs(about)}`,
  isolation_off: 'install nftables, and restart photoncloud-agent as root, without mesh.packet_filter = false in its configuration',
  local_calls_off: (_, { cause }) =>
    `${openKernelPath(cause)}; or, to keep the sidecars, set policy.local_calls = false in the agent's configuration`,
  names_off: `choose a network that no machine uses: set service_range with ${editMeta}`,
  names_missing: 'replace them: photoncloud-ctl rollout restart SERVICE',
  sidecar_problem: (about) => `read the sidecar's log: ${nodeLogs(about)}`,
  mesh_off: "set mesh.enabled in the agent's configuration, or mesh_mode: none in the service",
  invalid_assignment: 'delete the assignment: the controller writes it again',
  invalid_ingress: 'delete the ingress record: the controller writes it again',
  environment_mismatch: "correct cluster.environment in the agent's configuration",
  certificate_expired: reachSigner,
  certificate_revoked: 'to allow it new certificates: photoncloud-ctl cert renew service/NAME',
  certificate_failed: reachSigner,
  identity_lost: joinAgain,
  // Instances.
  image_missing: 'push the image or correct its name; if a compose file builds it, add --build to stack deploy. The agent retries the pull',
  port_taken: (_, { port }) =>
    `free the port on the node${typeof port !== 'number' ? '' : ` (ss -ltunp 'sport = :${port}' shows the process)`}, or choose another: ports in a compose file, host_port in a record. Without a number, a free port is chosen`,
  waiting: 'check that the agent reaches the store',
  unit_broken: 'nothing: the agent creates its container again',
  exited: ({ output, replace }) => `read ${output}; then ${replace}`,
  not_restarted: ({ output, service }, { exit_code: code }) =>
    code === 0
      ? `read ${output}. A server must stay in the foreground; if the app is meant to exit, remove its ports and expose from the compose file`
      : `read ${output}; to start it again: photoncloud-ctl rollout restart ${service}`,
  out_of_memory: (_, { limit }) =>
    limit === undefined
      ? `free memory on its node, or reserve some with a limit: ${memoryKeys}`
      : `let the app use less memory, or raise its limit: ${memoryKeys}`,
  start_failed: 'correct the command, the user or the volumes of the service',
  process_failed: 'correct the command or the user of the service',
  probe_failed: ({ output }) =>
    `read ${output}; check the port of the app, and its health check: healthcheck in a compose file, health in a record`,
  starting: ({ node, output }) => `wait; if it stays, read ${output}, and the log of the agent: ${nodeLogs({ node })}`,
  sidecar_pending: ({ node }) => `see the conditions of its node: photoncloud-ctl why node/${node}`,
  certificate_pending: (about) => `${reachSigner(about)}; see photoncloud-ctl why node/${about.node}`,
  secret_pending: reachSigner,
  api_unreachable: reachSigner,
  api_denied: "the controller's log shows why it does not sign for this node",
  restarting: ({ output }) => `read ${output}; the agent restarts an app that is not ready after health.restart_after_s`,
  join_waits: (_, { service }) =>
    `it starts as soon as it can join ${service}; if it keeps waiting, check that service: photoncloud-ctl why ${service}`,
  join_lost: 'nothing: the agent starts it again, and it joins the next container',
  vanished: 'check what removes containers or processes on its node',
  pre_stop: 'nothing: the agent stops the app after the answer',
  pre_stop_failed: 'check pre_stop.path, and the log of the app',
  output_pending: 'nothing: the agent continues by itself',
  rebooting: ({ node }) => `wait for the machine; if it is up, see photoncloud-ctl why node/${node}`,
  copy_marked: 'wait for the move or the restore; if there is none, see which node has the current copy: photoncloud-ctl volume list',
  copy_missing: ({ service }) =>
    `mount the disk that has the data, or put a single file back; or restore a backup: ${restoreCommand(service)}; or start with the files that are there now, if any, which stay unchanged: photoncloud-ctl volume start-empty ${service}`,
  mount_missing: 'mount it on the node; the agent then starts the app',
  store_outage: 'restore the store for its node: the agent then starts the instance again',
  unhealthy: ({ output }) => `read ${output}`,
  crashed: ({ output }) => `read ${output}`,
  network_pending: (about) => `wait; if it stays, read the log of the agent: ${nodeLogs(about)}`,
  processes_unknown: (about) => `read the log of the agent, which could not list its processes: ${nodeLogs(about)}`,
  frozen: 'restore the store for its node: until then the agent creates, stops and removes nothing',
  deleted_by_hand: 'nothing: the instance ends by itself',
  // Jobs.
  invalid_schedule: 'correct schedule.cron or schedule.time_zone of the service',
  job_waits: 'see what it waits for',
  schedule: 'nothing: the run starts when it is due',
  task_stopped: 'to run the job again: photoncloud-ctl job run SERVICE',
  revision_lost: 'to run the job again: photoncloud-ctl job run SERVICE',
  run_failed: ({ run, service }) =>
    `read its output: photoncloud-ctl job logs ${run}; then run it again: photoncloud-ctl job run ${service}`,
  job_timer: 'nothing: it continues by itself',
  waiting_for_drain: 'nothing: it continues by itself',
  previous_job: 'wait for its runs to end, or stop them',
  run_under_way: ({ run }) => `wait for the run to end, or stop it: photoncloud-ctl job stop ${run}`,
  // What doctor finds.
  record_skipped: ({ edit }) => `fix the record: ${edit}`,
  file_owner: (_, { path, uid }) => `chown ${uid} ${path}`,
  directory_writable: (_, { path }) => `chmod go-w ${path}`,
  key_readable: (_, { path, renew }) => `chmod 600 ${path}; if another user may have read the key, replace it: ${renew}`,
  certificate_missing: replaceCertificate,
  certificate_mismatch: replaceCertificate,
  certificate_refused: replaceCertificate,
  certificate_unassigned: ({ node }) => `nothing if its last instance has just ended; else run photoncloud-ctl why node/${node}`,
  certificate_replaced: ({ node }) => `run photoncloud-ctl why node/${node}`,
  certificate_unrecorded: (_, { fingerprint }) => `photoncloud-ctl cert revoke --fingerprint ${fingerprint} --reason 'not on record'`,
  root_missing: awaitBundle,
  root_untrusted: awaitBundle,
  node_certificate_expired: joinAgain,
  certificates_expired: reachSigner,
  renewal_late: reachSigner,
  revoked_in_use: ({ node }) => `see why it was not replaced: photoncloud-ctl why node/${node}`,
  revoked_soon: 'check that a controller runs: it replaces them in time',
  issuer_replaced: 'nothing during a rotation of the CA: the agents renew them; photoncloud-ctl cert rotate-ca --status shows the progress',
  ca_expired: 'photoncloud-ctl cert rotate-ca',
  ca_expires: 'photoncloud-ctl cert rotate-ca',
  ca_broken: 'repair it, or copy this directory from another controller',
  ca_unnamed: 'photoncloud-ctl cert init',
  ca_missing: (_, { ca }) => `copy the directory ${ca} from another controller`,
  clock_differs: setClocks,
  data_in_memory: 'set data_dir to a directory on a disk, and join again',
  connections_reset: 'sysctl -w net.ipv4.tcp_migrate_req=1',
  runc_old: (_, { version }) =>
    version.startsWith('crun ')
      ? `install runc ${fixedRunc} on the node, and set runtime = "runc" under [engine] in Podman's containers.conf: no version of crun counts as fixed`
      : `update runc on the node to ${fixedRunc}`,
  ports_exposed: 'update Docker to 28 or later, or close the ports: iptables -t raw -I PREROUTING ! -i lo -d 127.0.0.0/8 -j DROP',
  kill_mode: (_, { unit }) => `set KillMode=process: systemctl edit ${unit}`,
  no_network: "read the engine's log on the node",
  bridge_unknown: 'use Docker or Podman as root. For Podman, set engine = "podman" under [docker] in the configuration of the agent',
  app_exposed: 'check that the agent runs as root, and that no other program removes its table from the packet filter',
  app_unreachable: (_, { pool }) => `let the firewall pass connections to containers. With ufw: ufw allow out to ${pool}`,
  dns_blocked: (_, { pool }) =>
    `let the firewall accept packets from containers. With ufw: ufw allow from ${pool}. Without a firewall, see the node's conditions: photoncloud-ctl status`,
  calls_blocked: (_, { pool }) => `let the firewall accept connections from containers. With ufw: ufw allow from ${pool}`,
  no_way_out: (_, { pool }) =>
    `let the firewall forward and masquerade packets from ${pool}, and check that net.ipv4.ip_forward is 1 and that the agent runs`,
  pair_blocked: "let the firewalls pass TCP between the nodes, to the agent's API and to port_range, and check that the agent runs there",
  mtu_small: (_, { path }) => `nothing while ICMP passes; otherwise set the MTU of the interfaces to ${path}`,
  packets_dropped: (_, { path }) =>
    `large calls and moves hang there: set the MTU of the interfaces to ${path}, or let the path pass larger packets or report them by ICMP`,
  reboot_pending: 'photoncloud-ctl node reboot --all --if-required',
  reboot_draining: ({ node }) => `if node reboot has ended, run it again. To cancel the reboot: ${uncordonCommand(node)}`,
  reboot_ordered: ({ node }) =>
    `if the machine does not return, check its console and journalctl -u photoncloud-agent. To cancel the reboot: ${uncordonCommand(node)}`,
  reboot_routes: ({ node }) => `nothing if it has just booted; otherwise see its other conditions: photoncloud-ctl why node/${node}`,
  reboot_refused: 'fix the cause, or drain the node and reboot it by hand',
  share_crowded: ({ node }) =>
    `if the machine is compromised: photoncloud-ctl node delete ${node} --force. To free the history now: photoncloud-ctl store compact. For larger shares, raise --quota of the store`,
  store_open: 'photoncloud-ctl store secure',
  held_for_backup: 'nothing: it starts again after the last pass of the backup',
  no_backup_target:
    'add one: photoncloud-ctl backup target add NAME LOCATION. To acknowledge that a service needs none: photoncloud-ctl backup exclude SERVICE',
  bind_mount_no_backup: (_, { source }) =>
    `to back it up: photoncloud-ctl backup include ${shellWord(source)}. If it is only read, mount it read-only. To acknowledge that it needs no backup: photoncloud-ctl backup exclude ${shellWord(source)}`,
  file_no_backup: (_, { source }) =>
    `mount its directory instead; or, if the app only reads it, add :ro. To acknowledge that it needs no backup: photoncloud-ctl backup exclude ${shellWord(source)}`,
  job_volume_no_backup: (_, { source }) =>
    `mount it writable in a service too. To acknowledge that it needs no backup: photoncloud-ctl backup exclude ${shellWord(source)}`,
  network_volume_no_backup: (_, { source }) =>
    `back it up on its server; or, if the app only reads it, mount it read-only. To acknowledge this: photoncloud-ctl backup exclude ${shellWord(source)}`,
  recover_blocked: (_, { source }) =>
    source.startsWith('/')
      ? 'use a named volume instead, or remove recover'
      : `back it up: photoncloud-ctl backup include ${shellWord(source)}; or remove recover. A cache without a database may start empty beside other data, if backup.exclude of each service that writes it names it`,
  data_backup_failed: (_, { slot }) => `fix that; the controller retries, or run photoncloud-ctl backup run ${slot}`,
  data_verify_failed: (_, { slot }) =>
    `do not rely on this backup. Fix the cause; for a damaged repository, set another backup.target. Then: photoncloud-ctl backup run ${slot}`,
  data_verify_inconclusive: (_, { slot }) =>
    `fix that; it is no fault of the backup. The controller retries, or run photoncloud-ctl backup verify ${slot}`,
  data_backup_waits: (_, { slot }) => `fix that; to see the last backups: photoncloud-ctl backup list ${slot}`,
  data_backup_overdue: (_, { slot }) => `to start it now, or to see why it does not: photoncloud-ctl backup run ${slot}`,
  data_verify_overdue: (_, { slot }) => `to start it now, or to see why it does not: photoncloud-ctl backup verify ${slot}`,
  data_backup_warning: (_, { slot }) => `fix that, then run photoncloud-ctl backup run ${slot}`,
  backup_failed: 'read why on its machine: journalctl -u photoncloud-controller --grep backup',
  backup_not_copied: 'add an S3 bucket or an SFTP server, which gets it within a minute: photoncloud-ctl backup target add --help',
  backup_old: 'a controller writes backups only of a store that it reaches and trusts: photoncloud-ctl doctor store',
  sealed: 'give three shares: photoncloud-ctl cluster unseal',
  master_key_lost: (_, { key }) =>
    `start a controller that has it, or put the file master-${key}.key back into the CA directory. If it is lost: docs/master-key.md#if-the-key-is-lost`,
  master_key_missing:
    'it fetches the key from the other controllers; read why that fails: journalctl -u photoncloud-controller --grep master',
  key_rotation_interrupted: 'start it again: photoncloud-ctl secret rotate-key, or photoncloud-ctl cluster seal',
  recovery_keys_differ: 'give all of them a new one: photoncloud-ctl cluster recovery-key',
};

/** Codes that have advice of their own. */
export const advisedCodes: readonly string[] = Object.keys(advice);

/** What the operator can do about a reason, unless its details say it: an imperative phrase in lower case, without a full stop. */
export function adviceOn(code: string, about: Partial<About> = {}, details: Readonly<Record<string, unknown>> = {}): string {
  if (typeof details['advice'] === 'string') return details['advice'].replace(/^[A-Z](?=[a-z])/, (first) => first.toLowerCase());
  const found = Object.hasOwn(advice, code) ? (advice[code as Advised] as Advice<ConditionType>) : undefined;
  if (typeof found !== 'function') return found ?? general;
  try {
    return found({ ...unnamed, ...about }, details);
  } catch {
    // A node can report a code with the details of another one.
    return general;
  }
}

/** The same as a sentence, for the next step of an error. */
export function nextStep(code: ReasonCode, about: Partial<About> = {}, details: object = {}): string {
  const advice = adviceOn(code, about, { ...details });
  return advice.startsWith('photoncloud-ctl') ? `Run ${advice}` : advice.charAt(0).toUpperCase() + advice.slice(1);
}

const mostNamed = 8;

/** Prints the output of the agent, the sidecars and Caddy. */
function nodeLogs({ node }: Pick<About, 'node'>): string {
  return `photoncloud-ctl logs node/${node}`;
}

/** What a node needs in order to get a certificate. */
function reachSigner({ node, signers }: About): string {
  if (signers?.length === 0) return 'start a controller with the CA directory (--ca-dir): none that runs signs certificates';
  const which = signers ? `a controller that signs: ${signers.slice(0, mostNamed).join(', ')}` : 'a controller with a CA directory';
  return `check that ${node === unnamed.node ? 'the node' : node} reaches ${which}`;
}

function openKernelPath(cause: string): string {
  if (cause === 'nftables') return `remove "firewall-backend" from the node's daemon.json, and reboot the node`;
  if (cause === 'unsupported') return 'install the package conntrack on the node, and set net.ipv4.ip_forward=1';
  return "let the node's firewall forward connections with the mark 0x40000000";
}

function moveAgain(_: About, { to, volume }: { to: string; volume: string }): string {
  return `run photoncloud-ctl volume move ${volume} --to ${to}, or drain its node again`;
}

/** For a node whose certificate can't request another one. */
function joinAgain({ node }: Pick<About, 'node'>): string {
  return `run photoncloud-ctl node token create --node ${node} --replace, then the printed command on the machine; its instances keep running`;
}

function replaceCertificate({ node }: About, { holder }: { holder: string }): string {
  return holder === `node/${node}` ? joinAgain({ node }) : `run photoncloud-ctl why node/${node}`;
}

function awaitBundle(): string {
  return 'nothing during a rotation of the CA: the agent fetches the bundle within seconds; else check that it reaches a controller';
}

function setClocks(): string {
  return 'set the clocks by NTP (timedatectl): a wrong clock makes valid certificates look expired';
}
