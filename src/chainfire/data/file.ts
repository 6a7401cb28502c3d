// Checks the database file before it is opened: LMDB trusts what it reads, and a wrong page crashes the process or is
// served as data.
// Guarantees: a truncated file, or one with lost or overwritten pages, is refused and not changed. Damage inside a page
// is not detected, nor are all pages of a very large file checked, because the start has to be fast.
import { closeSync, existsSync, fstatSync, openSync, readSync } from 'node:fs';
import { PhotonError } from '#model/core/errors.ts';

export function damaged(file: string, message: string): PhotonError {
  return new PhotonError('invalid_config', message, {
    where: file,
    expected: 'a complete database of photoncloud-chainfire',
    next: 'Nothing was changed. Move the file away and import the last export, or start with an empty store',
  });
}

/** Offsets in each of LMDB's two meta pages (MDB_meta in mdb.c, after the page header). */
const head = {
  length: 160,
  magic: 24,
  pageSize: 48,
  freeRoot: 88,
  mainRoot: 136,
  lastPage: 144,
  transaction: 152,
} as const;
const magic = 0xbeefc0de;
/** Offsets in a page header and in the nodes of a page. */
const page = { flags: 18, lower: 20, length: 24 } as const;
const kinds = { branch: 1, leaf: 2, overflow: 4 } as const;
const node = { flags: 4, keyLength: 6, length: 8 } as const;
const nodeFlags = { overflow: 1, tree: 2 } as const;
/** Offset of the root page number in the record of a tree. */
const rootOfTree = 40;
const noPage = 2n ** 64n - 1n;
/** About 400 MB. */
const maxPages = 100_000;

/**
 * Checks an existing LMDB file: both meta pages, its length, and the pages that the newer meta page leads to. Throws
 * PhotonError `invalid_config` if it is damaged.
 */
export function checkFile(file: string): void {
  if (!existsSync(file)) return;
  const fd = openSync(file, 'r');
  try {
    const first = headAt(fd, 0);
    const pageSize = first?.readUInt32LE(head.pageSize) ?? 0;
    const validMetaPages = [first, headAt(fd, pageSize)].filter((page) => page?.readUInt32LE(head.magic) === magic);
    const newest = validMetaPages.reduce(
      (left, right) => (transactionOf(right) > transactionOf(left) ? right : left),
      validMetaPages[0],
    );
    if (!newest || validMetaPages.length < 2) throw damaged(file, 'its header is damaged');
    const pageCount = Number(newest.readBigUInt64LE(head.lastPage)) + 1;
    const { size } = fstatSync(fd);
    if (size < pageCount * pageSize)
      throw damaged(file, `it has ${size} of ${pageCount * pageSize} bytes: the end is missing`);
    const roots = [head.freeRoot, head.mainRoot].map((at) => newest.readBigUInt64LE(at));
    const damagedPage = new Pages(fd, pageSize, pageCount).firstDamaged(roots);
    if (damagedPage !== undefined) throw damaged(file, `it is damaged at byte ${damagedPage * pageSize}`);
  } finally {
    closeSync(fd);
  }
}

function headAt(opened: number, position: number): Buffer | undefined {
  const bytes = Buffer.alloc(head.length);
  return readSync(opened, bytes, 0, bytes.length, position) === bytes.length ? bytes : undefined;
}

const transactionOf = (bytes: Buffer | undefined): bigint => bytes?.readBigUInt64LE(head.transaction) ?? 0n;

interface PendingPage {
  number: number;
  isOverflow: boolean;
}

/** The pages that can be reached from the roots. Each page contains its own number and its kind. */
class Pages {
  readonly #opened: number;
  readonly #bytes: Buffer;
  readonly #count: number;
  readonly #pending: PendingPage[] = [];

  constructor(opened: number, pageSize: number, count: number) {
    this.#opened = opened;
    this.#bytes = Buffer.alloc(pageSize);
    this.#count = count;
  }

  /** Returns the number of the first damaged page; undefined if there is none. */
  firstDamaged(roots: readonly bigint[]): number | undefined {
    for (const root of roots) this.#add(root);
    // The list grows during the loop: branch pages add the pages below them.
    for (let at = 0; at < Math.min(this.#pending.length, maxPages); at++) {
      const due = this.#pending[at] as PendingPage;
      if (!this.#isValid(due)) return due.number;
    }
    return undefined;
  }

  #add(number: bigint, isOverflow = false): void {
    if (number !== noPage) this.#pending.push({ number: Number(number), isOverflow });
  }

  /** Checks the structure of one page of the file, and queues the pages that it refers to. */
  #isValid({ number, isOverflow }: PendingPage): boolean {
    const bytes = this.#bytes;
    if (number >= this.#count) return false;
    readSync(this.#opened, bytes, 0, isOverflow ? page.length : bytes.length, number * bytes.length);
    if (Number(bytes.readBigUInt64LE(0)) !== number) return false;
    const kind = bytes.readUInt16LE(page.flags) & (kinds.branch | kinds.leaf | kinds.overflow);
    if (isOverflow) return kind === kinds.overflow;
    const end = page.length + bytes.readUInt16LE(page.lower);
    if (end > bytes.length || (kind !== kinds.branch && kind !== kinds.leaf)) return false;
    for (let at = page.length; at < end; at += 2) {
      const start = page.length + bytes.readUInt16LE(at);
      if (start + node.length > bytes.length) return false;
      if (kind === kinds.branch) this.#add(BigInt(bytes.readUIntLE(start, 6)));
      else if (!this.#addOfLeaf(start)) return false;
    }
    return true;
  }

  /**
   * Queues the subtree or overflow page that a leaf's node refers to, if any. Returns false if the node is truncated.
   */
  #addOfLeaf(start: number): boolean {
    const bytes = this.#bytes;
    const flags = bytes.readUInt16LE(start + node.flags);
    const data = start + node.length + bytes.readUInt16LE(start + node.keyLength);
    const isTree = (flags & nodeFlags.tree) !== 0;
    const isOverflow = (flags & nodeFlags.overflow) !== 0;
    const at = isTree ? data + rootOfTree : data;
    if (at + (isTree || isOverflow ? 8 : 0) > bytes.length) return false;
    if (isTree || isOverflow) this.#add(bytes.readBigUInt64LE(at), isOverflow);
    return true;
  }
}
