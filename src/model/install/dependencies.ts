// The packages that every node needs. The .deb and the .rpm depend on them, `install` checks them, and `node add` and
// `upgrade` install them.

export interface Dependency {
  /** A command of the package, or the file name of its shared library, which shows that it is installed. */
  tool: string;
  /** Node.js loads this library, so a program of the release that runs has it. */
  isLibrary?: true;
  /** Its name for apt. */
  deb: string;
  /** Its name for dnf. */
  rpm: string;
}

export const dependencies: readonly Dependency[] = [
  { tool: 'nft', deb: 'nftables', rpm: 'nftables' },
  { tool: 'ip', deb: 'iproute2', rpm: 'iproute' },
  { tool: 'mount', deb: 'mount', rpm: 'util-linux' },
  { tool: 'libatomic.so.1', isLibrary: true, deb: 'libatomic1', rpm: 'libatomic' },
];
