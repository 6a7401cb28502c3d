import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { schema as agent } from '#agent/config/config-schema.ts';
import { schema as controller } from '#controller/config/config-schema.ts';

interface Setting {
  properties?: Record<string, Setting>;
  default?: unknown;
}

/** `section.key` of each setting, with its default. */
function settingsOf({ properties = {} }: Setting): [name: string, fallback: unknown][] {
  return Object.entries(properties).flatMap(([name, one]) =>
    one.properties ? settingsOf(one).map(([key, fallback]): [string, unknown] => [`${name}.${key}`, fallback]) : [[name, one.default]],
  );
}

test('docs/reference/settings.md lists every agent and controller setting with its default', () => {
  const rows = readFileSync(`${import.meta.dirname}/../../docs/reference/settings.md`, 'utf8').split('\n');
  for (const [name, fallback] of [...settingsOf(agent), ...settingsOf(controller)]) {
    const row = rows.find((line) => line.startsWith('|') && line.split('|')[1]?.includes(`\`${name}\``));
    assert.ok(row, name);
    if (fallback === undefined || JSON.stringify(fallback) === '[]') continue;
    const text = typeof fallback === 'string' ? fallback : JSON.stringify(fallback);
    assert.ok(row.includes(`\`${text}\``), `${name}: ${text}`);
  }
});
