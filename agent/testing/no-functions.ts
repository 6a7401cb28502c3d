// What an agent's API needs, for tests that use only a part of it. Knows no instances.
import assert from 'node:assert/strict';
import { DebugSessions } from '#agent/apps/debug/sessions.ts';
import { silentLog } from '#platform/silent-log.ts';

const refuse = (): Promise<never> => Promise.reject(new Error('not part of this test'));

export const noFunctions = {
  logs: { read: () => Promise.resolve(undefined), gone: () => Promise.resolve([]) },
  usage: { load: refuse },
  history: { read: refuse },
  addressesOf: () => Promise.resolve([]),
  sidecarOf: (): never => {
    throw new Error('not part of this test');
  },
  images: { keep: refuse, receive: refuse },
  volumes: { find: refuse, list: refuse, remove: refuse },
  repositories: { admit: refuse, withCommit: refuse },
  askLogin: refuse,
  builds: { build: refuse, forget: refuse, lines: (): never => assert.fail('not part of this test') },
  saved: undefined,
  archives: { add: refuse, find: refuse, remove: refuse },
  debug: new DebugSessions({
    log: silentLog,
    policy: () => ({}),
    find: () => Promise.resolve(undefined),
    report: refuse,
  }),
};
