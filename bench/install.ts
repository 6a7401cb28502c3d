// The time from a package on a new machine to the first answer of an app, beside Docker Swarm on the same kind of
// machine.
import { waitFor } from '#e2e/harness/scratch.ts';
import { addBusyboxImage, busyboxImage } from '#e2e/machines/images.ts';
import { bootMachines, type Machine } from '#e2e/machines/machine.ts';
import { copyTo, ownDeb } from '#e2e/machines/packages.ts';
import { call, serviceOf } from '#e2e/scenarios/support.ts';
import { type Figure, median } from '#bench/harness/report.ts';

const runs = 3;
const service = serviceOf('web', { routes: [{ host: 'web.example' }] }, { image: busyboxImage });

const own = `dpkg --install /tmp/photoncloud.deb; photoncloud-ctl install
  echo '${JSON.stringify({ kind: 'Service', ...service })}' | photoncloud-ctl apply -f -`;
/** Swarm needs no package of its own. */
const swarm = `docker swarm init
  docker service create --detach --no-resolve-image --publish mode=host,published=80,target=8080 ${busyboxImage} httpd -f -p 8080 -h /www`;

export async function install(): Promise<Figure[]> {
  const seconds: [number[], number[]] = [[], []];
  for (let run = 0; run < runs; run++) {
    seconds[0].push(await secondsOf(own, async (machine) => copyTo(machine, await ownDeb(), '/tmp/photoncloud.deb')));
    seconds[1].push(
      await secondsOf(swarm, (machine) => machine.must('rm /etc/docker/daemon.json; systemctl restart docker')),
    );
  }
  const [value, peerValue] = [median(seconds[0]), median(seconds[1])];
  return [
    { name: 'from the package to the first answer', value, unit: 's', peer: 'Swarm', peerValue, compared: 'ratio' },
  ];
}

async function secondsOf(script: string, prepare: (machine: Machine) => Promise<unknown>): Promise<number> {
  const site = await bootMachines('bench-install', ['one']);
  try {
    const [machine] = site.machines;
    await addBusyboxImage(machine);
    await prepare(machine);
    const startedAt = performance.now();
    await machine.must(script);
    await waitFor(
      'the first answer',
      async () => (await call({ host: machine.ip, port: 80 }, 'web.example', '/healthz')).body === 'ok\n',
    );
    return (performance.now() - startedAt) / 1000;
  } finally {
    await site.stop();
  }
}
