// A store with records to complete, and interactive shells that complete photoncloud-ctl.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { patienceMs } from '#testing/scratch.ts';
import { programFile } from '#testing/programs.ts';
import { startStore } from '#testing/etcd.ts';
import { keyOf } from '#model/core/keys.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { scripts } from '#cli/completion/scripts.ts';

/** The built program: completion runs it for each tab, and it starts much faster than its sources. */
const ctl = programFile('ctl');
const prompt = 'READY>';

/** How to start a shell, and its first line: it sets the prompt and loads the completion script. */
const shells: Readonly<Record<string, { command: string[]; start: (script: string) => string }>> = {
  // Bash reads its lines with Readline even from a pipe. The others need a terminal.
  bash: { command: ['bash', '--noprofile', '--norc', '-i'], start: (script) => `source ${script}; PS1='REA''DY>'` },
  zsh: {
    command: ['script', '-qec', 'zsh -f -i', '/dev/null'],
    start: (script) => `autoload -U compinit; compinit -D -u; source ${script}; PS1='REA''DY>'`,
  },
  fish: {
    command: ['script', '-qec', 'fish --no-config -i', '/dev/null'],
    start: (script) => `source ${script}; function fish_prompt; echo -n REA'DY>'; end`,
  },
};

export interface Sample {
  dir: string;
  env: Record<string, string>;
  put: (records: Record<string, unknown>) => Promise<void>;
  stop: () => Promise<void>;
}

/** Starts a store with records of the clusters `demo` and `other`, and creates an empty home directory. */
export async function startSample(): Promise<Sample> {
  const running = await startStore();
  const { endpoints } = running;
  const dir = mkdtempSync(join(tmpdir(), 'photoncloud-completion-'));
  const put = async (records: Record<string, unknown>): Promise<void> => {
    const store = openEtcd({ endpoints });
    const operations = Object.entries(records).map(([key, value]) => ({
      type: 'put' as const,
      key,
      value: JSON.stringify(value),
    }));
    await store.transact([], operations);
    await store.close();
  };
  await put({
    [keyOf('demo', 'service', 'web')]: { name: 'web', protocol: 'http', ports: { http: 80 } },
    [keyOf('demo', 'service', 'backup')]: {
      name: 'backup',
      kind: 'job',
      ports: {},
      protocol: 'tcp',
      run: { image: 'backup:1' },
    },
    [keyOf('demo', 'service', '$(reboot)')]: {},
    [keyOf('demo', 'instance', 'web', 'web-0-k3f9x2')]: {},
    [keyOf('demo', 'instance', 'web', 'web-1-m2c7p4')]: {},
    [keyOf('demo', 'node', 'rack:1')]: {},
    [keyOf('demo', 'policy', 'web-to-db')]: {},
    [keyOf('demo', 'job-run', 'backup', 'nightly')]: {},
    [keyOf('demo', 'volume', 'web', '0')]: {},
    [keyOf('other', 'service', 'mail')]: {},
  });
  return {
    dir,
    env: {
      HOME: dir,
      PHOTONCLOUD_ENDPOINTS: endpoints.join(','),
      PHOTONCLOUD_CLUSTER: 'demo',
      PHOTONCLOUD_COMPLETION_TIMEOUT: '30s',
    },
    put,
    stop: async () => {
      await running.stop();
      rmSync(dir, { recursive: true });
    },
  };
}

/** Fails if a shell does not complete commands, names with colons and slashes, and files. */
export async function checkShell(shell: string, { dir, env }: Sample): Promise<void> {
  mkdirSync(join(dir, 'manifests'), { recursive: true });
  writeFileSync(join(dir, 'manifests/my web.yaml'), '');
  const ran = await typeInto(shell, dir, env, [
    'photoncloud-ctl roll\tsta\tw\t',
    'pcctl node drain rack:\t--wait',
    'photoncloud-ctl get instance w\tweb-0\t--output=js\t',
    './bin/photoncloud-ctl apply -f man\tmy\t--dry\t',
    'photoncloud-ctl cluster cert init --ca-dir man\t',
  ]);
  // Zsh removes the slash after a directory.
  const found = ran.map((words) => words.map((word) => word.replace(/\/$/, '')));
  assert.deepEqual(found, [
    ['rollout', 'status', 'web'],
    ['node', 'drain', 'rack:1', '--wait'],
    ['get', 'instance', 'web/web-0-k3f9x2', '--output=json'],
    ['apply', '-f', 'manifests/my web.yaml', '--dry-run'],
    ['cluster', 'cert', 'init', '--ca-dir', 'manifests'],
  ]);
}

/** Types each line, then Enter. Returns the arguments with which the shell ran photoncloud-ctl, for each line. */
async function typeInto(
  shell: string,
  dir: string,
  env: Record<string, string>,
  lines: readonly string[],
): Promise<string[][]> {
  const { command, start } = shells[shell] ?? { command: [], start: String };
  const ran = join(dir, `ran-${shell}`);
  const script = join(dir, `completion.${shell}`);
  const bin = join(dir, 'bin');
  mkdirSync(bin, { recursive: true });
  writeFileSync(script, scripts[shell] ?? '');
  writeFileSync(ran, '');
  const program = `#!/bin/sh\n[ "$1" = __complete ] && exec '${process.execPath}' '${ctl}' "$@"\nprintf '%s\\n' "$@" = >>'${ran}'\n`;
  for (const name of ['photoncloud-ctl', 'pcctl']) writeFileSync(join(bin, name), program, { mode: 0o755 });
  const path = `${bin}:${process.env['PATH']}`;
  const { NODE_COMPILE_CACHE } = process.env;
  const child = spawn(command[0] ?? '', command.slice(1), {
    cwd: dir,
    env: { TERM: 'xterm', HOME: dir, ...env, PATH: path, NODE_COMPILE_CACHE },
  });
  let printed = '';
  const waiting = [start(script), ...lines, 'exit'].map((line) => `${line}\n`);
  const next = (): void => void child.stdin.write(waiting.shift() ?? '');
  for (const output of [child.stdout, child.stderr]) {
    output.setEncoding('utf8').on('data', (text: string) => {
      printed += text;
      if (!printed.includes(prompt)) return;
      printed = '';
      next();
    });
  }
  next();
  const timer = setTimeout(() => child.kill('SIGKILL'), patienceMs);
  await new Promise((resolve) => child.on('close', resolve));
  clearTimeout(timer);
  return readFileSync(ran, 'utf8')
    .split('=\n')
    .slice(0, -1)
    .map((run) => run.split('\n').slice(0, -1));
}
