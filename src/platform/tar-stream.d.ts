// The parts of tar-stream 2 that this project uses; the package has no types.
declare module 'tar-stream' {
  import type { Readable, Writable } from 'node:stream';

  export interface Header {
    name: string;
    type: string | null;
    mode: number;
    mtime: Date;
    size?: number;
    linkname?: string | null;
  }

  export interface Pack extends Readable {
    entry(header: Header, content: Buffer): void;
    entry(header: Header, done?: (error?: Error) => void): Writable;
    finalize(): void;
  }

  const tar: { extract(): Writable & { _buffer: { length: number } }; pack(): Pack };
  export default tar;
}
