// Builds Ethernet frames with any addresses, for frames.c.

/** The two ends of a frame, as `02:42:0a:00:00:02`. */
export interface Link {
  from: string;
  to: string;
  /** Types of VLAN tags, the outer one first. Each has the id 0, which Linux accepts without a VLAN interface. */
  tags?: readonly number[];
}

const words = (...values: number[]): Buffer => Buffer.from(values.flatMap((value) => [value >> 8, value & 255]));
const mac = (text: string): Buffer => Buffer.from(text.replaceAll(':', ''), 'hex');
const protocols = { icmp: 1, tcp: 6, udp: 17, icmpv6: 58 };

function addressOf(text: string): Buffer {
  if (!text.includes(':')) return Buffer.from(text.split('.').map(Number));
  const [head = [], tail = []] = text
    .split('::')
    .map((part) => part.split(':').flatMap((word) => (word ? [parseInt(word, 16)] : [])));
  return words(...head, ...Array<number>(8 - head.length - tail.length).fill(0), ...tail);
}

/** Writes the checksum of `before` and `bytes` into `bytes`. */
function withChecksum(bytes: Buffer, at: number, before: Buffer[] = []): Buffer {
  const all = Buffer.concat([...before, bytes, Buffer.alloc(1)]);
  let sum = 0;
  for (let offset = 0; offset + 1 < all.length; offset += 2) sum = (sum + all.readUInt16BE(offset)) % 0xffff;
  bytes.writeUInt16BE(0xffff - sum, at);
  return bytes;
}

function frame({ from, tags = [], to }: Link, type: number, ...content: Buffer[]): string {
  return Buffer.concat([mac(to), mac(from), ...tags.map((tag) => words(tag, 0)), words(type), ...content]).toString(
    'hex',
  );
}

interface Addresses {
  source: string;
  target: string;
}

function packet(
  link: Link,
  { source, target }: Addresses,
  protocol: number,
  content: Buffer,
  checksumAt: number,
): string {
  const ends = [addressOf(source), addressOf(target)];
  withChecksum(content, checksumAt, protocol === protocols.icmp ? [] : [...ends, words(protocol, content.length)]);
  if (source.includes(':'))
    return frame(link, 0x86dd, words(0x6000, 0, content.length, (protocol << 8) | 255), ...ends, content);
  const head = Buffer.concat([words(0x4500, 20 + content.length, 0, 0, (64 << 8) | protocol, 0), ...ends]);
  return frame(link, 0x0800, withChecksum(head, 10), content);
}

/** The first packet of a TCP connection, or a DNS query over UDP. */
export interface Opening extends Addresses {
  protocol: 'tcp' | 'udp';
  port: number;
}

/** The frame of an opening, in hex. */
export function openingFrame(link: Link, opening: Opening, sourcePort: number): string {
  const { port, protocol } = opening;
  if (protocol === 'tcp')
    return packet(link, opening, protocols.tcp, words(sourcePort, port, 0, 1, 0, 0, 0x5002, 1024, 0, 0), 16);
  const query = Buffer.concat([words(1, 0x0100, 1, 0, 0, 0), Buffer.from('\x04shop\0'), words(1, 1)]);
  return packet(link, opening, protocols.udp, Buffer.concat([words(sourcePort, port, 8 + query.length, 0), query]), 6);
}

/** An opening over IPv4 in two fragments, each on its own link. */
export function fragmentFrames(first: Link, last: Link, opening: Opening, sourcePort: number): string[] {
  const whole = Buffer.from(openingFrame({ ...first, tags: [] }, opening, sourcePort), 'hex').subarray(14);
  const fragment = (link: Link, flagsAndOffset: number, part: Buffer): string => {
    const head = Buffer.concat([words(0x4500, 20 + part.length, sourcePort, flagsAndOffset), whole.subarray(8, 20)]);
    return frame(link, 0x0800, withChecksum(head.fill(0, 10, 12), 10), part);
  };
  return [fragment(first, 0x2000, whole.subarray(20, 28)), fragment(last, 1, whole.subarray(28))];
}

/** Frames that tell `target` that the sender has the address `source`: by ARP, or by a neighbour advertisement. */
export function claimFrames(link: Link, ends: Addresses): string[] {
  const source = addressOf(ends.source);
  const target = addressOf(ends.target);
  if (source.length === 4)
    return [1, 2].map((operation) =>
      frame(link, 0x0806, words(1, 0x0800, 0x0604, operation), mac(link.from), source, mac(link.to), target),
    );
  const advertisement = Buffer.concat([words(136 << 8, 0, 0x6000, 0), source, words(0x0201), mac(link.from)]);
  return [ends.source, 'fe80::66'].map((from) =>
    packet(link, { ...ends, source: from }, protocols.icmpv6, advertisement.fill(0, 2, 4), 2),
  );
}

/** A frame that offers `fe80::66` as the default router. */
export function routerFrame(link: Link): string {
  return packet(
    link,
    { source: 'fe80::66', target: 'ff02::1' },
    protocols.icmpv6,
    words(134 << 8, 0, 0, 1800, 0, 0, 0, 0),
    2,
  );
}

/** A frame from `source` that reports to the sender of a datagram that its port is closed. */
export function refusalFrame(link: Link, source: string, datagram: Opening, sourcePort: number): string {
  const quoted = Buffer.from(openingFrame(link, datagram, sourcePort), 'hex').subarray(14);
  return packet(
    link,
    { source, target: datagram.source },
    protocols.icmp,
    Buffer.concat([words(0x0303, 0, 0, 0), quoted]),
    2,
  );
}
