// Answers questions about git repositories; src/api/git-protocol.ts defines them.
// Guarantees: a stack has one request at a time, so a slow or large repository delays no other stack. The work ends with the channel.
import type { IncomingMessage } from 'node:http';
import PQueue from 'p-queue';
import { answerChannel, type Send } from '#agent/core/channel.ts';
import type { Repositories } from '#agent/git/repositories.ts';
import { resolveRef, scanHostKey } from '#agent/git/server.ts';
import { type GitRequest, parseGitRequest } from '#api/git-protocol.ts';
import { registryHostOf } from '#plan/images/reference.ts';
import { isLoopbackRegistry } from '#plan/images/registry-addresses.ts';
import { KeyedMutex } from '#platform/keyed-mutex.ts';
import { RegistryClient } from '#registry/client.ts';
import { volumesIn } from '#registry/protocol.ts';

export interface GitSource {
  repositories: Pick<Repositories, 'admit' | 'withCommit'>;
}

const turns = new KeyedMutex();
const registries = new RegistryClient();
/** Characters of all paths of one image. */
const longestVolumes = 4096;

/** Without `stack`, the repository is a catalogue. */
export async function answerGit({ repositories }: GitSource, stack: string | undefined, upgrade: IncomingMessage): Promise<void> {
  await repositories.admit();
  await answerChannel(upgrade, async (text, send, signal) => {
    const request = parseGitRequest(text);
    await turns.take(stack ?? request.remote.url, async () => {
      const value = await answer(repositories, stack, request, send, signal);
      if (value) await send([Buffer.from(JSON.stringify(value))]);
    });
  });
}

/** Returns the answer, or sends it if it is an archive. */
async function answer(
  repositories: GitSource['repositories'],
  stack: string | undefined,
  request: GitRequest,
  send: Send,
  signal: AbortSignal,
): Promise<object | void> {
  if (request.type === 'host_key') return { host_key: await scanHostKey(request.remote, signal) };
  if (request.type === 'resolve') return resolveRef(request.remote, signal, request.ref);
  if (request.type === 'volumes') {
    const lookups = request.images.map((image) => () => volumesOf(image, signal));
    return Object.fromEntries((await new PQueue({ concurrency: 4 }).addAll(lookups)).flat());
  }
  return repositories.withCommit<object | void>({ ...request, stack }, signal, (files) => {
    if (request.type === 'describe') return files.describe();
    if (request.type === 'files') return files.find(request.paths);
    return request.type === 'texts' ? files.texts(request.patterns) : send(files.volumeArchive(request.path));
  });
}

/** The repository chooses the registry, so an answer may be hostile. */
async function volumesOf(image: string, signal: AbortSignal): Promise<[string, string[]][]> {
  if (signal.aborted || isLoopbackRegistry(registryHostOf(image))) return [];
  const paths = await registries.configurationOf(image).then(volumesIn, () => undefined);
  return paths && paths.join().length <= longestVolumes ? [[image, paths]] : [];
}
