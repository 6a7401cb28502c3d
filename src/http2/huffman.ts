// The Huffman code of HTTP/2 header fields (RFC 7541, appendix B). It is canonical: the code lengths define it.

/** Code lengths of all bytes and of the end of string, in order; `7x22` means 22 codes of length 7. */
const lengths =
  `13 23 28x7 24 30 28x2 30 28x8 30 28x9 6 10x2 12 13 6 8 11 10x2 8 11 8 6x3 5x3 6x7 7 8 15 6 12 10 13 6 7x22 8 7 8 13 19 13 14 6 15 5 6
  5 6 5 6x3 5 7x2 6x3 5 6 7 6 5x2 6 7x5 15 11 14 13 28 20 22 20x2 22x3 23 22 23x5 24 23 24x2 22 23 24 23x4 21 22 23 22 23x2 24 22 21 20
  22x2 23x2 21 23 22x2 24 21 22 23x2 21x2 22 21 23 22 23x2 20 22x3 23 22x2 23 26x2 20 19 22 23 22 25 26x3 27x2 26 24 25 19 21 26 27x2 26
  27 24 21x2 26x2 28 27x3 20 24 20 21 22 21x2 23 22x2 25x2 24x2 26 23 26 27 26x2 27x5 28 27x5 26 30`
    .split(/\s+/)
    .flatMap((item) => {
      const [length = 0, times = 1] = item.split('x').map(Number);
      return Array.from({ length: times }, () => length);
    });
const endOfString = 256;

/**
 * Returns the nodes of the code's tree, two places each, for bit 0 and bit 1. A positive number is another node, a
 * negative one `~symbol`.
 */
function buildTree(): number[] {
  const tree = [0, 0];
  const symbols = lengths
    .map((length, symbol) => ({ length, symbol }))
    .sort((a, b) => a.length - b.length || a.symbol - b.symbol);
  let code = 0;
  let last = 0;
  for (const { length, symbol } of symbols) {
    code *= 2 ** (length - last);
    last = length;
    let node = 0;
    for (let bit = length - 1; bit > 0; bit--) {
      const at = node + ((code >>> bit) & 1);
      if (!tree[at]) tree[at] = tree.push(0, 0) - 2;
      node = tree[at] ?? 0;
    }
    tree[node + (code & 1)] = ~symbol;
    code++;
  }
  return tree;
}

const tree = buildTree();
const wrong = 0xffff;

/** By node and four bits: the next node, and 1 + the byte that was completed (a code has at least five bits). */
const steps = new Uint16Array(tree.length * 8);
const completed = new Uint16Array(tree.length * 8);
for (let node = 0; node < tree.length; node += 2) {
  for (let bits = 0; bits < 16; bits++) {
    let at = node;
    for (let bit = 3; bit >= 0 && at !== wrong; bit--) {
      const next = tree[at + ((bits >>> bit) & 1)] ?? 0;
      if (next < 0) completed[node * 8 + bits] = ~next + 1;
      at = next === ~endOfString ? wrong : Math.max(next, 0);
    }
    steps[node * 8 + bits] = at;
  }
}

/** Nodes reached by up to seven 1 bits: padding may end there (§5.2). */
const ends = new Set([0]);
for (let node = 0, ones = 1; ones < 8; ones++) ends.add((node = tree[node + 1] ?? 0));

let decoded = Buffer.alloc(1024);

/** Decodes a Huffman-coded text as latin1. Returns undefined if a code or the padding is invalid. */
export function huffmanDecoded(bytes: Buffer): string | undefined {
  // The shortest code has five bits.
  if (decoded.length < bytes.length * 2) decoded = Buffer.alloc(bytes.length * 2);
  let length = 0;
  let node = 0;
  for (let half = 0; half < bytes.length * 2; half++) {
    const byte = bytes[half >>> 1] ?? 0;
    const at = node * 8 + (half & 1 ? byte & 15 : byte >>> 4);
    node = steps[at] ?? wrong;
    if (node === wrong) return undefined;
    const symbol = completed[at] ?? 0;
    if (symbol > 0) decoded[length++] = symbol - 1;
  }
  return ends.has(node) ? decoded.toString('latin1', 0, length) : undefined;
}
