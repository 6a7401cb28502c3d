// Sends the changed files of a repository or a template to the nodes that have their writable volume (ADR 63).
// Guarantees: changes no volume; the agent does that before the next container starts. A deployment whose own change
// can't take effect is refused.
import { advise, commandFor, messageFields } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Stack } from '#model/core/generated.ts';
import { isWithin } from '#model/core/path.ts';
import { listed } from '#model/core/phrases.ts';
import { askEachNode, withAgents } from '#ops/core/agents.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { escapeInvisible } from '#plan/grants/describe-access.ts';
import { findDeployedArchive, type FoundArchive } from './deployed-files.ts';
import { type FileChange, hasVersionedFiles, type StackContext } from './directories.ts';
import { isTurnedOff } from './existing.ts';
import { readContent } from './record.ts';
import type { Basis } from './stored-input.ts';

const sendLimits = { atOnce: 8, limitMs: 1_800_000 };

/**
 * Sends the changes, and warns of those that will not take effect. If the deployment itself has made such a change, it
 * throws `invalid_argument` instead, or `api_unreachable` if a node with the volume does not respond.
 */
export async function* sendChangedFiles(
  context: StackContext,
  record: Stack,
  changes: readonly FileChange[],
  basis: Basis,
): AsyncGenerator<MessageEvent> {
  for (const change of changes) {
    const { archive, homes, name, path } = change;
    const isRequired =
      basis.type === 'commit' || (basis.type === 'edit' && basis.changed.some((changed) => isWithin(changed, path)));
    const previous = await findPrevious(context, record, change, basis);
    const { answers, errors } = await send(context, change, previous);

    for (const [node, error] of errors) {
      const cause = archive.bytes === 0 ? 'these files were too large to keep' : error.message;
      const problem = `could not send the changed ${name} to ${node}: ${cause}`;
      if (isRequired && homes.includes(node)) throw unsentError(problem, error);
      yield { type: 'warning', message: `${problem}. A copy there keeps its files` };
    }

    for (const [node, paths] of answers) {
      if (paths.length === 0) continue;
      const names = change.isFile ? name : listed(paths.map((path) => `${name}/${path}`));
      const problem = escapeInvisible(`${names} can't be updated: the app has changed its copy on ${node}`);
      const advice = adviseOnConflict(record.stack, basis, isRequired);
      if (isRequired) throw new PhotonError('invalid_argument', `${problem}; nothing was written`, { next: advice });
      yield { type: 'warning', ...messageFields(advise`${problem}. ${advice}`) };
    }
  }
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
