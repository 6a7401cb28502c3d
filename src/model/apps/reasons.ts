// Reasons that are about services, their rollouts and their instances.
import { advise, commandFor } from '#model/core/advice.ts';
import { bytesText, cpusText } from '#model/core/bytes.ts';
import { deleteCommand, editCommand } from '#model/core/commands.ts';
import { failure } from '#model/core/failures.ts';
import { because, cpuKeys, memoryKeys, nodeLogsCommand } from '#model/core/phrases.ts';
import { fact, row } from '#model/core/reason-row.ts';
import { withOutput } from '#model/secrets/app-output.ts';

const rollout = fact({ service: 'text', revision: 'text', previous: 'text?' }, ({ revision, previous }) =>
  previous === undefined ? `revision ${revision}` : `from revision ${previous} to ${revision}`,
);

/** Of the event of a crash. `output`: what the app printed last; `retry_at`: the next start is not before. */
const crash = { failures: 'number?', retry_at: 'text?', output: 'text?' } as const;

/**
 * Describes why the kernel killed a process for lack of memory. Even with a limit, the node itself may have run out.
 */
export function outOfMemoryText(limit: number | undefined): string {
  return limit === undefined ? 'its node ran out of memory' : `out of memory, with a limit of ${bytesText(limit)}`;
}

/** Engines report the end by a signal as 128 plus its number. */
const signalTexts: Readonly<Record<number, string>> = {
  4: ' (SIGILL)',
  6: ' (SIGABRT)',
  7: ' (SIGBUS)',
  8: ' (SIGFPE)',
  9: ' (SIGKILL)',
  11: ' (SIGSEGV)',
  15: ' (SIGTERM)',
};

