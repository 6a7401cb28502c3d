// The peer of the gRPC tests in TypeScript; calls.ts describes it.
import { randomUUID } from 'node:crypto';
import { type EventEmitter, once } from 'node:events';
import { Writable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type CallOptions,
  Client,
  compressionAlgorithms,
  credentials,
  Metadata,
  type requestCallback,
  type sendUnaryData,
  Server,
  ServerCredentials,
  type ServerDuplexStream,
  type ServerReadableStream,
  type ServerUnaryCall,
  type ServerWritableStream,
  type ServiceDefinition,
  type StatusObject,
  status as Status,
} from '@grpc/grpc-js';
import { byName, type Call, type Field, type Kind, type Order, type Outcome, type Task } from './calls.ts';
import { payload, summary } from './messages.ts';

const limits = { 'grpc.max_receive_message_length': -1, 'grpc.max_send_message_length': -1 };
const bytes = (value: Buffer): Buffer => value;

function method(name: string, requestStream: boolean, responseStream: boolean): ServiceDefinition[string] {
  const codec = {
    requestSerialize: bytes,
    requestDeserialize: bytes,
    responseSerialize: bytes,
    responseDeserialize: bytes,
  };
  return { path: `/test/${name}`, requestStream, responseStream, ...codec };
}

const service = {
  unary: method('unary', false, false),
  upload: method('upload', true, false),
  download: method('download', false, true),
  chat: method('chat', true, true),
  ended: method('ended', false, false),
};

// Server

type ServerCall =
  | ServerUnaryCall<Buffer, Buffer>
  | ServerReadableStream<Buffer, Buffer>
  | ServerWritableStream<Buffer, Buffer>
  | ServerDuplexStream<Buffer, Buffer>;

/** A call, or several that wait for each other, under the client's id. */
class Known {
  arrived = 0;
  readonly together = Promise.withResolvers<void>();
  readonly ended = Promise.withResolvers<string>();
}

const calls = new Map<string, Known>();

function callOf(id: string): Known {
  const call = calls.get(id) ?? new Known();
  calls.set(id, call);
  return call;
}

interface Asked {
  kind: Kind;
  call: ServerCall;
  requests: AsyncIterable<Buffer> | Iterable<Buffer>;
  send: (message: Buffer) => Promise<void> | void;
}

/** Resolves to the status, or to undefined if the call has already ended. */
async function respond(asked: Asked): Promise<StatusObject | undefined> {
  const { call } = asked;
  const todo = JSON.parse(String(call.metadata.get('do-bin')[0])) as Task;
  const [id] = call.metadata.get('call-id');
  const known = id === undefined ? undefined : callOf(id.toString());
  const cancelled = once(call, 'cancelled').then(() => undefined);
  if (known && todo.together !== undefined) {
    if (++known.arrived === todo.together) known.together.resolve();
    await Promise.race([known.together.promise, cancelled]);
  }
  const status = await Promise.race([perform(asked, todo).catch(() => cancelled), cancelled]);
  if (todo.together === undefined) known?.ended.resolve(status ? 'done' : 'cancelled');
  return status;
}

async function perform(asked: Asked, todo: Task): Promise<StatusObject> {
  const { call } = asked;
  const echo = new Metadata();
  for (const [name, values] of Object.entries(call.metadata.toJSON())) {
    if (name.startsWith('echo-')) for (const value of values) echo.add(name, value);
  }
  if (Object.keys(echo.toJSON()).length > 0) call.sendMetadata(echo);
  await answer(asked, todo);
  if (todo.hold) await new Promise(() => undefined);
  await sleep(todo.waitMs ?? 0);
  if (todo.list) echo.add('received-bin', listing(call.metadata));
  const { code, details, times } = todo.error ?? { code: Status.OK, details: '', times: 0 };
  return { code, details: details.repeat(times), metadata: echo };
}

async function answer({ kind, requests, send }: Asked, { times = 0, stopAfter, error }: Task): Promise<void> {
  const received: Buffer[] = [];
  const copies = kind === 'upload' ? 0 : times;
  for await (const message of requests) {
    received.push(message);
    for (let copy = 0; copy < copies; copy++) await send(message);
    if (received.length === stopAfter) break;
  }
  if (kind === 'upload' && !error) await send(Buffer.from(summary(received)));
}

