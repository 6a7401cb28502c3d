import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Event } from '#model/core/generated.ts';
import { isAbout, parseSubject } from './events.ts';

test('events accept a kind and an id, or a name alone', () => {
  const times = { first_at: '2026-12-01T00:00:00Z', last_at: '2026-12-01T00:00:00Z', count: 1 };
  const event: Event = { kind: 'instance', id: 'web-0', service: 'web', reason: 'ready', message: 'it is', ...times };
  for (const [text, about] of [
    ['web', true],
    ['web-0', true],
    ['service/web', true],
    ['instance/web-0', true],
    ['node/web-0', false],
    ['we', false],
  ] as const)
    assert.equal(isAbout(event, parseSubject('demo', text)), about, text);
  assert.throws(() => parseSubject('demo', 'servise/web'), /did you mean service/);
});
