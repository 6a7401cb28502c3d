// Commands in the containers of apps, for users. The only use of Docker's EXEC.
// Docker cannot end such a command: if the user disappears, it only sees the end of its input.
import { type Duplex, Writable } from 'node:stream';
import type Docker from 'dockerode';
import { copyCommand, copyProbe } from '#agent/apps/debug/copy-command.ts';
import type { DebugRun } from '#agent/core/driver.ts';
import { type CopyRequest, type DebugRequest, outputStreams } from '#api/debug-protocol.ts';
import { commandLine } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { FrameSplitter } from '#plan/logs/docker-frames.ts';
import type { Clock } from '#platform/ports.ts';
import { engineError, socketProxyError } from '#agent/drivers/docker/api/errors.ts';

/** A running container. */
export interface ExecTarget {
  /** Its client has no time limit. */
  container: Docker.Container;
  instance: string;
  clock: Clock;
  /** Closes the connection to the command. */
  signal: AbortSignal;
}

const exit = { tries: 100, everyMs: 50 };

/** Wraps the connection that the engine has attached to a command. `resizable`: its container or EXEC. */
export function connectedRun(
  socket: Duplex,
  resizable: Pick<Docker.Exec, 'resize'>,
  isTerminal: boolean,
): Omit<DebugRun, 'exitCode'> {
  socket.on('error', () => undefined);
  return {
    input: socket,
    output: async (send) => {
      const frames = new FrameSplitter();
      for await (const chunk of socket as AsyncIterable<Buffer>) {
        const parts = isTerminal ? [{ stream: outputStreams.stdout, bytes: chunk }] : frames.push(chunk);
        for (const { bytes, stream } of parts) await send(stream, bytes);
      }
    },
    resize: async ({ columns, rows }) => {
      await resizable.resize({ h: rows, w: columns }).catch(() => undefined);
    },
    remove: () => Promise.resolve(void socket.destroy()),
  };
}

/**
 * Starts a command in the app's container. Throws `policy_refused` if a proxy of the Docker socket refuses it, and
 * engine_*.
 */
export function startExec(target: ExecTarget, request: DebugRequest): Promise<DebugRun> {
  return attach(target, request).catch((thrown: unknown) => {
    const doing = `run a command in ${target.instance}`;
    if (!socketProxyError(thrown, doing)) throw engineError(thrown, doing);
    throw new PhotonError(
      'policy_refused',
      `could not ${doing}: the proxy of the Docker socket on this node denies EXEC`,
      {
        next: `On a hardened machine, ALLOW_EXEC=yes in photoncloud-docker-proxy.service allows it. Or open a shell beside the app: ${commandLine('debug', { instance: target.instance })}`,
        cause: thrown,
      },
    );
  });
}

/** Starts a command in a running container, and returns its streams and its exit code. */
async function attach(
  { clock, container, signal }: ExecTarget,
  { command = [], exec = {}, terminal }: DebugRequest,
): Promise<DebugRun> {
  const { detach = false, env = [], user = '', workdir = '' } = exec;
  const tty = terminal !== undefined;
  const created = await container.exec({
    Cmd: command,
    Env: [...(terminal ? [`TERM=${terminal.type}`] : []), ...env],
    User: user,
    WorkingDir: workdir,
    Tty: tty,
    AttachStdin: !detach,
    AttachStdout: !detach,
    AttachStderr: !detach,
  });
  // As `_body`, the client does not repeat the options in the query.
  const options = { hijack: !detach, _query: {}, _body: { Detach: detach, Tty: tty } };
  const socket = await created.start(options);
  const run = connectedRun(socket, created, tty);
  if (signal.aborted) socket.destroy();
  signal.addEventListener('abort', () => socket.destroy(), { once: true });
  if (terminal) await run.resize(terminal);
  return detach
    ? { ...run, input: discard(), exitCode: () => Promise.resolve(0) }
    : { ...run, exitCode: () => exitCodeOf(created, clock) };
}

function discard(): Writable {
  return new Writable({ write: (_bytes, _encoding, done) => done() });
}

/** Waits for the exit code: the engine may close the output before it has noted it. */
async function exitCodeOf(exec: Docker.Exec, clock: Clock): Promise<number> {
  for (let tries = 0; tries < exit.tries; tries++) {
    const { ExitCode: code, Running: isRunning } = await exec.inspect();
    if (!isRunning && code !== null) return code;
    await clock.sleep(exit.everyMs);
  }
  throw new PhotonError('engine_failed', 'Docker has closed the connection to the command, which still runs');
}

/**
 * Starts the script of `cp` in the app's container; undefined if the image lacks the programs for it, or a proxy denies
 * EXEC.
 */
export async function startCopy(
  target: ExecTarget,
  copy: CopyRequest,
  host: Docker.HostConfig,
): Promise<DebugRun | undefined> {
  // Without this capability, the app's own user can use more of its files than root.
  const canRootReadAll =
    host.Privileged === true || ((host.CapAdd ?? []) as string[]).some((name) => /(DAC_OVERRIDE|^ALL)$/.test(name));
  // The container's values could make root load a file that the app has written.
  const exec = {
    ...(canRootReadAll && { user: '0:0' }),
    workdir: '/',
    env: ['LD_PRELOAD=', 'LD_LIBRARY_PATH=', 'TAR_OPTIONS='],
  };
  const probe = await startExec(target, { command: copyProbe, exec }).catch((thrown: PhotonError) => {
    if (thrown.code !== 'policy_refused') throw thrown;
  });
  if (!probe) return undefined;
  await probe.output(() => Promise.resolve());
  return (await probe.exitCode()) === 0 ? startExec(target, { command: copyCommand(copy, ''), exec }) : undefined;
}
