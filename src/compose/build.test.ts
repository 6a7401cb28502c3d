import assert from 'node:assert/strict';
import { test } from 'node:test';
import { composeInputOf } from './bundle.ts';
import { type Conversion, convertCompose } from './convert.ts';

function convert(texts: Record<string, string>): Conversion {
  const files = Object.fromEntries(
    Object.entries(texts).map(([name, text]) => [`/app/${name}`, { kind: 'file' as const, text }]),
  );
  const bundle = {
    names: Object.keys(texts),
    directory: '/app',
    env_files: [],
    profiles: [],
    variables: { TOWN: 'Bonn' },
    files,
  };
  return convertCompose({ ...composeInputOf(bundle), stack: 'shop' });
}

test('the keys of build become arguments of docker build, merged by name from all files', () => {
  const { builds } = convert({
    'compose.yaml': `
services:
  web:
    image: example/web:1
    platform: linux/arm64
    build:
      context: web
      dockerfile: ../docker/Web
      args: [A=1, B=2, TOWN, UNSET]
      target: prod
      labels: { team: shop }
      no_cache: true
      pull: false
      shm_size: 1k
      extra_hosts: ["db:10.0.0.1"]
      ulimits: { nofile: { soft: 1, hard: 2 }, nproc: 3 }
      ssh: [default]
      secrets: [token, { source: key, target: other }]
      additional_contexts: { base: "service:base", docs: ./docs }
  base:
    build: { dockerfile_inline: FROM scratch }
  remote:
    build: { context: "https://example.org/app.git#main", dockerfile: Other }
secrets: { token: { environment: TOKEN }, key: { file: ./key } }
`,
    'more.yaml': 'services: { web: { build: { args: { B: "x=y" } } } }',
  });
  const web = `--tag=example/web:1 --file=/app/docker/Web --platform=linux/arm64 --build-arg=A=1 --build-arg=B=x=y --build-arg=TOWN=Bonn
    --label=team=shop --target=prod --no-cache --shm-size=1024 --add-host=db:10.0.0.1 --ulimit=nofile=1:2 --ulimit=nproc=3:3 --ssh=default
    --build-context=base=docker-image://localhost/shop-base:latest --build-context=docs=/app/docs --secret=id=token,env=TOKEN
    --secret=id=other,src=/app/key /app/web`;
  assert.deepEqual(builds, [
    {
      image: 'localhost/shop-base:latest',
      args: ['--tag=localhost/shop-base:latest', '--file=-', '/app'],
      dockerfile: 'FROM scratch',
    },
    { image: 'example/web:1', args: web.split(/\s+/) },
    {
      image: 'localhost/shop-remote:latest',
      args: ['--tag=localhost/shop-remote:latest', '--file=Other', 'https://example.org/app.git#main'],
    },
  ]);
});
