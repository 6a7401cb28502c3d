// Reasons that no record carries: `why` and `status` find them in the cluster as a whole.
import { row } from './row.ts';

export const observedReasons = {
  /** `last`: when a controller wrote its last event. */
  no_leader: row(
    { last: 'text?' },
    ({ last }) =>
      `no controller leads: nothing is decided, running instances keep running${last === undefined ? '' : `; the last event of a controller was at ${last}`}`,
  ),
  alert_failed: row({ channel: 'text', problem: 'text' }, ({ channel, problem }) => `could not send to the channel ${channel}: ${problem}`),
  controller_missing: row({ node: 'text' }, ({ node }) => `node ${node} has a member of the store, but its controller does not run`),
  https_expires: row({ host: 'text', expires_at: 'text' }, ({ host, expires_at }) => `the certificate of ${host} expires ${expires_at}`),
  store_full: row({ problem: 'text?' }, ({ problem }) => problem ?? 'the store is out of space: controllers and agents cannot write'),
  /** Revisions of the store: `written` of the record, `seen` by the controller. */
  not_seen: row(
    { written: 'number', seen: 'number' },
    ({ written, seen }) =>
      `the controller has not seen the last change yet: it is mod_revision ${written}, the controller has seen ${seen === 0 ? 'none' : seen}`,
  ),
  unknown_key: row({}, () => 'no record has this key: all programs ignore it'),
  machine_waiting: row(
    { machines: 'number' },
    ({ machines }) => `${machines} ${machines === 1 ? 'machine' : 'machines'} asked to join without a token`,
  ),
  call_denied: row(
    { source: 'text', target: 'text', node: 'text' },
    ({ source, target, node }) => `node ${node} has refused calls from ${source} to ${target}: no policy allows them`,
  ),
  no_ingress: row({ host: 'text', path: 'text' }, ({ host, path }) => `no node serves ${host}${path}`),
  /** `problem`: what keeps the node from serving the route. */
  routes_pending: row(
    { node: 'text', host: 'text', path: 'text', problem: 'text?' },
    ({ node, host, path, problem }) => `node ${node} does not serve ${host}${path} yet${problem === undefined ? '' : `: ${problem}`}`,
  ),
  no_agent: row({ node: 'text' }, ({ node }) => `no agent has ever reported for node ${node}`),
  node_doubt: row(
    { node: 'text' },
    ({ node }) => `the agent of node ${node} does not report; the leader does not count the node as lost yet`,
  ),
  node_failed: row({ node: 'text' }, ({ node }) => `the agent of node ${node} did not return within the grace period`),
  node_deleted: row({ node: 'text' }, ({ node }) => `the record of its node ${node} is deleted`),
  cordoned: row({ node: 'text' }, ({ node }) => `node ${node} is cordoned: it keeps its instances and takes no new ones`),
  starting: row({}, () => 'its agent pulls the image, starts the app, or waits for the first successful probe'),
  /** `started`: how many of its tasks were ever started. */
  run_failed: row(
    { started: 'number', problem: 'text?' },
    ({ started, problem = 'the run failed' }) => `${problem}${started === 0 ? '; none of its tasks was started' : ''}`,
  ),
  /** `made`: how many instances of the revision exist or existed. */
  rollout_failed: row(
    { revision: 'text', made: 'number?', previous: 'text?' },
    ({ revision, made, previous }) =>
      `revision ${revision} was not ready in time; ${
        made === 0
          ? 'none of its instances could start'
          : previous === undefined
            ? 'its instances are kept'
            : `ready instances of revision ${previous} are kept`
      }`,
  ),
  rollout_rolled_back: row(
    { revision: 'text', previous: 'text?', secrets: 'text?' },
    ({ revision, previous = 'before', secrets }) =>
      `revision ${revision} was not ready in time; the service returns to revision ${previous}${secrets ? `, with ${secrets}` : ''}`,
  ),
  mass_loss: row({ nodes: 'number' }, ({ nodes }) => `${nodes} nodes lost their agents at once: the controller marks and moves nothing`),
  // Why an instance is still on a draining node.
  no_instance_record: row({}, () => 'its record is missing, its assignment exists'),
  ending: row({ state: 'text', problem: 'text?' }, ({ state, problem }) =>
    state === 'gone' ? 'it has stopped; the controller deletes its record' : `it is draining${problem === undefined ? '' : `: ${problem}`}`,
  ),
  task_running: row({ job: 'text' }, ({ job }) => `it runs a task of job ${job}`),
  service_deleted: row({}, () => 'its service is deleted, and it was registered by hand'),
  unmanaged: row({}, () => 'it was started outside PhotonCloud'),
  leaves_last: row({}, () => 'its service is global: it stops when the other instances have left the node'),
  replacement_pending: row({}, () => 'it stays until another instance is ready in its place'),
} as const;
