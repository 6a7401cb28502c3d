// Keeps containers with `run.internal` from other networks. Pure.
// Guarantees: the rules only refuse. They cover the whole bridge of a service while any of its instances here is internal, because a container
// can take the address of its neighbour.

/** The rule that closes a bridge. Answers pass, and so do calls to virtual addresses: the policies decide about these. */
export function internalRule(bridge: string): string {
  return `iifname "${bridge}" oifname != "${bridge}" reject`;
}

/** For a chain in the hook `forward`. `range`: the virtual addresses, if names work. */
export function internalRules(bridges: readonly string[], range: string | undefined): string[] {
  return [
    // Not `related`: an ICMP error about any connection of the machine could carry data.
    'ct state established accept',
    ...(range === undefined ? [] : [`meta nfproto ipv4 ct original ip daddr ${range} accept`]),
    ...bridges.toSorted().map(internalRule),
  ];
}
