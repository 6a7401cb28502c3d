// Sends the requests of many nodes, spread over a given time, in a separate thread. Answers with the number of
// successful ones.
import { Agent, request } from 'node:https';
import { parentPort, workerData } from 'node:worker_threads';
import type { RequesterData } from './controller-api.ts';

const { ca, nodes, path, port } = workerData as RequesterData;

function send(agent: Agent, body: string): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const sent = request({ agent, host: '127.0.0.1', port, method: 'POST', path }, (answer) => {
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

async function requestAll({ bodies, cert, key }: RequesterData['nodes'][number], afterMs: number): Promise<boolean[]> {
  await new Promise((resolve) => setTimeout(resolve, afterMs));
  const agent = new Agent({ ca, cert, key, keepAlive: false, maxSockets: 1 });
  return Promise.all(bodies.map((body) => send(agent, JSON.stringify(body))));
}

parentPort?.once('message', (withinMs: number) => {
  const requested = nodes.map((node, at) => requestAll(node, (withinMs * at) / nodes.length));
  void Promise.all(requested).then((answers) => parentPort?.postMessage(answers.flat().filter(Boolean).length));
});
parentPort?.postMessage('ready');
