// These scripts are part of stored records, and so of their revisions. Another text has effects after an upgrade:
// - The next deployment of an app writes its database's job again, which then runs again.
// - `whyNoReplicas` takes the previous health check of a server for one of the user, and refuses replicas.
// - Existing servers keep their command and their build, so a fix there does not reach them.
// Change a digest only together with a plan for that.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sha256Hex } from '#model/core/digest.ts';
import { slotVariable } from '#model/network/subsets.ts';
import { loginsFile } from './engines.ts';
import { commitsWaitNote, memberFiles } from './members.ts';
import { databaseJobOf, newServer, type Server } from './records.ts';
import { withReplicas } from './replicas.ts';

const serverWith = (image: string): Server => newServer({ name: 'main' }, image, {}) ?? assert.fail(image);
const digestOf = (...fields: unknown[]): string => sha256Hex(JSON.stringify(fields)).slice(0, 16);

test('a new server and its jobs have the commands that existing records have', () => {
  const digests = {
    'postgres:17': 'af4b6c8fce37ca21',
    'mariadb:11': 'c14b367d2d7c8d62',
    'redis:7': 'c3e36c482713ae27',
    'valkey/valkey:8': '27d82ad17156c4e4',
  };
  for (const [image, digest] of Object.entries(digests)) {
    const server = serverWith(image);
    const job = databaseJobOf(server, { server: 'main', name: 'web' });
    assert.equal(
      digestOf(server.service.run?.command, server.service.health?.command, job.run?.command),
      digest,
      image,
    );
    assert.ok(server.engine.provide.includes(loginsFile), image);
  }
});

test('a new server with replicas has the command and the build that existing records have', () => {
  const { build, command } = withReplicas(serverWith('postgres:17'), 3).run ?? assert.fail();
  assert.equal(digestOf(command, build), '80ad872370aa6a5a');
});

test("the scripts of a member use the paths and names that the server's record has", () => {
  const { command = [], files = [] } = withReplicas(serverWith('postgres:17'), 3).run ?? assert.fail();
  const contentOf = (path: string): string => files.find((file) => file.path === path)?.content ?? assert.fail(path);

  for (const name of [memberFiles.script, slotVariable]) assert.ok(command.join(' ').includes(name), name);
  assert.ok(contentOf(memberFiles.script).includes(memberFiles.settings));
  assert.ok(contentOf(memberFiles.check).includes(commitsWaitNote));
});
