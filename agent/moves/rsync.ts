// Runs rsync on each side of a connection between two agents.
// Guarantees: the sender sees only its volume and the machine's programs, read-only, so that neither a link that an app
// swaps in nor a hostile receiver leads it to other files. The receiver is chrooted to its volume, gives no file back,
// and can't create a device. Neither has a network, and both end with the agent.
import { spawn } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import type { Duplex } from 'node:stream';
import { embed } from '#model/core/embed.ts';
import { PhotonError } from '#model/core/errors.ts';
import { hasTool } from '#platform/system/exec.ts';
import { isolated } from '#agent/processes/isolated.ts';
import type { OpenCopy } from '#agent/volumes/orders/copies.ts';

/**
 * Plain `-a` loses hard links, ACLs and capabilities, and skips a write within the same second. Without `--stderr`, the
 * sender exits with 0 although the receiver could not write a file.
 */
const exactly = ['-aHAX', '--numeric-ids', '--modify-window=-1', '--force', '--stderr=client'];

const allowed = `archive recursive dirs no-dirs links hard-links owner group devices specials D times perms acls xattrs sparse relative
  numeric-ids modify-window force ignore-times checksum inplace partial block-size bwlimit delete delete-during ignore-missing-args info
  no-msgs2stderr`;

const daemonConfig = `log file = /dev/null
reverse lookup = no
[volume]
path = /proc/self/cwd
use chroot = yes
uid = 0
gid = 0
numeric ids = yes
munge symlinks = no
read only = no
write only = yes
refuse options = * ${allowed.replaceAll(/(?<!\s)\s*(\S+)/g, ' !$1')}
`;

const sender = embed(import.meta, './sender.sh');

/** In place of ssh: passes on to the descriptor 3, which the agent joins to its connection. rsync waits for its end. */
const relay = `sh -c 'exec 4<&0; cat <&4 >&3 & exec cat <&3'`;
const env = { PATH: '/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin', LC_ALL: 'C' };
const maxErrorsLength = 4000;

/** Throws `process_failed` if this machine lacks rsync. */
export async function requireRsync(nodeId: string): Promise<void> {
  if (await hasTool('rsync')) return;
  throw new PhotonError('process_failed', `rsync is not installed on ${nodeId}`, {
    next: 'Install the package rsync there, and try again',
  });
}

export interface Ended {
  /** Undefined after a signal. */
  code: number | undefined;
  /** The first lines of its error output. */
  errors: string;
}

interface Command {
  copy: OpenCopy;
  signal: AbortSignal;
  input?: Buffer;
  /** Gets the output, with each byte as one character. */
  onOutput?: (text: string) => void;
}

/** Runs a program in a volume. Resolves when its last process has ended. `socket` becomes its descriptor 3. */
export async function runInside(
  args: readonly string[],
  { copy, input, onOutput, signal }: Command,
  socket?: Duplex,
): Promise<Ended> {
  signal.throwIfAborted();
  const stdio = Array.from({ length: socket ? 4 : 3 }, () => 'pipe' as const);
  const starter = isolated(['--mount', '--net'], args);
  const child = spawn('setpriv', starter, { cwd: copy.held, env, stdio, signal, killSignal: 'SIGKILL' });
  let errors = '';
  child.on('error', (error) => (errors += `${error.message}\n`));
  child.stdin?.on('error', () => undefined).end(input);
  child.stdout.setEncoding('latin1').on('data', (text: string) => onOutput?.(text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (errors = (errors + text).slice(0, maxErrorsLength)));
  if (socket) join(socket, child.stdio[3] as Duplex);
  const code = await new Promise<number | null>((resolve) => child.once('close', resolve));
  signal.throwIfAborted();
  return { code: code ?? undefined, errors };
}

/**
 * Pipes two streams into each other. Each side still reads what the other wrote before its end: that may be an error
 * message.
 */
function join(socket: Duplex, own: Duplex): void {
  const pass = (from: Duplex, to: Duplex): void => {
    from.on('error', () => undefined).pipe(to);
    from.once('close', () => to.end().unpipe(from).resume());
  };
  pass(socket, own);
  pass(own, socket);
}

/** `userNamespace`: the one in which rsync sees and sets the owners of files. */
type Transfer = Command & { userNamespace?: string | undefined };

/** Returns what precedes a command. A change of the user cancels the signal that ends it with the agent. */
function entering({ userNamespace }: Transfer): string[] {
  return userNamespace === undefined ? [] : ['nsenter', `--user=${userNamespace}`, 'setpriv', '--pdeathsig=KILL'];
}

export class Rsync {
  readonly #directory: string;
  #prepared: Promise<void> | undefined;

  /** `directory`: for its own files. */
  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Sends the volume, or with `input` the files that it names, each ended by a zero. */
  async send(socket: Duplex, flags: readonly string[], command: Transfer): Promise<Ended> {
    await this.#prepare();
    const files = command.input ? ['--files-from=-', '--from0', '--ignore-missing-args'] : ['--delete-during'];
    const args = [...exactly, ...files, ...flags, '--blocking-io', '--rsh', relay, './', 'peer::volume/'];
    const root = `${this.#directory}/root`;
    const rsync = [...entering(command), 'chroot', root, 'env', '-C', '/volume', 'rsync', ...args];
    return runInside(['sh', '-c', sender, 'sh', root, ...rsync], command, socket);
  }

  /** Serves one `send`. */
  async receive(socket: Duplex, command: Transfer): Promise<Ended> {
    await this.#prepare();
    const daemon = 'exec setpriv --bounding-set=-mknod rsync --server --daemon --config="$1" . <&3 >&3 3>&-';
    return runInside(
      [...entering(command), 'sh', '-c', daemon, 'sh', `${this.#directory}/rsyncd.conf`],
      command,
      socket,
    );
  }

  #prepare(): Promise<void> {
    this.#prepared ??= mkdir(`${this.#directory}/root`, { recursive: true, mode: 0o700 })
      .then(() => writeFile(`${this.#directory}/rsyncd.conf`, daemonConfig))
      .catch((error: unknown) => {
        this.#prepared = undefined;
        throw error;
      });
    return this.#prepared;
  }
}
