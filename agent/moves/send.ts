// The task `send`: copies volumes to another node in passes, and proves after the last one that the copies are equal.
// Guarantees: `final` is done only if the copies had the mark `leaving` and no user from before the last pass until
// after the comparison, and the other copies are on their disk. It never writes to them again. A pass reads each file
// that changed since the previous one began: a write through mmap may leave size and time as rsync has seen them.
import { uptime } from 'node:os';
import { PhotonError } from '#model/core/errors.ts';
import type { OrderVolume } from '#model/volumes/orders.ts';
import { plainText } from '#api/agent-protocol.ts';
import {
  blockBytes,
  firstPassState,
  isCopiedEnough,
  passMark,
  type PassState,
  stateForPass,
  writeFlags,
} from '#plan/moves/passes.ts';
import { runProgram } from '#platform/system/exec.ts';
import { asJson, type StateFiles } from '#platform/system/state-files.ts';
import { type Copies, identityOf, type OpenCopy, unusable } from '#agent/volumes/orders/copies.ts';
import type { OrderHandler, OrderRun, OrderTools, Progress } from '#agent/volumes/orders/handler.ts';
import { type Peer, type PeerOptions, receiverOf } from './peer.ts';
import { type Ended, requireRsync, type Rsync, runInside } from './rsync.ts';
import { mountBelow } from '#agent/volumes/orders/directory-in-use.ts';

export interface SenderOptions extends PeerOptions, Pick<OrderTools, 'marks'> {
  copies: Copies;
  rsync: Rsync;
  files: StateFiles;
  /** For the state of each order. */
  directory: string;
}

/** Returns the handler of orders that send volumes to another node, and mark them as leaving and then as outdated. */
export function sendHandler(options: SenderOptions): OrderHandler {
  const { directory, files, marks } = options;
  return {
    run: async (run) => {
      const { node_id: node, order_id: order, step, volumes } = run.order;
      if (step === 'commit' || step === 'abort') {
        for (const { source } of volumes.filter((volume) => marks.has({ ...volume, state: 'leaving', order })))
          await (step === 'abort' ? marks.remove(source) : marks.set({ source, state: 'outdated', order }));
        return undefined;
      }
      await requireRsync(node);
      const stale = volumes.find(({ source }) => marks.get(source) && !marks.has({ source, state: 'leaving', order }));
      if (stale) throw unusable(stale.source, `its copy on ${node} is marked as ${marks.get(stale.source)?.state}`);
      if (step === 'copy') return new Transfer(options, run).copy();
      if (step === 'final') return new Transfer(options, run).finish();
      const total = await measure(options.copies, volumes, run.signal);
      await files.write(`${directory}/${order}`, JSON.stringify(firstPassState(options.clock.now(), total)), 0o600);
      return { total_bytes: total };
    },
    sweep: async (orderIds) => {
      for (const name of await files.list(directory))
        if (!orderIds.has(name)) await files.remove(`${directory}/${name}`);
    },
  };
}

/** Returns the space that the volumes take on the disk. */
export async function measure(copies: Copies, volumes: readonly OrderVolume[], signal: AbortSignal): Promise<number> {
  let total = 0;
  for (const volume of volumes) {
    let printed = '';
    const found = await copies.withDirectory(volume, async (copy) => {
      const point = await mountBelow(copy.real);
      if (point !== undefined) throw unusable(volume.source, `another file system is mounted at ${point}`);
      // It also fails for a file that vanishes, and still prints the sum.
      return runInside(['du', '--summarize', '--block-size=1', '.'], {
        copy,
        signal,
        onOutput: (text) => (printed += text),
      });
    });
    if (found ? !/^\d/.test(printed) : volume.source.startsWith('/'))
      throw unusable(volume.source, found?.errors.trim() ?? 'it is missing');
    total += Number.parseInt(printed || '0', 10);
  }
  return total;
}

interface ChangedFile {
  /** Each byte of the path as one character. */
  path: string;
  bytes: number;
  changedMs: number;
  isSparse: boolean;
}

interface Scan extends Ended {
  files: ChangedFile[];
  /** Whether any file has several names. */
  hasLinks: boolean;
  /** Whether any file is sparse. */
  hasHoles: boolean;
}

