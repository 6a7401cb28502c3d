// Runs `rclone serve restic`, from version 1.60, for the targets that are in use.
// Guarantees: it listens on loopback, with a random password. No key is in an argument, a file or an error. It ends
// with this process.
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { Agent, type RequestOptions } from 'node:http';
import { createInterface } from 'node:readline';
import { embed } from '#model/core/embed.ts';
import { withVariables } from '#model/core/shell-word.ts';
import { killedFirst } from '#model/apps/oom-score.ts';
import type { TargetKeys } from '#model/backups/backups.ts';
import { type ErrorCode, PhotonError } from '#model/core/errors.ts';
import type { BackupRepository, BackupStorage } from '#model/core/generated.ts';
import { machineCasVersion } from '#platform/net/machine-cas.ts';
import { type RestServer, sendRest } from '#platform/net/rest-relay.ts';
import type { Clock, Timer } from '#platform/ports.ts';
import { targetFull, writeFailed } from '#platform/system/restic.ts';
import { dependent, loginEnvironment, sshFlags, withoutKeys, withSshKey } from '#platform/system/target-login.ts';

type Access = 'append-only' | 'full';

const idleMs = 60_000;
const startMs = 60_000;

export class Rclones {
  readonly #clock: Clock;
  readonly #running = new Map<string, Rclone>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Returns the server of one repository. The caller must check each path: rclone serves the whole target, and follows
   * `..`.
   */
  serverOf({ path, storage }: BackupRepository, keys: TargetKeys, access: Access): RestServer {
    return (request) => {
      // rclone reads the machine's CAs once, and retries would keep it running.
      const name = JSON.stringify([storage, keys, access, machineCasVersion()]);
      const rclone =
        this.#running.get(name) ?? new Rclone({ storage, keys, access }, this.#clock, () => this.#running.delete(name));
      this.#running.set(name, rclone);
      return rclone.send({ ...request, path: `/${path}${request.path}` });
    };
  }

  close(): void {
    for (const rclone of this.#running.values()) rclone.end();
  }
}

class Rclone {
  readonly #address: Promise<RequestOptions>;
  readonly #clock: Clock;
  readonly #ended = new AbortController();
  #requests = 0;
  #idle: Timer | undefined;
  #recentOutput = '';

  constructor(
    { access, keys, storage }: { storage: BackupStorage; keys: TargetKeys; access: Access },
    clock: Clock,
    onEnd: () => void,
  ) {
    this.#clock = clock;
    const password = randomBytes(24).toString('hex');
    const { before, remote } = storage.type === 'sftp' ? sftpOf(storage) : s3Of(storage);
    // Other programs change the repositories too, so a cache would be wrong.
    const flags = [
      '--config=',
      '--addr=127.0.0.1:0',
      '--cache-objects=false',
      '--buffer-size=0',
      '--low-level-retries=3',
    ];
    const command = [
      ...dependent,
      'rclone',
      'serve',
      'restic',
      `--append-only=${access === 'append-only'}`,
      ...flags,
      ...remote,
    ];
    const env = { ...loginEnvironment(keys), HOME: '/', RCLONE_USER: 'controller', RCLONE_PASS: password };
    const child = spawn('nice', [...killedFirst, ...before, ...command], {
      env,
      cwd: '/',
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    const agent = new Agent({ keepAlive: true, timeout: idleMs / 2 });
    const late = clock.after(startMs, () => this.end());
    this.#ended.signal.addEventListener('abort', () => {
      for (const timer of [late, this.#idle]) timer?.cancel();
      child.kill('SIGKILL');
      agent.destroy();
      onEnd();
    });
    this.#address = new Promise((resolve, reject) => {
      createInterface(child.stderr).on('line', (line) => {
        const [, port] = /Serving restic REST API on \[?http:\/\/127\.0\.0\.1:(\d+)/.exec(line) ?? [];
        this.#recentOutput =
          port === undefined ? withoutKeys(`${this.#recentOutput} ${line.trim()}`, keys).slice(-400) : '';
        if (port === undefined) return;
        late.cancel();
        resolve({ agent, host: '127.0.0.1', port, auth: `controller:${password}` });
      });
      child.on('error', reject).on('close', () => {
        this.end();
        reject(this.#failure('could not start'));
      });
    });
  }

  /** Sends a request to rclone, and throws if it fails. rclone ends once it has been idle for a while. */
  readonly send: RestServer = async (request) => {
    this.#requests++;
    this.#idle?.cancel();
    const release = (): void => {
      if (--this.#requests === 0 && !this.#ended.signal.aborted)
        this.#idle = this.#clock.after(idleMs, () => this.end());
    };
    const sending = this.#address.then((address) => sendRest(address, request));
    sending.then(({ body }) => body.once('close', release), release);
    const response = await sending;
    // rclone 1.60 responds with 404 if it cannot list a directory. restic takes that for an empty one, and would prune
    // all data.
    if (request.path.endsWith('/') ? response.status === 200 : response.status < 500) return response;
    response.body.destroy();
    if (request.method !== 'POST') throw this.#failure('failed');
    throw this.#failure(writeFailed, targetFull.test(this.#recentOutput) ? 'disk_full' : 'process_failed');
  };

  end(): void {
    this.#ended.abort();
  }

  #failure(what: string, code: ErrorCode = 'process_failed'): PhotonError {
    const next = advice.find(([pattern]) => pattern.test(this.#recentOutput))?.[1];
    return new PhotonError(code, `the controller's rclone ${what}:${this.#recentOutput || ' it gave no reason'}`, {
      next,
    });
  }
}

const advice: [RegExp, string][] = [
  [/knownhosts/, "Add the target again, with the server's ECDSA key as --host-key, or its RSA key if it has none"],
  [/region/i, 'Add the target again, with --region'],
];

function s3Of({ location, region }: BackupStorage) {
  const { hostname, origin, pathname } = new URL(location);
  const named = region ?? /^s3\.([a-z\d-]+)\.amazonaws\.com$/.exec(hostname)?.[1] ?? '';
  const flags = ['provider=Other', 'env-auth', 'no-check-bucket', `endpoint=${origin}`, `region=${named}`];
  return { before: [], remote: [...flags.map((flag) => `--s3-${flag}`), `:s3:${pathname.slice(1)}`] };
}

const learnHostKeys = embed(import.meta, './learn-host-keys.sh');

/**
 * Returns the settings for SFTP. rclone chooses the host key's type, so OpenSSH first asks the pinned server for its
 * other keys.
 */
function sftpOf({ host_key: hostKey = '', location }: BackupStorage) {
  const url = new URL(location);
  const port = url.port || 22;
  const learnKeys = withVariables(learnHostKeys, {
    host: url.hostname,
    port,
    host_key: hostKey,
    ssh_flags: sshFlags(url, ['UpdateHostKeys=yes']),
  });
  const server = [
    `host=${url.hostname}`,
    `port=${port}`,
    `user=${url.username}`,
    'known-hosts-file=/dev/fd/3',
    'key-use-agent',
  ];
  const flags = [...server, 'shell-type=none', 'disable-hashcheck', 'set-modtime=false'];
  return {
    before: [...withSshKey, 'sh', '-ec', learnKeys, 'sh'],
    remote: [...flags.map((flag) => `--sftp-${flag}`), `:sftp:${url.pathname}`],
  };
}
