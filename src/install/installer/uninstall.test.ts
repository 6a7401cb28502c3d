// The warning of uninstall about the containers that a stack has taken over.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { test } from 'node:test';
import { warnOfOldContainers } from './uninstall.ts';

test("the old containers are named, as the engine of the agent's configuration lists them", async (t) => {
  const directory = mkdtempSync('/tmp/photoncloud-uninstall-');
  let stopped = [['/web.taken-over'], ['/web.taken-over/db.taken-over', '/db.taken-over'], ['/db.taken-over-copy']];
  const server = createServer(({ url = '' }, answer) => {
    const listed = url.includes('/containers/json?all=true') ? stopped.map((Names) => ({ Names })) : [];
    answer.end(JSON.stringify(url === '/version' ? { ApiVersion: '1.41' } : listed));
  });
  t.after(() => {
    server.close();
    rmSync(directory, { recursive: true });
  });
  await once(server.listen(`${directory}/podman.sock`), 'listening');
  const warning = async (socket: string): Promise<string> => {
    let said = '';
    await warnOfOldContainers(
      { err: (text) => void (said += text) },
      { engine: 'podman', socket: `${directory}/${socket}` },
    );
    return said;
  };
  assert.match(await warning('podman.sock'), /stay stopped: db\.taken-over, web\.taken-over\. .*stack hand-back/);
  stopped = [];
  assert.deepEqual([await warning('podman.sock'), await warning('missing.sock')], ['', '']);
});
