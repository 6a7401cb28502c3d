// Reasons that are about a node: why it takes no work, or can't do it.
import { advise, commandFor } from '#model/core/advice.ts';
import { runtimeName } from './container-engines.ts';
import { failure } from '#model/core/failures.ts';
import { memoryKeys, nodeLogsCommand } from '#model/core/phrases.ts';
import { fact, row } from '#model/core/reason-row.ts';
import { deleteCommand, uncordonCommand, lostMachineAdvice } from '#model/core/commands.ts';

const checkEngine = "check that the engine runs on the node (systemctl status docker), and the agent's socket setting";

const checkMachine = 'check the machine, its network and its agent (systemctl status photoncloud-agent)';

export const enableDriver = "set enabled = true for the driver in the agent's configuration and restart the agent";

const fixedRunc = '1.2.8, 1.3.3, 1.4.0 or a later release of these series';

const enableControllers =
  "turn the missing cgroup controllers on in the node's boot options, such as cgroup_enable=memory, and reboot it";

function setClocks(): string {
  return 'set the clocks by NTP (timedatectl): a wrong clock makes valid certificates look expired';
}

const addressRefusals = {
  not_unicast: 'it is a loopback, link-local, multicast or reserved address',
  service_range: 'it is in service_range',
  container_range: 'it is in a network of containers',
  assigned: 'in a WireGuard mesh, the controller assigns all addresses',
  other_node: 'another node has it',
  floating: 'it is the floating address',
  server: 'a controller or the store has it',
  no_api: 'its agent serves no API, at which the controller could verify it',
  not_there: "its agent's API does not respond there",
};

/** Why a node does not get the address that it states. */
export type AddressRefusal = keyof typeof addressRefusals;

