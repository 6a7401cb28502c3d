// Sends the changed files of a repository or a template to the nodes that have their writable volume (ADR 63).
// Guarantees: changes no volume; the agent does that before the next container starts. A deployment whose own change
// can't take effect is refused, or fails if that shows only when its instances start.
import { type Advice, advise, commandFor, messageFields } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Stack } from '#model/core/generated.ts';
import { listed } from '#model/core/phrases.ts';
import { type AgentsContext, askEachNode, withAgents } from '#ops/core/agents.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { readOne } from '#ops/store/read.ts';
import { escapeInvisible } from '#plan/grants/describe-access.ts';
import { replacedArchives, type UpdatedVolume } from '#plan/stacks/changed-files.ts';
import { servicesIn } from '#plan/stacks/deployment-records.ts';
import { findArchiveInHistory, findDeployedArchive, type FoundArchive } from './deployed-files.ts';
import { type FileChange, hasVersionedFiles, requiresChange, type StackContext } from './directories.ts';
import { isTurnedOff } from './existing.ts';
import { readContent, readHistory } from './record.ts';
import type { Basis } from './stored-input.ts';

const sendLimits = { atOnce: 8, limitMs: 1_800_000 };
const questionLimits = { atOnce: 8, limitMs: 30_000 };

/**
 * Sends the changes, and warns of those that will not take effect. If the deployment itself has made such a change, it
 * throws `invalid_argument` instead, or `api_unreachable` if a running node with the volume does not respond.
 */
export async function* sendChangedFiles(
  context: StackContext,
  record: Stack,
  changes: readonly FileChange[],
  basis: Basis,
): AsyncGenerator<MessageEvent> {
  for (const change of changes) {
    const { archive, homes, name, path } = change;
    const isRequired = requiresChange(basis, path);
    const previous = await findPrevious(context, record, change, basis);
    const { answers, errors } = await send(context, change, previous);

    for (const [node, error] of errors) {
      const cause = archive.bytes === 0 ? 'these files were too large to keep' : error.message;
      const problem = `could not send the changed ${name} to ${node}: ${cause}`;
      const mustCompare = isRequired && homes.includes(node);
      if (mustCompare && (isTurnedOff(error) || (await readOne(context, 'liveness', [node]))))
        throw unsentError(problem, error);
      const effect = isRequired ? 'It gets them before the app starts there' : 'A copy there keeps its files';
      yield { type: 'warning', message: `${problem}. ${effect}` };
    }

    for (const [node, paths] of answers) {
      if (paths.length === 0) continue;
      const problem = describeConflict(change, paths, node);
      const advice = adviseOnConflict(record.stack, basis, isRequired);
      if (isRequired) throw new PhotonError('invalid_argument', `${problem}; nothing was written`, { next: advice });
      yield { type: 'warning', ...messageFields(advise`${problem}. ${advice}`) };
    }
  }
}

function describeConflict(
  { isFile, name }: Pick<FileChange, 'isFile' | 'name'>,
  paths: string[],
  node: string,
): string {
  const names = isFile ? name : listed(paths.map((path) => `${name}/${path}`));
  return escapeInvisible(`${names} can't be updated: the app has changed its copy on ${node}`);
}

interface MissedChange {
  node: string;
  volume: string;
  previous: string;
  content: string;
}

/**
 * Asks a node which archive its volume has got, because it may have missed earlier changes too. Returns `previous` if
 * the node has no record of that. Throws as `sendArchive`.
 */
async function findAppliedArchive(
  context: StackContext,
  record: Stack,
  { node, previous, volume }: MissedChange,
): Promise<string> {
  const deployed = (await readHistory(context, record)).flatMap(({ services }) => [...servicesIn(services).values()]);
  return withAgents(context, async (agents) => {
    for (const sha256 of replacedArchives(deployed, volume, previous)) {
      const question = { volume, sha256, bytes: 0, version: 'applied' } as const;
      try {
        await agents.sendArchive(node, question, async function* () {}, context.signal);
        return sha256;
      } catch (thrown) {
        // The agent refuses the question if the volume has not got this archive.
        if (asPhotonError(thrown).code !== 'policy_refused') throw thrown;
      }
    }
    return previous;
  });
}

