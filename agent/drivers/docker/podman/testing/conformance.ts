// The conformance suite on the Podman of this machine. e2e/machines/drivers/podman-driver.real.test.ts runs it on a
// booted one, with its images.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { openDockerDriver } from '#agent/drivers/docker/driver.ts';
import type { Driver } from '#agent/core/driver.ts';
import { driverConformance } from '#agent/testing/driver.conformance.ts';
import { driverContextOf } from '#agent/testing/driver-context.ts';
import { waitFor } from '#testing/scratch.ts';
import { dockerCapabilities } from '#model/apps/run.ts';

const clusterId = 'conformance';
const image = 'localhost/busybox:1';
let port = 20_000;

function driverOf(nodeId: string): Driver {
  const context = driverContextOf({
    clusterId,
    nodeId,
    dataDir: `/tmp/${nodeId}`,
    docker: { engine: 'podman', debug_image: image },
  });
  return openDockerDriver(context) ?? assert.fail('it is disabled');
}

driverConformance('docker', () => ({
  driver: () => driverOf('node-1'),
  shell: ['/bin/sh'],
  engine: (nodeId) => driverOf(nodeId).engine ?? assert.fail('it has no engine'),
  spec: (node, instance) =>
    Promise.resolve({
      labels: { cluster: clusterId, node, service: 'web', instance, revision: 'r1' },
      image,
      command: ['sh', '-c', 'trap "exit 0" TERM; httpd -f -p 8080 -h /www & wait'],
      env: {},
      volumes: [],
      publish: { addr: '127.0.0.1', port: port++, containerPort: 8080 },
      stopSignal: 'SIGTERM',
      cpuMillicores: 500,
      memoryBytes: 134_217_728,
      sandbox: { capAdd: [...dockerCapabilities], noNewPrivileges: true, pidsLimit: 64, readOnlyRoot: false },
    }),
  occupy: async ({ publish }) => {
    const server = createServer().listen(publish?.port, publish?.addr);
    await once(server, 'listening');
    return () => server[Symbol.asyncDispose]();
  },
  until: async (what, condition) => void (await waitFor(what, condition)),
  finish: (work) => work,
  answering: async ({ publish }) =>
    void (await waitFor(
      'the app to answer',
      async () => (await fetch(`http://127.0.0.1:${publish?.port}/healthz`)).ok,
    )),
  crash: ({ pid }) => Promise.resolve(void process.kill(pid ?? assert.fail('it does not run'), 'SIGKILL')),
  deaf: (spec) => ({ ...spec, command: ['httpd', '-f', '-p', '8080', '-h', '/www'] }),
  image: 'localhost/unused:1',
}));
