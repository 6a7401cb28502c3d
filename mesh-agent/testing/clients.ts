// Clients for the apps of apps.ts, each with the usual library, which report how a call ended in the terms of its
// protocol.
import { request as requestHttp1 } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { connect as connectTcp } from 'node:net';
import { Client, type ClientOptions, credentials, Metadata, type ServiceError, status } from '@grpc/grpc-js';
import { WebSocket } from 'ws';
import { answer, grpcMethods, partsOf, request } from './apps.ts';

export interface Ask {
  /** Port of the mesh agent, or of a wire to it. */
  port: number;
  service: string;
  framing: string;
  /** For clients that set deadlines. */
  deadlineMs: number;
}

/** `whole`, or the failure. Data with a clean end that is not the response is described by its length. */
export type Ending = string;

function endingOf(parts: readonly Buffer[]): Ending {
  const got = Buffer.concat(parts);
  if (got.equals(answer)) return 'whole';
  return answer.subarray(0, got.length).equals(got) ? 'a part' : `something else: ${got.toString('latin1', 0, 100)}`;
}

const codeOf = (error: NodeJS.ErrnoException): string => error.code ?? error.message;

export const clients = { http1, http2, grpcUnary, grpcStream, websocket, tcp };

function http1({ port, service, framing }: Ask): Promise<Ending> {
  return new Promise((resolve) => {
    const sent = framing === 'chunked' ? { 'transfer-encoding': 'chunked' } : { 'content-length': request.length };
    const headers = { host: service, ...sent };
    const req = requestHttp1(
      { host: '127.0.0.1', port, method: 'POST', path: `/${framing}`, headers, agent: false },
      (res) => {
        const parts: Buffer[] = [];
        res.on('data', (part: Buffer) => parts.push(part));
        res.on('error', (error) => resolve(codeOf(error)));
        res.on('end', () =>
          resolve(
            res.statusCode === 200
              ? endingOf(parts)
              : `${res.statusCode} ${String(res.headers['x-photoncloud-error'])}`,
          ),
        );
      },
    );
    req.on('error', (error) => resolve(codeOf(error)));
    req.end(request);
  });
}

function http2({ port, service, framing }: Ask): Promise<Ending> {
  return new Promise((resolve) => {
    const session = connectHttp2(`http://127.0.0.1:${port}`);
    session.on('error', () => undefined);
    const sized = framing === 'sized' ? { 'content-length': request.length } : {};
    const stream = session.request({ ':method': 'POST', ':path': `/${framing}`, ':authority': service, ...sized });
    const parts: Buffer[] = [];
    let code = 0;
    let reason = '';
    stream.on('response', (headers) => {
      code = headers[':status'] ?? 0;
      reason = String(headers['x-photoncloud-error']);
    });
    stream.on('data', (part: Buffer) => parts.push(part));
    stream.on('error', () => undefined);
    stream.on('close', () => {
      session.destroy();
      if (stream.rstCode) resolve(`reset ${stream.rstCode}`);
      else resolve(code === 200 ? endingOf(parts) : `${code} ${reason}`);
    });
    stream.end(request);
  });
}

const grpcOptions = (service: string): ClientOptions => ({
  'grpc.default_authority': service,
  'grpc.enable_retries': 0,
});
const { requestSerialize: serialize, responseDeserialize: deserialize } = grpcMethods.unary;
const statusOf = (error: ServiceError): string => status[error.code] ?? String(error.code);

function grpcUnary({ port, service, deadlineMs }: Ask): Promise<Ending> {
  return new Promise((resolve) => {
    const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure(), grpcOptions(service));
    const deadline = { deadline: Date.now() + deadlineMs };
    client.makeUnaryRequest(
      grpcMethods.unary.path,
      serialize,
      deserialize,
      request,
      new Metadata(),
      deadline,
      (error, message) => {
        client.close();
        resolve(error ? statusOf(error) : endingOf(message ? [message] : []));
      },
    );
  });
}

function grpcStream({ port, service, deadlineMs }: Ask): Promise<Ending> {
  return new Promise((resolve) => {
    const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure(), grpcOptions(service));
    const deadline = { deadline: Date.now() + deadlineMs };
    const call = client.makeBidiStreamRequest(
      grpcMethods.stream.path,
      serialize,
      deserialize,
      new Metadata(),
      deadline,
    );
    const parts: Buffer[] = [];
    call.on('data', (part: Buffer) => parts.push(part));
    call.on('error', (error: ServiceError) => resolve(statusOf(error)));
    call.on('end', () => resolve(endingOf(parts)));
    call.on('status', () => client.close());
    for (const part of partsOf(request)) call.write(part);
    call.end();
  });
}

function websocket({ port, service, framing }: Ask): Promise<Ending> {
  return new Promise((resolve) => {
    const socket = new WebSocket(`ws://127.0.0.1:${port}/${framing}`, { headers: { host: service } });
    const parts: Buffer[] = [];
    socket.on('open', () => socket.send(request));
    socket.on('message', (message: Buffer) => parts.push(message));
    socket.on('unexpected-response', (_request, { statusCode, headers }) =>
      resolve(`${statusCode} ${String(headers['x-photoncloud-error'])}`),
    );
    socket.on('error', (error) => resolve(codeOf(error)));
    socket.on('close', (code) => resolve(code === 1000 ? endingOf(parts) : `close ${code}`));
  });
}

function tcp({ port }: Ask): Promise<Ending> {
  return new Promise((resolve) => {
    const socket = connectTcp({ port, host: '127.0.0.1' });
    const parts: Buffer[] = [];
    socket.on('data', (part: Buffer) => parts.push(part));
    socket.on('error', (error) => resolve(codeOf(error)));
    socket.on('end', () => resolve(endingOf(parts)));
    socket.write(request);
  });
}