/** Returns the regular files that changed after a time. */
async function scan(copy: OpenCopy, sinceMs: number, signal: AbortSignal): Promise<Scan> {
  const files: ChangedFile[] = [];
  let rest = '';
  let hasLinks = false;
  let hasHoles = false;
  const onOutput = (text: string): void => {
    const lines = (rest + text).split('\0');
    rest = lines.pop() ?? '';
    for (const line of lines) {
      const [head = '', links, bytes, blocks, seconds] = /^(\d+) (\d+) (\d+) (\S+) /.exec(line) ?? [];
      hasLinks ||= links !== '1';
      const isSparse = 512 * Number(blocks) < Number(bytes);
      hasHoles ||= isSparse;
      if (1000 * Number(seconds) >= sinceMs)
        files.push({
          path: line.slice(head.length),
          bytes: Number(bytes),
          changedMs: 1000 * Number(seconds),
          isSparse,
        });
    }
  };
  const tests = [
    '-type',
    'f',
    '(',
    '-newerct',
    `@${Math.floor(sinceMs / 1000)}`,
    '-o',
    '-links',
    '+1',
    '-o',
    '-size',
    '+4k',
    ')',
  ];
  // Each path begins with `./`, so that rsync takes none for a comment.
  const args = ['find', '.', '-ignore_readdir_race', ...tests, '-printf', '%n %s %b %C@ %p\\0'];
  return { ...(await runInside(args, { copy, signal, onOutput })), files, hasLinks, hasHoles };
}

const sumOf = (files: readonly ChangedFile[]): number => files.reduce((sum, { bytes }) => sum + bytes, 0);
const listOf = (files: readonly ChangedFile[]): Buffer =>
  Buffer.from(files.map(({ path }) => `${path}\0`).join(''), 'latin1');

const heartbeatMs = 5000;
/** For the expected stop: how fast both sides read and hash files that were just written. */
const checksumBytesPerMs = 500_000;
const fullBelowBytes = 2 ** 20;
/** Exit codes of rsync. */
const codes = { partial: 23, vanished: 24, cut: [5, 10, 12, 30, 35] };
const maxFailedPasses = 3;

/** One attempt at the step `copy` or `final`. */
class Transfer {
  readonly #options: SenderOptions;
  readonly #run: OrderRun;
  readonly #peer: Peer;
  readonly #isLive: boolean;
  readonly #silence = new AbortController();
  readonly #signal: AbortSignal;
  #progress = { pass: 0, bytes: 0, total_bytes: 0 };
  #expectedStopS: number | undefined;
  #passBeganMs = 0;
  /** What the comparison would add to the current pass. */
  #compareMs = 0;
  /** A file that the receiver could not write in the current pass. */
  #unwritten: string | undefined;

  constructor(options: SenderOptions, run: OrderRun) {
    this.#options = options;
    this.#run = run;
    this.#peer = receiverOf(options, run.order);
    this.#isLive = run.order.step === 'copy';
    this.#signal = AbortSignal.any([run.signal, this.#silence.signal]);
  }

  /**
   * Copies the volumes in passes while the app runs, until enough is copied, and estimates how long the app must stop.
   */
  copy(): Promise<Progress> {
    return this.#whileAnswering(async () => {
      const tookMs: number[] = [];
      for (let failed = 0; !isCopiedEnough(tookMs);) {
        await this.#pass({ isRepair: false });
        const ms = this.#options.clock.monotonic() - this.#passBeganMs;
        // Files that an app changes during a pass cause errors too, but not each time.
        if (this.#unwritten !== undefined && ++failed >= maxFailedPasses) throw this.#failure(this.#unwritten);
        if (this.#unwritten === undefined) tookMs.push(ms);
        // The first pass says little about the last.
        if (tookMs.length > 1 || isCopiedEnough(tookMs)) this.#expectedStopS = Math.ceil((ms + this.#compareMs) / 1000);
      }
      return this.#result();
    });
  }

