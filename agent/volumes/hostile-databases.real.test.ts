// An app that only poses as a database, and prepares its files against the agent.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { createScratch } from '#testing/scratch.ts';
import { findDatabases } from './find-databases.ts';

async function volumeFor(t: TestContext): Promise<string> {
  const scratch = await createScratch('hostile-database');
  t.after(() => scratch.close());
  return scratch.dir;
}

/** Starts a process that creates a database in `directory`, and then runs this Perl code. Returns its pid. */
async function startServer(t: TestContext, directory: string, code = ''): Promise<number> {
  mkdirSync(directory, { recursive: true });
  const create = `$0 = 'mysqld'; open(F, '+>', 'auto.cnf'); syswrite(F, 'server-uuid=new');`;
  const app = spawn('perl', ['-e', `${create} ${code}; syswrite(STDOUT, 'ready'); <STDIN>`], { cwd: directory });
  t.after(() => app.kill('SIGKILL'));
  await once(app.stdout, 'data');
  return app.pid ?? 0;
}

test('a lease on the file with the identity does not make the agent wait', async (t) => {
  // F_SETLEASE with F_WRLCK. The signal asks the app to release it.
  const pid = await startServer(t, await volumeFor(t), `$SIG{IO} = 'IGNORE'; fcntl(F, 1024, 1)`);
  await assert.rejects(findDatabases({ pid, address: undefined, searched: [] }), { code: 'EAGAIN' });
});

test('the agent does not open each directory of a very deep path', async (t) => {
  const pid = await startServer(t, join(await volumeFor(t), 'a/'.repeat(100)));
  assert.deepEqual((await findDatabases({ pid, address: undefined, searched: [] }))?.inUse, []);
});
