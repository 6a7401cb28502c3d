// The gRPC app behind all proxies. Answers from memory and counts requests. Arguments: the port for calls and the port
// for the counters. Uses the gRPC server of the embedded store, which needs a fraction of a proxy's processor time.
import { createServer as createHttpServer } from 'node:http';
import { createServer } from 'node:net';
import { GrpcServer, unary } from '#chainfire/grpc.ts';
import { message } from '#chainfire/wire/protobuf.ts';
import { Nothing } from '#chainfire/wire/etcd.ts';
import { replies } from './app.ts';

const [port, countersPort] = process.argv.slice(2).map(Number);
const Reply = message<{ text: string }>('Reply', { text: { id: 1, type: 'string' } });
let requests = 0;

const answering = (text: string): ReturnType<typeof unary> =>
  unary(Nothing, Reply, () => {
    requests++;
    return { text };
  });

const grpc = new GrpcServer({
  methods: new Map([
    [replies.small, answering('hello from the app')],
    [replies.large, answering('x'.repeat(65_536))],
  ]),
  onFault: (path, thrown) => process.stderr.write(`${path}: ${String(thrown)}\n`),
});
createServer((socket) => grpc.take(socket, [])).listen(port, '127.0.0.1', 4096);
createHttpServer((_, response) => response.end(JSON.stringify({ connections: grpc.connections, requests }))).listen(
  countersPort,
  '127.0.0.1',
);
