// Requests certificates for many nodes, spread over a given time, in a separate thread. Answers with the number of certificates received.
import { Agent, request } from 'node:https';
import { parentPort, workerData } from 'node:worker_threads';
import { paths } from '#api/protocol.ts';
import type { RequesterData } from './identity.ts';

const { ca, nodes, port, services } = workerData as RequesterData;

function requestCertificate(agent: Agent, body: string): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const sent = request({ agent, host: '127.0.0.1', port, method: 'POST', path: paths.certificates }, (answer) => {
      let text = '';
      answer.setEncoding('utf8').on('data', (part: string) => (text += part));
      answer.once('end', () => {
        if (answer.statusCode !== 200) process.stderr.write(`${answer.statusCode} ${text}\n`);
        resolve(answer.statusCode === 200);
      });
    });
    sent.once('error', reject);
    sent.end(body);
  });
}

async function requestAll({ cert, csr, key }: RequesterData['nodes'][number], afterMs: number): Promise<boolean[]> {
  await new Promise((resolve) => setTimeout(resolve, afterMs));
  const agent = new Agent({ ca, cert, key, keepAlive: false, maxSockets: 1 });
  return Promise.all(services.map((service) => requestCertificate(agent, JSON.stringify({ service, csr_pem: csr }))));
}

parentPort?.once('message', (withinMs: number) => {
  const requested = nodes.map((node, at) => requestAll(node, (withinMs * at) / nodes.length));
  void Promise.all(requested).then((answers) => parentPort?.postMessage(answers.flat().filter(Boolean).length));
});
parentPort?.postMessage('ready');
