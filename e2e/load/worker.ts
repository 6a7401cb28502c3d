// Generates the load in a separate thread, so that the tests can't delay it.
// Guarantees: requests start by the clock, even if earlier ones are unanswered, and their time counts from when they
// were due (open loop). Nothing is sent twice. Every request ends either with a complete answer or with a failure and
// its reason.
import { createHash, randomBytes } from 'node:crypto';
import { Agent, type IncomingMessage, request } from 'node:http';
import { parentPort, workerData } from 'node:worker_threads';
import type { LoadOptions, Sent } from './load.ts';

const options = workerData as LoadOptions;
const answerWithinMs = options.answerWithinMs ?? 15_000;
const streamMs = 10_000;

const fresh = new Agent({ keepAlive: false });
const kept = new Agent({ keepAlive: true });
const sent: Sent[] = [];
const pending = new Set<Promise<void>>();
const timers: NodeJS.Timeout[] = [];
const runId = randomBytes(4).toString('hex');
let nextId = 0;

interface Call {
  method: 'GET' | 'POST';
  path: string;
  agent: Agent;
  withinMs: number;
  /** Sends the body, if there is one. */
  body?: (write: (chunk: string | Buffer) => void, end: () => void) => void;
}

function send({ method, path, agent, withinMs, body }: Call): Promise<{ text: string; reused: boolean }> {
  return new Promise((resolve, reject) => {
    const headers = {
      host: options.hostHeader,
      ...(method === 'POST' && { 'content-type': 'application/octet-stream' }),
    };
    const req = request({ host: options.host, port: options.port, method, path, agent, headers });
    const timer = setTimeout(() => req.destroy(new Error(`no complete answer within ${withinMs} ms`)), withinMs);
    req.once('error', reject);
    req.once('close', () => clearTimeout(timer));
    req.once('response', (answer: IncomingMessage) => {
      let text = '';
      answer.setEncoding('utf8').on('data', (chunk: string) => (text += chunk));
      answer.once('error', (error) =>
        reject(new Error(`the connection ended after ${text.length} bytes of the answer: ${error.message}`)),
      );
      answer.once('end', () => {
        if (answer.statusCode === 200) resolve({ text, reused: req.reusedSocket });
        else reject(new Error(`status ${answer.statusCode}: ${text.slice(0, 300)}`));
      });
    });
    if (body)
      body(
        (chunk) => void req.write(chunk),
        () => void req.end(),
      );
    else req.end();
  });
}

type Check = () => Promise<void>;

function get(agent: Agent): Check {
  const path = `/work?n=${nextId++}`;
  return async () => {
    const { text } = await send({ method: 'GET', path, agent, withinMs: answerWithinMs });
    if ((JSON.parse(text) as { path?: string }).path !== path) throw new Error(`unexpected answer: ${text}`);
  };
}

function post(agent: Agent, id: string): Check {
  return async () => {
    const body = JSON.stringify({ id });
    const { text } = await send({
      method: 'POST',
      path: '/work',
      agent,
      withinMs: answerWithinMs,
      body: (write, end) => (write(body), end()),
    });
    if ((JSON.parse(text) as { id?: string }).id !== id) throw new Error(`unexpected answer: ${text}`);
  };
}

function download(): Check {
  return async () => {
    const { text } = await send({
      method: 'GET',
      path: `/stream?ms=${streamMs}`,
      agent: fresh,
      withinMs: streamMs + answerWithinMs,
    });
    const whole = Array.from({ length: 100 }, (_, at) => `${at}\n`).join('');
    if (text === whole) return;
    let at = 0;
    while (text[at] === whole[at]) at++;
    throw new Error(
      `received ${text.length} of ${whole.length} bytes; different from byte ${at} on: ${JSON.stringify(text.slice(at, at + 100))}`,
    );
  };
}

function upload(): Check {
  return async () => {
    const parts = Array.from({ length: 100 }, () => randomBytes(200));
    const hash = createHash('sha256').update(Buffer.concat(parts)).digest('hex');
    // Calculated from the clock, so that the upload takes ten seconds even on a busy machine.
    const body = (write: (chunk: Buffer) => void, end: () => void): void => {
      const from = performance.now();
      let next = 0;
      const timer = setInterval(() => {
        for (; next < parts.length && from + (next * streamMs) / parts.length <= performance.now(); next++)
          write(parts[next] as Buffer);
        if (next < parts.length) return;
        clearInterval(timer);
        end();
      }, streamMs / parts.length);
    };
    const { text } = await send({
      method: 'POST',
      path: '/stream',
      agent: fresh,
      withinMs: streamMs + answerWithinMs,
      body,
    });
    if ((JSON.parse(text) as { sha256?: string }).sha256 !== hash)
      throw new Error(`the digest of the upload is wrong: ${text}`);
  };
}

async function outcome(kind: Sent['kind'], dueAt: number, check: Check, id: string | undefined): Promise<void> {
  const failure = await check().then(
    () => undefined,
    (error: Error) => error.message,
  );
  sent.push({
    kind,
    dueAt,
    endedAt: Date.now(),
    ...(id !== undefined && { id }),
    ...(failure !== undefined && { failure }),
  });
}

function start(kind: Sent['kind'], dueAt: number, check: Check, id?: string): void {
  const ended = outcome(kind, dueAt, check, id);
  pending.add(ended);
  void ended.finally(() => pending.delete(ended));
}

/** Calls `run` every `everyMs` of the clock, and makes up for late calls. */
function steadily(everyMs: number, run: (turn: number, dueAt: number) => void): void {
  const from = Date.now();
  let turn = 0;
  timers.push(
    setInterval(
      () => {
        for (; from + turn * everyMs <= Date.now(); turn++) run(turn, from + turn * everyMs);
      },
      Math.min(everyMs, 10),
    ),
  );
}

function postOf(agent: Agent): { id: string; check: Check } {
  const id = `${runId}-${nextId++}`;
  return { id, check: post(agent, id) };
}

steadily(1000 / options.perSecond, (turn, dueAt) => {
  const agent = turn % 3 === 0 ? fresh : kept;
  if (turn % 10 < 6) return start('GET', dueAt, get(agent));
  const { id, check } = postOf(agent);
  start('POST', dueAt, check, id);
});

if (options.streamsPerSecond > 0) {
  steadily(1000 / options.streamsPerSecond, (turn, dueAt) =>
    start('stream', dueAt, turn % 2 === 0 ? download() : upload()),
  );
}

// Persistent connections. Each sends a request now and then and is idle in between.
const persistent = Array.from({ length: options.persistent }, () => {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  const original = agent.createConnection.bind(agent);
  const client = { agent, connections: 0 };
  agent.createConnection = (...args) => {
    client.connections++;
    return original(...args);
  };
  return client;
});
if (persistent.length > 0) {
  steadily(1000, (turn, dueAt) => {
    const { agent } = persistent[turn % persistent.length] ?? { agent: kept };
    if (turn % 2 === 0) return start('persistent', dueAt, get(agent));
    const { id, check } = postOf(agent);
    start('persistent', dueAt, check, id);
  });
}

parentPort?.postMessage('started');
parentPort?.once('message', () => {
  for (const timer of timers) clearInterval(timer);
  void (async () => {
    while (pending.size > 0) await Promise.all(pending);
    for (const agent of [fresh, kept, ...persistent.map((client) => client.agent)]) agent.destroy();
    parentPort?.postMessage({ sent, reconnected: persistent.filter(({ connections }) => connections > 1).length });
    parentPort?.close();
  })();
});
