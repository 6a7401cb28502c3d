// The peers of the gRPC tests as processes: a server in each language, and clients that make calls and report the
// outcomes.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { freePort, type Program, type Scratch, startProgram, waitFor } from '#testing/scratch.ts';
import { type Order, type Outcome, pingTimeoutMs } from './calls.ts';
import type { Seen } from './outcomes.ts';

export const languages = ['go', 'js', 'python'] as const;
export type Language = (typeof languages)[number];

const here = import.meta.dirname;
/** In addition to the requested time: calls have earlier deadlines of their own. */
const clientLimitMs = 200_000;

/** Compiles peer.go to this file. */
export async function buildGoPeer(program: string): Promise<void> {
  const env = { ...process.env, GO111MODULE: 'off', GOPATH: '/usr/share/gocode', GOFLAGS: '' };
  await promisify(execFile)('go', ['build', '-o', program, join(here, 'peer.go')], { env });
}

export class Peers {
  readonly #scratch: Scratch;
  readonly #commands: Record<Language, readonly [string, ...string[]]>;

  private constructor(scratch: Scratch, goProgram: string) {
    this.#scratch = scratch;
    this.#commands = {
      go: [goProgram],
      js: [process.execPath, fileURLToPath(new URL('./peer.ts', import.meta.url))],
      // Debian's own Python, which has the packages.
      python: ['/usr/bin/python3', join(here, 'peer.py')],
    };
  }

  static async build(scratch: Scratch): Promise<Peers> {
    const program = join(scratch.dir, 'peer');
    await buildGoPeer(program);
    return new Peers(scratch, program);
  }

  /** Resolves to its port when it listens. */
  async serve(language: Language, maxAgeMs = 0): Promise<number> {
    const port = await freePort();
    const [command, ...args] = this.#commands[language];
    const logFile = join(this.#scratch.dir, `${language}-${port}.log`);
    const server: Program = startProgram(this.#scratch, {
      name: language,
      command,
      args: [...args, 'serve', String(port), String(maxAgeMs)],
      logFile,
    });
    await waitFor(`the ${language} server to listen`, async () => {
      if (!server.running()) assert.fail(server.log());
      return accepts(port);
    });
    return port;
  }

  async call(
    language: Language,
    order: Pick<Order, 'address' | 'authority' | 'calls'> & Partial<Order>,
  ): Promise<Seen> {
    const whole: Order = { seconds: 0, workers: 1, pingTimeoutMs, ...order };
    const [command, ...args] = this.#commands[language];
    const env = { ...process.env, PHOTONCLOUD_SCRATCH: this.#scratch.dir };
    const timeout = Math.ceil(whole.seconds * 1000) + clientLimitMs;
    const client = spawn(command, [...args, 'call'], { env, timeout, killSignal: 'SIGKILL' });
    client.stdin.on('error', () => undefined).end(JSON.stringify(whole));
    const said = text(client.stderr);
    const ended = once(client, 'close');
    const outcomes = new Map<string, Outcome[]>();
    let count = 0;
    for await (const line of createInterface({ input: client.stdout })) {
      const printed = JSON.parse(line) as Outcome | { count: number };
      if ('count' in printed) count = printed.count;
      else outcomes.set(printed.name, [...(outcomes.get(printed.name) ?? []), printed]);
    }
    const [code, signal] = (await ended) as [number | null, NodeJS.Signals | null];
    const problems =
      code === 0 ? [] : [`the ${language} client ended with ${code ?? signal}: ${(await said).slice(-500)}`];
    return { outcomes, count, problems };
  }
}

function accepts(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1', () => {
      socket.destroy();
      resolve(true);
    });
    socket.on('error', () => resolve(false));
  });
}
