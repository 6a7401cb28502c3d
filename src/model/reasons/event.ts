// Codes of events: what happened. Events about a condition have the code of the condition.
import { memoryLack } from './instance.ts';
import { row } from './row.ts';

const rollout = row({ service: 'text', revision: 'text', previous: 'text?' }, ({ revision, previous }) =>
  previous === undefined ? `revision ${revision}` : `from revision ${previous} to ${revision}`,
);
/** `changes`: one for each authority. */
const authorities = row({ changes: 'texts' }, ({ changes }) => changes.join('; '));

export const eventReasons = {
  // Backups.
  data_backed_up: row({ slot: 'text', snapshot: 'text' }, ({ slot, snapshot }) => `saved the backup ${snapshot} of ${slot}`),
  data_verified: row({ slot: 'text', snapshot: 'text' }, ({ slot, snapshot }) => `verified the backup ${snapshot} of ${slot}`),
  data_readable: row({ slot: 'text', snapshot: 'text' }, ({ slot, snapshot }) => `the backup ${snapshot} of ${slot} is readable`),
  // Instances.
  image_ready: row({ image: 'text' }, ({ image }) => `the image ${image} is on the node`),
  started: row({}, () => 'started'),
  restarted: row({}, () => 'restarted'),
  ready: row({}, () => 'ready'),
  completed: row({}, () => 'the app exited with code 0, and is not restarted (run.restart_policy)'),
  unhealthy: row({ problem: 'text?' }, ({ problem }) => problem ?? 'no longer ready'),
  process_killed: row({ limit: 'number?' }, ({ limit }) => `the kernel killed one of its processes: ${memoryLack(limit)}`),
  signalled: row({ signals: 'texts' }, ({ signals }) => `got ${signals.join(' and ')} for new versions of its secrets`),
  stopped: row({ signal: 'text?' }, ({ signal }) => `stopped with ${signal ?? 'its default signal'}`),
  gone: row({}, () => 'nothing of it is left on its node'),
  placed: row(
    { node: 'text', slot: 'number?', revision: 'text?' },
    ({ node, slot, revision }) =>
      `placed on node ${node}${slot === undefined ? '' : `, slot ${slot}`}${revision === undefined ? '' : `, revision ${revision}`}`,
  ),
  adopted: row(
    { node: 'text', slot: 'number?' },
    ({ node, slot }) => `adopted on node ${node}${slot === undefined ? '' : `, as slot ${slot}`}`,
  ),
  restored: row({}, () => 'the controller restored its record'),
  assigned: row({}, () => 'the controller assigned it to its node'),
  unassigned: row({}, () => 'the controller withdrew its assignment'),
  deleted: row({}, () => 'its record is deleted'),
  // Nodes.
  agent_started: row({ adopted: 'number' }, ({ adopted }) =>
    adopted === 0
      ? 'the agent started; nothing was running'
      : `the agent started and adopted ${adopted} running ${adopted === 1 ? 'instance' : 'instances'}`,
  ),
  store_lost: row({ problem: 'text' }, ({ problem }) => `the agent no longer follows the store: ${problem}; what runs continues`),
  store_back: row({}, () => 'the agent follows the store again'),
  address_changed: row({ from: 'text', to: 'text' }, ({ from, to }) => `its address changed from ${from} to ${to}`),
  image_removed: row(
    { image: 'text', megabytes: 'number' },
    ({ image, megabytes }) => `removed the image ${image} of ${megabytes} MB, which no container, service or kept revision needs`,
  ),
  roots_changed: row({}, () => 'the node trusts another set of root certificates'),
  identity_renewed: row({}, () => 'the node has a new certificate'),
  certificate_issued: row({ service: 'text' }, ({ service }) => `the node has a certificate for ${service}`),
  certificate_renewed: row({ service: 'text' }, ({ service }) => `the node has a new certificate for ${service}`),
  sidecar_started: row({ process: 'text' }, ({ process }) => `${process} started`),
  sidecar_restarted: row({ process: 'text' }, ({ process }) => `${process} had exited and was restarted`),
  caddy_started: row({}, () => 'Caddy started'),
  caddy_restarted: row({}, () => 'Caddy had exited and was restarted'),
  caddy_stopped: row({}, () => 'Caddy stopped'),
  routes_applied: row({ revision: 'number' }, ({ revision }) => `Caddy serves the routes of table ${revision}`),
  routes_removed: row({}, () => 'Caddy serves no routes of the cluster any more'),
  routes_published: row(
    { revision: 'number', routes: 'number' },
    ({ revision, routes }) => `table ${revision} has ${routes} ${routes === 1 ? 'route' : 'routes'}`,
  ),
  routes_withdrawn: row({}, () => 'it serves no routes any more'),
  lost: row({}, () => 'its agent lost its lease; the node counts as failed when the grace period is over'),
  failed: row({}, () => 'it counts as failed: its instances are replaced elsewhere, if they can move'),
  back: row({}, () => 'its agent is back'),
  active: row({}, () => 'it takes new instances'),
  drained: row({}, () => 'no instance is left on it'),
  copy_refused: row({ problem: 'text' }, ({ problem }) => problem),
  file_broken: row({ files: 'texts' }, ({ files }) => `could not read its own files, and rebuilds them: ${files.join(', ')}`),
  // Services and clusters.
  digest_unknown: row(
    { image: 'text', problem: 'text' },
    ({ image, problem }) => `each node chooses the image for ${image} itself, because the controller got no digest: ${problem}`,
  ),
  created: row({ desired: 'number' }, ({ desired }) => `the controller has seen it; desired instances: ${desired}`),
  scaled: row({ from: 'number', to: 'number' }, ({ from, to }) => `scaled from ${from} to ${to} instances`),
  rollout_started: rollout,
  rollout_resumed: rollout,
  rollout_complete: rollout,
  data_lost: row({}, () => 'its data was on a deleted node'),
  uid_given: row({}, () => 'the controller gave the cluster its uid'),
  mass_loss_over: row({}, () => 'fewer nodes are lost: the controller marks and replaces lost nodes again'),
  mended: row({ key: 'text' }, ({ key }) => `${key} is valid again, or deleted`),
  ca_created: authorities,
  ca_published: authorities,
  ca_signing: authorities,
  ca_retired: authorities,
  // Runs of jobs.
  scheduled: row({ at: 'text' }, ({ at }) => `scheduled for ${at}`),
  run_started: row(
    { tasks: 'number', revision: 'text?' },
    ({ tasks, revision }) => `${tasks} ${tasks === 1 ? 'task' : 'tasks'} of revision ${revision ?? 'unknown'}`,
  ),
  /** `retry_at`: absent if the task is not tried again. */
  attempt_failed: row(
    { task: 'number', attempt: 'number', node: 'text?', problem: 'text', retry_at: 'text?' },
    ({ task, attempt, node, problem, retry_at: retryAt }) =>
      `task ${task}, attempt ${attempt}${node === undefined ? '' : ` on node ${node}`}: ${problem}; ${
        retryAt === undefined ? 'it is not retried' : `the next attempt starts at ${retryAt}`
      }`,
  ),
  run_ending: row({ problem: 'text' }, ({ problem }) => problem),
  run_succeeded: row({}, () => 'every task succeeded'),
  run_stopped: row({ problem: 'text?' }, ({ problem }) => problem ?? 'the run was stopped'),
  /** `latest`: the run that started instead; `concurrency`: that of the schedule, if it kept the run from starting. */
  run_missed: row({ at: 'text', latest: 'text?', concurrency: 'text?' }, ({ at, latest, concurrency }) => {
    if (latest !== undefined) return `no run of ${at}: of the times that passed only the latest starts one, ${latest}`;
    const late =
      concurrency === undefined
        ? 'no controller could start it in time'
        : `the previous run had not ended in time (schedule.concurrency: ${concurrency})`;
    return `no run of ${at}: ${late}; schedule.start_within_s is how late it may start`;
  }),
  // Conditions of several reasons: the sentence is that of the reason.
  certificate_failed: row({ problem: 'text' }, ({ problem }) => problem),
  docker_flushed: row(
    {},
    () =>
      "another program removed Docker's rules from the packet filter; the agent restored what its containers need, others need a restart of dockerd",
  ),
  sidecar_down: row({ problem: 'text' }, ({ problem }) => problem),
  invalid_assignment: row({ problem: 'text' }, ({ problem }) => problem),
  invalid_ingress: row({ problem: 'text' }, ({ problem }) => problem),
} as const;
