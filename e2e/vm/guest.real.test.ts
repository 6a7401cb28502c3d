// A virtual machine as a service, with Debian's qemu and the unit of examples/qemu. Only the guest is emulated.
import { execFile } from 'node:child_process';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { after, afterEach, before } from 'node:test';
import { promisify } from 'node:util';
import { ownDirectory } from '#testing/owned.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { testGuest } from '#e2e/machines/guests.ts';
import { addPackages, copyTo } from '#e2e/machines/packages.ts';
import { findBase } from './machines.ts';

let cluster: InstalledCluster;

const options = [
  '-m 256 -kernel /srv/kernel',
  "-append 'console=ttyS0 quiet root=/dev/nvme0n1 rootwait rw init=/bin/init'",
  '-drive file=/srv/disk,format=raw,if=none,id=disk -device nvme,drive=disk,serial=1',
  '-nic user,model=virtio-net-pci,restrict=on,hostfwd=tcp:127.0.0.1:8081-:80',
];

before(async () => {
  const [base, dir] = [await findBase(), await ownDirectory('run')];
  await promisify(execFile)(join(import.meta.dirname, 'guest.sh'), [base, dir]);
  cluster = await installCluster({ name: 'qemu-guest', machines: [{ roles: 'ingress' }], system: 'debian-13' });
  const { first } = cluster;
  await addPackages(first, ['qemu-system-x86', 'socat'], 'debian-13');
  await copyTo(first, join(base, 'kernel'), '/srv/kernel');
  await copyTo(first, join(dir, 'disk'), '/srv/disk');
  await rm(dir, { recursive: true });

  await copyTo(
    first,
    join(import.meta.dirname, '../../examples/qemu/qemu@.service'),
    '/etc/systemd/system/qemu@.service',
  );
  await first.write('/etc/qemu/guest.env', `OPTIONS="${options.join(' ')}"\n`);
  await first.must('useradd --system qemu; groupadd --system --force kvm; chown qemu /srv/disk');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

testGuest({ cluster: () => cluster, run: { unit: 'qemu@guest.service', host_port: 8081 }, access: /8081/ });
