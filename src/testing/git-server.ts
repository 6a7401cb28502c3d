// Serves repositories with the machine's git, over HTTPS and with sshd. Needs root.
//
//   const git = await startGitServer(site.net.gateway);
//   const commit = await git.push('shop', { 'compose.yaml': '…' });
//
// Builders refuse loopback, so it listens at this machine's address on a test network. An agent on this machine trusts
// it with `GIT_SSL_CAINFO=caFile`. A booted machine needs `caPem` at the end of /etc/ssl/certs/ca-certificates.crt.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { runProgram } from '#platform/system/exec.ts';
import { OpensslWorkshop } from './openssl.ts';
import { startsRealPart } from './real-parts.ts';
import { createScratch, freePort, type Scratch, startProgram, waitFor } from './scratch.ts';

export type GitFile = string | Buffer | { symlink: string } | { executable: string | Buffer } | { submodule: string };

export interface PushOptions {
  branch?: string;
  subject?: string;
  /** The commit has no parent. */
  force?: boolean;
}

export interface GitServer {
  readonly caFile: string;
  readonly caPem: string;
  /** Over HTTPS, repositories whose name begins with `public` need none. */
  readonly token: string;
  readonly hostKey: string;
  /** Answers a request in place of git if it returns true. */
  intercept: ((request: IncomingMessage, response: ServerResponse) => boolean) | undefined;
  httpsUrl(name: string): string;
  sshUrl(name: string): string;
  /**
   * Moves a branch, by default `main`, to a commit with exactly these files, and returns its id. Creates the
   * repository.
   */
  push(name: string, files: Readonly<Record<string, GitFile>>, options?: PushOptions): Promise<string>;
  /** Runs git in a repository. */
  git(name: string, args: readonly string[], input?: string | Buffer): Promise<string>;
  /** Creates a key that has no access yet. */
  newKey(): Promise<{ privateKey: string; publicKey: string }>;
  /** Gives exactly these public keys access over SSH. */
  allowKeys(...keys: string[]): void;
  stop(): Promise<void>;
}

const user = {
  GIT_AUTHOR_NAME: 'Anna',
  GIT_AUTHOR_EMAIL: 'a@example.com',
  GIT_COMMITTER_NAME: 'Anna',
  GIT_COMMITTER_EMAIL: 'a@example.com',
};
const env = { ...user, GIT_CONFIG_GLOBAL: '/dev/null', GIT_CONFIG_NOSYSTEM: '1' };

const data = (content: string | Buffer): (string | Buffer)[] => [`data ${Buffer.byteLength(content)}\n`, content, '\n'];

/** Returns a file as git fast-import reads it. */
function importOf([path, file]: [string, GitFile]): (string | Buffer)[] {
  const inline = (mode: string, content: string | Buffer) => [`M ${mode} inline ${path}\n`, ...data(content)];
  if (typeof file === 'string' || Buffer.isBuffer(file)) return inline('100644', file);
  if ('submodule' in file) return [`M 160000 ${file.submodule} ${path}\n`];
  return 'symlink' in file ? inline('120000', file.symlink) : inline('100755', file.executable);
}

/** Passes a request to git http-backend, which is a CGI program. */
async function serveGit(root: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { headers, method, url = '' } = request;
  const [path, query = ''] = url.split('?');
  const cgi = {
    PATH: process.env['PATH'],
    GIT_PROJECT_ROOT: root,
    GIT_HTTP_EXPORT_ALL: '1',
    GIT_PROTOCOL: String(headers['git-protocol'] ?? ''),
    PATH_INFO: path,
    QUERY_STRING: query,
    REQUEST_METHOD: method,
    CONTENT_TYPE: headers['content-type'],
    HTTP_CONTENT_ENCODING: headers['content-encoding'],
  };
  const child = spawn('git', ['http-backend'], { env: { ...env, ...cgi }, stdio: ['pipe', 'pipe', 'ignore'] });
  request.pipe(child.stdin.on('error', () => undefined));
  const output = Buffer.concat(await child.stdout.toArray());
  const end = output.indexOf('\r\n\r\n');
  const lines = output.toString('latin1', 0, end).split('\r\n');
  const { Status: status = '200', ...others } = Object.fromEntries(
    lines.map((line) => line.split(': ', 2) as [string, string]),
  );
  response.writeHead(Number.parseInt(status, 10), others).end(output.subarray(end + 4));
}

