// Pages that map statements to the tests that show them: each test must be there, by its name.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';

const root = join(import.meta.dirname, '..');

/** Each page with the fewest rows that it should have. */
const pages = { 'docs/cases.md': 45, 'docs/security-tests.md': 25 };

for (const [page, fewest] of Object.entries(pages)) {
  test(`each row in ${page} names at least one test, and all named tests exist`, () => {
    const rows = readFileSync(join(root, page), 'utf8')
      .split('\n')
      .filter((line) => line.startsWith('| ') && !line.endsWith('| Tests |'));
    assert.ok(rows.length >= fewest, `${rows.length} rows`);
    for (const row of rows) {
      const shown = [...row.matchAll(/`([^`]+\.test\.ts)`: “([^”]+)”/g)];
      assert.ok(shown.length > 0, `no test is named for: ${row}`);
      for (const [, file = '', name = ''] of shown) {
        const source = readFileSync(join(root, file), 'utf8');
        // The formatter may put the name of a test on a line of its own.
        const text = source.replaceAll(String.raw`\'`, "'").replaceAll(/\(\n */g, '(');
        assert.ok(
          ['`', "'", '"'].some((quote) => text.includes(`(${quote}${name}${quote},`)),
          `${file} has no test “${name}”`,
        );
      }
    }
  });
}

test('each "cannot" of the threat model has a row of tests, and each row is a statement there', () => {
  const model = readFileSync(join(root, 'docs/threat-model.md'), 'utf8').replaceAll(/\[(.*?)\]\(.*?\)/g, '$1');
  const itemsOf = (text: string): string[] => [...text.matchAll(/^- (.+)[;.]$/gm)].map(([, item = '']) => item);
  const denials = (model.match(/cannot:\n\n(- .+\n)+/g) ?? []).flatMap(itemsOf);
  const page = readFileSync(join(root, 'docs/security-tests.md'), 'utf8');
  const rows = [...page.matchAll(/^\| (.+?) \| `/gm)].map(([, statement = '']) => statement);
  assert.ok(denials.length >= 200, `${denials.length} statements`);
  assert.deepEqual([...new Set(denials).difference(new Set(rows))], [], 'add these to docs/security-tests.md');
  assert.deepEqual([...new Set(rows).difference(new Set(itemsOf(model)))], [], 'docs/threat-model.md lacks these');
});
