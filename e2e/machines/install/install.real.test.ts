// The first commands of the README, on machines without Node.js: the package, `install`, `node add`, and `uninstall`.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { aptRepositoryFiles } from '#model/install/installation.ts';
import { waitFor } from '#testing/scratch.ts';
import { call, serviceOf } from '#e2e/scenarios/support.ts';
import { addBusyboxImage, busyboxImage } from '#e2e/machines/images.ts';
import { bootMachines, type Machine, onAll, type Site } from '#e2e/machines/machine.ts';
import { copyTo, ownDeb, trustSsh } from '#e2e/machines/packages.ts';

let site: Site<['one', 'two', 'three']>;
let one: Machine;
let two: Machine;
let three: Machine;

const user = 'anna';
const password = 'correct horse';
const ownSettings = '{\n    "log-level": "warn"\n}\n';
const ctl = (line: string, input = ''): Promise<string> => one.must(`photoncloud-ctl ${line}`, { user, input });
const withSudo = (line: string) => one.run(`sudo photoncloud-ctl ${line}`, { user });
const routeAnswers = (machine: Machine): Promise<boolean> =>
  waitFor(
    'the route',
    async () => (await call({ host: machine.ip, port: 80 }, 'web.example', '/healthz')).body === 'ok\n',
  );
const mainPid = async (unit: string): Promise<string> =>
  (await one.must(`systemctl show --value -p MainPID ${unit}`)).trim();

before(async () => {
  site = await bootMachines('install', ['one', 'two', 'three']);
  [one, two, three] = site.machines;
  await onAll([one, two], addBusyboxImage);
  await onAll([one, three], (machine) =>
    machine.must(`useradd --create-home --groups sudo ${user}; echo '${user}:${password}' | chpasswd`),
  );
  await one.write(`/etc/sudoers.d/${user}`, `${user} ALL=(ALL) NOPASSWD: ALL\n`, 0o440);
  // As after `apt install`: Caddy serves its example, and Docker has no live restore.
  await one.write('/etc/docker/daemon.json', ownSettings);
  await one.must('systemctl restart docker; systemctl unmask caddy; systemctl enable --now caddy');
  await three.must('dpkg --purge caddy nftables');
  await trustSsh(one, [two], { user });
  await trustSsh(one, [three], { user, as: user });
});
afterEach(async (t) => {
  if ('passed' in t && !t.passed) process.stderr.write(`${await site.journals()}\n`);
});
after(() => site?.stop());

test('the package installs without Node.js, with completions and man pages', async () => {
  await copyTo(one, await ownDeb(), '/tmp/photoncloud.deb');
  assert.match(await one.must('apt-get install -y /tmp/photoncloud.deb'), /sudo photoncloud-ctl install/);
  await one.must('! command -v node; test -s /usr/share/bash-completion/completions/photoncloud-ctl');
  await one.must('pcctl --version; cd /usr/share; ls bash-completion/completions/pcctl man/man1/pcctl.1.gz');
  assert.match(await one.must('zcat /usr/share/man/man1/photoncloud-ctl.1.gz'), /\.SS photoncloud\\-ctl node add/);
  assert.match((await one.run('photoncloud-ctl install', { user })).stderr, /needs root/);
});

test('a port in use stops install, and a dry run lists the changes; neither writes', async () => {
  await one.must(
    'systemd-run --unit=other --service-type=exec busybox httpd -f -p 8443; until ss -ltn | grep -q :8443; do sleep 0.1; done',
  );
  const refused = await withSudo('install');
  assert.equal(refused.code, 1);
  assert.match(refused.stderr, /port 8443 is in use by other\.service/);
  await one.must('systemctl stop other');
  const dry = await withSudo('install --dry-run');
  assert.match(dry.stdout, /disable caddy\.service.*live-restore.*create the cluster.*ingress node.*the user anna/s);
  await one.must('test ! -e /etc/photoncloud; systemctl is-active caddy');
  assert.equal(await one.read('/etc/docker/daemon.json'), ownSettings);
});

