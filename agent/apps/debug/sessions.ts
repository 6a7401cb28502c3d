// Terminals in and beside instances, and copies of their files, for users.
// Guarantees: each is in the audit log before it starts anything. What it has started is removed when it ends, even if
// the client disappears. A client that sends too much, or reads nothing, delays only its own terminal and needs little
// memory.
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { createWebSocketStream, type WebSocket } from 'ws';
import { grantChannel } from '#agent/core/channel.ts';
import type { DebugRun, DebugTarget, FindDebugTarget } from '#agent/core/driver.ts';
import { commandFor } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { ClientCertificate, NodePolicy } from '#model/core/generated.ts';
import { plainText } from '#api/agent-protocol.ts';
import {
  type DebugEnd,
  type DebugRequest,
  type ExecOptions,
  parseDebugChange,
  parseDebugRequest,
} from '#api/debug-protocol.ts';
import type { DebugReport } from '#api/protocol.ts';
import { refuse } from '#api/clients/gate.ts';
import { functionRefusal } from '#plan/grants/node-policy.ts';
import type { Log } from '#platform/ports.ts';
import { commandLine } from '#agent/processes/command-line.ts';

export interface DebugOptions {
  log: Log;
  policy: () => NodePolicy;
  find: FindDebugTarget;
  /** Writes to the audit log, or throws. */
  report: (report: DebugReport) => Promise<void>;
}

/** Terminals at the same time: of one user, and of all. */
const maxSessions = { ofUser: 4, ofAll: 8 };
const maxLineLength = 400;
/** Messages that may wait in memory. */
const maxWaiting = 2;

export class DebugSessions {
  readonly #options: DebugOptions;
  /** Who uses them. */
  readonly #open = new Set<{ user: string }>();

  constructor(options: DebugOptions) {
    this.#options = options;
  }

  /**
   * Opens a terminal or runs a command for a user at an instance, if the node's policy and the limits of sessions allow
   * it, and audits it first. A held instance (`isHeld`) waits with its start for a user, and accepts only `attach`.
   */
  async answer(
    client: ClientCertificate,
    { instanceId, service }: { service: string; instanceId: string },
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    const { find, log, policy, report } = this.#options;
    const refusal = functionRefusal('debug', policy());
    if (refusal !== undefined) return refuse(response, 403, 'policy_refused', refusal);
    const { user } = client;
    const userSessions = [...this.#open].filter((session) => session.user === user).length;
    if (userSessions >= maxSessions.ofUser || this.#open.size >= maxSessions.ofAll)
      return refuse(
        response,
        429,
        'api_denied',
        `this node has ${this.#open.size} open terminals already, ${userSessions} of them yours`,
      );
    const session = { user };
    this.#open.add(session);
    try {
      const target = await find(service, instanceId);
      if (!target) return refuse(response, 404, 'not_found', 'the instance does not run on this node');
      const execRefusal = functionRefusal('exec', policy());
      if (target.isHeld && execRefusal !== undefined) return refuse(response, 403, 'policy_refused', execRefusal);
      await converse(await grantChannel(request), async (asked, signal) => {
        if (asked.attach !== target.isHeld)
          throw new PhotonError(
            'conflict',
            `the instance ${target.isHeld ? 'has not started yet' : 'has started already'}`,
          );
        if (asked.exec && execRefusal !== undefined)
          throw new PhotonError('policy_refused', execRefusal, {
            next: `Open a shell beside the app instead: ${commandFor('debug', { instance: instanceId }).text}`,
          });
        const command = plainText(commandLineOf(instanceId, asked)).slice(0, maxLineLength);
        await report({ user, service, instance_id: instanceId, command }).catch((thrown: unknown) => {
          throw new PhotonError(
            'api_unreachable',
            `could not write this to the audit log: ${asPhotonError(thrown).explain()}`,
            {
              cause: thrown,
            },
          );
        });
        log.info({ user, service, instance: instanceId }, 'a user opens a terminal beside an instance');
        return target.start(asked, signal);
      });
    } finally {
      this.#open.delete(session);
    }
  }
}

/** Returns the command line that the user could have typed. */
function commandLineOf(instanceId: string, { attach, command, copy, exec, image }: DebugRequest): string {
  if (attach) return commandLine(['run', instanceId]);
  if (copy)
    return commandLine(
      copy.action.startsWith('read')
        ? ['cp', `${instanceId}:${copy.path}`, '-']
        : ['cp', '-', `${instanceId}:${copy.path}`],
    );
  if (exec) return commandLine(['exec', ...typedOptions(exec), instanceId, '--', ...(command ?? [])]);
  return commandLine([
    'debug',
    instanceId,
    ...(image === undefined ? [] : ['--image', image]),
    ...(command ? ['--', ...command] : []),
  ]);
}

/** Returns the options as flags, without the values of environment variables, which may be passwords. */
function typedOptions({ detach, env = [], user, workdir }: ExecOptions): string[] {
  const valued = [['-u', user], ['-w', workdir], ...env.map((line) => ['-e', line.split('=')[0]])];
  return [
    ...(detach ? ['-d'] : []),
    ...valued.flatMap(([flag = '', value]) => (value === undefined ? [] : [flag, value])),
  ];
}

/** Connects the client with the command that it requests, until one of them ends. */
async function converse(channel: WebSocket, start: DebugTarget['start']): Promise<void> {
  const over = new AbortController();
  channel.once('close', () => over.abort());
  const stream = createWebSocketStream(channel, {
    readableObjectMode: true,
    readableHighWaterMark: maxWaiting,
    decodeStrings: false,
  });
  // The loop below ends too.
  stream.on('error', () => undefined);
  const end = (result: DebugEnd): void => {
    over.abort();
    stream.end(JSON.stringify(result));
  };
  const fail = (thrown: unknown): void => end({ message: asPhotonError(thrown).explain() });
  let run: DebugRun | undefined;
  const onMessage = async (data: Buffer | string): Promise<void> => {
    if (run) return forwardInput(data, run, over.signal);
    const request = typeof data === 'string' ? parseDebugRequest(data) : undefined;
    if (!request) throw new PhotonError('invalid_argument', 'the first message is not a valid request');
    run = await start(request, over.signal);
    void forwardOutput(run, stream).then((code) => end({ exit_code: code }), fail);
  };
  try {
    for await (const data of stream as AsyncIterable<Buffer | string>)
      if (!over.signal.aborted) await onMessage(data).catch(fail);
  } catch {
    // The client has disappeared.
  } finally {
    over.abort();
    await run?.remove();
  }
}

/** Sends all output to the client, each chunk after a byte with the number of its stream. Returns the exit code. */
async function forwardOutput(run: DebugRun, stream: Duplex): Promise<number> {
  await run.output(
    (number, bytes) =>
      new Promise((resolve, reject) => {
        stream.write(Buffer.concat([Buffer.of(number), bytes]), (error) => (error ? reject(error) : resolve()));
      }),
  );
  return run.exitCode();
}

/**
 * Passes a client's message to the command: binary data is input, and a text ends the input or resizes the terminal.
 */
async function forwardInput(data: Buffer | string, run: DebugRun, signal: AbortSignal): Promise<void> {
  if (typeof data !== 'string') {
    if (!run.input.write(data)) await once(run.input, 'drain', { signal }).catch(() => undefined);
    return;
  }
  const change = parseDebugChange(data);
  if (change === 'end') run.input.end();
  else if (change) await run.resize(change);
}
