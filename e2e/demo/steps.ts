// Steps of both demos: services that call each other, how their calls are secured, and how services are changed.
// Guarantees: a failed check ends the demo.
import { readFileSync } from 'node:fs';
import { abilitiesOf } from '#model/core/drivers.ts';
import type { DriverName } from '#model/core/generated.ts';
import { connect } from 'node:net';
import { join } from 'node:path';
import { parseAllDocuments, stringify } from 'yaml';
import { type Cluster } from '#testing/cluster.ts';
import { demoAppPath } from '#testing/images.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { type Instance, instances, readyInstances } from '#e2e/scenarios/support.ts';

const examples = join(import.meta.dirname, '../../examples');

/** The cluster that a demo runs on. */
export interface Stage {
  cluster: Pick<Cluster, 'clusterId' | 'endpoints' | 'ctl' | 'ctlJson'>;
  driver: DriverName;
  /** Sends a request to apigateway from outside. */
  call: (path: string) => Promise<Answer>;
  addressOf: (instance: Instance) => string;
}

export interface Answer {
  service: string;
  instance: string;
  node: string;
  version: string;
  peer?: string;
  upstream?: Answer;
}

export function say(text: string): void {
  process.stdout.write(`${text}\n`);
}

export function heading(text: string): void {
  say(`\n== ${text}`);
}

export function check(isTrue: boolean, what: string): void {
  if (!isTrue) throw new Error(`check failed: ${what}`);
  say(`   ✓ ${what}`);
}

/** The example services for a driver. With processes there is only one node, which already has a record. */
function manifests(driver: DriverName): string {
  const files = [...(abilitiesOf({ driver }).hasImage ? ['nodes.yaml'] : []), 'services.yaml'];
  const documents = files.flatMap((file) =>
    parseAllDocuments(readFileSync(join(examples, file), 'utf8')).map(
      (document) => document.toJS() as Record<string, unknown>,
    ),
  );
  if (!abilitiesOf({ driver }).hasImage) for (const document of documents) runAsProcess(document);
  return documents.map((document) => stringify(document)).join('---\n');
}

function runAsProcess(document: Record<string, unknown>): void {
  // Resource limits for processes need special permissions, and routes need Caddy.
  delete document['resources'];
  delete document['routes'];
  const found = document['run'] as { env?: Record<string, string> } | undefined;
  if (found)
    document['run'] = {
      driver: 'process',
      command: [process.execPath, demoAppPath],
      env: { ...found.env, VERSION: '1' },
    };
}

export async function must(cluster: Stage['cluster'], args: string[], input?: string): Promise<string> {
  say(`   $ photoncloud-ctl ${args.join(' ')}`);
  const out = await cluster.ctl(args, input);
  if (out.code !== 0)
    throw new Error(`photoncloud-ctl ${args.join(' ')}: exit code ${out.code}\n${out.stdout}${out.stderr}`);
  return out.stdout;
}

/** First line of a mesh port's answer to a plaintext HTTP request; undefined if it closes the connection. */
function plainRequest(address: string, port: number): Promise<string | undefined> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host: address, port });
    let text = '';
    socket.setEncoding('utf8').setTimeout(patienceMs, () => socket.destroy(new Error('the mesh port did not respond')));
    socket.on('data', (chunk: string) => (text += chunk));
    socket.on('error', (error: NodeJS.ErrnoException) =>
      error.code === 'ECONNRESET' ? resolve(undefined) : reject(error),
    );
    socket.on('close', () => resolve(text === '' ? undefined : text.split('\r\n')[0]));
    socket.write('GET / HTTP/1.1\r\nHost: creditservice\r\nConnection: close\r\n\r\n');
  });
}

export async function deploy({ cluster, driver }: Stage): Promise<void> {
  heading('Apply services');
  say(await must(cluster, ['apply', '-f', '-', '--wait=120s'], manifests(driver)));
  say(await must(cluster, ['status']));
  check((await readyInstances(cluster, 'creditservice', 3)).length === 3, 'creditservice has three ready instances');
}

export async function showCall({ cluster, call }: Stage): Promise<void> {
  heading('Call apigateway, which calls creditservice, which calls iam, all through the mesh');
  const answer = await waitFor('an answer', () => call('/call'));
  say(JSON.stringify(answer, null, 2));
  const id = (service: string) => `spiffe://photoncloud/${cluster.clusterId}/service/${service}`;
  check(answer.service === 'apigateway', 'apigateway answers');
  check(answer.upstream?.service === 'creditservice', 'apigateway reached creditservice');
  check(
    answer.upstream?.peer === id('apigateway'),
    `creditservice identified its caller by certificate as ${id('apigateway')}`,
  );
  check(answer.upstream?.upstream?.service === 'iam', 'creditservice reached iam');
}

export async function allowCalls({ cluster, call, addressOf }: Stage): Promise<void> {
  heading('A service may call another one only if a policy allows it');
  const [instance] = await instances(cluster, 'creditservice');
  if (!instance?.mesh_port) throw new Error('creditservice has no mesh port');
  check(
    (await plainRequest(addressOf(instance), instance.mesh_port)) === undefined,
    'a caller without a certificate is refused',
  );
  const refusal = await waitFor('a refused call', () =>
    call('/call').then(
      () => undefined,
      (error: Error) => /creditservice answered 403: [^"\\]+/.exec(error.message)?.[0],
    ),
  );
  say(`   ${refusal}`);
  check(true, 'apigateway is refused by creditservice');
  say(await must(cluster, ['network', 'policy', 'explain', 'apigateway', 'creditservice']));
  say(await must(cluster, ['apply', '-f', '-'], readFileSync(join(examples, 'policies.yaml'), 'utf8')));
}

export async function scaleAndUpdate({ cluster, driver, call }: Stage): Promise<void> {
  heading('Scale to five, then roll out a new version');
  const service = await cluster.ctlJson<Record<string, unknown>>(['get', 'service', 'creditservice']);
  const scaledUp = { kind: 'Service', ...service, replicas: 5 };
  say(await must(cluster, ['apply', '-f', '-', '--wait=120s'], JSON.stringify(scaledUp)));
  check((await readyInstances(cluster, 'creditservice', 5)).length === 5, 'creditservice has five ready instances');
  const previous = service['run'] as Record<string, unknown>;
  const next = abilitiesOf({ driver }).hasImage
    ? { ...previous, image: 'localhost/demo-app:2' }
    : { ...previous, env: { ...(previous['env'] as object), VERSION: '2' } };
  // Read the record again: an update based on the old version would be refused as stale.
  const scaled = await cluster.ctlJson<Record<string, unknown>>(['get', 'service', 'creditservice']);
  const updated = { kind: 'Service', ...scaled, run: next, metadata: { version: '2' } };
  say(
    await must(cluster, ['diff', '-f', '-'], JSON.stringify(updated)).catch((error: Error) =>
      error.message.split('\n').slice(1).join('\n'),
    ),
  );
  say(await must(cluster, ['apply', '-f', '-', '--wait=180s'], JSON.stringify(updated)));
  await readyInstances(cluster, 'creditservice', 5);
  const answers = await Promise.all(Array.from({ length: 10 }, () => call('/call')));
  check(
    answers.every((answer) => answer.upstream?.version === '2'),
    'version 2 answers all of ten calls',
  );
}

export function untilInterrupted(): Promise<void> {
  return new Promise((resolve) => {
    const alive = setInterval(() => undefined, 60_000);
    const end = () => {
      clearInterval(alive);
      resolve();
    };
    process.once('SIGINT', end);
    process.once('SIGTERM', end);
    process.once('SIGHUP', end);
  });
}