/** The received fields, except the trace, which differs in each call. */
function listing(fields: Metadata): Buffer {
  fields.remove('traceparent');
  const lines = Object.entries(fields.toJSON()).flatMap(([name, values]) =>
    values.map((value) => `${name}: ${Buffer.from(value as string).toString('base64')}`),
  );
  return Buffer.from(lines.sort().join('\n'));
}

/** For calls with a single response message. */
async function respondOnce(asked: Omit<Asked, 'send'>, callback: sendUnaryData<Buffer>): Promise<void> {
  let response: Buffer | undefined;
  const send = (message: Buffer): void => {
    response = message;
  };
  const status = await respond({ ...asked, send });
  if (status?.code === Status.OK) callback(null, response ?? null, status.metadata);
  else if (status) callback(status);
}

async function respondAll(
  asked: Omit<Asked, 'send' | 'call'>,
  call: ServerWritableStream<Buffer, Buffer> | ServerDuplexStream<Buffer, Buffer>,
): Promise<void> {
  const send = async (message: Buffer): Promise<void> => {
    if (!call.write(message)) await once(call, 'drain');
  };
  const status = await respond({ ...asked, call, send });
  if (status?.code === Status.OK) call.end(status.metadata);
  else if (status) call.emit('error', status);
}

/** Leaving the loop early must not end the call. */
const requestsOf = (
  call: ServerReadableStream<Buffer, Buffer> | ServerDuplexStream<Buffer, Buffer>,
): AsyncIterable<Buffer> => call.iterator({ destroyOnReturn: false });

async function tellEnd({ request }: ServerUnaryCall<Buffer, Buffer>, callback: sendUnaryData<Buffer>): Promise<void> {
  const id = request.toString();
  const outcome = await callOf(id).ended.promise;
  calls.delete(id);
  callback(null, Buffer.from(outcome));
}

async function serve(port: string, maxAgeMs: number): Promise<void> {
  const server = new Server({ ...limits, ...(maxAgeMs > 0 && { 'grpc.max_connection_age_ms': maxAgeMs }) });
  server.addService(service, {
    unary: (call: ServerUnaryCall<Buffer, Buffer>, callback: sendUnaryData<Buffer>) =>
      void respondOnce({ kind: 'unary', call, requests: [call.request] }, callback),
    upload: (call: ServerReadableStream<Buffer, Buffer>, callback: sendUnaryData<Buffer>) =>
      void respondOnce({ kind: 'upload', call, requests: requestsOf(call) }, callback),
    download: (call: ServerWritableStream<Buffer, Buffer>) =>
      void respondAll({ kind: 'download', requests: [call.request] }, call),
    chat: (call: ServerDuplexStream<Buffer, Buffer>) =>
      void respondAll({ kind: 'chat', requests: requestsOf(call) }, call),
    ended: (call: ServerUnaryCall<Buffer, Buffer>, callback: sendUnaryData<Buffer>) => void tellEnd(call, callback),
  });
  await new Promise<void>((resolve, reject) => {
    const done = (error: Error | null): void => (error ? reject(error) : resolve());
    server.bindAsync(`127.0.0.1:${port}`, ServerCredentials.createInsecure(), done);
  });
}

// Client

/** All fields except the date, which servers add. */
function pairsOf(fields: Metadata | undefined): Field[] {
  fields?.remove('date');
  const all = Object.entries(fields?.toJSON() ?? {}).flatMap(([name, values]) =>
    values.map((value): Field => [name, typeof value === 'string' ? value : value.toString('base64')]),
  );
  return all.sort(byName);
}

function fieldsOf(call: Call, id: string): Metadata {
  const fields = new Metadata();
  fields.add('do-bin', Buffer.from(JSON.stringify(call.do)));
  if (call.askEnd || call.parallel) fields.add('call-id', id);
  for (const [name, value] of call.metadata ?? [])
    fields.add(name, name.endsWith('-bin') ? Buffer.from(value, 'base64') : value);
  return fields;
}

type Begun = EventEmitter & { cancel: () => void };

