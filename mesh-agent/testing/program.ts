// The real mesh agent: a separate process with the configuration files of a mesh and a real store, so that a test can
// watch its memory and descriptors.
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { join } from 'node:path';
import { programFile } from '#testing/programs.ts';
import { freePort, waitFor } from '#testing/scratch.ts';
import { exchange } from '#platform/net/http-request.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { defaultConfigDir, type Mesh } from './fixture.ts';

/** Flags and environment of node. */
interface Runtime {
  flags: readonly string[];
  env: Record<string, string>;
  /** Default: the built program. */
  main?: string;
  /** Directory of its configuration files, as given to `place`, if the mesh has several agents. */
  configDir?: string;
}

export class Program {
  readonly socketPath: string;
  readonly health: number;
  readonly args: readonly string[];
  readonly #mesh: Mesh;
  readonly #env: NodeJS.ProcessEnv;
  readonly #child: ChildProcess;
  #said = '';

  private constructor(mesh: Mesh, health: number, flags: readonly string[], node: Runtime) {
    this.#mesh = mesh;
    this.#env = { ...process.env, ...node.env };
    const { configDir = defaultConfigDir } = node;
    this.socketPath = join(mesh.dir, `${configDir}.sock`);
    this.health = health;
    const own = [
      '--config',
      join(mesh.dir, configDir),
      '--admin',
      `unix:${this.socketPath}`,
      '--health-listen',
      `127.0.0.1:${health}`,
      // As a node's agent starts it by default.
      '--local-calls',
    ];
    this.args = [...node.flags, node.main ?? programFile('mesh-agent'), ...own, ...flags];
    this.#child = spawn(process.execPath, this.args, {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: this.#env,
    });
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream?.on('data', (bytes: Buffer) => {
        this.#said = (this.#said + bytes.toString()).slice(-keptChars);
      });
    }
    mesh.onClose(() => void this.#child.kill('SIGKILL'));
  }

  /** Copies the records of the mesh to the agent's store, also later ones, and resolves when the agent is ready. */
  static async start(
    mesh: Mesh,
    flags: readonly string[] = [],
    node: Runtime = { flags: [], env: {} },
  ): Promise<Program> {
    if (mesh.followers.length === 0) await follow(mesh);
    const program = new Program(mesh, await freePort(), flags, node);
    await waitFor('the program to be ready', () => program.#isReady());
    return program;
  }

  get pid(): number {
    return this.#child.pid ?? assert.fail('the program was not started');
  }

  get isRunning(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null;
  }

  /** The end of its output. */
  get said(): string {
    return this.#said;
  }

  memoryBytes(): number {
    const [, kib = ''] = /^VmRSS:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${this.pid}/status`, 'utf8')) ?? [];
    return Number(kib) * 1024;
  }

  descriptors(): number {
    return readdirSync(`/proc/${this.pid}/fd`).length;
  }

  /** Starts the next process, as the node's agent does. */
  async replace(args = this.args): Promise<{ status: number; text: string }> {
    const launch = { command: process.execPath, args, env: this.#env };
    const bounds = { timeoutMs: 90_000, maxAnswerBytes: 10_000 };
    const answer = await exchange(
      { socketPath: this.socketPath, method: 'POST', path: '/successor' },
      bounds,
      JSON.stringify(launch),
    );
    const { pid } = JSON.parse(answer.text) as { pid?: number };
    if (pid !== undefined) this.#mesh.onClose(() => endGroup(pid));
    return answer;
  }

  /** Resolves to its exit code. */
  async stop(): Promise<number | null> {
    const ended = new Promise<number | null>((resolve) => this.#child.once('exit', resolve));
    this.#child.kill('SIGTERM');
    return ended;
  }

  async #isReady(): Promise<boolean> {
    if (!this.isRunning) assert.fail(`the program ended: ${this.#said}`);
    return ask({ port: this.health }, '/readyz').then(
      ({ status }) => status === 200,
      () => false,
    );
  }
}

const keptChars = 100_000;

function endGroup(pid: number): void {
  try {
    process.kill(-pid, 'SIGKILL');
  } catch {
    // The process was replaced, and has ended.
  }
}

async function follow(mesh: Mesh): Promise<void> {
  const store = openEtcd({ endpoints: [mesh.endpoint] });
  for (const { key, value } of (await mesh.store.list('photoncloud/')).kvs)
    await store.transact([], [{ type: 'put', key, value }]);
  mesh.followers.push(store);
  mesh.onClose(() => store.close());
}

/** One request without a body, over its own connection. */
export async function ask(
  to: { socketPath: string } | { port: number },
  path: string,
  method = 'GET',
): Promise<{ status: number | undefined; text: string }> {
  const answer = await new Promise<IncomingMessage>(
    (resolve, reject) =>
      void request({ ...to, path, method, agent: false }, resolve)
        .on('error', reject)
        .end(),
  );
  return { status: answer.statusCode, text: (await answer.setEncoding('utf8').toArray()).join('') };
}
