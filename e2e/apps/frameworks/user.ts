// What a user does at a `FrameworkStage`: runs commands on the server, and visits the apps.
import assert from 'node:assert/strict';
import { waitFor } from '#testing/scratch.ts';
import { quote } from '#install/ssh/shell.ts';
import { baseDomain, type FrameworkStage } from './stage.ts';

/** `currentStage` is called at each use, so a test file can do this before its stage has started. */
export function userOf(currentStage: () => FrameworkStage) {
  /** Runs photoncloud-ctl in a directory of the server, and returns its output. Rejects unless it exits with `code`. */
  async function ctl(args: string[], { code = 0, directory = '/', input = '' } = {}): Promise<string> {
    const command = `cd ${directory}; PHOTONCLOUD_TIMEOUT=5m photoncloud-ctl ${args.map(quote).join(' ')} 2>&1`;
    const result = await currentStage().cluster.first.run(command, { input });
    console.log(`$ photoncloud-ctl ${args.join(' ')}\n${result.stdout}`);
    assert.equal(result.code, code, result.stdout);
    return result.stdout;
  }

  const visitorOf = (stack: string) => currentStage().visitor(`${stack}.${baseDomain}`);

  /** Waits for the certificate of a stack's host name, and returns its first page. */
  async function openSite(stack: string): Promise<string> {
    const visitor = visitorOf(stack);
    await waitFor(`the certificate of ${stack}`, async () => /^\d+$/.test((await visitor.request('/')).status));
    return visitor.open('/');
  }

  async function writeDirectory(directory: string, files: Record<string, string>): Promise<void> {
    const server = currentStage().cluster.first;
    for (const [name, text] of Object.entries(files)) await server.write(`${directory}/${name}`, text);
  }

  return { ctl, openSite, visitorOf, writeDirectory };
}
