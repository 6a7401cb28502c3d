// What apt would install on each system, by its own simulation. It needs no booted machine, and changes no root file
// system.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { packagesScript, readRemote } from '#plan/install/node-add.ts';
import { runProgram } from '#platform/system/exec.ts';
import { ownDeb } from '#e2e/machines/packages.ts';
import { findImage, systemNames } from '#e2e/machines/systems.ts';

/** The programs that the agent and photoncloud-ctl run on a node, without those of systemd and of optional features. */
const programs =
  `bash caddy chmod chown conntrack cp docker dockerd env find flock getent gzip install ionice ip iptables keepalived mkfifo mount nft
  nsenter perl ping rclone restic rm rsync script setpriv setsid sh ss stty sync tar timeout umount unshare`.split(
    /\s+/,
  );

/** In the image, apt sees a machine without any package, and only simulates. */
const enter = `mount --bind -o ro "$0" "$0"; mount -t tmpfs tmpfs "$0/tmp"; mount --rbind /dev "$0/dev"; cd "$0/tmp"
  touch status own.deb; mount --bind "$1" own.deb
  echo 'Dir::State::status "/tmp/status"; Dir::Cache "/tmp"; Dir::Log "/tmp"; APT::Get::Simulate "true";' >apt.conf
  APT_CONFIG=/tmp/apt.conf exec chroot "$0" sh -ec "$2"`;

const installedIn = (output: string): string[] => output.match(/(?<=^Inst )\S+/gm) ?? [];

for (const system of systemNames) {
  const inImage = async (script: string): Promise<string> =>
    runProgram('unshare', ['--mount', '--net', 'sh', '-ec', enter, await findImage(system), await ownDeb(), script]);
  const owners = async (names: readonly string[]): Promise<string[][]> => {
    const line = `for name in ${names.join(' ')}; do echo $name $(grep -lE "^(/usr)?/s?bin/$name$" /var/lib/dpkg/info/*.list); done`;
    return (await inImage(line))
      .trim()
      .split('\n')
      .map((line) => line.replaceAll(/\/var\/lib\/dpkg\/info\/|(:\w+)?\.list/g, '').split(' '));
  };

  test(`on ${system}, the .deb brings each program that a node runs, and no kernel`, async () => {
    const installed = installedIn(await inImage("apt-get install /tmp/own.deb '?essential'"));
    assert.deepEqual(
      installed.filter((name) => /^linux-(image|headers)|dkms/.test(name)),
      [],
    );
    assert.ok(installed.includes('openssh-client') && installed.includes('git'));
    const packaged = programs.filter((name) => name !== 'rclone' || system !== 'debian-testing');
    // The package iptables has its program only as an alternative.
    const found = await owners(packaged.map((name) => (name === 'iptables' ? 'iptables-nft' : name)));
    assert.deepEqual(
      found.filter(([, owner = '']) => !installed.includes(owner)),
      [],
    );
  });

  test(`on ${system}, node add installs dockerd with its command, and no kernel`, async () => {
    const said = 'arch=x86_64\nglibc=glibc 2.36\nsystemd=yes\napt-get=yes\nnow=0';
    const script = packagesScript(readRemote(said, { isIngress: true, isInMesh: true, nowMs: 0 }));
    // The lists of the image stay, and the simulation is shown.
    const shown = script
      .replaceAll('|| echo "WARN', () => '&& echo "$said" || echo "WARN')
      .replace(/>\/dev\/null$/, '');
    const output = await inImage(shown.replace('apt update ', 'apt --version '));
    const installed = installedIn(output);
    assert.match(
      output.match(/^WARN .*/gm)?.join('\n') ?? '',
      system === 'debian-testing' ? /^WARN could not install rclone.*: E.*rclone.*$/ : /^$/,
    );
    assert.deepEqual(
      (await owners(['conntrack', 'docker', 'dockerd', 'ping', 'rsync', 'ssh', 'wg'])).filter(
        ([, owner = '']) => !installed.includes(owner),
      ),
      [],
    );
    assert.deepEqual(
      installed.filter((name) => /^linux-(image|headers)|dkms/.test(name)),
      [],
    );
  });
}
