// Writes the sources of the site to docs/.site/.work, from which `make docs` builds it.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { sitePages } from './pages.ts';

const work = join(import.meta.dirname, '.work');

rmSync(work, { recursive: true, force: true });
for (const [place, content] of sitePages().set(
  '.vitepress/config.ts',
  "export { default } from '../../config.ts';\n",
)) {
  mkdirSync(dirname(join(work, place)), { recursive: true });
  writeFileSync(join(work, place), content);
}
