// Docker as a new release sets it up: with containerd's image store, and without old versions of its API. Debian 13 has
// an old runc.
import assert from 'node:assert/strict';
import { after, afterEach, before, describe, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { instances, type Manifest, readyInstances } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { addBusyboxImage, busyboxImage } from '#e2e/machines/images.ts';

let cluster: InstalledCluster;

function scripted(name: string, script: string, run: Manifest = {}): Manifest {
  const command = ['/bin/sh', '-c', `${script}\nexec sleep 100000`];
  return {
    name,
    mesh_mode: 'none',
    health: { type: 'none' },
    run: { image: busyboxImage, command, stop_timeout_s: 0, ...run },
  };
}

const refusal = (service: string, reason: RegExp): Promise<unknown> =>
  waitFor(`${service} to be refused`, async () => {
    assert.match((await instances(cluster, service))[0]?.reason ?? '', reason);
    return true;
  });

const output = (service: string): Promise<string> =>
  waitFor(`the output of ${service}`, () =>
    cluster.first.must(`docker logs $(docker ps -q --filter label=photoncloud.service=${service})`),
  );

/** Runs photoncloud-ctl until its output has the pattern. */
const says = (args: string, pattern: RegExp): Promise<string> =>
  waitFor(`the output of ${args}`, async () => {
    const { stdout, stderr } = await cluster.first.run(`photoncloud-ctl ${args}`);
    assert.match(stdout + stderr, pattern);
    return stdout + stderr;
  });

/** Gives Docker an empty store on a disk of its own, under the running agent. */
async function useSnapshotter(snapshotter: string): Promise<void> {
  await cluster.first.must(`systemctl stop docker.socket docker containerd
    mount -t tmpfs -o size=900m images /var/lib/containerd
    printf '%s\\n' DOCKER_MIN_API_VERSION=1.44 DOCKER_OPTS=--storage-driver=${snapshotter} >/etc/default/docker
    echo '{ "live-restore": true, "features": { "containerd-snapshotter": true } }' >/etc/docker/daemon.json
    systemctl start containerd docker`);
  await addBusyboxImage(cluster.first);
}

for (const system of ['debian-13', 'debian-testing'] as const) {
  describe(system, () => {
    before(async () => {
      cluster = await installCluster({ name: `engines-${system}`, system });
      await useSnapshotter('overlayfs');
    });
    afterEach((t) => cluster?.explainFailure(t));
    after(() => cluster?.stop());

    test('a container with a volume, init, many layers and a sysctl of eth0 starts, and restarts with its files', async () => {
      const layers = Array.from({ length: 16 }, (_, at) => `WORKDIR /layer${at}`).join('\n');
      await cluster.first.must('docker build -q -t localhost/layers:1 -', {
        input: `FROM ${busyboxImage}\n${layers}\n`,
      });
      const run = { image: 'localhost/layers:1', init: true, volumes: [{ source: 'data', target: '/data' }] };
      const script = '[ -e /ran ] || { touch /ran; exit 1; }; cat /proc/sys/net/ipv4/conf/eth0/arp_ignore';
      await cluster.admin.apply([
        scripted('plain', script, { ...run, sysctls: { 'net.ipv4.conf.eth0.arp_ignore': '2' } }),
      ]);
      assert.equal(await output('plain'), '2\n');
    });

    test('a container that turns its /etc/passwd into a FIFO does not start again', async () => {
      await cluster.admin.apply([scripted('fifo', 'rm -f /etc/passwd; mkfifo /etc/passwd; exit 1')]);
      await refusal('fifo', /its \/etc\/passwd is not a regular file/);
      // The cleaner waits while any start is due.
      await cluster.first.must('photoncloud-ctl delete service fifo --force');
    });

    test("a push measures containerd's disk; the image keeps its id, runs, and is removed after its use", async () => {
      const machine = cluster.first;
      await machine.must('docker build -q -t mine:1 -', { input: `FROM ${busyboxImage}\nWORKDIR /mine\n` });
      await says('image push mine:1', /\/var\/lib\/containerd\S* has .* free/);
      await machine.must('mount -o remount,size=4g /var/lib/containerd');
      const [id = ''] =
        /sha256:[0-9a-f]{64}/.exec(await machine.must('photoncloud-ctl cluster image push mine:1')) ?? [];
      await machine.must('docker rmi mine:1');
      await cluster.admin.apply([scripted('pushed', 'pwd', { image: id })]);
      assert.equal(await output('pushed'), '/mine\n');
      await readyInstances(cluster, 'pushed', 1);
      assert.doesNotMatch(
        await machine.must('photoncloud-ctl get instances -o json'),
        /image_digest/,
        'no registry has these images',
      );
      await machine.must('photoncloud-ctl delete service pushed --force');
      await waitFor(
        'its removal',
        async () => (await machine.must('docker ps -aq --filter label=photoncloud.service=pushed')) === '',
      );
      await cluster.configureAgent(machine, { images: { keep_h: 0, keep_at_least_h: 0 } });
      await waitFor('the cleaner', async () => !(await machine.must('docker images')).includes('photoncloud-pushed'));
    });

    if (system === 'debian-13') {
      test('with an old runc, a container leads no volume to /dev by a link in its own files', async () => {
        const volumes = [{ source: 'linked', target: '/a/b/dev' }];
        await cluster.admin.apply([scripted('linked', 'mv /a/b /a/old; ln -s / /a/b; exit 1', { volumes })]);
        await refusal('linked', /safely with runc 1\.1\.\S+: the mount at \/a\/b\/dev leads into \/dev/);
      });

      test("with an old runc and files that the agent can't check, a container with a volume needs a grant", async () => {
        await cluster.first.must('photoncloud-ctl delete service plain linked --force');
        await waitFor('no container', async () => (await cluster.first.must('docker ps -aq')) === '');
        await useSnapshotter('native');
        const volumes = [{ source: 'unchecked', target: '/data' }];
        await cluster.admin.apply([scripted('unchecked', 'echo runs', { volumes })]);
        await says('why unchecked', /can't check its files.*needs a grant, or update runc/s);
        const unconfined = [scripted('unchecked', 'echo runs', { volumes, sandbox: { unconfined: ['mounts'] } })];
        assert.match((await cluster.admin.tryApply(unconfined)).stderr, /unable to check.*--allow-host-access/s);
        await cluster.admin.apply(unconfined, '--allow-host-access');
        assert.equal(await output('unchecked'), 'runs\n');
      });
      return;
    }

    test('install names Docker from a snap, and what to install', async () => {
      await cluster.first.write('/etc/systemd/system/snap.docker.dockerd.service', '');
      await says('install --no-ingress', /Docker comes from a snap.*\n.*docker\.io or docker-ce/);
      await cluster.first.must('rm /etc/systemd/system/snap.docker.dockerd.service');
    });

    test('after an upgrade to a Docker without a common API version, each command names that cause', async () => {
      const machine = cluster.first;
      await machine.write(
        '/root/dockerd.js',
        `require('http').createServer(({ url }, answer) => url === '/version'
          ? answer.end('{"Version":"40.0.0","ApiVersion":"1.70","MinAPIVersion":"1.60"}')
          : answer.writeHead(400).end('{"message":"client version 1.51 is too old. Minimum supported API version is 1.60"}')
        ).listen({ fd: 3 });`,
      );
      const unit = '[Service]\nType=exec\nExecStart=\nExecStart=/usr/local/bin/node /root/dockerd.js\n';
      await machine.write('/etc/systemd/system/docker.service.d/future.conf', unit);
      await machine.write('/root/compose.yaml', `services: { web: { image: "${busyboxImage}" } }`);
      await machine.must('systemctl daemon-reload; systemctl restart docker');
      const cause = /Docker 40\.0\.0 supports the API versions 1\.60 to 1\.70/;
      await says(`why node/${machine.name}`, /node node-1: engine_unreachable.*Docker 40.*\n.*upgrade PhotonCloud/);
      for (const args of [
        'stack deploy shop -f /root/compose.yaml --wait 5s',
        'why shop-web',
        'doctor',
        'install --no-ingress',
      ])
        assert.doesNotMatch(
          await says(args, cause),
          /restart dockerd|free capacity|start Docker|is ready\. Next/,
          args,
        );
      await says('doctor', /FAIL +containers .*Docker 40/);
    });
  });
}
