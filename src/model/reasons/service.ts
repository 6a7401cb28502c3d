// Reasons that are about a service: why it has fewer instances than it asks for, and what its rollout waits for.
import { bytesText, cpusText } from '#model/bytes.ts';
import { secretTitle } from '#model/secrets.ts';
import { row } from './row.ts';

/** Why an instance can't leave its node: the operator wrote it there, or its data is there. */
function tieText(volume: string | undefined): string {
  return volume === undefined ? 'it was placed by hand' : `the data of ${volume} is there`;
}

const grantedInstead: Readonly<Record<string, string>> = {
  spec: 'another image, command or setting',
  image: 'another digest of its image',
  placement: 'a narrower placement',
  revision: 'the requested revision, not for the previous one',
};

export const serviceReasons = {
  // Its place.
  /** `problem`: why it should leave; `volume`: that of its data, absent if it was placed by hand. */
  bound: row(
    { instance: 'text', node: 'text', problem: 'text', volume: 'text?' },
    ({ instance, problem, volume }) => `${instance} can't move, though ${problem}: ${tieText(volume)}`,
  ),
  moves_soon: row(
    { instance: 'text', node: 'text', problem: 'text' },
    ({ instance, node, problem }) => `node ${node} ${problem}: ${instance} moves unless the node recovers`,
  ),
  pinned: row(
    { instance: 'text', node: 'text' },
    ({ instance, node }) => `${instance} stays with node ${node}, which is failed: ${tieText(undefined)}`,
  ),
  local_volume: row(
    { instance: 'text', node: 'text', volume: 'text' },
    ({ instance, node, volume }) => `${instance} stays with node ${node}, which is failed: ${tieText(volume)}`,
  ),
  /** `problem`: why the instance of a global service does not fit on its node. */
  node_unfit: row({ node: 'text', problem: 'text' }, ({ node, problem }) => `its instance on node ${node} cannot start: ${problem}`),
  no_matching_node: row({}, () => 'it runs on each node that matches its placement and its driver, and there is none'),
  // Its instances.
  /** `replace_after_s`: how long the service waits for the node; absent: until the node counts as failed. */
  node_lost: row({ node: 'text', instance: 'text?', replace_after_s: 'number?' }, ({ node, instance, replace_after_s: afterS }) => {
    if (instance === undefined) return `the agent of node ${node} lost its lease`;
    return afterS === undefined
      ? `${instance} is on node ${node}, whose agent lost its lease; it is replaced if the node counts as failed`
      : `${instance} is on node ${node}, which is lost; it is replaced once the node has been lost for ${afterS} s (disconnect.replace_after_s), or at once if you delete it`;
  }),
  unheard: row(
    { instance: 'text', node: 'text' },
    ({ instance, node }) => `the record of ${instance} was deleted by hand; the agent of node ${node} has not reported its state yet`,
  ),
  deleted_by_hand: row({}, () => 'its record was deleted by hand while it ran; it drains'),
  node_unknown: row(
    { instance: 'text', node: 'text' },
    ({ instance, node }) => `${instance} is on node ${node}, which has no valid record`,
  ),
  port_conflict: row(
    { instance: 'text', node: 'text', port: 'number' },
    ({ instance, node, port }) => `${instance} was written with port ${port}, which another instance on ${node} uses`,
  ),
  still_registered: row(
    { instance: 'text' },
    ({ instance }) => `${instance} is registered for an app that another program starts, but its service has run now`,
  ),
  min_ready: row({ after_s: 'number' }, ({ after_s }) => `ready, but not for ${after_s} s yet`),
  /** `problem`: what the next instance may not do yet; `until`: when the last connection is closed. */
  waiting_for_drain: row(
    { instances: 'texts', problem: 'text', until: 'text' },
    ({ instances, problem, until }) =>
      `the next instance starts when ${instances.length === 1 ? `${instances[0]} has` : `${instances.length} draining instances have`} ended (${problem}); open connections may last until ${until}`,
  ),
  /** `images`: each digest with its nodes. */
  image_differs: row({ images: 'texts' }, ({ images }) => `its instances run different images for the same tag: ${images.join('; ')}`),
  image_pending: row({ image: 'text' }, ({ image }) => `the controller asks the registry for the digest of ${image}`),
  /** `version`: of the cluster's login that was tried. */
  update_skipped: row({ problem: 'text', advice: 'text' }, ({ problem }) => `could not follow its tag: ${problem}`),
  update_returned: row(
    { image: 'text' },
    ({ image }) => `the update to ${image} failed: the service has returned to its previous image, and does not try this one again`,
  ),
  /** `at`: the end of the backup before it. */
  update_failed: row(
    { service: 'text', image: 'text', at: 'text', previous: 'text' },
    ({ image }) => `the update to ${image} failed, and may have changed the data: the previous image does not start by itself`,
  ),
  login_needed: row({ problem: 'text', advice: 'text?', version: 'text?' }, ({ problem }) => problem),
  /** `lacks`: one of `GrantGap`; `access`: what is not granted; `spec_sha256`: the digest that a grant needs. */
  grant_missing: row({ service: 'text', lacks: 'text', access: 'texts', spec_sha256: 'text?' }, ({ access, lacks }) => {
    const other = grantedInstead[lacks];
    return `needs access to the machine (${access.join(', ')}), which ${other === undefined ? 'no operator has granted' : `is granted only for ${other}`}`;
  }),
  ungranted_writer: row(
    { instance: 'text', volume: 'text' },
    ({ instance, volume }) => `waits until ${instance} has stopped: it still mounts the volume ${volume}, which a grant now reserves`,
  ),
  /** `resource`: a field of `resources`. */
  quota_exceeded: row({ stack: 'text', resource: 'text', quota: 'number', desired: 'number' }, ({ desired, quota, resource, stack }) => {
    const [name, text] = resource === 'memory_bytes' ? [' of memory', bytesText] : ['', cpusText];
    return `the stack ${stack} would need ${text(desired)}${name}, and its quota is ${text(quota)}`;
  }),
  quota_needs_resources: row(
    { stack: 'text', resource: 'text', service: 'text?' },
    ({ resource, service = 'the service', stack }) =>
      `the stack ${stack} has a quota, so ${service} needs a ${resourceWord(resource)} limit`,
  ),
  quota_in_use: row(
    { stack: 'text', resource: 'text' },
    ({ resource, stack }) => `instances that still end use the ${resourceWord(resource)} quota of the stack ${stack}`,
  ),
  /** `scope`: `service` or `stack`. `bytes`: of all these instances together. */
  size_exceeded: row(
    { scope: 'text', name: 'text', instances: 'number', bytes: 'number', most: 'number' },
    ({ bytes, instances, most, name, scope }) =>
      `the ${scope} ${name} is too large: the files, variables and commands of ${instances} instances would take ${bytesText(bytes)}, and the limit is ${bytesText(most)}`,
  ),
  /** `lacks`: `secret` if there is none of this name, else `version`. Without `version`, the service names none. */
  secret_missing: row({ scope: 'text', name: 'text', lacks: 'text', version: 'text?' }, ({ lacks, version, ...id }) => {
    if (lacks === 'secret') return `needs ${secretTitle(id)}, which does not exist`;
    return version === undefined
      ? `names no version of ${secretTitle(id)}`
      : `needs version ${version} of ${secretTitle(id)}, which does not exist`;
  }),
  // Its dependencies and its rollout.
  waiting_for_dependency: row({ services: 'texts', problems: 'texts' }, ({ problems }) => `waits for ${problems.join('; ')}`),
  /** `services`: the way from one round to itself. */
  dependency_cycle: row({ services: 'texts' }, ({ services }) => `${services.join(' waits for ')}: none of them can start`),
  rollout_paused: row(
    { service: 'text', revision: 'text', previous: 'text?' },
    ({ revision, previous }) =>
      `the rollout ${previous === undefined ? 'of revision' : `from revision ${previous} to`} ${revision} is paused`,
  ),
  canary_waiting: row(
    { service: 'text', revision: 'text', previous: 'text?' },
    ({ revision, previous }) => `revision ${revision} runs as a canary beside ${previous}, and waits for its promotion`,
  ),
  canary_impossible: row({ service: 'text', problem: 'text' }, ({ problem }) => `no canary can start beside the old instances: ${problem}`),
  rollout_deadline: row({}, () => 'a rollout is in progress'),
} as const;

function resourceWord(resource: string): string {
  return resource === 'memory_bytes' ? 'memory' : 'CPU';
}
