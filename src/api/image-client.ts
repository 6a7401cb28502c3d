// Sends an image through a channel to an agent; image-protocol.ts defines it.
// Guarantees: reads no faster than the agent takes, and succeeds only if the agent says so. A node's text cannot change a terminal.
import type { WebSocket } from 'ws';
import { PhotonError } from '#model/errors.ts';
import { isObject } from '#model/json.ts';
import { plainText } from './agent-protocol.ts';
import type { ImageContent } from './image-protocol.ts';

/** Closes the channel. Throws `engine_failed` with the agent's reason, and `api_unreachable`. `onSent` gets the bytes so far. */
export async function sendImage(channel: WebSocket, content: ImageContent, onSent: (bytes: number) => void): Promise<void> {
  const answer = new Promise<string | undefined>((resolve) => {
    channel.once('message', (data) => resolve((data as Buffer).toString('utf8')));
    channel.once('close', () => resolve(undefined));
  }).finally(() => channel.terminate());
  try {
    let bytes = 0;
    for await (const chunk of content.read()) {
      if (await new Promise((resolve) => channel.send(chunk, resolve))) break;
      onSent((bytes += chunk.length));
    }
    check(await answer);
  } finally {
    channel.terminate();
  }
}

function check(text: string | undefined): void {
  if (text === undefined) throw new PhotonError('api_unreachable', 'the connection closed before the agent had the image');
  let answer: unknown;
  try {
    answer = JSON.parse(text);
  } catch {
    // Reported below.
  }
  const { problem } = isObject(answer) ? answer : { problem: null };
  if (problem === undefined) return;
  throw new PhotonError('engine_failed', typeof problem === 'string' ? plainText(problem.slice(0, 500)) : "the agent's answer is invalid");
}
