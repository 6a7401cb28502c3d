// Answers requests about the builds of a stack; src/api/build-protocol.ts defines them.
// Guarantees: sends an image only if the stack may run it.
import type { IncomingMessage } from 'node:http';
import { answerChannel } from '#agent/core/channel.ts';
import type { SavedImages } from '#agent/images/saved-images.ts';
import type { StackBuilds } from '#agent/images/stack-builds.ts';
import { parseBuildQuestion, uploadVolume } from '#api/build-protocol.ts';
import { PhotonError } from '#model/core/errors.ts';
import { functionRefusal } from '#plan/grants/node-policy.ts';
import type { ArchiveSink } from './archives.ts';
import { type GitSource, readImage } from './git.ts';
import type { ImageSource } from './images.ts';

export interface BuildSource extends ArchiveSink, GitSource, ImageSource {
  builds: Pick<StackBuilds, 'build' | 'forget' | 'lines'>;
  /** Undefined if no driver has images. */
  saved: Pick<SavedImages, 'open'> | undefined;
}

/** A slow reader keeps others waiting. */
const sendMs = 900_000;

/**
 * Serves one request about a stack's builds on a websocket: it builds an image, sends a build log, sends an image after
 * the sizes of its parts, asks a registry about an image, or forgets the stack's builds. The node's policy can refuse
 * all but the last.
 */
export function answerBuilds(source: BuildSource, stack: string, upgrade: IncomingMessage) {
  const { archives, builds, images, policy, repositories, saved } = source;
  return answerChannel(upgrade, async (text, send, signal) => {
    const asked = parseBuildQuestion(text);
    if (asked.type === 'forget') return builds.forget(stack);
    if (asked.type === 'inspect') {
      await repositories.admit();
      return send([Buffer.from(JSON.stringify(await readImage(source, stack, asked.image)))]);
    }
    const refusal = functionRefusal(asked.type === 'log' ? 'logs' : 'push', policy());
    if (refusal !== undefined) throw new PhotonError('policy_refused', refusal);
    if (asked.type === 'build') {
      await repositories.admit();
      const built = await builds.build(stack, asked, signal).finally(async () => {
        if (!asked.remote) await archives.remove({ volume: uploadVolume(stack), sha256: asked.commit });
      });
      await send([Buffer.from(JSON.stringify(built))]);
    } else if (asked.type === 'log') {
      for await (const lines of builds.lines(stack, asked, signal))
        await send([Buffer.from(lines.map((line) => `${line}\n`).join(''))]);
    } else {
      if (!saved || !(await images.keep(asked.id, stack)))
        throw new PhotonError('not_found', 'this node does not have the image');
      await saved.open(asked.id, signal, async (content) => {
        const sendTimeout = setTimeout(() => upgrade.socket.destroy(), sendMs);
        await send([Buffer.from(content.sizes.join())])
          .then(() => send(content.read()))
          .finally(() => clearTimeout(sendTimeout));
      });
    }
  });
}
