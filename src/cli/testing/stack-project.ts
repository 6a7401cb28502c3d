// A directory with compose files, and a simulated cluster to which tests deploy it.
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { TestContext as Test } from 'node:test';
import type { Service, Stack } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { readRecord } from '#ops/store/read.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { putAs } from '#ops/testing/context.ts';
import { cluster, expect, run } from './users.ts';

/**
 * Returns the stack `shop`, whose files are below `shop/` in a directory that ends with the test. Its images are named
 * `localhost/…`.
 */
export async function stackProject(t: Test) {
  const root = mkdtempSync(join(tmpdir(), 'photoncloud-project-'));
  t.after(() => rmSync(root, { recursive: true }));
  const agents = new MemoryAgents({ a: {} });
  const context = { ...(await cluster()), openAgents: agents.openAgents };
  await putAs(context, keyOf('demo', 'node', 'a'), { node_id: 'a', ip: '10.0.0.1', state: 'active' });
  const env = { DOCKER_HOST: `unix://${root}/no.sock` };
  const write = (files: Record<string, string | Buffer>): void => {
    for (const [name, content] of Object.entries(files)) {
      mkdirSync(dirname(join(root, 'shop', name)), { recursive: true });
      writeFileSync(join(root, 'shop', name), content);
    }
  };
  /** Runs `stack VERB shop …`; for a verb of two words such as `env set`, runs `env set stack/shop …`. */
  const stack = ([verb = '', ...args]: string[], options: Parameters<typeof run>[2] = {}, as = context) => {
    const command = verb.includes(' ') ? [...verb.split(' '), 'stack/shop'] : ['stack', verb, 'shop'];
    return run(as, [...command, ...args], { ...options, env: { ...env, ...options.env } });
  };
  const file = join(root, 'shop/compose.yaml');
  return {
    agents,
    context,
    file,
    root,
    stack,
    write,
    deploy: (files: Record<string, string | Buffer>, ...flags: string[]): Promise<string> => {
      write(files);
      return expect(stack(['deploy', '-f', file, ...flags]), 0);
    },
    record: (): Promise<Stack | undefined> => readRecord(context, 'stack', ['shop']),
    service: async (name = 'web'): Promise<Service> =>
      (await readRecord(context, 'service', [`shop-${name}`])) ?? assert.fail(name),
  };
}
