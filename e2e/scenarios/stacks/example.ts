// Deploys the stacks in examples/compose from their own files, in a cluster on an engine with stand-ins for the images.
import assert from 'node:assert/strict';
import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Service } from '#model/generated.ts';
import { startPrivateDocker } from '#e2e/harness/servers/dockerd.ts';
import { loadStandIns } from '#e2e/harness/stand-ins/load.ts';
import { containers, docker, eventually, type Scene, startScene } from '#e2e/scenarios/support.ts';

const examples = join(import.meta.dirname, '../../../examples/compose');

/** Most files that a program of the tests, and so a container, may open. */
const mostFiles = Number(/Max open files +\d+ +(\d+)/.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1] ?? 0);
const filesOf = (service: string, desired: number, more = ''): string => {
  const count = Math.min(desired, mostFiles);
  return `${service}: { ${more}environment: { NOFILE: ${count} }, ulimits: { nofile: { soft: ${count}, hard: ${count} } } }`;
};
const socketOf = (service: string): string => `${service}: { volumes: ["$ENGINE_SOCKET:/var/run/docker.sock"] }`;
/** Both nodes are one machine, so a service can move between them only if Docker chooses its ports. */
const movable = (service: string, ...ports: number[]): string => `${service}: { ports: !override [${ports.join()}] }`;

/** Services that need changes for the machine of the tests: it has no GPU, another socket, and may have lower limits. */
const changes: Readonly<Record<string, readonly string[]>> = {
  // The digest in the file belongs to no image.
  immich: ['redis: { image: "valkey/valkey:9" }', 'immich-server: { devices: !reset [], group_add: !reset [] }'],
  authentik: [socketOf('worker'), movable('server', 9000, 9443)],
  mastodon: [movable('streaming', 4000)],
  // Port 8000 belongs to another example.
  paperless: ['webserver: { ports: !override ["8010:8000"] }'],
  plausible: [filesOf('plausible_events_db', 262_144), filesOf('plausible', 65_535)],
  supabase: [socketOf('vector'), filesOf('supavisor', 100_000, 'ports: !override [5432, 6543], '), movable('kong', 8000, 8443)],
};

export async function startStacks(options: { name: string; firstHost: number }): Promise<Scene> {
  const engine = await startPrivateDocker();
  // No registry may answer for the public images.
  process.env['HTTPS_PROXY'] = 'http://127.0.0.1:1';
  process.env['DOCKER_HOST'] = `unix://${engine.socketPath}`;
  process.env['ENGINE_SOCKET'] = engine.socketPath;
  try {
    await loadStandIns(engine);
    return await startScene(engine, { ...options, nodes: 2, caddy: false });
  } catch (error) {
    await engine.stop();
    throw error;
  }
}

/** Deploys an example, and waits until it is ready. Returns its services. `more`: further changes. */
export async function deploy({ cluster, engine }: Scene, stack: string, ...more: readonly string[]): Promise<Service[]> {
  const directory = join(cluster.dir, stack);
  cpSync(join(examples, stack), directory, { recursive: true });
  for (const [name, own] of Object.entries({ 'machine.yaml': changes[stack] ?? [], 'more.yaml': more }))
    if (own.length > 0) writeFileSync(join(directory, name), `services:\n${own.map((change) => `  ${change}\n`).join('')}`);
  const names = ['compose.yaml', 'compose.override.yaml', 'machine.yaml', 'more.yaml'];
  const files = names.map((name) => join(directory, name)).filter((file) => existsSync(file));
  const options = files.flatMap((file) => ['-f', file]);
  if (existsSync(join(directory, 'web/Dockerfile'))) await docker(engine, 'build', '-t', `localhost/${stack}-web`, join(directory, 'web'));
  const converted = await cluster.ctl(['compose', 'convert', '--stack', stack, '-o', 'json', ...options]);
  assert.equal(converted.code, 0, converted.stderr);
  const services = JSON.parse(converted.stdout) as Service[];
  const deployed = await cluster.ctl(['stack', 'deploy', stack, '--allow-host-access', '--wait=900s', ...options]);
  assert.equal(deployed.code, 0, deployed.stdout + deployed.stderr);
  return services;
}

export async function remove({ cluster }: Scene, stack: string): Promise<void> {
  const deleted = await cluster.ctl(['stack', 'delete', stack, '--force', '--wait']);
  assert.equal(deleted.code, 0, deleted.stderr);
}

/** Waits until each of these services has reached all that it calls. Its output names them: see e2e/harness/stand-ins/root/start. */
export async function reachEachOther({ cluster, engine }: Scene, services: readonly Service[]): Promise<void> {
  const names = services.map(({ name }) => name);
  await eventually(cluster, 'all calls to succeed', async () => {
    const found = (await containers(engine, cluster)).filter(({ labels }) => names.includes(labels['photoncloud.service'] ?? ''));
    const outputs = await Promise.all(found.map(async ({ id, name }) => [name, await docker(engine, 'logs', id)] as const));
    const open = outputs.flatMap(([name, text]) =>
      [...text.matchAll(/^calls (.*)$/gm)].flatMap(([call, url = '']) => (text.includes(`reached ${url}\n`) ? [] : [`${name} ${call}`])),
    );
    if (open.length > 0) throw new Error(open.join('\n'));
    return outputs.some(([, text]) => text.includes('reached '));
  });
}