test('install makes a cluster that the user behind sudo can use, and keeps the settings of Docker', async () => {
  const { code, stdout, stderr } = await withSudo('install');
  assert.equal(code, 0, stdout + stderr);
  assert.match(stdout, /AGE-SECRET-KEY-1/);
  assert.ok(stdout.includes(`run sudo photoncloud-ctl user invite ${user} --reset`), stdout);
  assert.match((await withSudo(`user invite ${user} --reset`)).stdout, /\/invitation#photoncloud_invitation_/);
  assert.match(await ctl('user list'), new RegExp(`^${user} +admin +invited`, 'm'));
  assert.equal(await one.read('/etc/docker/daemon.json'), '{\n    "live-restore": true,\n    "log-level": "warn"\n}\n');
  assert.equal(await one.must('docker info --format {{.LiveRestoreEnabled}}'), 'true\n');
  const run = { image: busyboxImage, volumes: [{ source: 'pages', target: '/data' }] };
  await ctl(
    'apply -f - --wait',
    JSON.stringify({ kind: 'Service', ...serviceOf('web', { routes: [{ host: 'web.example' }] }, run) }),
  );
  await routeAnswers(one);
});

test('the store and the controller are hardened, and only the agent is in its cgroup', async () => {
  for (const [unit, name] of [
    ['chainfire', 'store'],
    ['controller', 'controller'],
  ]) {
    await one.must(`systemd-analyze security --threshold=30 photoncloud-${unit}`);
    assert.equal(
      await one.must(`ps -o user:40= -p ${await mainPid(`photoncloud-${unit}`)} | xargs`),
      `photoncloud-${name}\n`,
    );
  }
  const cgroups = await one.must('for pid in $(pgrep -x caddy) $(pgrep -u 65901); do cat /proc/$pid/cgroup; done');
  assert.match(cgroups, /photoncloud\/shared/);
  assert.doesNotMatch(cgroups, /photoncloud-agent\.service/);
});

test('systemd restarts an agent that no longer reports', async () => {
  const pid = await mainPid('photoncloud-agent');
  await one.must(`systemctl show -p WatchdogTimestampMonotonic photoncloud-agent | grep -v =0; kill -STOP ${pid}`);
  // In the name of the agent, which would otherwise have 30 seconds.
  await one.must(`NOTIFY_SOCKET=/run/systemd/notify systemd-notify --pid=${pid} WATCHDOG_USEC=1000`);
  await waitFor('another agent', async () => !['0', pid].includes(await mainPid('photoncloud-agent')));
  await waitFor('its first pass', async () => (await one.run('systemctl is-active photoncloud-agent')).code === 0);
});

test('a second install repairs what is missing, and keeps settings and apps', async () => {
  const containers = await one.must('docker ps -q');
  await one.must(`echo '# mine' >>/etc/photoncloud/controller.toml; systemctl disable --now photoncloud-chainfire
    rm /etc/systemd/system/photoncloud-chainfire.service /etc/photoncloud/store.env; rm -r ~${user}/.config`);
  const { code, stdout, stderr } = await withSudo('install');
  assert.equal(code, 0, stdout + stderr);
  assert.equal(stdout.match(/^\+ /gm)?.length, 3, stdout);
  assert.match(await one.read('/etc/photoncloud/controller.toml'), /# mine/);
  assert.equal(await one.must('docker ps -q'), containers);
  assert.match(await ctl('get service'), /web/);
  assert.match((await withSudo('install --dry-run')).stdout, /no changes are needed/);
});

test('node add asks for a password and before it installs packages, and joins two machines', async () => {
  const command = `photoncloud-ctl node add root@${two.ip} ${three.ip} --roles ingress`;
  assert.match((await one.run(command, { user })).stderr, /could not become root/);
  await two.must('test ! -e /opt/photoncloud');
  await one.must('mkfifo -m 666 /tmp/keys');
  const adding = one.start(`script -qec '${command}' /dev/null <>/tmp/keys`, { user });
  for (const [question, answer] of [
    [`password for sudo on ${three.ip}`, password],
    ['lacks nftables, caddy', 'y'],
  ] as const) {
    await waitFor(question, () => adding.output().includes(question));
    await one.must(`echo '${answer}' >/tmp/keys`);
  }
  assert.equal((await adding.ended).code, 0, adding.output());
  assert.match(adding.output(), /node\/two is active.*node\/three is active/s);
  assert.doesNotMatch(adding.output(), /horse/);
  await onAll([two, three], routeAnswers);
  // sudo logs each command line.
  const tokens = JSON.parse(await ctl('node token list -o json')) as { token_id: string }[];
  const journal = await three.journal();
  assert.match(journal, /photoncloud-agent join/);
  for (const { token_id: id } of tokens) assert.ok(!journal.includes(`${id}.`));
});

test('node add can be repeated, and starts a missing agent', async () => {
  await two.must('systemctl disable --now photoncloud-agent; rm /etc/systemd/system/photoncloud-agent.service');
  assert.match(await ctl(`node add root@${two.ip} --roles ingress`), /node\/two is active/);
  await two.must('systemctl is-enabled photoncloud-agent; photoncloud-ctl doctor');
});

test('node add passes on the apt repository of PhotonCloud, unless the machine cannot use it or has it', async () => {
  const [keyFile, sourceFile] = aptRepositoryFiles;
  await one.must(`mkdir -p /etc/apt/keyrings; echo key >${keyFile}`);
  await one.write(sourceFile, 'Types: deb\nURIs: file:/srv/only-here\nSuites: ./\n');
  const output = await ctl(`node add root@${two.ip} --roles ingress 2>&1`);
  assert.match(output, /WARN cannot use this machine's apt repository/);
  await two.must(`test ! -e ${sourceFile}; test ! -e ${keyFile}`);

  // As after an interrupted command.
  await two.write(keyFile, 'key\n');
  await one.write(sourceFile, '# source\n');
  await ctl(`node add root@${two.ip} --roles ingress`);
  assert.equal(await two.must(`runuser -u _apt cat ${keyFile} ${sourceFile}`), 'key\n# source\n');

  await two.write(sourceFile, '# mirror\n');
  await ctl(`node add root@${two.ip} --roles ingress`);
  assert.equal(await two.read(sourceFile), '# mirror\n');
});

test('removing the package keeps the data, and install starts the cluster again', async () => {
  await one.must('docker exec $(docker ps -q) sh -c "echo kept >/data/file"; apt-get remove -y photoncloud');
  const left =
    'docker ps -aq; nft list ruleset | grep -i photoncloud; ip route show table local | grep 10.211; pgrep -a "node|caddy|photon"';
  assert.equal(
    (await one.run(`${left}; ls /etc/systemd/system /opt | grep photoncloud; ls /usr/bin | grep -x pcctl`)).stdout,
    '',
  );
  await one.must('apt-get install -y /tmp/photoncloud.deb; photoncloud-ctl install');
  await routeAnswers(one);
  assert.equal(await one.must('docker exec $(docker ps -q) cat /data/file'), 'kept\n');
});

test('uninstall deletes data only with --purge and a confirmation', async () => {
  assert.equal((await withSudo('uninstall --purge')).code, 2);
  await onAll([one, two], (machine) => machine.must('pcctl uninstall --purge --yes'));
  assert.equal(
    (await one.run('docker volume ls -q; ls /etc /var/lib | grep photoncloud; grep photoncloud /etc/passwd')).stdout,
    '',
  );
  assert.equal((await two.run('ls /opt /usr/bin | grep -e photoncloud -e ^pcctl')).stdout, '');
});
