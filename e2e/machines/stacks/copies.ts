// What the tests of clones, rehearsals and previews share: the probes of a hostile process, and waits for such a stack.
import assert from 'node:assert/strict';
import { createServer, type Server } from 'node:net';
import type { InstalledCluster } from '#e2e/machines/cluster.ts';
import { containerOf, databaseCommands } from '#e2e/machines/databases.ts';
import type { CommitAttempt, ServiceAddress, StackStatus } from '#model/core/generated.ts';
import type { Gitea } from '#testing/gitea.ts';
import { readRecord, readStore } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';

export const mailPort = 2525;

/** Listens outside of the machines, at the gateway of their network, and greets like a mail server. */
export function listenForMail({ net }: InstalledCluster): Server {
  return createServer((socket) => socket.on('error', () => undefined).end('220 mail\r\n')).listen(
    mailPort,
    net.gateway,
  );
}

export const greets = (address: string): string => `nc -w 3 ${address} ${mailPort} </dev/null | grep -q ^220`;

/** PostgreSQL responds to a request for TLS with one letter. */
export const isPostgres = (host: string): string =>
  `{ printf '\\0\\0\\0\\10\\4\\322\\26\\57'; sleep 1; } | timeout 4 nc ${host} 5432 | grep -q '^[NS]'`;

/** Runs each script in the container of a service, and returns the names of those that succeed. */
export async function openWays(
  cluster: InstalledCluster,
  service: string,
  scripts: Record<string, string>,
): Promise<string[]> {
  const { tryIn } = databaseCommands(cluster);
  const tries = Object.entries(scripts).map(async ([way, script]) =>
    (await tryIn(service, script)).code === 0 ? [way] : [],
  );
  return (await Promise.all(tries)).flat();
}

export async function containerAddressOf({ first }: InstalledCluster, service: string): Promise<string> {
  const format = '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}';
  return (await first.must(`docker inspect --format '${format}' ${containerOf(service)}`)).trim();
}

export async function virtualAddressOf(cluster: InstalledCluster, service: string): Promise<string> {
  const texts = [...(await readStore(cluster, 'addresses/')).records.values()];
  const records = texts.map((text) => JSON.parse(text) as ServiceAddress);
  return records.find((record) => record.service === service && record.port === undefined)?.address ?? assert.fail();
}

/** Returns the flags of curl for the login of a clone's routes. */
export async function loginOf({ first }: InstalledCluster, stack: string): Promise<string[]> {
  const password = await first.must(`photoncloud-ctl secret show clone-password --stack ${stack}`);
  return ['--user', `clone:${password.trim()}`];
}

/** Waits until a stack has no record, container or volume. */
export function untilDeleted(cluster: InstalledCluster, stack: string): Promise<boolean> {
  return waitFor(`the deletion of ${stack}`, async () => {
    assert.equal(await readRecord(cluster, `stacks/${stack}`), undefined);
    const names = await cluster.first.must("docker ps --all --format '{{.Names}}'; docker volume ls --quiet");
    assert.doesNotMatch(names, new RegExp(`${stack}[-_]`));
    return true;
  });
}

/** Waits until a preview has deployed a commit, or has failed to. */
export function outcomeOf(cluster: InstalledCluster, preview: string, commit: string): Promise<CommitAttempt> {
  const parent = preview.replace(/-pr-\d+$/, '');
  return waitFor(`the outcome of ${commit} in ${preview}`, async () => {
    const { attempt } = (await readRecord<StackStatus>(cluster, `status/stacks/${preview}`)) ?? {};
    const { previews } = (await readRecord<StackStatus>(cluster, `status/stacks/${parent}`)) ?? {};
    const hasEnded = attempt?.commit === commit && ['deployed', 'failed', 'needs_grant'].includes(attempt.state);
    assert.ok(hasEnded, JSON.stringify({ attempt, previews }));
    return attempt;
  });
}

/** Waits until a preview has deployed a commit, and returns the URL in the commit's status. */
export async function previewUrlOf(
  cluster: InstalledCluster,
  repository: Awaited<ReturnType<Gitea['createRepository']>>,
  preview: string,
  commit: string,
): Promise<string> {
  const { state } = await outcomeOf(cluster, preview, commit);
  assert.equal(state, 'deployed', (await cluster.admin.ctl(['stack', 'status', preview])).stderr);
  const { target_url: url } = await waitFor('the status of the commit', async () =>
    (await repository.statuses(commit)).find(
      ({ context, status }) => context.endsWith(preview) && status === 'success',
    ),
  );
  return url;
}
