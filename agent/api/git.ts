// Answers questions about git repositories; src/api/git-protocol.ts defines them.
// Guarantees: a stack has one request at a time, so a slow or large repository delays no other stack. The work ends with the channel.
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { grantChannel } from '#agent/core/channel.ts';
import type { Repositories } from '#agent/git/repositories.ts';
import { resolveRef, scanHostKey } from '#agent/git/server.ts';
import { type GitEnd, type GitRequest, parseGitRequest } from '#api/git-protocol.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { registryHostOf } from '#plan/images/reference.ts';
import { isLoopbackRegistry } from '#plan/images/registry-addresses.ts';
import { KeyedMutex } from '#platform/keyed-mutex.ts';
import { RegistryClient } from '#registry/client.ts';
import { volumesIn } from '#registry/protocol.ts';

export interface GitSource {
  repositories: Pick<Repositories, 'admit' | 'withCommit'>;
}

type Send = (chunks: AsyncIterable<Buffer> | Iterable<Buffer>) => Promise<void>;

const turns = new KeyedMutex();
const registries = new RegistryClient();
const messageBytes = 500_000;

/** Without `stack`, the repository is a catalogue. */
export async function answerGit({ repositories }: GitSource, stack: string | undefined, upgrade: IncomingMessage): Promise<void> {
  await repositories.admit();
  const [channel, gone] = [await grantChannel(upgrade), new AbortController()];
  channel.once('close', () => gone.abort());
  const end = (message: GitEnd): void => channel.send(JSON.stringify(message));
  const send: Send = async (chunks) => {
    for await (const chunk of chunks)
      for (let at = 0; at < chunk.length; at += messageBytes)
        if (await new Promise((resolve) => channel.send(chunk.subarray(at, at + messageBytes), resolve)))
          throw new PhotonError('aborted', 'the client has left');
  };
  try {
    const request = parseGitRequest(String((await once(channel, 'message', gone))[0]));
    await turns.take(stack ?? request.remote.url, async () => {
      const value = await answer(repositories, stack, request, send, gone.signal);
      if (value) await send([Buffer.from(JSON.stringify(value))]);
    });
    end({ state: 'done' });
  } catch (thrown) {
    const { code, next } = asPhotonError(thrown);
    end({ state: 'failed', code, message: asPhotonError(thrown).describe(), next });
  } finally {
    channel.close();
  }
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
  if (request.type === 'volumes') return Object.fromEntries((await Promise.all(request.images.map(volumesOf))).flat());
  return repositories.withCommit<object | void>({ ...request, stack }, signal, (files) => {
    if (request.type === 'describe') return files.describe();
    if (request.type === 'files') return files.find(request.paths);
    return request.type === 'texts' ? files.texts(request.patterns) : send(files.volumeArchive(request.path));
  });
}

async function volumesOf(image: string): Promise<[string, string[]][]> {
  const text = isLoopbackRegistry(registryHostOf(image)) ? undefined : await registries.configurationOf(image).catch(() => undefined);
  return text === undefined ? [] : [[image, volumesIn(text)]];
}
