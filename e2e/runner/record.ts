// Keeps the results of tests in their order, in a file for each clone. The file is outside the clone, so `make clean`
// keeps it.
// Guarantees: no commit, merge or rebase hides a result. Each names its tree: Git's hash of the content of all files
// that it does not ignore. The repository is never written.
import { execFileSync } from 'node:child_process';
import { appendFileSync, cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import type { Outcome, Tree } from './progress.ts';

/** A result, or the start of a whole run with these settings. */
type Entry = Outcome | { start: string };

interface Line {
  tree: string;
  commit: string | undefined;
  entry?: Entry;
}

export class TestRecord {
  readonly #clone: string;
  readonly #file: string;

  constructor(clone: string, dir = '/var/cache/photoncloud-tests') {
    this.#clone = clone;
    this.#file = join(dir, encodeURIComponent(resolve(clone)));
  }

  #git(args: readonly string[], env: NodeJS.ProcessEnv = {}): string {
    return execFileSync('git', args, {
      cwd: this.#clone,
      env: { ...process.env, ...env },
      encoding: 'utf8',
      maxBuffer: Infinity,
    }).trim();
  }

  /** Returns the hash that a commit of the whole working tree would have as its tree. */
  workingTree(): string {
    const paths = this.#git(['rev-parse', '--git-path', 'index', '--git-path', 'objects']).split('\n');
    const [index = '', objects] = paths.map((path) => resolve(this.#clone, path));
    const scratch = mkdtempSync(join(tmpdir(), 'photoncloud-tree-'));
    try {
      const env = {
        GIT_INDEX_FILE: join(scratch, 'index'),
        GIT_OBJECT_DIRECTORY: scratch,
        GIT_ALTERNATE_OBJECT_DIRECTORIES: objects,
      };
      // Git compares the times of files with that of the index.
      cpSync(index, env.GIT_INDEX_FILE, { preserveTimestamps: true });
      this.#git(['add', '--all'], env);
      return this.#git(['write-tree'], env);
    } finally {
      rmSync(scratch, { recursive: true });
    }
  }

  /** Returns the commit that has exactly this tree, if that is the current one. */
  #commitOf(tree: string): string | undefined {
    const [committed, commit] = this.#git(['log', '--max-count=1', '--format=%T %h']).split(' ');
    return committed === tree ? commit : undefined;
  }

  add(tree: string, entry: Entry): void {
    mkdirSync(dirname(this.#file), { recursive: true });
    // The leading line break ends a line that a crash has cut.
    appendFileSync(this.#file, `\n${JSON.stringify({ tree, commit: this.#commitOf(tree), entry } satisfies Line)}`);
  }

  /** Returns the working tree, then the trees on which tests ran before, from the latest to the first. */
  history(): { trees: Tree[]; isCommitted: boolean } {
    const working = this.workingTree();
    const now: Line = { tree: working, commit: this.#commitOf(working) };
    const trees: (Tree & { hash: string })[] = [];
    for (const { commit, entry, tree: hash } of [...this.#lines(), now]) {
      const tree =
        trees[0]?.hash === hash ? trees[0] : { hash, label: 'an uncommitted tree', starts: [], outcomes: [] };
      if (tree !== trees[0]) trees.unshift(tree);
      tree.label = commit ?? tree.label;
      if (entry && 'start' in entry) tree.starts.push(entry.start);
      else if (entry) tree.outcomes.push(entry);
    }
    return { trees, isCommitted: now.commit !== undefined };
  }

  #lines(): Line[] {
    return (existsSync(this.#file) ? readFileSync(this.#file, 'utf8').split('\n') : []).flatMap((line) => {
      try {
        return [JSON.parse(line) as Line];
      } catch {
        return [];
      }
    });
  }
}
