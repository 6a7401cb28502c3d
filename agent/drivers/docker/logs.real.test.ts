// The output of real containers, as readers of the agent's API get it.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { appendFileSync } from 'node:fs';
import { after, before, test } from 'node:test';
import Docker from 'dockerode';
import { type DockerEngineHandle, startPrivateDocker } from '#testing/dockerd.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { waitFor } from '#testing/scratch.ts';
import { systemClock } from '#platform/time/clock.ts';
import { containerName } from '#model/apps/unit-names.ts';
import type { LogItem, LogQuery } from '#api/agent-protocol.ts';
import { labelNames } from './container-spec.ts';
import { DockerLogs } from './logs.ts';

const clusterId = `dl-${randomBytes(3).toString('hex')}`;
const signal = new AbortController().signal;
let handle: DockerEngineHandle;
let docker: Docker;
let logs: DockerLogs;

before(async () => {
  handle = await startPrivateDocker();
  await ensureBenchImage(handle);
  docker = new Docker({ socketPath: handle.socketPath });
  logs = new DockerLogs({ socketPath: handle.agentSocketPath, clusterId, nodeId: 'node-1', clock: systemClock });
});

after(() => handle?.stop());

async function container(instance: string, script: string): Promise<Docker.Container> {
  const labels = { [labelNames.cluster]: clusterId, [labelNames.node]: 'node-1', [labelNames.instance]: instance };
  const made = await docker.createContainer({
    name: containerName(clusterId, instance),
    Image: benchImage,
    Entrypoint: ['/busybox', 'sh', '-c', script],
    Labels: labels,
    HostConfig: { NetworkMode: 'none' },
  });
  await made.start();
  return made;
}

async function collect(instance: string, query: Partial<LogQuery>, found: LogItem[] = []): Promise<LogItem[]> {
  const items = (await logs.read(instance, { follow: false, ...query }, signal)) ?? assert.fail('no output');
  const reading = async (): Promise<void> => {
    for await (const some of items) found.push(...some);
  };
  // Only the removal ends a follower.
  await (query.follow ? assert.rejects(reading, { code: 'not_found' }) : reading());
  return found;
}

const textOf = (items: readonly LogItem[]): string[] => items.flatMap((item) => ('text' in item ? [item.text] : []));

test('a follower gets each line once, even if the container starts again, until it is removed', async () => {
  const id = await container(
    'web-0',
    'i=0; while [ $i -lt 3000 ]; do echo line $i; i=$((i+1)); done; echo error >&2; /busybox sleep 1; echo end',
  );
  const found: LogItem[] = [];
  const following = collect('web-0', { follow: true }, found);
  await waitFor('the end', () => textOf(found).includes('end'));
  // The engine returns the last line before it has noticed the exit.
  await id.wait();
  await id.start();
  await waitFor('the second end', () => textOf(found).filter((text) => text === 'end').length === 2);
  await id.remove({ force: true });
  await following;
  const run = [...Array.from({ length: 3000 }, (_, at) => `line ${at}`), 'end'];
  assert.deepEqual(
    textOf(found).filter((text) => text !== 'error'),
    [...run, ...run],
  );
  assert.equal(await logs.read('web-0', { follow: false }, signal), undefined);
});

test('a reader that starts while the container is being removed gets not_found', async () => {
  // The files make the removal slow.
  const id = await container('slow-0', 'i=0; while [ $i -lt 30000 ]; do : >/$((i+=1)); done; echo end');
  await id.wait();
  const items = (await logs.read('slow-0', { follow: false }, signal)) ?? assert.fail('no output');
  const removal = id.remove();
  while ((await id.inspect().catch(() => undefined))?.State.Status === 'exited');
  await assert.rejects(items.next(), { code: 'not_found' });
  await removal;
});

test('a follower with a tail of 0 gets only new lines', async () => {
  const id = await container('tail-0', 'if [ -e /ran ]; then echo new; else echo old; echo >/ran; fi');
  await id.wait();
  const found: LogItem[] = [];
  const following = collect('tail-0', { follow: true, tail: 0 }, found);
  await waitFor('the end of the old output', () => found.some((item) => 'live' in item));
  await id.start();
  await waitFor('the new line', () => textOf(found).includes('new'));
  await id.remove({ force: true });
  assert.deepEqual(textOf(await following), ['new']);
});

