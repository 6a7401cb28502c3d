// Reasons that are about images, their registries, and services that follow a tag.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { bytesText } from '#model/core/bytes.ts';
import { failure } from '#model/core/failures.ts';
import { fact, row } from '#model/core/reason-row.ts';

interface SavedDatabases {
  at?: string | undefined;
  servers?: readonly string[] | undefined;
  stack?: string | undefined;
}

/** Returns a further sentence that says how to restore the databases from before a failed update, if they have a backup. */
function adviceOnDatabases({ at, servers = [], stack }: SavedDatabases): string | Advice {
  const condition = '. If it has migrated a database';
  if (stack !== undefined) return advise`${condition}, restore the stack: ${commandFor('restoreStack', { stack, at })}`;

  const [server, ...others] = servers;
  if (server === undefined) return '';
  const further = others.length > 0 ? `. The same restores ${others.join(', ')}` : '';
  return advise`${condition}, this restores ${server} with the databases of all its apps: ${commandFor('restoreBackup', { slots: server, at })}${further}. For a single database, see docs/guides/images.md`;
}

export const imageReasons = {
  image_missing: failure(
    'push the image or correct its name; if a compose file builds it, add --build to stack deploy. The agent retries the pull',
  ),
  image_pending: row(
    { image: 'text' },
    ({ image }) => `the controller asks the registry for the digest of ${image}`,
    'nothing: its instances start when the registry has responded, or after a few seconds',
  ),
  image_not_found: row(
    { image: 'text', problem: 'text' },
    ({ image, problem }) => `could not find ${image}: ${problem}`,
    'correct the name of the image, or push it. If only the nodes have it, give it a name that begins with localhost/',
  ),
  /** `images`: each digest with its nodes. */
  image_differs: row(
    { images: 'texts' },
    ({ images }) => `its instances run different images for the same tag: ${images.join('; ')}`,
    ({ edit }) =>
      advise`name the image by its digest (run.image: REPOSITORY@sha256:…), so that all nodes run the same: ${edit}`,
  ),
  login_needed: row(
    { problem: 'text', advice: 'text?', version: 'text?' },
    ({ problem }) => problem,
    advise`set a login for the registry. Those that exist: ${commandFor('listLogins')}`,
  ),
  image_downloading: row(
    { node: 'text', bytes: 'number', total_bytes: 'number' },
    ({ bytes, node, total_bytes: total }) => `${node} pulls the image: ${bytesText(bytes)} of ${bytesText(total)}`,
    'nothing: the instance starts when the node has the image',
    'notice',
  ),
  // Pulls before an instance stops.
  image_pulling: row(
    { node: 'text', image: 'text' },
    ({ image, node }) => `${node} pulls ${image}, while the old instance keeps running`,
    'nothing: the instance is replaced when the node has the image',
    'notice',
  ),
  /** `attempt`: its number, if the node tries again. */
  pull_failed: row(
    { node: 'text', problem: 'text', attempt: 'number?' },
    ({ node, problem }) => `the old instance keeps running, because ${node} could not get the new image: ${problem}`,
    'correct the name of the image, or fix the cause: the node tries again until the deadline of the rollout',
  ),
  // Builds.
  image_building: row(
    { node: 'text?', output: 'text?' },
    ({ node = 'a node', output }) => `${node} builds its image${output === undefined ? '' : `: ${output}`}`,
    'nothing: its instances start when the image is built',
    'notice',
  ),
  /** `attempt`: its number, if the node tries again. */
  build_failed: row(
    { node: 'text', problem: 'text', attempt: 'number?' },
    ({ node, problem }) => `${node} could not build its image: ${problem}`,
    ({ service }, { attempt }) =>
      attempt === undefined
        ? advise`check the agent of that node; then build again: ${commandFor('restartService', { service })}`
        : 'correct run.build, or fix the cause: the node tries again within five minutes',
  ),
  build_refused: row(
    { service: 'text', access: 'text' },
    ({ access, service }) =>
      `${service} has run.build and needs host access (${access}), but no grant covers an image that a node builds`,
    'build the image yourself, name it in run.image, and remove run.build',
  ),
  // Following a tag.
  /** `version`: of the cluster's login that was tried. */
  update_skipped: row(
    { problem: 'text', advice: 'text' },
    ({ problem }) => `could not follow its tag: ${problem}`,
    'fix that: the controller tries again on schedule',
  ),
  /** `at`: the end of the backup before it. */
  update_returned: row(
    { image: 'text', at: 'text?', stack: 'text?', servers: 'texts?' },
    ({ image }) =>
      `the update to ${image} did not become ready: the service has rolled back to its previous image, and does not try this one again`,
    ({ service }, details) =>
      advise`push a fixed image. The output of the one that failed: ${commandFor('readLogs', { subjects: [service], previous: true })}${adviceOnDatabases(details)}`,
  ),
  /** `at`: the end of the backup before it. */
  update_failed: row(
    { service: 'text', image: 'text', at: 'text', previous: 'text', stack: 'text?', servers: 'texts?' },
    ({ image }) =>
      `the update to ${image} failed, and may have changed the data: the previous image does not start by itself`,
    (_, { at, previous, service, ...databases }) =>
      advise`restore the data and the revision from before the update: ${commandFor('restoreRevision', { slots: service, at, toRevision: previous })}${adviceOnDatabases({ at, ...databases })}`,
  ),
  // Events.
  digest_unknown: fact(
    { image: 'text', problem: 'text' },
    ({ image, problem }) =>
      `each node chooses the image for ${image} itself, because the controller got no digest: ${problem}`,
  ),
  image_ready: fact({ image: 'text' }, ({ image }) => `the image ${image} is on the node`),
  image_removed: fact(
    { image: 'text', megabytes: 'number' },
    ({ image, megabytes }) =>
      `removed the image ${image} of ${megabytes} MB, which no container, service or kept revision needs`,
  ),
} as const;
