// Gitea on a host of a test network, with HTTPS, SSH and webhooks, and a user who pushes with the real git. Needs root
// and e2e/conda.sh.
// Guarantees: the server reaches only its test network. Its processes and files end with `close`.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { chownSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { entering, type HostNet } from './net.ts';
import { OpensslWorkshop } from './openssl.ts';
import { condaProgram } from './real-parts.ts';
import { createScratch, type Program, startProgram, waitFor } from './scratch.ts';

/** By path. A buffer is a program, and null deletes a file. */
export type Changes = Record<string, string | Buffer | { symlink: string } | { submodule: string } | null>;

export type Gitea = Awaited<ReturnType<typeof startGitea>>;

const execute = promisify(execFile);
const user = 'ada';
const password = 'correct-horse-battery';
/** Gitea refuses to run as root. */
const account = 'nobody';
const nobody = 65_534;

function settingsOf(dir: string, ip: string): string {
  return `RUN_USER = ${account}
WORK_PATH = ${dir}
[server]
PROTOCOL = https
DOMAIN = ${ip}
HTTP_PORT = 3000
CERT_FILE = ${dir}/cert.pem
KEY_FILE = ${dir}/key.pem
START_SSH_SERVER = true
SSH_PORT = 2222
BUILTIN_SSH_SERVER_USER = git
SSH_SERVER_HOST_KEYS = ${dir}/host_key
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
PASSWORD_HASH_ALGO = pbkdf2_v1
[webhook]
ALLOWED_HOST_LIST = private
SKIP_TLS_VERIFY = true
DELIVER_TIMEOUT = 120
[git.config]
uploadpack.packObjectsHook = sh ${dir}/hook
[actions]
ENABLED = false
[cron.update_checker]
ENABLED = false
`;
}

interface Server {
  host: HostNet;
  origin: string;
  dir: string;
  api: <T = unknown>(method: string, path: string, body?: object) => Promise<T>;
}

/** Creates a private repository with the default branch `main`. */
async function createRepository({ api, dir, host: { ip, netns }, origin }: Server, name: string) {
  await api('POST', '/user/repos', { name, private: true, default_branch: 'main' });
  const work = join(dir, '..', name);
  const path = `/repos/${user}/${name}`;
  const https = `${origin}/${user}/${name}.git`;
  const [enter, where] = entering(netns);
  const settings = [
    'user.name=Ada',
    'user.email=ada@example.org',
    `http.extraHeader=Authorization: Basic ${btoa(`${user}:${password}`)}`,
  ];
  const env = { PATH: process.env['PATH'], GIT_SSL_CAINFO: join(dir, 'ca.pem'), GIT_CONFIG_NOSYSTEM: '1' };
  const git = async (...args: string[]): Promise<string> =>
    (
      await execute(enter, [where, 'git', ...settings.flatMap((setting) => ['-c', setting]), ...args], {
        cwd: work,
        env,
      })
    ).stdout.trim();
  mkdirSync(work);
  await git('init', '--initial-branch=main');
  return {
    https,
    ssh: `ssh://git@${ip}:2222/${user}/${name}.git`,
    /** Runs git in the user's clone. */
    git,
    /** Commits the changes, pushes the current branch with force, and returns the commit's id. */
    async push(subject: string, changes: Changes = {}): Promise<string> {
      for (const [file, content] of Object.entries(changes)) {
        const target = join(work, file);
        rmSync(target, { force: true, recursive: true });
        mkdirSync(dirname(target), { recursive: true });
        if (typeof content === 'string') writeFileSync(target, content);
        else if (Buffer.isBuffer(content)) writeFileSync(target, content, { mode: 0o755 });
        else if (content && 'symlink' in content) symlinkSync(content.symlink, target);
        else if (content) {
          mkdirSync(target);
          await git('update-index', '--add', '--cacheinfo', `160000,${content.submodule},${file}`);
        }
      }
      await git('add', '--all');
      await git('commit', '--allow-empty', '--message', subject);
      await git('push', '--force', https, 'HEAD');
      return git('rev-parse', 'HEAD');
    },
    /** Opens a pull request into `main`, and returns its number. `head`: a branch, or `OWNER:BRANCH` of a fork. */
    async openPullRequest(head: string): Promise<number> {
      return (await api<{ number: number }>('POST', `${path}/pulls`, { title: head, head, base: 'main' })).number;
    },
    closePullRequest: (number: number) => api('PATCH', `${path}/pulls/${number}`, { state: 'closed' }),
    /** Forks it into a new organization, and returns the fork's URL. */
    async fork(organization: string): Promise<string> {
      await api('POST', '/orgs', { username: organization });
      await api('POST', `${path}/forks`, { organization });
      return `${origin}/${organization}/${name}.git`;
    },
    /** Adds a read-only deploy key, and returns a function that revokes it. */
    async addKey(key: string): Promise<() => Promise<void>> {
      const { id } = await api<{ id: number }>('POST', `${path}/keys`, { title: 'cluster', key, read_only: true });
      return () => api('DELETE', `${path}/keys/${id}`);
    },
    /** Returns the statuses of a commit, the oldest first. */
    async statuses(commit: string) {
      type Status = { id: number; context: string; status: string; target_url: string };
      return (await api<Status[]>('GET', `${path}/statuses/${commit}`)).sort((a, b) => a.id - b.id);
    },
    async addWebhook(url: string, secret: string): Promise<void> {
      const config = { url, secret, content_type: 'json' };
      await api('POST', `${path}/hooks`, { type: 'gitea', active: true, events: ['push', 'pull_request'], config });
    },
  };
}

