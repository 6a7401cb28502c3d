// The usage of a real container and a real process, from the kernel, and from the engine as if it were on another
// machine.
import assert from 'node:assert/strict';
import type { DriverName } from '#model/core/generated.ts';
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { after, before, test } from 'node:test';
import type { Engine, UnitSpec } from '#platform/ports.ts';
import { type DockerEngineHandle, startPrivateDocker } from '#testing/dockerd.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { ownDirectory } from '#testing/owned.ts';
import { waitFor } from '#testing/scratch.ts';
import type { Unit } from '#plan/core/unit.ts';
import type { InstanceLoad } from '#plan/explain/usage/usage.ts';
import { systemClock } from '#platform/time/clock.ts';
import type { Driver } from '#agent/core/driver.ts';
import { enginesOf } from '#agent/core/engines.ts';
import { openDrivers } from '#agent/loops/drivers.ts';
import { driverContextOf } from '#agent/testing/driver-context.ts';
import { assignmentOf } from '#agent/testing/testbed.ts';
import { createMeasure } from './measure.ts';
import { UsageMeter } from './meter.ts';

const ids = { clusterId: `us-${randomBytes(3).toString('hex')}`, nodeId: 'node-1' };
let handle: DockerEngineHandle;
let dataDir: string;
let drivers: Driver[];

before(async () => {
  dataDir = await ownDirectory('run', 'usage');
  handle = await startPrivateDocker();
  await ensureBenchImage(handle);
  drivers = openDrivers(driverContextOf({ ...ids, dataDir, docker: { socket: handle.agentSocketPath } }));
});

after(async () => {
  await handle?.stop();
  rmSync(dataDir, { recursive: true, force: true });
});

function specOf(instance: string, change: Partial<UnitSpec>): UnitSpec {
  return {
    labels: { cluster: ids.clusterId, node: ids.nodeId, service: 'web', instance, revision: 'r' },
    env: {},
    volumes: [],
    stopSignal: 'SIGKILL',
    sandbox: { capAdd: [], noNewPrivileges: true, pidsLimit: 64, readOnlyRoot: false },
    ...change,
  };
}

/** Waits until the unit uses about 50 MB and a tenth of a processor, which it also gets on a busy machine. */
async function untilUsed(driver: DriverName, unit: Unit, change: Partial<Unit> = {}): Promise<InstanceLoad> {
  const measure = createMeasure(dataDir, drivers);
  const meter = new UsageMeter({ clock: systemClock, measure, resources: {} });
  const assignment = assignmentOf(unit.labels.instance, { run: { driver } });
  const value = { ...unit, ...change };
  meter.follow({
    work: [
      {
        name: `web/${unit.labels.instance}`,
        assignment,
        origin: 'assigned',
        unit: { known: true, value },
        memory: {},
        outage: 'none',
      },
    ],
  });
  return waitFor('a tenth of a processor and 50 MB', async () => {
    const [load] = (await meter.load()).instances;
    const { cpu_millicores: cpu = 0, memory_bytes: memory = 0 } = load ?? {};
    assert.ok(load && cpu > 70 && cpu < 130 && memory > 45e6 && memory < 65e6, JSON.stringify(load));
    return load;
  });
}

async function started(engine: Engine, spec: UnitSpec): Promise<Unit> {
  await engine.start(await engine.create(spec));
  const found = (await engine.list()).find(({ labels }) => labels.instance === spec.labels.instance);
  return found ?? assert.fail('it does not run');
}

test('a container that uses a tenth of a processor and 50 MB is measured as such, even if only the engine can reach it', async () => {
  const engine = enginesOf(drivers).docker ?? assert.fail();
  const script = '/busybox head -c 50000000 /dev/zero >/dev/shm/data; while :; do :; done';
  const command = ['/busybox', 'sh', '-c', script];
  const unit = await started(
    engine,
    specOf('web-0', { image: benchImage, command, cpuMillicores: 100, memoryBytes: 100_000_000 }),
  );
  try {
    const { network_received_bytes_per_s: received, disk_read_bytes_per_s: read } = await untilUsed('docker', unit);
    assert.ok(received !== undefined && read !== undefined, 'its network and disks are known');
    await untilUsed('docker', unit, { pid: process.pid });
  } finally {
    await engine.remove(unit.id);
  }
});

test('the usage of a process without limits includes its children', async () => {
  const engine = enginesOf(drivers).process ?? assert.fail();
  // Pauses only while it has used more than a tenth of the time, counting the time of its system calls.
  const work = `use POSIX (); $d = "a"; $d x= 50e6; ($start) = POSIX::times();
    while (1) { ($now, $user, $system) = POSIX::times(); select(undef, undef, undef, 0.02) if 10 * ($user + $system) > $now - $start }`;
  const unit = await started(engine, specOf('web-1', { command: ['/bin/sh', '-c', 'perl -e "$0" & wait', work] }));
  try {
    const { network_received_bytes_per_s: received } = await untilUsed('process', unit);
    assert.equal(received, undefined, 'it shares the network of the machine');
  } finally {
    await engine.remove(unit.id);
  }
});
