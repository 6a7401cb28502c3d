// An unprivileged system container of Debian's LXC as a service, with the unit of Debian's package.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { testGuest } from '#e2e/machines/guests.ts';
import { LxcContainer, lxcSettings } from '#e2e/machines/lxc.ts';

let cluster: InstalledCluster;
let guest: LxcContainer;

const app = `[Service]
ExecStartPre=sh -c 'echo start >>/srv/events'
ExecStart=busybox httpd -f -p 80 -h /srv
ExecStop=sh -c 'echo stop >>/srv/events'
`;

before(async () => {
  cluster = await installCluster({ name: 'lxc-guest', machines: [{ roles: 'ingress' }], system: 'debian-13' });
  const { first } = cluster;
  guest = new LxcContainer(first);
  await guest.create();
  // The container is a copy of a node, and must run nothing but the app.
  const units = `${guest.root}/etc/systemd/system`;
  await first.write(`${units}/app.service`, app);
  await first.must(
    `cd ${units}; rm -r *.wants; mkdir multi-user.target.wants; ln -s ../app.service multi-user.target.wants`,
  );
  await guest.configure(lxcSettings.unprivileged());
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

testGuest({
  cluster: () => cluster,
  run: { unit: 'lxc@guest.service', guest_address: '10.0.3.2' },
  access: /10\.0\.3\.2/,
});

test('after the guest has turned itself off, it starts again; a deletion stops it, and keeps its files', async () => {
  const { admin, first } = cluster;
  const events = async () => (await first.read(`${guest.root}/srv/events`)).trim().split('\n').slice(4).join(' ');
  await guest.run('systemctl poweroff');
  await waitFor('the next boot', async () => (await events()) === 'stop start');
  await guest.waitFor('the app', () => guest.must('systemctl is-active app'));

  assert.equal((await admin.ctl(['delete', 'service', 'guest', '--wait'])).code, 0);
  assert.equal(await first.must('lxc-ls --running'), '');
  assert.equal(await events(), 'stop start stop');
});
