// Podman resolves some paths of a container on the machine, as root. So it runs nothing of a deployer unless its node
// allows that, and the agent keeps the paths of an image in the container.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { addUser, configureAgent, type ApiUser } from '#e2e/machines/cluster.ts';
import { busyboxImage, importBusybox } from '#e2e/machines/images.ts';
import { bootMachines, type Machine, type Site } from '#e2e/machines/machine.ts';
import { installPackage } from '#e2e/machines/packages.ts';
import type { Manifest } from '#e2e/scenarios/support.ts';
import { quote } from '#install/ssh/shell.ts';

let site: Site<['one']>;
let machine: Machine;
let deployer: ApiUser;

/** Its symlinks name /srv and /root/secret, which only the machine has. */
const linked = 'localhost/linked:1';
/** The same, with a VOLUME at /etc. */
const declared = 'localhost/declared:1';

before(async () => {
  site = await bootMachines('podman-paths', ['one']);
  [machine] = site.machines;
  await machine.must('systemctl stop docker.socket docker containerd; dpkg --remove docker.io');
  await importBusybox(machine, 'podman');
  await machine.must(`echo root:x:0:0::/leaked:/bin/sh >/root/secret
    cd "$(mktemp -d)"; chmod 755 .; mkdir bin etc; cp /bin/busybox bin/; chroot . /bin/busybox --install -s /bin
    ln -s /srv link; ln -s /proc/self/fd/7 descriptor; ln -s /root/secret etc/passwd
    tar -c . | podman import --change 'WORKDIR /link/of-image' - ${linked}
    tar -c . | podman import --change 'VOLUME /etc' - ${declared}`);
  await installPackage(machine);
  await machine.must('photoncloud-ctl install --cluster prod --no-ingress');
  deployer = await addUser(machine, 'deployer');
});
afterEach(async (t) => {
  if (!('passed' in t) || t.passed) return;
  const { stdout } = await machine.run('podman ps -a; journalctl -u photoncloud-agent -o cat -n 20');
  process.stderr.write(`${t.name} failed\n${stdout}\n`);
  await machine.must('rm -rf /srv/*');
});
after(() => site?.stop());

function deploy(name: string, run: Manifest): Promise<void> {
  const usual = { driver: 'docker', image: busyboxImage, command: ['sleep', 'inf'], stop_timeout_s: 0 };
  return deployer.apply([{ name, run: { ...usual, ...run } }]);
}

const idOf = (service: string): string => `$(podman ps -q --filter label=photoncloud.service=${service})`;

/** Waits until the service runs, and returns the output of a script in its container. */
function inside(service: string, script: string): Promise<string> {
  return waitFor(`${service} to run`, () => machine.must(`podman exec ${idOf(service)} sh -c ${quote(script)}`));
}

/** Runs a script as a job, and returns its output. */
async function outputOfJob(name: string, script: string, run: Manifest): Promise<string> {
  await deployer.apply([{ kind: 'Job', name, run: { driver: 'docker', command: ['sh', '-c', script], ...run } }]);
  await deployer.ctl(['job', 'run', name]);
  return (await deployer.ctl(['job', 'logs', name])).stdout;
}

async function assertMachineUntouched(): Promise<void> {
  assert.equal(await machine.must('ls -A /srv'), '');
}

test("a deployer's service, job and change of an admin's service run on Podman only after its node has allowed that", async () => {
  const run = { image: busyboxImage, command: ['sleep', 'inf'], stop_timeout_s: 0 };
  const policy = (): Promise<string> => machine.must('photoncloud-ctl get node one -o json');
  await machine.must('photoncloud-ctl apply -f - --wait', {
    input: JSON.stringify({ kind: 'Service', name: 'own', run }),
  });
  await waitFor('the policy', async () => (await policy()).includes('"deployers"'));

  const hostile = { ...run, working_dir: '/../../../../../../../../srv/x' };
  const refused = [
    await deployer.tryApply([{ name: 'new', run: hostile }]),
    await deployer.tryApply([{ kind: 'Job', name: 'new', run: hostile }]),
    await deployer.tryApply([{ name: 'own', run: hostile }]),
    await deployer.ctl(['job', 'exec', 'own', '--', 'true']),
  ];
  for (const { stderr } of refused) assert.match(stderr, /default\s+with\s+Podman.*policy\.deployers/s);

  // No node matches, so the write passes. The label then leads it to Podman.
  await deployer.apply([{ name: 'later', run, placement: { constraints: ['place==here'] } }]);
  await machine.must('photoncloud-ctl node label one place=here');
  await waitFor('the advice', async () =>
    /deployer,\s+a\s+commit.*to\s+policy\.deployers/s.test((await deployer.ctl(['why', 'later'])).stdout),
  );
  assert.equal(await machine.must('podman ps -aq --filter label=photoncloud.service=later'), '');

  await configureAgent(machine, { policy: { deployers: ['*'] } });
  assert.equal(await inside('later', 'echo runs'), 'runs\n');
});

