// The longest gap for HTTP after a power cut of the holder, beside keepalived that is set up by hand with the same
// timings.
// One machine holds both addresses, so each cut measures both under the same load.
import { inNet } from '#testing/net.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { installCluster } from '#e2e/machines/cluster.ts';
import { machinesWith, setFloatingAddress, settledHolder } from '#e2e/machines/floating-address.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { serviceOf } from '#e2e/scenarios/support.ts';
import { type Figure, median } from '#bench/harness/report.ts';

const runs = 3;
const clientS = 15;

/** Starts a request to each URL every 50 ms. Prints for each the longest time without an answer, in seconds. */
const clientScript = `
const targets = process.argv.slice(1).map((url) => ({ url, last: performance.now(), gap: 0 }));
const note = (one) => Object.assign(one, { gap: Math.max(one.gap, performance.now() - one.last), last: performance.now() });
const ask = (one) => require('http')
  .get(one.url, { agent: false, headers: { host: 'web.example' }, signal: AbortSignal.timeout(1000) }, (answer) => {
    if (answer.resume().statusCode === 200) note(one);
  })
  .on('error', () => undefined);
setInterval(() => targets.forEach(ask), 50);
setTimeout(() => (console.log(JSON.stringify(targets.map((one) => note(one).gap / 1000))), process.exit()), ${clientS * 1000});`;

async function setUpByHand(machine: Machine, all: readonly Machine[], address: string): Promise<void> {
  await machine.write(
    '/etc/keepalived/keepalived.conf',
    `vrrp_instance by_hand {
      version 3
      interface eth0
      virtual_router_id 1
      priority ${machine === all[0] ? 160 : 150}
      advert_int 0.3
      unicast_peer {\n${all.flatMap((other) => (other === machine ? [] : other.ip)).join('\n')}\n}
      virtual_ipaddress {\n${address}\n}
    }\n`,
  );
  const unit = '[Service]\nExecStart=busybox httpd -f -p 8080 -h /etc\n[Install]\nWantedBy=multi-user.target\n';
  await machine.write('/etc/systemd/system/web.service', unit);
  await machine.must('systemctl enable --now web keepalived');
}

export async function floatingAddress(): Promise<Figure[]> {
  const ingress = { roles: 'ingress' };
  const cluster = await installCluster({ name: 'bench-floating-address', machines: [ingress, ingress, ingress] });
  try {
    const { admin, first, machines, net } = cluster;
    const own = net.address(100);
    const byHand = net.address(101);
    const client = await net.addHost('client', 50);
    const fields = { replicas: 3, placement: { max_per_node: 1 }, routes: [{ host: 'web.example' }] };
    await admin.apply([serviceOf('web', fields, { image: busyboxImage })], `--wait=${patienceMs / 1000}s`);
    await setFloatingAddress(admin, own);
    await onAll(machines, (machine) => setUpByHand(machine, machines, byHand));
    const gaps: number[][] = [];
    for (let run = 0; run < runs; run++) {
      if (run > 0) await first.boot();
      await waitFor('the first machine to hold both', async () => {
        const holders = [...(await machinesWith(own, machines)), ...(await machinesWith(byHand, machines))];
        return (
          holders.length === 2 &&
          holders.every((holder) => holder === first) &&
          (await settledHolder(admin, 2)) === first.name
        );
      });
      const urls = [`http://${own}/healthz`, `http://${byHand}:8080/hostname`];
      const measuring = inNet(client.netns, process.execPath, '-e', clientScript, ...urls);
      await first.must('sleep 3');
      await first.cutPower();
      gaps.push(JSON.parse(await measuring) as number[]);
    }
    const [value = 0, peerValue = 0] = [0, 1].map((at) => median(gaps.map((gap) => gap[at] ?? 0)));
    const target = { at_most: Math.round(peerValue) + 3 };
    return [
      {
        name: 'longest gap after a power cut',
        value,
        unit: 's',
        peer: 'keepalived by hand',
        peerValue,
        compared: 'value',
        target,
      },
    ];
  } finally {
    await cluster.stop();
  }
}
