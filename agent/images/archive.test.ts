// What a hostile sender can get into the archive for the engine. GNU tar reads the result.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import { gzipSync, zstdCompressSync } from 'node:zlib';
import { parseImagePath, pushPath } from '#api/image-protocol.ts';
import { pushProblem } from '#plan/images/pushes.ts';
import { archiveOf } from './archive.ts';

const digestOf = (part: Buffer): string => `sha256:${createHash('sha256').update(part).digest('hex')}`;
const configOf = (...layers: Buffer[]): Buffer =>
  Buffer.from(JSON.stringify({ rootfs: { diff_ids: layers.map(digestOf) } }));
const small = Buffer.from('abc');
const large = Buffer.alloc(1024, 'x');

/** The parts arrive in pieces of five bytes. `written` has the archive, even after a failure. */
async function write(
  parts: Buffer[],
  written: Buffer[],
  change: { id?: string; sizes?: number[] } = {},
): Promise<void> {
  const all = Buffer.concat(parts);
  async function* pieces(): AsyncGenerator<Buffer> {
    for (let at = 0; at < all.length; at += 5) yield all.subarray(at, at + 5);
  }
  const request = {
    id: digestOf(parts[0] ?? small),
    name: 'postgres:18',
    sizes: parts.map(({ length }) => length),
    ...change,
  };
  for await (const chunk of archiveOf(request, 'own:tag', pieces())) written.push(chunk);
}

test("the archive has the announced parts under the agent's names and tag, and nothing that follows them", async () => {
  const config = configOf(small, large);
  const written = [] as Buffer[];
  await write([config, small, large, Buffer.from('more')], written, { sizes: [config.length, 3, 1024] });
  const tar = (...args: string[]): string =>
    execFileSync('tar', args, { input: Buffer.concat(written), encoding: 'utf8' });
  assert.equal(tar('-tf', '-'), 'config.json\n0.tar\n1.tar\nmanifest.json\n');
  const manifest = '[{"Config":"config.json","RepoTags":["own:tag"],"Layers":["0.tar","1.tar"]}]';
  assert.equal(tar('-xOf', '-'), [config, small, large, manifest].join(''));
});

test('an image with another id, other layers or a compressed layer gets no manifest', async () => {
  const cases: [Buffer[], RegExp, object?][] = [
    [[configOf(small), small], /another id/, { id: digestOf(large) }],
    [[configOf(small), large], /layer 1 does not match/],
    [[configOf(small), small, small], /other layers/],
    [[Buffer.from('null')], /other layers/],
    [[configOf(large), small], /ends early/, { sizes: [configOf(large).length, 1024] }],
    ...[gzipSync(large), zstdCompressSync(large)].map((layer): [Buffer[], RegExp] => [
      [configOf(layer), layer],
      /is compressed/,
    ]),
  ];
  for (const [parts, problem, change] of cases) {
    const written: Buffer[] = [];
    await assert.rejects(write(parts, written, change), problem);
    assert.equal(Buffer.concat(written).includes('manifest.json'), false);
  }
});

test('a request has an id, a name and whole sizes', () => {
  const request = { id: digestOf(small), name: 'example/app:1', sizes: [1, 2] };
  assert.deepEqual(parseImagePath(pushPath(request)), request);
  for (const change of [
    { id: 'postgres:18' },
    { id: `${request.id}/../x` },
    { name: '\u001b' },
    { sizes: [] },
    { sizes: [-1] },
    { sizes: [1.5] },
  ])
    assert.equal(parseImagePath(pushPath({ ...request, ...change })), undefined);
});

test('an image over a limit, or without room beside those that are arriving, is refused', () => {
  const gib = 1024 ** 3;
  const facts = {
    sizes: [100, gib],
    arriving: [],
    present: 0,
    disk: { path: '/', used_bytes: 0, free_bytes: 4 * gib },
  };
  const changes = [
    {},
    { sizes: [5e6] },
    { sizes: [1, 33 * gib] },
    { sizes: Array.from({ length: 129 }, () => 1) },
    { arriving: [gib] },
    { present: 256 },
  ];
  assert.deepEqual(
    changes.map((change) => pushProblem({ ...facts, ...change })?.code),
    [undefined, 'policy_refused', 'policy_refused', 'policy_refused', 'conflict', 'conflict'],
  );
});