export const nodeReasons = {
  // Its absence.
  machine_waiting: row(
    { machines: 'number' },
    ({ machines }) => `${machines} ${machines === 1 ? 'machine' : 'machines'} asked to join without a token`,
    advise`list them: ${commandFor('listPendingMachines')}`,
    'notice',
  ),
  no_agent: row(
    { node: 'text' },
    ({ node }) => `no agent has ever reported for node ${node}`,
    ({ node }) =>
      advise`run ${commandFor('createToken', { node })}, then the printed command on the machine; if it has joined, start photoncloud-agent there`,
  ),
  node_doubt: row(
    { node: 'text' },
    ({ node }) => `node ${node} does not respond, but does not count as lost yet`,
    `${checkMachine}; a new leader waits before it counts a node as lost`,
    'critical',
  ),
  not_fenced: row(
    { node: 'text', instance: 'text' },
    ({ node, instance }) =>
      `${instance} is not replaced: its node ${node} is failed, but it has no fence, so it may still write to its shared volume`,
    ({ instance }) =>
      advise`repair the node; or make sure that its machine is off, and have the instance replaced: ${deleteCommand(instance)}. For an automatic failover, set disconnect.stop_after_s`,
  ),
  waiting_for_fence: row(
    { node: 'text', instance: 'text' },
    ({ node, instance }) =>
      `${instance} writes to a shared volume on node ${node}, which is failed; it is replaced once that machine must have killed it (disconnect.stop_after_s)`,
    `${checkMachine}; if the agent returns in time, nothing is replaced`,
  ),
  /** `replace_after_s`: how long the service waits for the node; absent: until the node counts as failed. */
  node_lost: row(
    { node: 'text', instance: 'text?', replace_after_s: 'number?' },
    ({ node, instance, replace_after_s: afterS }) => {
      if (instance === undefined) return `node ${node} has stopped responding`;
      return afterS === undefined
        ? `${instance} is on node ${node}, which has stopped responding; it is replaced if the node counts as failed`
        : `${instance} is on node ${node}, which is lost; if another node fits, it is replaced once the node has been lost for ${afterS} s (disconnect.replace_after_s), or at once if you delete it`;
    },
    `${checkMachine}; if the agent returns in time, nothing is replaced`,
    'critical',
  ),
  liveness_absent: fact({ node: 'text' }, ({ node }) => `node ${node} has stopped responding`),
  node_failed: row(
    { node: 'text' },
    ({ node }) => `node ${node} has not responded for so long that it counts as failed`,
    ({ node }) =>
      advise`repair the machine, or start its agent (systemctl start photoncloud-agent). ${lostMachineAdvice(node)}`,
    'critical',
  ),
  node_deleted: row(
    { node: 'text' },
    ({ node }) => `the record of its node ${node} is deleted`,
    'nothing: the controller replaces or removes the instance. To keep the node, apply its record again',
  ),
  node_unknown: row(
    { instance: 'text', node: 'text' },
    ({ instance, node }) => `${instance} is on node ${node}, which has no valid record`,
    'apply or fix the Node record that it names',
  ),
  mass_loss: row(
    { nodes: 'number' },
    ({ nodes }) =>
      `${nodes} nodes lost their agents at once, which may be a fault of the network, so the controller moves no instances`,
    ({ node }) =>
      advise`check the network and the store: once the agents are back, the cluster continues by itself. Set the state of a dead machine to failed: ${commandFor('readForEdit', { kind: 'node', id: node })}. If fewer nodes are missing, the controller replaces them after the grace period`,
    'critical',
  ),
  suspended: row(
    { part: 'text' },
    ({ part }) =>
      `it wrote more than its share of the store (${part}), so the controller has suspended it: it can no longer report its state`,
    ({ node }) =>
      advise`an agent never writes that much, so check the machine. If it is compromised: ${commandFor('deleteNode', { node, force: true })}; otherwise: ${commandFor('resumeNode', { node })}`,
    'critical',
  ),
  // Its agent and its engines.
  engine_unreachable: row(
    { problem: 'text', driver: 'text?', advice: 'text?' },
    ({ problem }) => problem,
    checkEngine,
    'critical',
  ),
  engine_lost: row(
    { problem: 'text', advice: 'text?' },
    ({ problem }) => `its container does not run, and the agent can't start it: ${problem}`,
    checkEngine,
  ),
  engine_failed: failure("fix that on the node; the agent retries, and the engine's log has the details"),
  processes_unknown: row(
    { problem: 'text' },
    ({ problem }) => `the agent can't list its processes: ${problem}`,
    (about) => advise`fix that on the node; the agent retries, and its log has the details: ${nodeLogsCommand(about)}`,
  ),
  driver_off: row(
    { driver: 'text', assignment: 'text?' },
    ({ driver, assignment }) => {
      const off = `${driver}.enabled is false in the configuration of the node's agent`;
      if (assignment === undefined) return off;
      return `${off}, and the instance may still run: enable the driver and restart the agent, so that it removes the instance, or make sure that nothing of it runs and delete ${assignment}`;
    },
    `${enableDriver}, or keep the service off the node with placement`,
  ),
  live_restore_off: row(
    {},
    () => 'dockerd runs without live-restore: if it restarts, every container here restarts',
    advise`run ${commandFor('install')} on the node, or set "live-restore": true in its daemon.json`,
    'notice',
  ),
  limits_off: row(
    { limits: 'texts' },
    ({ limits }) => `the machine can't enforce these limits of containers: ${limits.join(', ')}`,
    enableControllers,
    'notice',
  ),
  limits_ignored: row(
    { services: 'texts' },
    ({ services }) => `containers of ${services.join(', ')} run without some of their limits`,
    `${enableControllers}; or choose other nodes with placement`,
  ),
  memory_exhausted: row(
    { users: 'texts', killed: 'text?' },
    ({ users, killed }) => {
      const measured = users.length === 0 ? '' : `; last measured: ${users.join(', ')}`;
      return `the machine ran out of memory, and killed ${killed ?? 'processes'}${measured}`;
    },
    `give the app that used it a memory limit (${memoryKeys}), move apps to other nodes, or add memory`,
  ),
  runc_old: row(
    { version: 'text' },
    ({ version }) =>
      `${runtimeName(version)} may lack the fixes for CVE-2025-31133 and related faults, so the agent refuses some mounts`,
    (_, { version }) =>
      version.startsWith('crun ')
        ? `install runc ${fixedRunc} on the node, and set runtime = "runc" under [engine] in Podman's containers.conf: no version of crun counts as fixed`
        : `update runc on the node to ${fixedRunc}`,
  ),
  kill_mode: row(
    { unit: 'text', mode: 'text' },
    ({ unit, mode }) => `${unit} has KillMode=${mode}: a restart of the agent stops every process that it started`,
    (_, { unit }) => `set KillMode=process: systemctl edit ${unit}`,
  ),
  data_in_memory: row(
    {},
    () => 'data_dir is in memory: a reboot deletes the identity of the node and its assignments',
    'set data_dir to a directory on a disk, and join again',
  ),
  environment_mismatch: row(
    { agent: 'text', cluster: 'text' },
    ({ agent, cluster }) =>
      `cluster.environment is ${agent} in the configuration of the agent; the cluster is ${cluster}, which counts`,
    "correct cluster.environment in the agent's configuration",
  ),
  invalid_assignment: row(
    { problem: 'text' },
    ({ problem }) => problem,
    'delete the assignment: the controller writes it again',
  ),
  // Its address and its clock.
  address_gone: row(
    { address: 'text', current: 'text?' },
    ({ address, current }) =>
      `this machine no longer has its address ${address}; ${current === undefined ? 'it has none that peers can reach' : `it has ${current}`}`,
    ({ edit }) =>
      advise`give the machine its address again, or set ip to the new one: ${edit}. With node.follow_address = true the agent does that itself`,
    'critical',
  ),
  address_refused: row(
    { address: 'text', cause: 'text' },
    ({ address, cause }) => {
      const text = Object.hasOwn(addressRefusals, cause) ? addressRefusals[cause as AddressRefusal] : cause;
      return `the controller refuses the address ${address} that the node states: ${text}`;
    },
    ({ edit }, { cause }) => {
      const byHand = advise`if you know the machine's address, enter it as ip and remove any joined_from: ${edit}`;
      const isUnreached = cause === 'not_there' || cause === 'no_api';
      return isUnreached
        ? advise`let the controller reach the agent's API (agent_api in its configuration, port 9102); or, ${byHand}`
        : byHand;
    },
  ),
  /** The type of a condition, whose reason is `ahead` or `behind`. */
  clock_off: row({}, () => 'its clock differs from that of the controller', setClocks),
  ahead: fact({ seconds: 'number' }, ({ seconds }) => `its clock is ${seconds} s ahead of the controller's`),
  behind: fact({ seconds: 'number' }, ({ seconds }) => `its clock is ${seconds} s behind the controller's`),
  clock_differs: row(
    { by: 'text', direction: 'text' },
    ({ by, direction }) => `the clock of this machine is about ${by} ${direction} those of the live nodes`,
    setClocks,
  ),
  clock_jumped: row(
    { by: 'text', direction: 'text' },
    ({ by, direction }) =>
      `the clock of this machine has jumped ${by} ${direction}, and NTP has not confirmed its time`,
    setClocks,
  ),
  // Its drain.
  cordoned: row(
    { node: 'text' },
    ({ node }) => `node ${node} is cordoned: it keeps its instances and takes no new ones`,
    ({ node }) => advise`to let it take new instances: ${uncordonCommand(node)}`,
  ),
  /** `node`: all of a node is to be emptied. */
  draining: row(
    { node: 'text?' },
    ({ node }) =>
      node === undefined
        ? 'it gets no new calls, and stops when its open connections have closed'
        : `node ${node} drains: each instance stops when its replacement is ready`,
    'nothing: the drain continues by itself',
    'notice',
  ),
  in_progress: fact({ left: 'number' }, ({ left }) =>
    left === 0 ? 'its data still moves' : `${left} ${left === 1 ? 'instance is' : 'instances are'} left on it`,
  ),
  /** `volumes`: those whose data is still there. */
  done: fact({ volumes: 'texts' }, ({ volumes }) =>
    volumes.length === 0
      ? 'nothing in use is left on it; it can be removed'
      : `nothing runs on it; it still has the data of ${volumes.join(', ')}`,
  ),
  // Why an instance is still on a draining node.
  no_instance_record: row(
    {},
    () => 'its record is missing, its assignment exists',
    'nothing: the controller restores the record or deletes the assignment',
  ),
  ending: row(
    { state: 'text', problem: 'text?' },
    ({ state, problem }) =>
      state === 'gone'
        ? 'it has stopped; the controller deletes its record'
        : `it is draining${problem === undefined ? '' : `: ${problem}`}`,
    'nothing: the instance exits by itself',
  ),
  task_running: row(
    { job: 'text' },
    ({ job }) => `it runs a task of job ${job}`,
    ({ run }) => advise`wait for the run to end, or stop it: ${commandFor('stopRun', { run })}`,
  ),
  service_deleted: row(
    {},
    () => 'its service is deleted, and it was registered by hand',
    ({ instance }) => advise`delete the instance: ${deleteCommand(instance)}`,
  ),
  unmanaged: row(
    {},
    () => 'it was started outside PhotonCloud',
    ({ instance }) => advise`stop it, then delete its record: ${deleteCommand(instance)}`,
  ),
  leaves_last: row(
    {},
    () => 'its service is global: it stops when the other instances have left the node',
    'nothing: it stops by itself',
  ),
  replacement_pending: row(
    {},
    () => 'it stays until another instance is ready in its place',
    ({ node, service }) =>
      advise`wait, or fix what keeps the new instance from being ready: ${commandFor('explainSubject', { subject: `service/${service}` })}; to end the drain: ${uncordonCommand(node)}`,
  ),
  // Events.
  agent_started: fact({ adopted: 'number' }, ({ adopted }) =>
    adopted === 0
      ? 'the agent started; nothing was running'
      : `the agent started and adopted ${adopted} running ${adopted === 1 ? 'instance' : 'instances'}`,
  ),
  address_changed: fact({ from: 'text', to: 'text' }, ({ from, to }) => `its address changed from ${from} to ${to}`),
  file_broken: fact(
    { files: 'texts' },
    ({ files }) => `could not read its own files, and rebuilds them: ${files.join(', ')}`,
  ),
  lost: fact({}, () => 'it has stopped responding: the machine, its network or its agent is down'),
  failed: fact({}, () => 'it counts as failed: its instances are replaced elsewhere, if they can move'),
  back: fact({}, () => 'it responds again'),
  active: fact({}, () => 'it takes new instances'),
  drained: fact({}, () => 'no instance is left on it'),
  mass_loss_over: fact({}, () => 'fewer nodes are lost: the controller marks and replaces lost nodes again'),
} as const;