export const appReasons = {
  // The start of an instance.
  starting: row(
    {},
    () =>
      'it is still starting: its node pulls the image, starts the app, or waits for its first successful health check',
    ({ node, output }) =>
      advise`wait; if it stays, check the image and the health check. For more, read ${output}, and the log of the agent: ${nodeLogsCommand({ node })}`,
  ),
  waiting_for_dependency: row(
    { services: 'texts', problems: 'texts' },
    ({ problems }) => `waits for ${problems.join('; ')}`,
    (_, { services: [first = 'SERVICE'] = [] }: { services?: readonly string[] }) =>
      advise`nothing if ${first} is only starting; otherwise fix it first: ${commandFor('explainSubject', { subject: `service/${first}` })}`,
  ),
  /** `services`: the way from one round to itself. */
  dependency_cycle: row(
    { services: 'texts' },
    ({ services }) => `${services.join(' waits for ')}: none of them can start`,
    'remove one of the services from `after`',
  ),
  join_waits: row(
    { service: 'text', problem: 'text' },
    ({ service, problem }) => `waits to join ${service}: ${problem}`,
    (_, { service }) =>
      advise`it starts as soon as it can join ${service}; if it keeps waiting, check that service: ${commandFor('explainSubject', { subject: service })}`,
  ),
  users_used_up: row(
    {},
    () => 'all users that the agent may give to processes belong to other services',
    "set a larger process.uid_range in the agent's configuration and restart the agent, or set run.user of the service",
  ),
  start_failed: row(
    { problem: 'text', ...crash },
    ({ problem, output }) => withOutput(problem, output),
    'correct the command, the user or the volumes of the service',
  ),
  process_failed: failure('correct the command or the user of the service'),
  unit_broken: failure('nothing: the agent creates its container again'),
  // Its health.
  unhealthy: row(
    { problem: 'text?' },
    ({ problem }) => problem ?? 'no longer ready',
    ({ output }) => advise`fix the app or its health check. For more, read ${output}`,
  ),
  /** `timeout_ms`: the app was ready before, and did not respond within this time. It may be only slow. */
  probe_failed: row(
    { problem: 'text?', timeout_ms: 'number?' },
    ({ problem }) => problem ?? 'no health check has passed yet',
    ({ output }) =>
      advise`check the port of the app, and its health check: healthcheck in a compose file, health in a record. For more, read ${output}`,
  ),
  verify_pending: row(
    { problem: 'text?' },
    ({ problem }) => `the app has not served a request for its route yet${problem === undefined ? '' : `: ${problem}`}`,
    ({ output }) =>
      advise`wait; if it stays, check that the app listens at the port of its route. For more, read ${output}`,
  ),
  /** `after_s`: the start period. */
  verify_failed: row(
    { problem: 'text', host: 'text', after_s: 'number' },
    ({ after_s: afterS, host, problem }) => `the app still fails requests for ${host} after ${afterS} s: ${problem}`,
    ({ output, replace }) =>
      advise`${replace}. If the app only starts slowly, give it a health check. To deploy it without this probe, set update: {verify: false} below x-photoncloud. For more, read ${output}`,
  ),
  verify_previous: row(
    { instance: 'text' },
    ({ instance }) => `the agent checks whether ${instance} serves its route, before that instance stops`,
    'nothing: the instance is replaced within a minute',
  ),
  exited: row(
    { exit_code: 'number?' },
    ({ exit_code: code }) =>
      code === undefined
        ? 'the app exited; the exit code is unknown'
        : `the app exited with code ${code}${signalTexts[code - 128] ?? ''}`,
    ({ output, replace }) => advise`${replace}. For more, read ${output}`,
  ),
  not_restarted: row(
    { exit_code: 'number' },
    ({ exit_code: code }) =>
      code === 0
        ? 'the app exited with code 0, so nothing listens at its port'
        : `the app exited with code ${code}, and run.restart_policy is never`,
    ({ output, service }, { exit_code: code }) =>
      code === 0
        ? advise`keep the server in the foreground; if the app is meant to exit, remove its ports and expose from the compose file. For more, read ${output}`
        : advise`fix the app, and start it again: ${commandFor('restartService', { service })}. For more, read ${output}`,
  ),
  /** `limit`: in bytes. */
  out_of_memory: row(
    { limit: 'number?', ...crash },
    ({ limit, output }) => withOutput(`killed: ${outOfMemoryText(limit)}`, output),
    (_, { limit }) =>
      limit === undefined
        ? `free memory on its node, or reserve some with a limit: ${memoryKeys}`
        : `let the app use less memory, or raise its limit: ${memoryKeys}`,
  ),
  crashed: row(
    { problem: 'text', ...crash },
    ({ problem, output }) => withOutput(problem, output),
    ({ output }) => advise`fix the app or its settings. For more, read ${output}`,
  ),
  restarting: row(
    { after_s: 'number', problem: 'text?', ...crash },
    ({ after_s, problem, output }) => withOutput(`not ready for ${after_s} s${because(problem)}`, output),
    ({ output }) =>
      advise`fix the app or its health check; the agent restarts an app that is not ready after health.restart_after_s. For more, read ${output}`,
  ),
  join_lost: row(
    { service: 'text' },
    ({ service }) => `the container of ${service} that it had joined has exited`,
    'nothing: the agent starts it again, and it joins the next container',
  ),
  post_start: row(
    {},
    () => 'its app runs, and the commands of post_start have not exited yet',
    'wait; if it stays, check that each command of post_start exits by itself',
    'notice',
  ),
  post_start_failed: row(
    { problem: 'text', output: 'text?' },
    ({ problem, output }) => withOutput(problem, output),
    ({ service }) =>
      advise`correct post_start, or run it again in a new container: ${commandFor('restartService', { service })}`,
  ),
  // Its end.
  previous_writer: row(
    { instance: 'text', obstacle: 'text?' },
    ({ instance }) => `waits until the previous instance ${instance} has stopped, because that may write to its data`,
    ({ node }, { instance, obstacle }) => {
      if (obstacle === 'store')
        return advise`the agent stops that instance only while it trusts the store. See why it does not: ${nodeLogsCommand({ node })}`;
      if (obstacle === 'record')
        return `fix or delete assignments/${node}/${instance}: the agent stops no instance whose record is invalid or frozen`;
      if (obstacle === 'engine')
        return advise`the engine of that instance does not respond. See why: ${nodeLogsCommand({ node })}`;
      return 'nothing: the agent stops that instance, and then starts this one';
    },
  ),
  pre_stop: row(
    { path: 'text' },
    ({ path }) => `the agent has called POST ${path} and waits for the response`,
    'nothing: the agent stops the app after the response',
  ),
  pre_stop_failed: row(
    { problem: 'text' },
    ({ problem }) => `${problem}; the app is stopped anyway`,
    'check pre_stop.path, and the log of the app',
  ),
  vanished: row(
    {},
    () => 'its container or process was removed, and not by the agent; the exit code is unknown',
    'check what removes containers or processes on its node',
  ),
  // Records that an operator wrote or deleted.
  unheard: row(
    { instance: 'text', node: 'text' },
    ({ instance, node }) =>
      `the record of ${instance} was deleted by hand; the agent of node ${node} has not reported its state yet`,
    'wait a few seconds; if it stays, check that the agent of its node runs and reaches the store',
  ),
  deleted_by_hand: row(
    {},
    () => 'its record was deleted by hand while it ran; it drains',
    'nothing: the instance exits by itself',
  ),
  still_registered: row(
    { instance: 'text' },
    ({ instance }) => `${instance} is registered for an app that another program starts, but its service has run now`,
    (_, { instance }) =>
      advise`remove run from the service, or end the registration as an operator: ${deleteCommand(instance)}`,
  ),
  // Quotas and sizes.
  /** `resource`: a field of `resources`. */
  quota_exceeded: row(
    { stack: 'text', resource: 'text', quota: 'number', desired: 'number' },
    ({ desired, quota, resource, stack }) => {
      const [name, text] = resource === 'memory_bytes' ? [' of memory', bytesText] : ['', cpusText];
      return `the stack ${stack} would need ${text(desired)}${name}, and its quota is ${text(quota)}`;
    },
    (_, { stack }) =>
      advise`lower replicas or resources in the stack; or an operator raises the quota: ${editCommand('quota', stack)}`,
  ),
  quota_needs_resources: row(
    { stack: 'text', resource: 'text', service: 'text?' },
    ({ resource, service = 'the service', stack }) =>
      `the stack ${stack} has a quota, so ${service} needs a ${resourceWord(resource)} limit`,
    (_, { resource }) => `set it: ${resource === 'memory_bytes' ? memoryKeys : cpuKeys}`,
  ),
  quota_in_use: row(
    { stack: 'text', resource: 'text' },
    ({ resource, stack }) => `instances that still end use the ${resourceWord(resource)} quota of the stack ${stack}`,
    'wait until they have ended; drain_s and run.stop_timeout_s limit that time',
  ),
  /** `scope`: `service` or `stack`. `bytes`: of all these instances together. */
  size_exceeded: row(
    { scope: 'text', name: 'text', instances: 'number', bytes: 'number', most: 'number' },
    ({ bytes, instances, most, name, scope }) =>
      `the ${scope} ${name} is too large: the files, environment variables and commands of ${instances} instances would take ${bytesText(bytes)}, and the limit is ${bytesText(most)}`,
    'run fewer instances, or move large files into the image or a volume',
  ),
  // Rollouts.
  min_ready: row(
    { after_s: 'number' },
    ({ after_s }) => `ready, but not for ${after_s} s yet`,
    'nothing: it counts once it has been ready for update.min_ready_s',
  ),
  /** `problem`: what the next instance may not do yet; `until`: when the last connection is closed. */
  waiting_for_drain: row(
    { instances: 'texts', problem: 'text', until: 'text' },
    ({ instances, problem, until }) =>
      `the next instance starts when ${instances.length === 1 ? `${instances[0]} has` : `${instances.length} draining instances have`} ended (${problem}); open connections may last until ${until}`,
    'nothing: it continues by itself',
  ),
  rollout_deadline: row({}, () => 'a rollout is in progress', 'nothing: the rollout continues by itself'),
  rollout_paused: row(
    { service: 'text', revision: 'text', previous: 'text?' },
    () => 'the rollout of the new revision is paused',
    ({ service }) => commandFor('resumeRollout', { service }),
    'notice',
  ),
  canary_waiting: row(
    { service: 'text', revision: 'text', previous: 'text?' },
    () => 'the new revision runs as a canary beside the previous one, and waits for its promotion',
    ({ service }) => advise`${commandFor('promoteRollout', { service })}, or ${commandFor('undoRollout', { service })}`,
    'notice',
  ),
  canary_impossible: row(
    { service: 'text', problem: 'text' },
    ({ problem }) => `no canary can start beside the old instances: ${problem}`,
    ({ service }) =>
      advise`remove update.canary, or continue without a canary: ${commandFor('promoteRollout', { service })}`,
  ),
  /** `made`: how many instances of the revision exist or existed. */
  rollout_failed: row(
    { revision: 'text', made: 'number?', previous: 'text?' },
    ({ made, previous }) =>
      `the new revision was not ready in time; ${
        made === 0
          ? 'none of its instances could start'
          : previous === undefined
            ? 'its instances are kept'
            : 'ready instances of the previous one are kept'
      }`,
    ({ replace, service }) =>
      advise`${replace}. The output of its instances: ${commandFor('readLogs', { subjects: [service] })}`,
  ),
  rollout_rolled_back: row(
    { revision: 'text', previous: 'text?', secrets: 'text?' },
    ({ secrets }) =>
      `the new revision was not ready in time; the service rolls back to the previous one${secrets ? `, with ${secrets}` : ''}`,
    ({ service }) =>
      advise`deploy or apply a fixed version. The output of the instances that failed: ${commandFor('readLogs', { subjects: [service], previous: true })}`,
  ),
  // Events of instances.
  placed: fact(
    { node: 'text', slot: 'number?', revision: 'text?' },
    ({ node, slot, revision }) =>
      `placed on node ${node}${slot === undefined ? '' : `, slot ${slot}`}${revision === undefined ? '' : `, revision ${revision}`}`,
  ),
  adopted: fact(
    { node: 'text', slot: 'number?' },
    ({ node, slot }) => `adopted on node ${node}${slot === undefined ? '' : `, as slot ${slot}`}`,
  ),
  assigned: fact({}, () => 'the controller assigned it to its node'),
  started: fact({}, () => 'started'),
  restarted: fact({}, () => 'restarted'),
  ready: fact({}, () => 'ready'),
  process_killed: fact(
    { limit: 'number?' },
    ({ limit }) => `the kernel killed one of its processes: ${outOfMemoryText(limit)}`,
  ),
  completed: fact({}, () => 'the app exited with code 0, and is not restarted (run.restart_policy)'),
  stopped: fact({ signal: 'text?' }, ({ signal }) => `stopped with ${signal ?? 'its default signal'}`),
  gone: fact({}, () => 'nothing of it is left on its node'),
  restored: fact({}, () => 'the controller restored its record'),
  unassigned: fact({}, () => 'the controller withdrew its assignment'),
  deleted: fact({}, () => 'its record is deleted'),
  // Events of services.
  created: fact({ desired: 'number' }, ({ desired }) => `the controller has seen it; desired instances: ${desired}`),
  scaled: fact({ from: 'number', to: 'number' }, ({ from, to }) => `scaled from ${from} to ${to} instances`),
  rollout_started: rollout,
  rollout_resumed: rollout,
  rollout_complete: rollout,
} as const;

function resourceWord(resource: string): string {
  return resource === 'memory_bytes' ? 'memory' : 'CPU';
}