test('a working directory with .. stays in the container, also that of a hook', async () => {
  const above = '/..'.repeat(12);
  const hook = { command: ['true'], working_dir: `${above}/srv/of-hook` };
  await deploy('above', { working_dir: `${above}/srv/of-record`, post_start: [hook] });
  await waitFor('the hook', () => machine.must('photoncloud-ctl get instances | grep above | grep -w ready'));
  await assertMachineUntouched();
  assert.equal(await inside('above', 'pwd'), '/srv/of-record\n');
});

test("a symlink in an image's working directory stays in the container of a service, a job and a shell", async () => {
  await deploy('linked', { image: linked });
  await waitFor('a start', () => machine.must(`test -n "${idOf('linked')}$(ls /srv)" && echo started`));
  await assertMachineUntouched();
  assert.equal(await inside('linked', 'pwd -P'), '/srv/of-image\n');
  assert.match(await outputOfJob('task', 'pwd -P', { image: linked, tmpfs: [{ path: '/link' }] }), /\/srv\/of-image/);
  assert.equal(
    await machine.must(`photoncloud-ctl exec --debug linked --image ${linked} -- pwd -P`),
    '/srv/of-image\n',
  );
  await assertMachineUntouched();
});

test('an app that puts a symlink into its working directory gets a new container', async () => {
  await deploy('swaps', { working_dir: '/app/of-app' });
  await inside('swaps', 'cd /; rm -r /app; ln -s /srv /app; echo swapped');
  const swapped = (await machine.must(`echo ${idOf('swaps')}`)).trim();
  await machine.must(`podman kill ${swapped}`);
  await waitFor('a start', () => machine.must(`test -n "${idOf('swaps')}$(ls /srv)" && echo started`));
  await assertMachineUntouched();
  assert.equal(await inside('swaps', 'pwd -P'), '/app/of-app\n');
  assert.notEqual((await machine.must(`echo ${idOf('swaps')}`)).trim(), swapped);
});

test("a symlink in a volume at /etc makes Podman read no file of the machine as the container's users", async () => {
  await deploy('users', { image: linked, working_dir: '/', volumes: [{ source: 'etc', target: '/etc' }] });
  assert.equal(await inside('users', 'readlink /etc/passwd'), '/root/secret\n');
  assert.doesNotMatch(await inside('users', 'echo "home $HOME"'), /leaked/);
  assert.match(await outputOfJob('reads', 'echo "home $HOME."', { image: declared }), /home (\/|\/root)?\./);
});

test('a working directory in a volume is created there, and one that leads into /proc is refused', async () => {
  await deploy('stores', { working_dir: '/data/new', volumes: [{ source: 'data', target: '/data' }] });
  await deploy('descriptor', { image: linked, working_dir: '/descriptor' });
  assert.equal(await inside('stores', 'pwd; ls /data'), '/data/new\nnew\n');
  await waitFor('the refusal', async () =>
    /leads\s+into\s+\/proc/.test((await deployer.ctl(['why', 'descriptor'])).stdout),
  );
});

test('a container of Podman and its health command start with a score for the OOM killer, which the agent adapts', async () => {
  const note = (name: string): string => `cat /proc/self/oom_score_adj >>/tmp/${name}`;
  await deployer.apply([
    {
      name: 'limited',
      resources: { memory_bytes: 64 * 2 ** 20 },
      run: { driver: 'docker', image: busyboxImage, command: ['sh', '-c', `${note('app')}; exec sleep inf`] },
      health: { type: 'command', command: ['sh', '-c', note('check')], interval_s: 1, timeout_s: 60 },
    },
  ]);
  await waitFor('its score', async () => (await inside('limited', 'cat /proc/1/oom_score_adj')) === '500\n');
  assert.match(await inside('limited', 'cat /tmp/app'), /^(750|500)$/m);
  await inside('limited', 'rm /tmp/check && echo removed');
  assert.match(await inside('limited', 'cat /tmp/check'), /^(750|500)$/m);
});