  /**
   * Marks the volumes as leaving, waits until no instance uses them, and makes the last pass. If the copies
   * differ after it, one more pass repairs them. Throws if they still differ.
   */
  async finish(): Promise<Progress> {
    const { copies, marks } = this.#options;
    const { order_id: order, volumes } = this.#run.order;
    if (volumes.some(({ source }) => marks.get(source)?.is_compared)) return {};
    for (const { source } of volumes) await marks.set({ source, state: 'leaving', order });
    await copies.unused(this.#run, volumes);
    await this.#whileAnswering(async () => {
      let difference = await this.#pass({ isRepair: false });
      if (difference) difference = await this.#pass({ isRepair: true });
      if (difference)
        throw new PhotonError('conflict', `the copy on ${this.#peer.name} differs after the last pass: ${difference}`);
    });
    for (const { source } of volumes) await marks.set({ source, state: 'leaving', order, is_compared: true });
    return this.#result();
  }

  #result(): Progress {
    const expected = this.#expectedStopS;
    return {
      ...this.#progress,
      bytes: this.#progress.total_bytes,
      ...(expected !== undefined && { expected_stop_s: expected }),
    };
  }

  /**
   * Runs `work` while the peer answers. rsync would wait on a cut link for a quarter of an hour, and is silent over a
   * large file.
   */
  async #whileAnswering<T>(work: () => Promise<T>): Promise<T> {
    const watch = async (): Promise<void> => {
      for (;;) await this.#options.clock.sleep(heartbeatMs, this.#signal).then(() => this.#peer.state(this.#signal));
    };
    watch().catch((error: unknown) => this.#silence.abort(error));
    try {
      return await work();
    } catch (error) {
      throw this.#silence.signal.reason ?? error;
    } finally {
      this.#silence.abort();
    }
  }

  /**
   * Copies all volumes once. The last pass compares them, and returns a difference. `isRepair`: the pass follows
   * a difference, so it also sends the files that have not changed.
   */
  async #pass({ isRepair }: { isRepair: boolean }): Promise<string | undefined> {
    const { clock, copies, directory, files } = this.#options;
    const { order_id: id, volumes } = this.#run.order;
    const save = (state: PassState): Promise<void> => files.write(`${directory}/${id}`, JSON.stringify(state), 0o600);
    const [peer, saved] = await Promise.all([
      this.#peer.state(this.#signal),
      files.readAs(`${directory}/${id}`, asJson),
    ]);
    const markMs = passMark(clock.now());
    const state = stateForPass(saved as PassState | undefined, clock.now(), {
      bootedMs: clock.now() - 1000 * uptime(),
      peerBoot: peer.boot,
    });
    this.#progress = { pass: this.#progress.pass + 1, bytes: 0, total_bytes: state.missingBytes };
    this.#passBeganMs = clock.monotonic();
    this.#compareMs = 0;
    this.#unwritten = undefined;
    let difference: string | undefined;
    for (const volume of volumes) {
      const isFound = await copies.withDirectory(volume, async (copy) => {
        if (peer.directories.includes(await identityOf(copy)))
          throw unusable(volume.source, `${this.#peer.name} has the same directory`);
        // After it, a write through mmap sets the time of its file again.
        if (this.#isLive) await runProgram('sync', ['--file-system', copy.held], { signal: this.#signal });
        const found = await scan(copy, Math.min(state.firstMs, state.sinceMs), this.#signal);
        if (found.code !== 0 && !this.#isLive) throw unusable(volume.source, found.errors);
        state.found = [...new Set([...state.found, volume.source])];
        if (found.hasLinks) state.linked = [...new Set([...state.linked, volume.source])];
        await save(state);
        const changed = found.files.filter(({ changedMs }) => isRepair || changedMs >= state.sinceMs);
        await this.#send(
          volume,
          copy,
          { ...found, files: changed },
          !isRepair && !state.linked.includes(volume.source),
        );
        const touched = found.files.filter(({ changedMs }) => changedMs >= state.firstMs);
        this.#compareMs += sumOf(touched) / checksumBytesPerMs;
        if (!this.#isLive) difference ??= await this.#compare(volume, copy, touched);
        return true;
      });
      if (!isFound && state.found.includes(volume.source))
        throw unusable(volume.source, 'it was deleted during the move');
    }
    const { boot } = await this.#peer.state(this.#signal, 'POST');
    if (boot !== peer.boot) throw new PhotonError('api_unreachable', `${this.#peer.name} has booted during a pass`);
    if (this.#isLive && this.#unwritten === undefined) await save({ ...state, sinceMs: markMs, missingBytes: 0 });
    if (!this.#isLive) await copies.unused(this.#run, volumes);
    return difference;
  }

  /** Sends one volume with rsync: first the files that are known to have changed, then all that still differs. */
  async #send(
    volume: OrderVolume,
    copy: OpenCopy,
    { files: changed, hasHoles }: Scan,
    mayOverwrite: boolean,
  ): Promise<void> {
    const { clock } = this.#options;
    const limit = this.#isLive ? this.#run.order.max_bytes_per_s : undefined;
    const flags = ['--info=progress2', ...(limit ? [`--bwlimit=${Math.floor(limit / 1024)}`] : [])];
    const withProgress = async (more: readonly string[], input?: Buffer): Promise<void> => {
      const before = this.#progress.bytes;
      await this.#rsync(volume, copy, [...flags, ...more], input, (text) => {
        const [, digits] = [...text.matchAll(/\r *([\d,]+) /g)].at(-1) ?? [];
        if (digits !== undefined) this.#note(before + Number(digits.replaceAll(',', '')));
      });
    };
    this.#progress.total_bytes = Math.max(this.#progress.total_bytes, this.#progress.bytes + sumOf(changed));
    for (const [isSparse, files] of Map.groupBy(changed, (file) => file.isSparse)) {
      const largest = files.reduce((max, { bytes }) => Math.max(max, bytes), 1);
      await withProgress(
        [...writeFlags(isSparse, mayOverwrite), '--ignore-times', `--block-size=${blockBytes(largest)}`],
        listOf(files),
      );
    }
    const beganMs = clock.monotonic();
    await withProgress(writeFlags(hasHoles, mayOverwrite));
    this.#compareMs += clock.monotonic() - beganMs;
  }

  #note(bytes: number): void {
    const total = Math.max(bytes, this.#progress.total_bytes);
    this.#progress = { ...this.#progress, bytes, total_bytes: total };
    const rate = Math.round((1000 * bytes) / Math.max(1, this.#options.clock.monotonic() - this.#passBeganMs));
    this.#run.report({ ...this.#result(), bytes, bytes_per_s: rate });
  }

  /** Returns the first difference in names, sizes, times and attributes of all files, or in the content of these. */
  async #compare(volume: OrderVolume, copy: OpenCopy, touched: readonly ChangedFile[]): Promise<string | undefined> {
    let printed = '';
    const onOutput = (text: string): void => void (printed = (printed + text).slice(0, 300));
    const flags = ['--dry-run', '--itemize-changes'];
    await this.#rsync(volume, copy, flags, undefined, onOutput);
    if (touched.length > 0) await this.#rsync(volume, copy, [...flags, '--checksum'], listOf(touched), onOutput);
    return printed === '' ? undefined : `${volume.source}: ${plainText(printed.split('\n')[0] ?? '')}`;
  }

  /**
   * Runs rsync once for a volume, and converts its exit code to an error. A pass over live data tolerates files that
   * change.
   */
  async #rsync(
    volume: OrderVolume,
    copy: OpenCopy,
    flags: string[],
    input: Buffer | undefined,
    onOutput: (text: string) => void,
  ) {
    const signal = this.#signal;
    const userNamespace = await this.#options.copies.userNamespaceOf(volume);
    const socket = await this.#peer.open(volume.source, signal);
    const command = { copy, signal, onOutput, userNamespace, ...(input && { input }) };
    const { code, errors } = await this.#options.rsync.send(socket, flags, command).finally(() => socket.destroy());
    if (code === 0) return;
    const lines = errors.split('\n').filter(Boolean);
    const said = `${volume.source}: ${plainText(lines[0] ?? 'rsync was killed')}`;
    const receiverError = lines.find((line) => /^rsync: \[(receiver|generator)\]/.test(line));
    const isPartial = code === codes.partial || code === codes.vanished;
    if (isPartial && this.#isLive && receiverError === undefined) return;
    if (/No space left|quota exceeded/.test(errors) || (await this.#peer.state(signal)).free_bytes < fullBelowBytes)
      throw new PhotonError('disk_full', `the disk of ${this.#peer.name} is full`, {
        next: 'Free space there, or choose another node',
      });
    if (isPartial && this.#isLive) this.#unwritten = `${volume.source}: ${plainText(receiverError ?? '')}`;
    else if (receiverError === undefined && (code === undefined || codes.cut.includes(code)))
      throw new PhotonError('api_unreachable', `the connection to ${this.#peer.name} has ended: ${said}`, {
        next: 'The agent retries',
      });
    else throw this.#failure(said);
  }

  #failure(said: string): PhotonError {
    const next = said.includes('mknod') ? { next: 'A node accepts no device files: delete them in the volume' } : {};
    return new PhotonError('process_failed', `could not copy to ${this.#peer.name}: ${said}`, next);
  }
}
