// One app per protocol: it waits for a complete request and answers it completely. Faults on the way belong to wire.ts,
// clients to clients.ts.
import { EventEmitter, once } from 'node:events';
import { createServer as createHttp1 } from 'node:http';
import { createServer as createHttp2, type ServerHttp2Stream } from 'node:http2';
import { createServer as createTcp, type Server } from 'node:net';
import {
  Server as GrpcServer,
  ServerCredentials,
  type sendUnaryData,
  type ServerDuplexStream,
  type ServerUnaryCall,
  type ServiceDefinition,
} from '@grpc/grpc-js';
import { type WebSocket, WebSocketServer } from 'ws';

export const request = Buffer.alloc(65_536, 'request ');
export const answer = Buffer.alloc(1_048_576, 'answer ');
/** Size of a part, for responses with several messages or fragments. */
export const partBytes = 131_072;

/** Events of the apps about their requests. */
export const seen = new EventEmitter<Record<`${Protocol} ${'begun' | 'cut'}`, []>>();

export interface App {
  port: number;
  close: () => void;
}

export type Protocol = 'http1' | 'http2' | 'grpc' | 'websocket' | 'tcp';

export const apps: Record<Protocol, () => Promise<App>> = { http1, http2, grpc, websocket, tcp };

async function listening(server: Server): Promise<App> {
  const open = new Set<{ destroy(): void }>();
  server.on('connection', (socket) => {
    open.add(socket);
    socket.on('error', () => undefined);
    socket.on('close', () => open.delete(socket));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as { port: number };
  const close = (): void => {
    server.close();
    for (const socket of open) socket.destroy();
  };
  return { port, close };
}

/** Starts an HTTP/1 app. The path selects the framing of the response. */
function http1(): Promise<App> {
  const server = createHttp1((req, res) => {
    seen.emit('http1 begun');
    const parts: Buffer[] = [];
    req.on('data', (bytes: Buffer) => parts.push(bytes));
    req.on('error', () => seen.emit('http1 cut'));
    req.on('end', () => {
      if (req.url === '/sized') res.setHeader('content-length', answer.length);
      // Then the response ends with the connection.
      if (req.url === '/close') res.useChunkedEncodingByDefault = false;
      if (!Buffer.concat(parts).equals(request)) res.statusCode = 400;
      res.flushHeaders();
      res.end(answer);
    });
  });
  return listening(server);
}

function http2(): Promise<App> {
  const server = createHttp2();
  server.on('stream', (stream: ServerHttp2Stream, { ':path': path }) => {
    seen.emit('http2 begun');
    const parts: Buffer[] = [];
    stream.on('data', (bytes: Buffer) => parts.push(bytes));
    stream.on('error', () => undefined);
    stream.on('aborted', () => seen.emit('http2 cut'));
    stream.on('end', () => {
      if (stream.destroyed || stream.aborted) return;
      const status = Buffer.concat(parts).equals(request) ? 200 : 400;
      stream.respond({ ':status': status, ...(path === '/sized' && { 'content-length': answer.length }) });
      stream.end(answer);
    });
  });
  return listening(server);
}

const bytes = (value: Buffer): Buffer => value;
const method = {
  requestSerialize: bytes,
  requestDeserialize: bytes,
  responseSerialize: bytes,
  responseDeserialize: bytes,
};
export const grpcMethods = {
  unary: { path: '/matrix/unary', requestStream: false, responseStream: false, ...method },
  stream: { path: '/matrix/stream', requestStream: true, responseStream: true, ...method },
} satisfies ServiceDefinition;

async function grpc(): Promise<App> {
  const server = new GrpcServer();
  server.addService(grpcMethods, {
    unary: (call: ServerUnaryCall<Buffer, Buffer>, callback: sendUnaryData<Buffer>) => {
      call.on('cancelled', () => seen.emit('grpc cut'));
      callback(null, call.request.equals(request) ? answer : Buffer.from('not the request'));
    },
    stream: (call: ServerDuplexStream<Buffer, Buffer>) => {
      seen.emit('grpc begun');
      const parts: Buffer[] = [];
      call.on('cancelled', () => seen.emit('grpc cut'));
      call.on('data', (part: Buffer) => parts.push(part));
      call.on('error', () => undefined);
      call.on('end', () => {
        if (Buffer.concat(parts).equals(request)) for (const part of partsOf(answer)) call.write(part);
        call.end();
      });
    },
  });
  const port = await new Promise<number>((resolve, reject) => {
    const credentials = ServerCredentials.createInsecure();
    server.bindAsync('127.0.0.1:0', credentials, (error, bound) => (error ? reject(error) : resolve(bound)));
  });
  return { port, close: () => server.forceShutdown() };
}

/** Starts a websocket app. The path selects whether the response is one frame. */
async function websocket(): Promise<App> {
  const http = createHttp1();
  const server = new WebSocketServer({ server: http });
  server.on('connection', (socket: WebSocket, { url }) => {
    seen.emit('websocket begun');
    socket.on('error', () => undefined);
    socket.on('close', (code) => {
      if (code === 1006) seen.emit('websocket cut');
    });
    socket.on('message', (message: Buffer) => {
      if (!message.equals(request)) return socket.close(1008, 'not the request');
      const parts = url === '/sized' ? [answer] : partsOf(answer);
      for (const [at, part] of parts.entries()) socket.send(part, { fin: at === parts.length - 1 });
      socket.close(1000);
    });
  });
  return listening(http);
}

function tcp(): Promise<App> {
  const server = createTcp({ allowHalfOpen: true }, (socket) => {
    seen.emit('tcp begun');
    const parts: Buffer[] = [];
    let size = 0;
    socket.on('data', (part: Buffer) => {
      parts.push(part);
      size += part.length;
      if (size >= request.length) socket.end(Buffer.concat(parts).equals(request) ? answer : 'not the request');
    });
    socket.on('error', () => seen.emit('tcp cut'));
  });
  return listening(server);
}

export function partsOf(whole: Buffer): Buffer[] {
  return Array.from({ length: Math.ceil(whole.length / partBytes) }, (_, at) =>
    whole.subarray(at * partBytes, (at + 1) * partBytes),
  );
}
