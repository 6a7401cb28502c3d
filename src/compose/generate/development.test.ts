import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isWebApp } from './app.ts';
import { deployedComposeFile } from './development.ts';
import { packApp } from './pack.ts';

const server = { 'package.json': '{ "scripts": { "start": "node ." } }' };

function isDeployed(services: string, isGenerated = false, others: Record<string, string> = server): boolean {
  const texts = { 'compose.yaml': `services: { ${services} }`, ...others };
  const files = Object.fromEntries(Object.entries(texts).map(([name, text]) => [name, { base64: btoa(text) }]));
  return deployedComposeFile(files, { isGenerated }) === 'compose.yaml';
}

test('a compose file that runs the mounted sources with a server for development, or only databases, is passed over', () => {
  for (const services of [
    'web: { image: node, command: npm run dev, volumes: [".:/app"] }',
    'web: { build: { target: development }, volumes: [{ type: bind, source: ./src, target: /app/src }] }',
    'web: { build: ., command: [uvicorn, "main:app", --reload], volumes: ["./:/code"] }, db: { image: postgres }',
    'db: { image: "postgres:17" }, cache: { image: redis }',
  ]) {
    assert.equal(isDeployed(services), false, services);
    assert.equal(isDeployed(services, false, { 'go.mod': '' }), true, services);
  }
});

test('any other compose file is deployed, but replaces a generated app only if it builds something', () => {
  const building = ['web: { build: ., volumes: [".:/app"], command: "sh -c \'serve >/dev/null\'" }'];
  const pulling = [
    'web: { image: shop }',
    'login: { image: keycloak, command: start-dev, volumes: ["./realm:/realm"] }',
  ];
  for (const services of [...building, ...pulling]) {
    assert.equal(isDeployed(services), true, services);
    assert.equal(isDeployed(services, true), building.includes(services), services);
  }
});

test('a word of development in a command for production, or in the service of a profile, passes no file over', () => {
  for (const setting of [
    'command: sh -c "npm ci --omit=dev && npm start"',
    'command: uv run --no-dev main.py',
    'command: sh -c "vite build && node ."',
    'command: "npm run ${MODE:-dev}"',
    'command: npm run dev, profiles: [dev]',
  ])
    assert.equal(isDeployed(`web: { build: ., volumes: [".:/app"], ${setting} }`), true, setting);
});

test('a compose file with only a database is deployed if another part may add the app', () => {
  const database = 'services: { db: { image: postgres } }';
  const app = 'services: { web: { build: . } }';
  const projects: Record<string, string>[] = [
    { 'compose.yaml': database, 'compose.override.yml': app },
    { 'compose.yaml': `${database}\n---\n${app}` },
    { 'compose.yaml': `${database}\ninclude: [web.yaml]` },
  ];
  for (const files of projects) assert.equal(isDeployed('', false, { ...server, ...files }), true);
});

test('an app whose compose file is passed over is meant for visitors only if that file runs it', () => {
  const isWebBeside = (services: string): boolean => {
    const files = {
      'package.json': { base64: btoa(server['package.json']) },
      'compose.yaml': { base64: btoa(`services: { ${services} }`) },
    };
    return isWebApp(packApp({ stack: 'shop', directory: '/app', files, variables: {} }).app);
  };
  const database = 'db: { image: postgres }';
  assert.equal(isWebBeside(database), false);
  assert.equal(isWebBeside(`${database}, web: { build: ., command: npm run dev, volumes: [".:/app"] }`), true);
});
