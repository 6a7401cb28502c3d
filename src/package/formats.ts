// Packs a release as a .deb, an .rpm or a tarball, with the tools of each format.
// Guarantees: a package only brings a release; its programs do the rest, the same for all formats. Removing a package
// deletes no data.
import { mkdir, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { dependencies } from '#model/install/dependencies.ts';
import {
  architectures,
  formatField,
  installPaths,
  keepReleaseVariable,
  linkedPrograms,
} from '#model/install/installation.ts';
import { runProgram } from '#platform/system/exec.ts';
import { type Release, removeShortLinkScript } from '#platform/system/release.ts';

const packagedRelease = '/usr/lib/photoncloud';
const documentation = '/usr/share/doc/photoncloud';
const summary = 'runs containers and processes on your own Linux machines';
const description =
  'PhotonCloud places apps on machines, updates them without failed requests, and secures their calls with mTLS.';

const afterInstall = `${packagedRelease}/photoncloud-ctl machine activate`;
/** The machine may have refused the package's own release. The package must go even if Docker was removed first. */
const beforeRemoval = `${installPaths.current}/photoncloud-ctl uninstall --yes || true`;
const afterRemoval = `{ ${removeShortLinkScript()}; rm -rf ${installPaths.root} || mountpoint -q ${installPaths.root}; }`;

/** Calls `pack` with a directory that has the files of a package as they are installed. */
async function withTree(release: Release, pack: (tree: string) => Promise<unknown>): Promise<void> {
  const tree = `${release.dir}.tree`;
  try {
    await mkdir(join(tree, 'usr/lib'), { recursive: true });
    await runProgram('cp', ['-al', release.dir, join(tree, packagedRelease)]);
    await runProgram('cp', ['-r', join(release.dir, 'share'), join(tree, 'usr')]);
    await runProgram('gzip', ['-9nr', join(tree, 'usr/share/man')]);
    await mkdir(join(tree, 'usr/bin'));
    for (const name of linkedPrograms) await symlink(join(installPaths.current, name), join(tree, 'usr/bin', name));
    await runProgram('chmod', ['-R', 'u=rwX,go=rX', tree]);
    await pack(tree);
  } finally {
    await rm(tree, { recursive: true, force: true });
  }
}

/** Builds the .deb package of a release in `outDir`, and returns its path. `compression`: as dpkg-deb names it. */
export async function packDeb(release: Release, outDir: string, compression = 'gzip'): Promise<string> {
  const { arch, version } = release;
  const file = join(outDir, `photoncloud_${version}_${arch}.deb`);
  await withTree(release, async (tree) => {
    // Debian's zsh reads another directory.
    await runProgram('mv', [
      join(tree, 'usr/share/zsh/site-functions'),
      join(tree, 'usr/share/zsh/vendor-completions'),
    ]);
    // Debian's wireguard-tools recommends a kernel, which apt would install on a machine that has that of another
    // vendor.
    const control = `Package: photoncloud
Version: ${version}
Architecture: ${arch}
Maintainer: PhotonCloud developers
Section: admin
Priority: optional
Installed-Size: ${Number.parseInt(await runProgram('du', ['-sk', tree]))}
Depends: libc6 (>= 2.34), libstdc++6, ${dependencies.map(({ deb }) => deb).join(', ')}
Recommends: docker.io | docker-ce | moby-engine | podman, docker-buildx | docker-buildx-plugin | moby-buildx, caddy, keepalived, git, openssh-client, rsync, restic, rclone, sqlite3, iputils-ping, bsdutils, conntrack
Suggests: wireguard-tools, clevis, mergerfs, attr
${formatField}: ${release.format}
Description: ${summary}
 ${description}
`;
    const write = (name: string, text: string): Promise<void> => writeFile(join(tree, 'DEBIAN', name), text);
    await mkdir(join(tree, 'DEBIAN'));
    await write('control', control);
    await write('postinst', `#!/bin/sh\n[ "$1" != configure ] || [ "$${keepReleaseVariable}" ] || ${afterInstall}\n`);
    await write('prerm', `#!/bin/sh\n[ "$1" != remove ] || ${beforeRemoval}\n`);
    await write('postrm', `#!/bin/sh\n[ "$1" != remove ] || ${afterRemoval}\n`);
    await runProgram('sh', ['-c', 'cd "$0" && chmod 755 . p* && chmod 644 control', join(tree, 'DEBIAN')]);
    await runProgram('dpkg-deb', [
      '--root-owner-group',
      `-Z${compression}`,
      ...(compression === 'gzip' ? ['-z6'] : []),
      '--build',
      tree,
      file,
    ]);
  });
  return file;
}

/** Builds the .rpm package of a release in `outDir`, and returns its path. */
export async function packRpm(release: Release, outDir: string): Promise<string> {
  const target = Object.entries(architectures).find(([, arch]) => arch === release.arch)?.[0] ?? '';
  const name = `photoncloud-${release.version}-1.${target}.rpm`;
  await withTree(release, async (tree) => {
    const shared = (await readdir(join(tree, 'usr/share'), { recursive: true, withFileTypes: true })).filter(
      (entry) => entry.isFile() && !entry.parentPath.startsWith(join(tree, documentation)),
    );
    const spec = `Name: photoncloud
Version: ${release.version}
Release: 1
Summary: ${summary}
License: Apache-2.0
AutoReqProv: no
Requires: glibc >= 2.34, libstdc++, ${dependencies.map(({ rpm }) => rpm).join(', ')}, perl-interpreter, tar
Recommends: (moby-engine or docker-ce or podman), (docker-buildx or docker-buildx-plugin), caddy, keepalived, git, openssh-clients, rsync, restic, rclone, sqlite, iputils, wireguard-tools, /usr/bin/script
%description
${description}
%posttrans
${afterInstall}
%preun
[ "$1" != 0 ] || ${beforeRemoval}
%postun
[ "$1" != 0 ] || ${afterRemoval}
%files
%defattr(-,root,root,-)
${packagedRelease}
/usr/bin/*
${documentation}
${shared.map((entry) => `/${relative(tree, join(entry.parentPath, entry.name))}`).join('\n')}
`;
    const work = `${tree}.rpm`;
    await mkdir(work, { recursive: true });
    await writeFile(join(work, 'spec'), spec);
    const macros = {
      _topdir: work,
      _dbpath: work,
      _rpmdir: outDir,
      _rpmfilename: name,
      _binary_payload: 'w6.gzdio',
      _build_id_links: 'none',
    };
    const defines = Object.entries(macros).flatMap(([macro, value]) => ['--define', `${macro} ${value}`]);
    await runProgram('rpmbuild', [
      '-bb',
      '--quiet',
      '--target',
      target,
      '--buildroot',
      tree,
      ...defines,
      join(work, 'spec'),
    ]);
    await rm(work, { recursive: true });
  });
  return join(outDir, name);
}

/** Packs the directory of a release as a .tar.gz in `outDir`, and returns its path. */
export async function packTarball({ arch, dir, version }: Release, outDir: string): Promise<string> {
  const file = join(outDir, `photoncloud_${version}_${arch}.tar.gz`);
  await runProgram('tar', ['-czf', file, '--owner=0', '--group=0', '--sort=name', '-C', dirname(dir), basename(dir)]);
  return file;
}
