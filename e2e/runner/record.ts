// Keeps the results of tests outside the clone, in a file for each tree: Git's hash of the content of all files that it does not ignore.
// Guarantees: a clone reads only the results of its working tree and of its own commits. The repository is never written.
import { execFileSync } from 'node:child_process';
import { appendFileSync, cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import type { Outcome, Tree } from './progress.ts';

/** A result, or the start of a whole run with these settings. */
type Entry = Outcome | { start: string };

export class TestRecord {
  readonly #clone: string;
  readonly #dir: string;

  constructor(clone: string, dir = '/var/cache/photoncloud-tests') {
    this.#clone = clone;
    this.#dir = dir;
  }

  #git(args: readonly string[], env: NodeJS.ProcessEnv = {}): string {
    return execFileSync('git', args, { cwd: this.#clone, env: { ...process.env, ...env }, encoding: 'utf8', maxBuffer: Infinity }).trim();
  }

  /** Returns the hash that a commit of the whole working tree would have as its tree. */
  workingTree(): string {
    const paths = this.#git(['rev-parse', '--git-path', 'index', '--git-path', 'objects']).split('\n');
    const [index = '', objects] = paths.map((path) => resolve(this.#clone, path));
    const scratch = mkdtempSync(join(tmpdir(), 'photoncloud-tree-'));
    try {
      const env = { GIT_INDEX_FILE: join(scratch, 'index'), GIT_OBJECT_DIRECTORY: scratch, GIT_ALTERNATE_OBJECT_DIRECTORIES: objects };
      // Git compares the times of files with that of the index.
      cpSync(index, env.GIT_INDEX_FILE, { preserveTimestamps: true });
      this.#git(['add', '--all'], env);
      return this.#git(['write-tree'], env);
    } finally {
      rmSync(scratch, { recursive: true });
    }
  }

  add(tree: string, entry: Entry): void {
    mkdirSync(this.#dir, { recursive: true });
    // The leading line break ends a line that a crash has cut.
    appendFileSync(join(this.#dir, tree), `\n${JSON.stringify(entry)}`);
  }

  /** Returns the working tree, then the trees of all commits from the newest to the oldest. */
  history(): { trees: Tree[]; isCommitted: boolean } {
    const commits = this.#git(['log', '--topo-order', '--format=%T %h'])
      .split('\n')
      .map((line) => line.split(' '));
    const working = this.workingTree();
    const isCommitted = commits[0]?.[0] === working;
    const all = isCommitted ? commits : [[working, 'the uncommitted tree'], ...commits];
    return { trees: all.map(([hash = '', label = '']) => this.#read(hash, label)), isCommitted };
  }

  #read(hash: string, label: string): Tree {
    const file = join(this.#dir, hash);
    const entries = (existsSync(file) ? readFileSync(file, 'utf8').split('\n') : []).flatMap((line) => {
      try {
        return [JSON.parse(line) as Entry];
      } catch {
        return [];
      }
    });
    return {
      label,
      starts: entries.flatMap((one) => ('start' in one ? [one.start] : [])),
      outcomes: entries.filter((one) => 'files' in one),
    };
  }
}
