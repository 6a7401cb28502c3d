// Reasons that are about an instance: why it does not run, or is not ready.
import { bytesText } from '#model/bytes.ts';
import { row } from './row.ts';

const missingSignatures = {
  none: 'it has no signature',
  other_key: 'it is signed by another key',
  other_image: 'its signature is for another image',
  attestation: 'it has an attestation, but no signature',
  unsupported: 'its signature has an unsupported form',
  too_many: 'the registry lists too many signatures and attestations to check them all',
  no_registry: 'it comes from no registry, so it has no signature',
};

/** What an agent found instead of a signature by a key of `policy.signed_by`. */
export type MissingSignature = keyof typeof missingSignatures;

/** Of the event of a crash. `output`: what the app printed last; `retry_at`: the next start is not before. */
const crash = { failures: 'number?', retry_at: 'text?', output: 'text?' } as const;

export const instanceReasons = {
  // Its start.
  waiting: row({}, () => 'nothing starts before the agent has read the store'),
  driver_off: row({ driver: 'text', assignment: 'text?' }, ({ driver, assignment }) => {
    const off = `${driver}.enabled is false in the configuration of the node's agent`;
    if (assignment === undefined) return off;
    return `${off}, and the instance may still run: enable the driver and restart the agent, so that it removes the instance, or make sure that nothing of it runs and delete ${assignment}`;
  }),
  /** `rule`: of `policy` in the agent's configuration; `value`: what it refuses. */
  policy_refused: row({ rule: 'text', value: 'text', found: 'text?' }, ({ rule, value, found = '' }) => {
    const cause = Object.hasOwn(missingSignatures, found) ? `: ${missingSignatures[found as MissingSignature]}` : '';
    return `the policy of its node refuses ${value} (policy.${rule})${cause}`;
  }),
  /** `state`: of the mark. */
  copy_marked: row({ volume: 'text', state: 'text' }, ({ volume, state }) =>
    state === 'outdated'
      ? `the copy of ${volume} on its node is outdated, so no app starts on it`
      : `the data of ${volume} is ${state === 'leaving' ? 'leaving' : 'arriving at'} its node`,
  ),
  internal_open: row({ problem: 'text' }, ({ problem }) => `its node cannot keep the container from other networks: ${problem}`),
  users_used_up: row({}, () => 'all users that the agent may give to processes belong to other services'),
  /** `address`: where the port was to be opened; `problem`: the failure in words, if there was one. */
  port_taken: row(
    { port: 'number?', address: 'text?', problem: 'text?' },
    ({ port, address, problem }) => problem ?? `${address ?? `port ${port ?? 'of the app'}`} is in use by another process`,
  ),
  network_pending: row(
    { service: 'text', problem: 'text?', advice: 'text?' },
    ({ service, problem }) => `${service} has no network on this node yet${because(problem)}`,
  ),
  join_waits: row({ service: 'text', problem: 'text' }, ({ service, problem }) => `waits to join ${service}: ${problem}`),
  certificate_pending: row(
    { service: 'text', problem: 'text?', advice: 'text?' },
    ({ service, problem }) => `${service} has no certificate on this node yet${because(problem)}`,
  ),
  secret_pending: row(
    { secrets: 'texts', problem: 'text?', advice: 'text?' },
    ({ secrets, problem }) => `its node does not have the secret ${secrets.join(', ')} yet${because(problem)}`,
  ),
  /** `address`: where the sidecar is to take the app's calls, and another process listens. */
  sidecar_pending: row({ address: 'text?' }, ({ address }) =>
    address === undefined
      ? 'the sidecar does not serve it yet'
      : `the sidecar can't take the app's calls at ${address}, which is in use by another process`,
  ),
  // Its health.
  start_failed: row({ problem: 'text', ...crash }, ({ problem, output }) => withOutput(problem, output)),
  exited: row({ exit_code: 'number?' }, ({ exit_code: code }) =>
    code === undefined ? 'the app exited; the exit code is unknown' : `the app exited with code ${code}`,
  ),
  not_restarted: row({ exit_code: 'number' }, ({ exit_code: code }) =>
    code === 0
      ? 'the app exited with code 0, so nothing listens at its port'
      : `the app exited with code ${code}, and run.restart_policy is never`,
  ),
  /** `limit`: in bytes. */
  out_of_memory: row({ limit: 'number?', ...crash }, ({ limit, output }) => withOutput(`killed: ${memoryLack(limit)}`, output)),
  crashed: row({ problem: 'text', ...crash }, ({ problem, output }) => withOutput(problem, output)),
  /** `timeout_ms`: the app was ready before, and did not answer within this time. It may be only slow. */
  probe_failed: row({ problem: 'text?', timeout_ms: 'number?' }, ({ problem }) => problem ?? 'no health check has passed yet'),
  restarting: row({ after_s: 'number', problem: 'text?', ...crash }, ({ after_s, problem, output }) =>
    withOutput(`not ready for ${after_s} s${because(problem)}`, output),
  ),
  join_lost: row({ service: 'text' }, ({ service }) => `the container of ${service} that it had joined has ended`),
  // Its end.
  /** `node`: all of a node is to be emptied. */
  draining: row({ node: 'text?' }, ({ node }) =>
    node === undefined
      ? 'it gets no new calls, and stops when its open connections have ended'
      : `node ${node} drains: each instance stops when its replacement is ready`,
  ),
  pre_stop: row({ path: 'text' }, ({ path }) => `the agent has called POST ${path} and waits for the answer`),
  pre_stop_failed: row({ problem: 'text' }, ({ problem }) => `${problem}; the app is stopped anyway`),
  output_pending: row({}, () => 'the agent saves the output of the task before it removes the task'),
  vanished: row({}, () => 'its container or process was removed, and not by the agent; the exit code is unknown'),
  rebooting: row({}, () => 'its machine shuts down or has just booted; the app starts again there'),
  // The store.
  frozen: row(
    { problem: 'text' },
    ({ problem }) => `the agent does not follow the store (${problem}); it creates, stops and removes nothing until it does`,
  ),
  store_outage: row(
    { after_s: 'number' },
    ({ after_s }) =>
      `the store was unreachable for more than ${after_s} s (disconnect.stop_after_s); the app starts again when the store is reachable`,
  ),
} as const;

/** Why the kernel has killed a process. Under a limit, it may also have been the node that had no memory left. */
export function memoryLack(limit: number | undefined): string {
  return limit === undefined ? 'its node ran out of memory' : `out of memory, with a limit of ${bytesText(limit)}`;
}

function because(problem: string | undefined): string {
  return problem === undefined ? '' : `: ${problem}`;
}

function withOutput(sentence: string, output: string | undefined): string {
  return output === undefined ? sentence : `${sentence}; last output: ${output}`;
}
