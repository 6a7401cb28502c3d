import assert from 'node:assert/strict';
import { test } from 'node:test';
import { revisionOf } from '#model/apps/revision.ts';
import { type ComposeInput, type Conversion, convertCompose } from './convert.ts';
import { describeFinding } from './file/findings.ts';

function convert(text: string, options: Partial<ComposeInput> = {}): Conversion & { lines: string } {
  const converted = convertCompose({
    names: ['compose.yaml'],
    from: '/app',
    envFiles: [],
    variables: new Map([['PASSWORD', 'swordfish']]),
    profiles: [],
    files: {
      resolve: (from, path) => new URL(path, `file://${from}/`).pathname.replace(/(.)\/$/, '$1'),
      read: (path) => (path === '/app/compose.yaml' ? { kind: 'file', text } : undefined),
    },
    stack: 'shop',
    ...options,
  });
  return { ...converted, lines: converted.findings.map(describeFinding).join('\n') };
}

test('post_start becomes commands of the record; a note says where they run, and that a password in them is readable', () => {
  const { lines, services } = convert(`services:
  web:
    image: web
    post_start:
      - { command: chown -R 1 "/my data", user: root, working_dir: /srv, privileged: true, environment: [A=$PASSWORD, NONE] }
      - command: [b]`);
  assert.deepEqual(services[0]?.run?.post_start, [
    {
      command: ['chown', '-R', '1', '/my data'],
      user: 'root',
      working_dir: '/srv',
      env: { A: 'swordfish' },
      privileged: true,
    },
    { command: ['b'] },
  ]);
  assert.match(lines, /post_start: each command runs in a container beside the app/);
  assert.match(lines, /post_start: every reader of the store sees the value of PASSWORD/);
});

const prepared = `services:
  db: { image: db, networks: [back] }
  web:
    image: web
    user: "70"
    entrypoint: [serve]
    environment: { A: service, B: service }
    ports: ["80:80"]
    networks: { back: { aliases: [www] } }
    volumes: ["data:/data", /anonymous]
    depends_on: [db]
    deploy: { replicas: 1, placement: { constraints: [node.labels.disk == ssd] } }
    pre_start:
      - { image: tools, command: chown 70 /data, user: root, environment: [B=hook] }
      - command: [migrate]
networks: { back: }
volumes: { data: }`;

test('each hook of pre_start becomes a job with the variables, mounts and networks of its service, which waits for them', () => {
  const { lines, services } = convert(prepared);
  const [, first, second, web] = services;
  assert.doesNotMatch(lines, /ignored|refused/);
  assert.deepEqual(
    [first, second].map((service) => [
      service?.name,
      service?.job,
      service?.after,
      service?.run?.image,
      service?.run?.args,
      service?.run?.user,
      service?.run?.env,
    ]),
    [
      [
        'shop-web-pre-start-1',
        { stops: 'shop-web' },
        undefined,
        'tools',
        ['chown', '70', '/data'],
        'root',
        { A: 'service', B: 'hook' },
      ],
      [
        'shop-web-pre-start-2',
        { stops: 'shop-web' },
        [first?.name],
        'web',
        ['migrate'],
        undefined,
        { A: 'service', B: 'service' },
      ],
    ],
  );
  assert.deepEqual(web?.after, [first?.name, second?.name]);
  assert.deepEqual(
    [first?.after_started, first?.networks, first?.placement],
    [['shop-db'], web.networks, web.placement],
  );
  assert.deepEqual([second?.aliases, second?.run?.publish, second?.run?.command], [undefined, undefined, undefined]);
  const [ofHook, ofService] = [first, web].map((service) => service?.run?.volumes?.map(({ source }) => source));
  assert.deepEqual([ofHook, ofHook?.length], [ofService, 2]);
});

test('all hooks run again if their service or one of them changes, and not for another number of replicas', () => {
  const revisions = (text: string) =>
    convert(text).services.flatMap((service) => (service.kind === 'job' ? [revisionOf(service)] : []));
  const changed = (from: string, to: string) =>
    revisions(prepared.replace(from, to)).filter((revision) => !revisions(prepared).includes(revision));
  assert.deepEqual(
    [
      changed('[serve]', '[other]'),
      changed('[migrate]', '[other]'),
      changed('A: service', 'A: b'),
      changed('replicas: 1', 'replicas: 0'),
    ].map(({ length }) => length),
    [2, 2, 2, 0],
  );
});

test('a hook has the built image and the profiles of its service, and needs no image on this machine', () => {
  const file = 'services: { db: { image: db }, web: { build: ., profiles: [all], pre_start: [{ command: a }] } }';
  assert.deepEqual(convert(file).inactive, ['shop-web-pre-start-1', 'shop-web']);
  const imageVolumes = new Map([['localhost/shop-web:latest', { paths: undefined }]]);
  const { builds, lines, services } = convert(file, { profiles: ['all'], imageVolumes });
  assert.deepEqual([builds.length, services[1]?.run?.image], [1, 'localhost/shop-web:latest']);
  assert.match(lines, /the image of web could not be read/);
});

test('hooks for each replica or machine, unknown keys of a hook, and a service with the name of its job are refused', () => {
  const cases: [keys: string, refusal: RegExp][] = [
    ['pre_start: [{ per_replica: true }]', /per_replica is refused/],
    ['pre_start: [{}], deploy: { mode: global }', /pre_start is refused: a hook runs on one machine/],
    ['pre_start: [{ comand: a }]', /comand is refused/],
    ['pre_start: [{}] }, web-pre-start-1: { image: a', /gets the same name/],
  ];
  for (const [keys, refusal] of cases)
    assert.match(convert(`services: { web: { image: web, ${keys} } }`).lines, refusal);
});