/** Starts Gitea. The caller must call `close` before it removes the network. */
export async function startGitea(host: HostNet) {
  const { ip, netns } = host;
  const scratch = await createScratch('gitea');
  const dir = join(scratch.dir, 'server');
  const origin = `https://${ip}:3000`;
  const workshop = new OpensslWorkshop();
  const ca = workshop.certificate(undefined, {
    subject: '/CN=git',
    extensions: ['basicConstraints = critical, CA:true'],
  });
  const { certPem, keyPem } = workshop.certificate(ca, { extensions: [`subjectAltName = IP:${ip}`] });
  workshop.close();
  mkdirSync(dir);
  const hook = `while [ -e ${dir}/hold ]; do sleep 0.1; done; exec "$@"`;
  const files = { 'app.ini': settingsOf(dir, ip), 'cert.pem': certPem, 'key.pem': keyPem, 'ca.pem': ca.certPem, hook };
  for (const [name, content] of Object.entries(files)) writeFileSync(join(dir, name), content);
  for (const name of ['', ...Object.keys(files)]) chownSync(join(dir, name), nobody, nobody);
  const [enter, where] = entering(netns);
  const asNobody = [
    where,
    'setpriv',
    `--reuid=${nobody}`,
    `--regid=${nobody}`,
    '--clear-groups',
    'env',
    `--chdir=${dir}`,
    `HOME=${dir}`,
  ];
  const gitea = [...asNobody, `USER=${account}`, condaProgram('gitea'), '--config', join(dir, 'app.ini')];

  /** Calls Gitea's API as the user, and rejects unless it succeeds. */
  async function api<T = unknown>(method: string, path: string, body?: object): Promise<T> {
    const options = {
      method,
      ca: ca.certPem,
      auth: `${user}:${password}`,
      headers: { 'content-type': 'application/json' },
      agent: false,
    };
    const response = await new Promise<IncomingMessage>((resolve, reject) =>
      request(`${origin}/api/v1${path}`, options, resolve).on('error', reject).end(JSON.stringify(body)),
    );
    const answer = await text(response);
    assert.ok(Number(response.statusCode) < 300, `${method} ${path}: ${response.statusCode} ${answer}`);
    return answer === '' ? (undefined as T) : JSON.parse(answer);
  }

  let server: Program | undefined;
  async function start(): Promise<void> {
    const logFile = join(scratch.dir, 'gitea.log');
    const started = (server = startProgram(scratch, {
      name: 'gitea',
      command: enter,
      args: [...gitea, 'web'],
      logFile,
    }));
    await waitFor('Gitea', async () => !started.running() || (await api('GET', '/user')));
    assert.ok(started.running(), started.log());
  }
  const stop = async (): Promise<void> => void (await server?.stop('SIGKILL'));
  scratch.onClose(stop);

  try {
    await execute('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(dir, 'host_key')]);
    chownSync(join(dir, 'host_key'), nobody, nobody);
    await execute(enter, [...gitea, 'migrate']);
    const flags = [
      `--username=${user}`,
      `--password=${password}`,
      '--email=ada@example.org',
      '--must-change-password=false',
    ];
    await execute(enter, [...gitea, 'admin', 'user', 'create', ...flags]);
    await start();
  } catch (error) {
    await scratch.close();
    throw error;
  }
  return {
    /** The CA of its certificate. */
    caPem: ca.certPem,
    /** Of its SSH host key, as ssh-keygen prints it. */
    fingerprint: (await execute('ssh-keygen', ['-lf', join(dir, 'host_key.pub')])).stdout.split(' ')[1] ?? '',
    createRepository: (name: string) => createRepository({ api, dir, host, origin }, name),
    /** Returns a new token, which by default reads the user's repositories. */
    createToken: async (name: string, scope = 'read:repository'): Promise<string> =>
      (await api<{ sha1: string }>('POST', `/users/${user}/tokens`, { name, scopes: [scope] })).sha1,
    /** Makes fetches wait until the returned function is called. Refs are still listed. */
    holdFetches(): () => void {
      writeFileSync(join(dir, 'hold'), '');
      return () => rmSync(join(dir, 'hold'));
    },
    /** Starts the server again after `stop`. */
    start,
    stop,
    close: () => scratch.close(),
  };
}
