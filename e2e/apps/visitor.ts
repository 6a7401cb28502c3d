// A visitor who keeps requesting a page of an app, and who listens to its WebSocket if it has one.
// Guarantees: each response with status 200 and each message is compared with the notes that the app must have at that
// time. Each result is in exactly one report.
import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { entering } from '#testing/net.ts';
import { waitFor } from '#testing/scratch.ts';
import { type App, notesIn } from './app.ts';
import { Browser, type Laptop } from './browser.ts';

const pauseMs = 250;
/** Messages that were sent before a change may arrive after it, with the previous content. */
const maxLateMessages = 5;

export interface Visit {
  /** As `Reply` has it. Any status but 200 is a failure. */
  status: string;
  startMs: number;
  endMs: number;
}

/** What the visitor has seen during one step. */
export interface Report {
  visits: Visit[];
  /** Describes each page and message with wrong or stale content. */
  wrongContent: string[];
  webSocket: { opened: number; closed: number; messages: number };
}

const emptyReport = (): Report => ({ visits: [], wrongContent: [], webSocket: { opened: 0, closed: 0, messages: 0 } });

/** Returns the notes of a text in a form that can be compared. */
const contentOf = (text: string): string => notesIn(text).join(' ') || 'no notes';

export class Visitor {
  readonly #app: App;
  readonly #laptop: Laptop;
  readonly #visiting: Promise<void>;
  readonly #webSocketClient: ChildProcess | undefined;
  #isStopped = false;
  #report = emptyReport();
  /** The contents that are correct now: two during a change, and none while the app does not exist. */
  #accepted = [contentOf('')];
  /** The content of the last message on the open connection. */
  #lastMessage: string | undefined;
  /** How many messages have repeated a content that is no longer correct. */
  #lateMessages = 0;

  constructor(laptop: Laptop, app: App) {
    this.#app = app;
    this.#laptop = laptop;
    this.#visiting = this.#keepVisiting(() => this.#isStopped);
    if (app.webSocket !== undefined) this.#webSocketClient = this.#listen(laptop, app.webSocket);
  }

  /** From now on, the app must show exactly these notes. */
  expect(notes: readonly string[]): void {
    this.#accepted = [contentOf(notes.join(' '))];
  }

  /** From now on, the app may also show these notes. Call this before a change, and `expect` after it. */
  allow(notes: readonly string[]): void {
    this.#accepted = [...this.#accepted, contentOf(notes.join(' '))];
  }

  /** From now on, each response with status 200 is wrong. */
  expectNoApp(): void {
    this.#accepted = [];
  }

  /** Adds browsers that request the page too. The returned function stops them, and waits for their last results. */
  addCrowd(size: number): () => Promise<unknown> {
    let hasLeft = false;
    const visiting = Array.from({ length: size }, () => this.#keepVisiting(() => hasLeft));
    return () => {
      hasLeft = true;
      return Promise.all(visiting);
    };
  }

  /** Waits for the result of a request that starts after this call. */
  nextVisit(): Promise<Visit> {
    const sinceMs = performance.now();
    return waitFor('a request of the visitor', () => this.#report.visits.find((visit) => visit.startMs > sinceMs));
  }

  /** Waits until a new request succeeds, and a new message has the expected notes. */
  async untilServed(): Promise<void> {
    await waitFor('the app to serve the visitor', async () => {
      const { status } = await this.nextVisit();
      if (status !== '200') throw new Error(`the result is ${status}`);
      return true;
    });
    if (this.#app.webSocket === undefined) return;

    const { webSocket, wrongContent } = this.#report;
    const previousCount = webSocket.messages;
    const isCurrent = () => webSocket.messages > previousCount && this.#accepted.includes(this.#lastMessage ?? '');
    await waitFor('a message with the expected notes', () => isCurrent() || wrongContent.length > 0);
  }

  /** Returns what the visitor has seen since the previous report. */
  takeReport(): Report {
    const report = this.#report;
    this.#report = emptyReport();
    return report;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#webSocketClient?.kill();
    await this.#visiting;
  }

  async #keepVisiting(isOver: () => boolean): Promise<void> {
    const browser = new Browser(this.#laptop);
    while (!isOver()) {
      const startMs = performance.now();
      const acceptedAtStart = this.#accepted;
      const { status, body } = await browser.request(...this.#app.page);

      this.#report.visits.push({ status, startMs, endMs: performance.now() });
      if (status === '200') this.#check('a page', body, [...acceptedAtStart, ...this.#accepted]);
      await sleep(pauseMs);
    }
  }

  #listen({ netns, domain, serverIp, caFile }: Laptop, path: string): ChildProcess {
    const [enter, where] = entering(netns);
    const program = [process.execPath, join(import.meta.dirname, 'websocket-client.ts')];
    const client = spawn(enter, [where, ...program, `wss://${domain}${path}`, serverIp, caFile], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    createInterface(client.stdout).on('line', (line) => this.#receive(line));
    return client;
  }

  #receive(line: string): void {
    const { webSocket } = this.#report;
    if (line === 'open') {
      webSocket.opened++;
    } else if (line === 'close') {
      webSocket.closed++;
      this.#lastMessage = undefined;
    } else {
      webSocket.messages++;
      const content = contentOf(line);
      const isLate = content === this.#lastMessage && !this.#accepted.includes(content);
      this.#lateMessages = isLate ? this.#lateMessages + 1 : 0;
      if (!isLate || this.#lateMessages > maxLateMessages) this.#check('a message', line, this.#accepted);
      this.#lastMessage = content;
    }
  }

  #check(what: string, text: string, accepted: readonly string[]): void {
    const content = contentOf(text);
    if (accepted.includes(content)) return;
    const expected = [...new Set(accepted)].join(', or ') || 'an error';
    this.#report.wrongContent.push(`${what} has ${content} instead of ${expected}: ${text.slice(0, 200)}`);
  }
}

export const failuresOf = (visits: readonly Visit[]): Visit[] => visits.filter((visit) => visit.status !== '200');

const slowestMsOf = (visits: readonly Visit[]): number =>
  Math.max(0, ...visits.map(({ startMs, endMs }) => endMs - startMs));

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;

/** Returns the downtime and the failures of some visits in one line. A failure lasts until the next request starts. */
export function describeVisits(visits: readonly Visit[]): string {
  const failures = failuresOf(visits);
  const downtimeMs = failures.reduce((sum, { startMs, endMs }) => sum + endMs - startMs + pauseMs, 0);
  const byStatus = Map.groupBy(failures, (visit) => visit.status);
  const counts = [...byStatus].map(([status, group]) => `, ${group.length} × ${status}`).join('');
  const requests = `${failures.length} of ${visits.length} requests failed${counts}`;
  return `downtime ${seconds(downtimeMs)}; ${requests}; the slowest took ${seconds(slowestMsOf(visits))}`;
}
