import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Run } from '#model/core/generated.ts';
import { volumeAt } from '#model/volumes/slot-volumes.ts';
import { composeInputOf, type ComposeBundle } from './bundle.ts';
import { convertCompose } from './convert.ts';
import { describeFinding } from './file/findings.ts';

/** The run spec of each service, and the findings about mounts. */
function convert(
  text: string,
  files: ComposeBundle['files'] = {},
  declared: Record<string, string[] | undefined> = {},
) {
  const request = { names: ['compose.yaml'], directory: '/app', env_files: [], profiles: [], variables: {} };
  const input = composeInputOf({ ...request, files: { ...files, '/app/compose.yaml': { kind: 'file', text } } });
  const { findings, services } = convertCompose({
    ...input,
    imageVolumes: new Map(Object.entries(declared).map(([image, paths]) => [image, { paths }])),
  });
  const runs: Record<string, Run | undefined> = Object.fromEntries(services.map(({ name, run }) => [name, run]));
  return { runs, lines: findings.map(describeFinding).filter((line) => !line.includes('no port is known')) };
}

const web = (mounts: string, rest = ''): string => `services: { web: { image: web, volumes: [${mounts}] } }\n${rest}`;

test('a missing directory needs no work, unless the file forbids its creation', () => {
  const { lines, runs } = convert(
    web('"/srv/a:/a", { type: bind, source: /srv/b, target: /b, bind: { create_host_path: false } }'),
  );
  assert.deepEqual(runs['web']?.volumes, [
    { source: '/srv/a', target: '/a' },
    { source: '/srv/b', target: '/b', must_exist: true },
  ]);
  assert.deepEqual(lines, []);
});

test('of two mounts at one target, the last counts', () => {
  assert.deepEqual(convert(web('"/srv/a:/a", "/srv/a:/a", "/srv/b:/a/"')).runs['web']?.volumes, [
    { source: '/srv/b', target: '/a/' },
  ]);
});

test('a volume that binds a directory mounts this directory, which must exist', () => {
  const { lines, runs } = convert(
    web('"data:/a"', 'volumes: { data: { driver_opts: { type: none, o: bind, device: /srv/a } } }'),
  );
  assert.deepEqual([runs['web']?.volumes, lines], [[{ source: '/srv/a', target: '/a', must_exist: true }], []]);
});

test('volumes without a name count as those of the image, which are left to the agent unless all have a mount', () => {
  const {
    image_volumes: prefix,
    volume_paths: added,
    volumes,
  } = convert(web('"/srv/a:/app", /app/modules')).runs['web'] ?? {};
  assert.deepEqual([volumes, prefix, added], [[{ source: '/srv/a', target: '/app' }], 'app_web', ['/app/modules']]);
  assert.equal(convert(web('/data')).runs['web']?.volumes, undefined);
  assert.match(convert(web('/proc/sys')).lines.join(), /is refused: .*\/dev, \/proc or \/sys/);
  const kept = (paths?: string[]): unknown =>
    convert(web('"/srv/a:/app"'), {}, { web: paths }).runs['web']?.image_volumes;
  assert.deepEqual(
    [kept(['/app/', '/dev/x']), kept(['/app/modules']), kept(undefined)],
    [undefined, 'app_web', 'app_web'],
  );
});

test('volumes_from is refused if the image of the other service cannot be read', () => {
  const { lines } = convert(
    'services: { db: { image: db }, backup: { image: b, volumes_from: [db] } }',
    {},
    { db: undefined },
  );
  assert.match(lines.join(), /volumes_from is refused: the image of db could not be read; pull or build it/);
});

test("volumes_from shares all volumes of another service, also its image's, unless the service has its own at the target", () => {
  const text = `services:
  db: { image: db, volumes: ["/srv/a:/a", "/srv/b:/b"] }
  backup: { image: db, volumes: ["/srv/own:/b"], volumes_from: ["db:ro"] }`;
  const { runs } = convert(text, {}, { db: ['/data'] });
  assert.deepEqual(runs['backup']?.volumes, [
    { source: '/srv/own', target: '/b' },
    { source: '/srv/a', target: '/a', read_only: true },
    { source: runs['db']?.volumes?.[2]?.source, target: '/data', read_only: true },
  ]);
});

test('both records name a volume without a name that volumes_from shares', () => {
  const { runs } = convert(
    'services: { db: { image: db, volumes: [/data] }, backup: { image: b, volumes_from: [db] } }',
  );
  const shared = { source: volumeAt('app_db', '/data'), target: '/data' };
  assert.deepEqual([runs['db']?.volumes, runs['backup']?.volumes], [[{ ...shared, per_slot: true }], [shared]]);
});
