// The rootless Docker of a builder on Debian's own kernel, with cgroups v2, all their controllers, and AppArmor.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, afterEach, before, test } from 'node:test';
import { builderUid } from '#agent/core/driver.ts';
import { longLeaseS, setTimings } from '#testing/cluster.ts';
import { type GitServer, startGitServer } from '#testing/git-server.ts';
import type { Machine, Site } from '#e2e/machines/machine.ts';
import { installPackage } from '#e2e/machines/packages.ts';
import { quote } from '#install/ssh/shell.ts';
import { bootVirtualMachine } from './machines.ts';

let site: Site<[string]>;
let one: Machine;
let git: GitServer;

const tryCtl = (args: string[], input = '') =>
  one.run(`NODE_COMPILE_CACHE=/run/compiled PHOTONCLOUD_TIMEOUT=300s photoncloud-ctl ${args.map(quote).join(' ')}`, {
    input,
  });

before(async () => {
  site = await bootVirtualMachine('vm-builds', 'one');
  [one] = site.machines;
  git = await startGitServer(site.net.gateway);
  // The machine's clock has fallen behind the start of the server's certificate.
  await one.must(`date --set=@${Math.ceil(Date.now() / 1000)}; cat >>/etc/ssl/certs/ca-certificates.crt`, {
    input: git.caPem,
  });
  await installPackage(one);
  await one.must('photoncloud-ctl install --cluster prod --network wireguard --no-ingress 2>&1');
  await setTimings(tryCtl, { lease_s: longLeaseS, unfit_after_s: longLeaseS });
});
afterEach(async (t) => {
  if (!('passed' in t) || t.passed) return;
  const denied = await one.run('dmesg | grep DENIED | tail');
  process.stderr.write(`${t.name} failed\n${await site.journals()}\n${denied.stdout}\n`);
});
after(async () => {
  await git?.stop();
  await site?.stop();
});

/** The step tries to evade the OOM killer, and waits until the test has read its limits. */
const Dockerfile = `FROM scratch
COPY busybox /bin/busybox
RUN ["/bin/busybox", "--install", "-s", "/bin"]
RUN echo 0 >/proc/self/oom_score_adj; /bin/sleep 901; mkdir /www && echo built >/www/page && chown 42:42 /www/page
CMD trap exit TERM; httpd -f -p 8080 -h /www & wait
`;

/**
 * It waits within the machine: each login would take the only processor from the build, which has the lowest weight.
 */
const readStep = `until pid=$(pgrep -xf '/bin/sleep 901'); do sleep 3; done
  cd /sys/fs/cgroup$(sed -n 's/^0:://p' /proc/$pid/cgroup)
  cat memory.max cpu.max cpu.weight pids.max /proc/$pid/oom_score_adj /sys/module/apparmor/parameters/enabled
  ps -o uid:10= -p $pid
  kill $pid`;

test('with cgroups v2 and AppArmor, a commit is built within its limits, and runs', async () => {
  const compose = "services: { web: { build: ., ports: ['8081:8080'] } }";
  await git.push('public-shop', {
    Dockerfile,
    'compose.yaml': compose,
    busybox: { executable: readFileSync('/bin/busybox') },
  });
  const deploy = async (): Promise<string> => {
    const { code, stderr, stdout } = await tryCtl(['stack', 'deploy', 'shop', '--from', git.httpsUrl('public-shop')]);
    assert.equal(code, 0, stdout + stderr);
    return stdout + stderr;
  };
  const [printed, step] = await Promise.all([deploy(), one.must(readStep)]);
  assert.match(printed, /limits: CPUs 1, memory [\d.]+ .iB, processes 2048/);
  const [memory, ...others] = step.trim().split(/\s*\n\s*/);
  // Half of what the kernel leaves of 4 GiB.
  assert.ok(Number(memory) > 1.5 * 2 ** 30 && Number(memory) <= 2 ** 31, step);
  assert.deepEqual(others, ['100000 100000', '1', '2048', '1000', 'Y', String(builderUid)]);
  const web = '$(docker ps --quiet --latest --filter label=photoncloud.service=shop-web)';
  assert.equal(await one.must(`docker exec ${web} sh -c 'cat /www/page; stat -c %u /www/page'`), 'built\n42\n');
});
