import assert from 'node:assert/strict';
import { test } from 'node:test';
import { deployedComposeFile } from './development.ts';

const server = { 'package.json': '{ "scripts": { "start": "node ." } }' };

function isDeployed(services: string, isGenerated = false, others: Record<string, string> = server): boolean {
  const texts = { ...others, 'compose.yaml': `services: { ${services} }` };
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
