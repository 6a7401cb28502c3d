// Answers questions about git repositories; src/api/git-protocol.ts defines them.
// Guarantees: a stack has one request of each type at a time, so a slow server or reader delays neither its polls nor
// another stack. The work ends with the channel.
import type { IncomingMessage } from 'node:http';
import PQueue from 'p-queue';
import { answerChannel } from '#agent/core/channel.ts';
import type { Repositories } from '#agent/git/repositories.ts';
import { listPullRequests, postStatus } from '#agent/git/rest-api.ts';
import { resolveRef, scanHostKey } from '#agent/git/server.ts';
import { archiveRoot } from '#api/agent-protocol.ts';
import type { ImageFacts } from '#api/build-protocol.ts';
import { parseGitRequest } from '#api/git-protocol.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { NodePolicy } from '#model/core/generated.ts';
import { registryHostOf } from '#plan/images/reference.ts';
import { isLoopbackRegistry } from '#plan/images/registry-addresses.ts';
import { KeyedMutex } from '#platform/keyed-mutex.ts';
import type { ClusterLogin } from '#platform/ports.ts';
import { RegistryClient } from '#registry/client.ts';
import { portsIn, volumesIn } from '#registry/protocol.ts';

export interface GitSource {
  repositories: Pick<Repositories, 'admit' | 'withCommit'>;
  policy: () => NodePolicy;
  askLogin: (request: { stack: string; registry: string }) => Promise<ClusterLogin>;
}

const turns = new KeyedMutex();
const registries = new RegistryClient();
/** Characters of all paths of one image. */
const maxVolumesLength = 4096;

/**
 * Serves requests about a git repository on an upgraded connection: its host key, its refs, its pull requests, and
 * the files and the status of a commit. Without `stack`, the repository is a catalog.
 */
export async function answerGit(source: GitSource, stack: string | undefined, upgrade: IncomingMessage): Promise<void> {
  await source.repositories.admit();
  await answerChannel(upgrade, async (text, send, signal) => {
    const request = parseGitRequest(text);
    const reply = (value: object): Promise<void> => send([Buffer.from(JSON.stringify(value))]);
    await turns.take(`${request.type} ${stack ?? request.remote.url}`, async () => {
      if (request.type === 'host_key') return reply({ host_key: await scanHostKey(request.remote, signal) });
      if (request.type === 'resolve') return reply(await resolveRef(request.remote, signal, request.ref));
      if (request.type === 'status') {
        await postStatus(request.remote, request.commit, request.status, signal);
        return reply({});
      }
      if (request.type === 'pull_requests')
        return reply({ pull_requests: await listPullRequests(request.remote, signal) });
      if (request.type === 'volumes') {
        const lookups = request.images.map((image) => () => volumesOf(source, stack, image, signal));
        return reply(Object.fromEntries((await new PQueue({ concurrency: 4 }).addAll(lookups)).flat()));
      }
      return source.repositories.withCommit({ ...request, stack }, signal, async (files) => {
        if (request.type === 'archive') return send(files.archive(request.path, archiveRoot));
        if (request.type === 'describe') return reply(await files.describe());
        if (request.type === 'logos') return reply(await files.logos(request.paths));
        return reply(await (request.type === 'files' ? files.find(request.paths) : files.texts(request.patterns)));
      });
    });
  });
}

/**
 * Asks the registry what an image declares. Throws `policy_refused` if that registry is not allowed, `image_missing` if
 * it fails, and `too_large` for too long paths: a deployer chooses the registry, so it may be hostile.
 */
export async function readImage(source: GitSource, stack: string | undefined, image: string): Promise<ImageFacts> {
  const registry = registryHostOf(image);
  if (isLoopbackRegistry(registry) || source.policy().registries?.includes(registry) === false)
    throw new PhotonError('policy_refused', `the builder may not ask ${registry} about ${image}`, {
      next: 'Deploy the image with a compose file',
    });

  const login = stack === undefined ? {} : await source.askLogin({ stack, registry });
  const configuration = await registries.configurationOf(image, login).catch((thrown: unknown) => {
    const { message, next = 'Check its name and its tag' } = asPhotonError(thrown);
    throw new PhotonError('image_missing', `could not read the image ${image}: ${message}`, { next });
  });
  const volumes = volumesIn(configuration);
  if (volumes.join().length > maxVolumesLength)
    throw new PhotonError('too_large', `${image} declares too many volumes`);
  return { volumes, ports: portsIn(configuration) };
}

/** Returns the one entry `[image, paths]` with the volumes of an image; no entry if `readImage` fails. */
export async function volumesOf(
  source: GitSource,
  stack: string | undefined,
  image: string,
  signal: AbortSignal,
): Promise<[string, string[]][]> {
  const facts = signal.aborted ? undefined : await readImage(source, stack, image).catch(() => undefined);
  return facts ? [[image, facts.volumes]] : [];
}
