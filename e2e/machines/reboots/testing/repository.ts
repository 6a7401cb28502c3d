// An apt repository in /srv of a booted machine, which lists all packages in that directory.
import { quote } from '#install/ssh/shell.ts';
import type { Machine } from '#e2e/machines/machine.ts';

export const sources = 'deb [trusted=yes] file:/srv ./\n';
const index = `cd /srv; for deb in *.deb; do
  dpkg-deb --field $deb; printf 'Filename: %s\\nSize: %s\\nSHA256: %.64s\\n\\n' $deb $(stat -c %s $deb) "$(sha256sum <$deb)"; done >Packages`;

/** Adds a version of the package `demo` to a machine's repository. It has one configuration file. */
export async function publish(machine: Machine, version: number, postinst = ''): Promise<void> {
  const control = `Package: demo\nVersion: ${version}\nArchitecture: all\nMaintainer: tests\nDescription: demo\n`;
  await machine.must(`cd $(mktemp -d); chmod 755 .; mkdir DEBIAN etc; echo ${version} >etc/demo.conf; echo /etc/demo.conf >DEBIAN/conffiles
    printf %s ${quote(control)} >DEBIAN/control; printf '#!/bin/sh -e\\n%s\\n' ${quote(postinst)} >DEBIAN/postinst; chmod 755 DEBIAN/postinst
    dpkg-deb --build . /srv/demo-${version}.deb; ${index}`);
}

/** Returns the version and the state of the package `demo`. */
export const installed = (machine: Machine): Promise<string> =>
  machine.must("dpkg-query --show --showformat='${Version} ${db:Status-Status}' demo");
