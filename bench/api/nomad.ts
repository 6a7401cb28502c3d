// A Nomad server with jobs, for a comparison. It has no clients, no TLS and no access control, and it schedules nothing.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createScratch, freePort, startProgram, waitFor } from '#e2e/harness/scratch.ts';

/** `listJobs` returns its time in ms; it is undefined if `nomad` is not in the PATH. */
export async function withNomad<T>(jobs: number, use: (listJobs?: () => Promise<number>) => Promise<T>): Promise<T> {
  if (spawnSync('nomad', ['version']).status !== 0) return use();
  const scratch = await createScratch('nomad');
  try {
    const [host, ports] = ['127.0.0.1', { http: await freePort(), rpc: await freePort(), serf: await freePort() }];
    const server = { enabled: true, bootstrap_expect: 1, num_schedulers: 0 };
    const config = { data_dir: scratch.dir, bind_addr: host, advertise: { http: host, rpc: host, serf: host }, ports, server };
    const file = join(scratch.dir, 'nomad.json');
    await writeFile(file, JSON.stringify({ ...config, disable_update_check: true }));
    startProgram(scratch, { name: 'nomad', command: 'nomad', args: ['agent', '-config', file], logFile: join(scratch.dir, 'log') });
    const url = `http://${host}:${ports.http}/v1/jobs`;
    await waitFor('Nomad to answer', async () => (await fetch(url).catch(() => undefined))?.ok);
    const TaskGroups = [{ Name: 'app', Tasks: [{ Name: 'app', Driver: 'docker', Config: { image: 'example/app:1' } }] }];
    for (let at = 0; at < jobs; at++) {
      const response = await fetch(url, { method: 'POST', body: JSON.stringify({ Job: { ID: `app-${at}`, TaskGroups } }) });
      assert.ok(response.ok, await response.text());
    }
    return await use(async () => {
      const start = performance.now();
      const text = await (await fetch(url, { headers: { 'accept-encoding': 'identity' } })).text();
      const tookMs = performance.now() - start;
      assert.equal((JSON.parse(text) as unknown[]).length, jobs);
      return tookMs;
    });
  } finally {
    await scratch.close();
  }
}
