// Nomad as a peer, if `nomad` is in the PATH. It runs without TLS and access control, on loopback.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createScratch, freePort, startProgram, waitFor } from '#testing/scratch.ts';

export interface Nomad {
  /** Calls a path below `/v1/`, and returns the response's text. Throws unless it succeeds. */
  ask(method: string, path: string, body?: unknown): Promise<string>;
}

/** Starts a server that is also a client of this Docker engine. */
export async function withNomad<T>(socketPath: string, use: (nomad?: Nomad) => Promise<T>): Promise<T> {
  if (spawnSync('nomad', ['version']).status !== 0) return use();
  const scratch = await createScratch('nomad');
  try {
    const host = '127.0.0.1';
    const ports = { http: await freePort(), rpc: await freePort(), serf: await freePort() };
    const server = { enabled: true, bootstrap_expect: 1 };
    const config = {
      data_dir: scratch.dir,
      bind_addr: host,
      advertise: { http: host, rpc: host, serf: host },
      ports,
      server,
    };
    const file = join(scratch.dir, 'nomad.json');
    const client = clientOf(socketPath, `${host}:${ports.rpc}`);
    await writeFile(file, JSON.stringify({ ...config, ...client, disable_update_check: true }));
    startProgram(scratch, {
      name: 'nomad',
      command: 'nomad',
      args: ['agent', '-config', file],
      logFile: join(scratch.dir, 'log'),
    });
    const ask: Nomad['ask'] = async (method, path, body) => {
      const options = {
        method,
        headers: { 'accept-encoding': 'identity' },
        ...(body !== undefined && { body: JSON.stringify(body) }),
      };
      const response = await fetch(`http://${host}:${ports.http}/v1/${path}`, options);
      const text = await response.text();
      assert.ok(response.ok, text);
      return text;
    };
    await waitFor('Nomad to be ready', async () => {
      const nodes = await ask('GET', 'nodes').catch(() => undefined);
      return nodes?.includes('"Status":"ready"');
    });
    return await use({ ask });
  } finally {
    await scratch.close();
  }
}

function clientOf(socketPath: string, server: string): object {
  // Each of these would call the metadata service of a cloud.
  const options = {
    'fingerprint.denylist': 'env_aws,env_gce,env_azure,env_digitalocean',
    'driver.allowlist': 'docker',
  };
  const config = [
    { endpoint: `unix://${socketPath}`, gc: [{ image: false, dangling_containers: [{ enabled: false }] }] },
  ];
  return {
    client: { enabled: true, servers: [server], network_interface: 'lo', cpu_total_compute: 64_000, options },
    plugin: [{ docker: [{ config }] }],
  };
}

/** Registers a job of `count` containers with 64 MiB each. */
export async function runJob(nomad: Nomad, id: string, count: number, config: object): Promise<void> {
  const Tasks = [{ Name: 'app', Driver: 'docker', Config: config, Resources: { MemoryMB: 64 }, KillTimeout: 1 }];
  await nomad.ask('POST', 'jobs', { Job: { ID: id, TaskGroups: [{ Name: 'app', Count: count, Tasks }] } });
}
