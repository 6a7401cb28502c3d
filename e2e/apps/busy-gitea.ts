// Gitea under writes, once with SQLite and once with PostgreSQL, for backups of one instant. A user keeps uploading
// attachments and deleting the older ones, so that a database and files from different moments do not match.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { StackBackup } from '#model/core/generated.ts';
import { readStore } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { account } from './app.ts';
import { Browser } from './browser.ts';
import { api, basicAuth, gitea } from './gitea.ts';
import { type Project, type Stage, startStage } from './stage.ts';

/** The folders of the two compose files, and the names of their stacks. Only the second sets `backup.pause`. */
export type GiteaStack = 'gitea' | 'gitea-postgres';

const keptAttachments = 3;
const uploadPauseMs = 100;

/** Starts a server with a backup target. */
export async function startGiteaStage(): Promise<Stage> {
  const stage = await startStage({ ...gitea, update: { service: 'server', image: 'gitea/gitea:1.25.4' } });
  await stage.server.must('mkdir /srv/backups');
  await stage.ctl('backup', 'target', 'add', 'local', '/srv/backups');
  return stage;
}

export class BusyGitea {
  readonly stack: GiteaStack;
  readonly project: Project;
  readonly #stage: Stage;
  readonly #browser: Browser;
  readonly #login: string[];
  readonly #attachmentIds: number[] = [];

  /** Deploys Gitea, and creates a repository with one issue. */
  static async deploy(stage: Stage, stack: GiteaStack): Promise<BusyGitea> {
    const project = stack === 'gitea' ? stage : await stage.addProject(stack);
    await project.ctl('stack', 'deploy', stack);
    const browser = new Browser(project.laptop);
    await waitFor('the installer of Gitea', () => browser.open('/'));
    await gitea.setUp?.(browser);

    // A password would take much processor time in each request.
    const token = await browser.post(
      `/api/v1/users/${account.user}/tokens`,
      { name: 'all', scopes: ['all'] },
      ...basicAuth,
    );
    const login = ['--header', `Authorization: token ${(JSON.parse(token) as { sha1: string }).sha1}`];
    await browser.post(`${api}/issues`, { title: 'uploads' }, ...login);
    return new BusyGitea(stage, stack, project, login);
  }

  private constructor(stage: Stage, stack: GiteaStack, project: Project, login: string[]) {
    this.stack = stack;
    this.project = project;
    this.#stage = stage;
    this.#browser = new Browser(project.laptop);
    this.#login = login;
  }

  /** Uploads and deletes attachments while `work` runs. Returns its result, and the errors of failed requests. */
  async underWrites<T>(work: () => Promise<T>): Promise<{ result: T; failures: string[] }> {
    const failures: string[] = [];
    const done = new AbortController();
    const keepWriting = async (): Promise<void> => {
      for (; !done.signal.aborted; await sleep(uploadPauseMs))
        await this.#write().catch((error: Error) => failures.push(error.message));
    };

    await this.#write();
    const [result] = await Promise.all([work().finally(() => done.abort()), keepWriting()]);
    return { result, failures };
  }

  /** Runs `backup run` for the stack, and returns its output and its record. */
  async backUp(...flags: string[]): Promise<{ output: string; record: StackBackup }> {
    const output = await this.project.ctl('backup', 'run', this.stack, ...flags);
    const { records } = await readStore(this.#stage.cluster, `backups/stacks/${this.stack}/`);
    const all = [...records.values()].map((text) => JSON.parse(text) as StackBackup);
    const [record] = all
      .filter(({ trigger }) => trigger === 'user')
      .sort((a, b) => b.created_at.localeCompare(a.created_at));
    return { output, record: record ?? assert.fail('the stack has no backup') };
  }

  /** Returns the UUIDs of the attachments that Gitea lists now. */
  async listAttachments(): Promise<string[]> {
    const listed = JSON.parse(await this.#browser.open(`${api}/issues/1/assets`)) as { uuid: string }[];
    return listed.map(({ uuid }) => uuid);
  }

  async #write(): Promise<void> {
    const assets = `${api}/issues/1/assets`;
    const created = await this.#browser.open(assets, '--form', 'attachment=text;filename=a.txt', ...this.#login);
    this.#attachmentIds.push((JSON.parse(created) as { id: number }).id);
    if (this.#attachmentIds.length > keptAttachments)
      await this.#browser.open(`${assets}/${this.#attachmentIds.shift()}`, '--request', 'DELETE', ...this.#login);
  }
}