test('if an app writes to stdout and stderr at the same time, a reader gets all lines, also when it continues', async () => {
  const id = await container('both-0', '/busybox seq 1 20000 >&2 & /busybox seq 20001 40000; wait');
  await id.wait();
  const all = (await collect('both-0', {})).filter((item) => 'at' in item);
  const lines = textOf(all);
  assert.deepEqual([lines.length, new Set(lines).size], [40_000, 40_000]);
  // Continues just before a line that the engine stored late, if this run has one.
  const late = all.findIndex(({ time }, index) => time < (all[index - 1]?.time ?? ''));
  const next = Math.max(1, late);
  assert.deepEqual(textOf(await collect('both-0', { after: all[next - 1]?.at ?? '' })), lines.slice(next));
  await id.remove({ force: true });
});

test('a reader continues after a line, gets the last lines, and the beginning of an endless one', async () => {
  const one = await container(
    'web-1',
    'echo one; echo two; echo three; /busybox head -c 300000 /dev/zero | /busybox tr "\\0" x; echo; echo last',
  );
  await one.wait();
  const all = await collect('web-1', {});
  assert.deepEqual(
    textOf(all).map((text) => text.slice(0, 5)),
    ['one', 'two', 'three', 'xxxxx', 'last'],
  );
  assert.ok(all[3] && 'cut' in all[3] && all[3].text.length === 65_536);
  assert.ok(all[0] && 'at' in all[0]);
  assert.deepEqual(textOf(await collect('web-1', { after: all[0].at })).slice(0, 2), ['two', 'three']);
  assert.deepEqual(textOf(await collect('web-1', { tail: 1 })), ['last']);
  await one.remove({ force: true });
});

test('if the engine has deleted the line after which a reader continues, the reader gets a mark', async () => {
  const one = await container('gap-0', 'echo one; echo two');
  await one.wait();
  const [first] = await collect('gap-0', {});
  assert.ok(first && 'at' in first);
  const kinds = async (after: string) =>
    (await collect('gap-0', { after })).map((item) => ('text' in item ? item.text : item));
  assert.deepEqual(await kinds(first.at), ['two']);
  assert.deepEqual(await kinds('1000000000.000000000'), [{ dropped: true }, 'one', 'two']);
  await one.remove({ force: true });
});

test('after null bytes in the file, as a power cut leaves them, a reader gets a mark and the later lines', async () => {
  const id = await container(
    'cut-0',
    'n=$(/busybox cat /n 2>/dev/null); echo $((n+1)) >/n; set -- "1 2" "3 5" "6 6"; shift $((n)); /busybox seq $1',
  );
  await id.wait();
  // Docker 20.10 tries again after each 512 bytes, and may hit the start of a line. The file stays smaller.
  appendFileSync((await id.inspect()).LogPath, Buffer.alloc(16));
  await id.start();
  await id.wait();
  const shown = (items: readonly LogItem[]): string =>
    items.map((item) => ('text' in item ? item.text : Object.keys(item))).join(' ');
  // The first line after the null bytes begins with them. At its error, Docker discards the lines that it has read but
  // not yet sent.
  assert.match(shown(await collect('cut-0', {})), /^(1 (2 )?)?dropped 4 5$/);
  assert.match(shown(await collect('cut-0', { tail: 4 })), /^(2 )?dropped 4 5$/);
  assert.equal(shown(await collect('cut-0', { tail: 2 })), '4 5');
  const found: LogItem[] = [];
  const following = collect('cut-0', { follow: true, tail: 0 }, found);
  await waitFor('the end of the old output', () => found.some((item) => 'live' in item));
  await id.start();
  await waitFor('the new line', () => textOf(found).includes('6'));
  await id.remove({ force: true });
  assert.equal(shown(await following), 'live 6');
});