async function one(client: Client, call: Call, id: string): Promise<Outcome> {
  const received: Buffer[] = [];
  const callback: requestCallback<Buffer> = (_error, message) => void (message && received.push(message));
  const options: CallOptions = call.deadlineMs === undefined ? {} : { deadline: Date.now() + call.deadlineMs };
  const rest = [fieldsOf(call, id), options] as const;
  const [first = 0] = call.messages;
  const begin: Record<Kind, () => Begun> = {
    unary: () => client.makeUnaryRequest('/test/unary', bytes, bytes, payload(first, 0), ...rest, callback),
    upload: () => client.makeClientStreamRequest('/test/upload', bytes, bytes, ...rest, callback),
    download: () => client.makeServerStreamRequest('/test/download', bytes, bytes, payload(first, 0), ...rest),
    chat: () => client.makeBidiStreamRequest('/test/chat', bytes, bytes, ...rest),
  };
  const begun = begin[call.kind]();
  let initial: Metadata | undefined;
  const ended = Promise.withResolvers<StatusObject>();
  begun.on('metadata', (fields: Metadata) => {
    initial = fields;
  });
  begun.on('error', () => undefined);
  begun.on('status', ended.resolve);
  if (call.kind === 'download' || call.kind === 'chat') {
    begun.on('data', (message: Buffer) => {
      // Messages sent before the cancellation may arrive or not.
      if (received.length === call.cancelAfter) return;
      received.push(message);
      if (received.length === call.cancelAfter) begun.cancel();
    });
  }
  if (begun instanceof Writable) void sendAll(begun, call, ended.promise);
  const { code, details, metadata } = await ended.promise;
  return {
    name: call.name,
    code,
    details,
    initial: pairsOf(initial),
    trailing: pairsOf(metadata),
    messages: summary(received),
  };
}

/** Stops if the call ends. */
async function sendAll(begun: Writable, { messages, turns, open }: Call, ended: Promise<unknown>): Promise<void> {
  let isOver = false;
  void ended.then(() => {
    isOver = true;
  });
  const next = (event: string): Promise<unknown> =>
    Promise.race([new Promise((resolve) => begun.once(event, resolve)), ended]);
  if (turns) await next('metadata');
  for (const [at, size] of messages.entries()) {
    if (isOver) return;
    const turn = turns && next('data');
    if (!begun.write(payload(size, at))) await next('drain');
    await turn;
  }
  if (!open) begun.end();
}

/** The distinct outcomes of copies that run in parallel. */
async function run(client: Client, call: Call): Promise<Set<string>> {
  await sleep(call.pauseMs ?? 0);
  const id = randomUUID();
  const outcomes = await Promise.all(Array.from({ length: call.parallel ?? 1 }, () => one(client, call, id)));
  const ended = call.askEnd ? { ended: await askEnd(client, id) } : {};
  return new Set(outcomes.map((outcome) => JSON.stringify({ ...outcome, ...ended })));
}

function askEnd(client: Client, id: string): Promise<string> {
  return new Promise((resolve) => {
    const callback: requestCallback<Buffer> = (error, message) => resolve(error?.message ?? String(message));
    client.makeUnaryRequest(
      '/test/ended',
      bytes,
      bytes,
      Buffer.from(id),
      new Metadata(),
      { deadline: Date.now() + 10_000 },
      callback,
    );
  });
}

async function call({ address, authority, seconds, workers, pingTimeoutMs, calls }: Order): Promise<void> {
  const options = {
    ...limits,
    'grpc.default_authority': authority,
    'grpc.keepalive_time_ms': 500,
    'grpc.keepalive_timeout_ms': pingTimeoutMs,
    'grpc.keepalive_permit_without_calls': 1,
  };
  const plain = new Client(address, credentials.createInsecure(), options);
  const gzip = new Client(address, credentials.createInsecure(), {
    ...options,
    'grpc.default_compression_algorithm': compressionAlgorithms.gzip,
  });
  const until = performance.now() + seconds * 1000;
  const printed = new Set<string>();
  let count = 0;
  const work = async (first: number): Promise<void> => {
    for (let at = 0; at < calls.length || performance.now() < until; at++) {
      const next = calls[(first + at) % calls.length];
      if (!next) return;
      const lines = await run(next.gzip ? gzip : plain, next);
      for (const line of lines.difference(printed)) process.stdout.write(`${line}\n`);
      for (const line of lines) printed.add(line);
      count++;
    }
  };
  await Promise.all(
    Array.from({ length: workers }, (_, worker) => work(Math.floor((worker * calls.length) / workers))),
  );
  process.stdout.write(`${JSON.stringify({ count })}\n`);
  plain.close();
  gzip.close();
}

const [, , action, port = '', maxAgeMs] = process.argv;
if (action === 'serve') await serve(port, Number(maxAgeMs));
else await call(JSON.parse(await text(process.stdin)) as Order);