/** Sends a change to a node whose instance waits for it. Throws `not_found`, and as `Repository` and `sendArchive`. */
export async function sendMissedChange(context: StackContext, record: Stack, change: MissedChange): Promise<void> {
  const { content, node, volume } = change;
  const previous = await findAppliedArchive(context, record, change);
  const before = await findArchiveInHistory(context, record, previous).catch((thrown: unknown) => {
    // The app must start even if the repository has lost that commit.
    if (asPhotonError(thrown).class === 'retryable') throw thrown;
  });
  const after = await findArchiveInHistory(context, record, content);
  if (!after) throw new PhotonError('not_found', `no deployment has kept the changed files of ${volume}`);

  await withAgents(context, async (agents) => {
    const send = (sha256: string, { bytes, read }: FoundArchive, version: 'previous' | 'missed') =>
      agents.sendArchive(node, { volume, sha256, bytes, version }, read, context.signal);
    if (before) await send(previous, before, 'previous');
    await send(content, after, 'missed');
  });
}

/**
 * Asks the nodes whether the volumes have got their changed files, and returns why one has not. `isTemporary`: a node
 * has not responded.
 */
export async function findFailedUpdate(
  context: AgentsContext,
  volumes: readonly UpdatedVolume[],
): Promise<{ message: string; advice?: Advice; isTemporary?: boolean } | undefined> {
  for (const updated of volumes) {
    const { isRepeated, name, nodes, sha256, volume } = updated;
    const question = { volume, sha256, bytes: 0, version: 'applied' } as const;
    const { answers, errors } = await withAgents(context, (agents) =>
      askEachNode(context, nodes, questionLimits, (node, signal) =>
        agents.sendArchive(node, question, async function* () {}, signal),
      ),
    );

    const advice = advise`to keep the app's version, deploy that one; to deploy yours, add :ro to the mount`;
    for (const [node, paths] of answers)
      if (paths.length > 0) return { message: describeConflict(updated, paths, node), advice };
    for (const [node, error] of errors) {
      // A moved volume has no record of the change, and would fail each later deployment.
      if (isRepeated && error.code === 'policy_refused') continue;
      const message = escapeInvisible(`could not confirm the changed ${name} on ${node}: ${error.message}`);
      return { message, isTemporary: error.class === 'retryable' };
    }
  }
  return undefined;
}

/**
 * Returns the archive from which the volume got its files. Without it, a node that has kept none takes each file that
 * differs for the app's.
 */
async function findPrevious(
  context: StackContext,
  record: Stack,
  { previous }: FileChange,
  basis: Basis,
): Promise<FoundArchive | undefined> {
  try {
    const deployed = await readContent(context, record);
    // What a user has uploaded is data, which no update may remove.
    if (!hasVersionedFiles(deployed.content.bundle)) return undefined;
    return await findDeployedArchive(context, record, deployed, previous);
  } catch (thrown) {
    // The controller retries a commit, but a user's rollback must work without the git server.
    if (basis.type === 'commit' && asPhotonError(thrown).code.endsWith('_unreachable')) throw thrown;
    return undefined;
  }
}

/** Sends both archives to each node. Its answer has the paths that the app has changed too. */
function send(context: StackContext, change: FileChange, previous: FoundArchive | undefined) {
  const { archive, nodes, path } = change;
  return withAgents(context, (agents) =>
    askEachNode(context, nodes, sendLimits, async (node, signal) => {
      if (previous) {
        const sent = { volume: archive.volume, sha256: change.previous, bytes: previous.bytes };
        await agents.sendArchive(node, { ...sent, version: 'previous' }, previous.read, signal);
      }
      return agents.sendArchive(node, { ...archive, version: 'changed' }, () => context.directories.read(path), signal);
    }),
  );
}

function unsentError(problem: string, cause: PhotonError): PhotonError {
  return new PhotonError(
    isTurnedOff(cause) ? 'invalid_argument' : 'api_unreachable',
    `${problem}; nothing was written`,
    {
      next: 'The node has the copy of the app, and must compare it. If the app only reads these files, add :ro to their mounts',
    },
  );
}

function adviseOnConflict(stack: string, basis: Basis, isRequired: boolean) {
  if (basis.type === 'commit')
    return "To keep the app's version, commit that one, or undo your change of the file. To deploy yours, add :ro to the mount";
  const replace = advise`To replace the app's copy, add :ro to its mounts: ${commandFor('editStackFile', { stack })}`;
  return isRequired ? advise`${replace}. To keep it in an update of the app, add --prefer own` : replace;
}