async function startSshd(scratch: Scratch, address: string) {
  const file = (name: string): string => join(scratch.dir, name);
  let keys = 0;
  const newKey = async () => {
    const path = file(`key-${keys++}`);
    await runProgram('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-C', '', '-f', path]);
    return { privateKey: readFileSync(path, 'utf8'), publicKey: readFileSync(`${path}.pub`, 'utf8').trim() };
  };
  const host = await newKey();
  const sshPort = await freePort(address);
  const settings = [
    `ListenAddress ${address}:${sshPort}`,
    `HostKey ${file('key-0')}`,
    `AuthorizedKeysFile ${file('authorized_keys')}`,
    'ForceCommand git-shell -c "$SSH_ORIGINAL_COMMAND"',
    'AuthenticationMethods publickey',
    'AcceptEnv GIT_PROTOCOL',
    'DisableForwarding yes',
    // The shell would read the profile of root.
    `SetEnv HOME=${scratch.dir}`,
    'StrictModes no',
    'LoginGraceTime 0',
    'PidFile none',
  ];
  writeFileSync(file('sshd_config'), `${settings.join('\n')}\n`);
  appendFileSync(file('authorized_keys'), '');
  mkdirSync('/run/sshd', { recursive: true });
  const args = ['-D', '-e', '-f', file('sshd_config')];
  const sshd = startProgram(scratch, { name: 'sshd', command: '/usr/sbin/sshd', args, logFile: file('sshd.log') });
  await waitFor('sshd to listen', async () => sshd.log().includes('Server listening'));
  return { hostKey: host.publicKey, newKey, sshPort };
}

/** `names`: more host names for its certificate. */
export async function startGitServer(address: string, names: readonly string[] = []): Promise<GitServer> {
  startsRealPart('git');
  const scratch = await createScratch('git-server');
  const file = (name: string): string => join(scratch.dir, name);
  const workshop = new OpensslWorkshop();
  const ca = workshop.certificate(undefined, {
    subject: '/CN=CA of a git server',
    extensions: ['basicConstraints = critical,CA:TRUE'],
  });
  const own = workshop.certificate(ca, {
    extensions: [`subjectAltName = IP:${address}${names.map((name) => `,DNS:${name}`).join('')}`],
  });
  workshop.close();
  writeFileSync(file('ca.pem'), ca.certPem, { mode: 0o644 });

  const https = createServer({ cert: own.certPem, key: own.keyPem }, (request, response) => {
    if (server.intercept?.(request, response)) return;
    const login = Buffer.from(request.headers.authorization?.replace('Basic ', '') ?? '', 'base64').toString();
    if (request.url?.startsWith('/public') || login.endsWith(`:${server.token}`))
      void serveGit(scratch.dir, request, response);
    else response.writeHead(401, { 'www-authenticate': 'Basic realm="git"' }).end();
  });
  await once(https.listen(0, address), 'listening');
  scratch.onClose(() => https.close().closeAllConnections());

  const { hostKey, newKey, sshPort } = await startSshd(scratch, address);

  const git: GitServer['git'] = async (name, given, input = '') =>
    (await runProgram('git', ['--git-dir', file(`${name}.git`), ...given], { env, input })).trim();
  const branches = new Set<string>();
  let commits = 0;
  const server: GitServer = {
    caFile: file('ca.pem'),
    caPem: ca.certPem,
    token: 'token-of-the-git-server',
    hostKey,
    intercept: undefined,
    httpsUrl: (name) => `https://${address}:${(https.address() as AddressInfo).port}/${name}.git`,
    sshUrl: (name) => `ssh://root@${address}:${sshPort}${file(`${name}.git`)}`,
    git,
    async push(name, files, { branch = 'main', force = false, subject = 'Change the app' } = {}) {
      if (!existsSync(file(`${name}.git`)))
        await git(name, ['init', '--bare', '--template=', `--initial-branch=${branch}`]);
      const ref = `refs/heads/${branch}`;
      const hasParent = branches.has(`${name} ${branch}`) && !force;
      branches.add(`${name} ${branch}`);
      const head = [
        `commit ${ref}\nmark :1\ncommitter Anna <a@example.com> ${1_790_000_000 + commits++} +0000\n`,
        ...data(subject),
      ];
      const parts = [
        ...head,
        hasParent ? `from ${ref}^0\n` : '',
        'deleteall\n',
        ...Object.entries(files).flatMap(importOf),
        '\nget-mark :1\n',
      ];
      return git(name, ['fast-import', '--quiet', '--force'], Buffer.concat(parts.map((part) => Buffer.from(part))));
    },
    newKey,
    allowKeys: (...allowed) => writeFileSync(file('authorized_keys'), allowed.map((key) => `${key}\n`).join('')),
    stop: () => scratch.close(),
  };
  return server;
}
