// The guide and `install` name the systems that the tests boot. The scenario of each system checks that it has these
// versions.
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { testedVersions } from '#plan/install/tested-versions.ts';
import { systemNames, systems } from './systems.ts';

const all = Object.values(systems);

test('"What was tested" has a row for each system, and no other', () => {
  const guide = readFileSync(join(import.meta.dirname, '../../docs/getting-started/install.md'), 'utf8');
  const [, table = ''] = /\| system \| Docker \| Podman \| Caddy \| etcd \|\n[-|]+\n(.*?)\n\n/s.exec(guide) ?? [];
  const rows = all.map(
    ({ title, versions: { Caddy, Docker, etcd, Podman } }) => `| ${[title, Docker, Podman, Caddy, etcd].join(' | ')} |`,
  );
  assert.deepEqual(table.split('\n'), rows);
});

test('each system has a file that runs the scenario', () => {
  const hasFile = (name: string): boolean =>
    globSync(`systems/${name}.*test.ts`, { cwd: import.meta.dirname }).length > 0;
  const missing = systemNames.filter((name) => !hasFile(name));
  assert.deepEqual(missing, []);
});

test('install warns outside the range of these systems', () => {
  const ranges = (['Docker', 'Podman', 'Caddy'] as const).map((program) => {
    const sorted = all
      .map(({ versions }) => versions[program])
      .sort((a, b) => a.localeCompare(b, 'en', { numeric: true }));
    return [program, { oldest: sorted[0], newest: sorted.at(-1) }];
  });
  assert.deepEqual(testedVersions, Object.fromEntries(ranges));
});
