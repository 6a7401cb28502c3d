// Finds the files of a stack's deployment again: in its kept content, or else in its commit.
// Guarantees: returns only an archive that has the requested hash.
import type { Deployment, Service, Stack } from '#model/core/generated.ts';
import { servicesIn } from '#plan/stacks/deployment-records.ts';
import { originOfFiles } from '#plan/stacks/deployments.ts';
import { keptDirectories, type LocalDirectories, type StackContext, withArchives } from './directories.ts';
import { followedRemoteOf } from './git-logins.ts';
import { type Content, readContent, readHistory } from './record.ts';
import { openRepository } from './repository.ts';

/** An archive that can be sent to a node. */
export interface FoundArchive {
  bytes: number;
  read: () => AsyncIterable<Uint8Array>;
}

/** Opens the repository with the files of a deployment; undefined unless they are those of a commit. */
export async function openCommit(context: StackContext, record: Stack, deployment: Deployment) {
  const { commit, type } = originOfFiles(await readHistory(context, record), deployment);
  const { source: { git } = {}, stack } = record;
  if (!git || type !== 'commit' || commit === undefined) return undefined;

  const remote = await followedRemoteOf(context, record, git);
  return { commit, git, remote, repository: await openRepository(context, { stack, remote }) };
}

/** Returns the archive of a deployment that has this hash; undefined if it was not kept. Throws as `Repository`. */
export async function findDeployedArchive(
  context: StackContext,
  record: Stack,
  { content, deployment }: { content: Content; deployment: Deployment },
  sha256: string,
): Promise<FoundArchive | undefined> {
  const path = Object.keys(content.directories).find((path) => content.directories[path] === sha256);
  if (path === undefined) return undefined;

  const findIn = async (directories: LocalDirectories): Promise<FoundArchive | undefined> => {
    const measured = await directories.measure(path);
    if (measured.bytes === 0 || measured.sha256 !== sha256) return undefined;
    return { bytes: measured.bytes, read: () => directories.read(path) };
  };
  const kept = await findIn(withArchives(keptDirectories(content.directories), content.bundle));
  if (kept) return kept;

  const source = await openCommit(context, record, deployment);
  return source && findIn(source.repository.directories(source.commit));
}

/** Returns an archive from the last deployment whose services have it. Returns and throws as `findDeployedArchive`. */
export async function findArchiveInHistory(
  context: StackContext,
  record: Stack,
  sha256: string,
): Promise<FoundArchive | undefined> {
  const hasArchive = ({ run }: Service): boolean => run?.volumes?.some(({ content }) => content === sha256) === true;
  const history = await readHistory(context, record);
  const found = history.find(({ services, version }) => version && servicesIn(services).values().some(hasArchive));
  return found && findDeployedArchive(context, record, await readContent(context, record, found.number), sha256);
}
