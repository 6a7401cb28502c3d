// Gitea under writes, once with SQLite and once with PostgreSQL, for backups of one instant. A user keeps uploading
// attachments and deleting the older ones, so that a database and files from different moments do not match.
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { containerOf } from '#e2e/machines/databases.ts';
import type { StackBackup } from '#model/core/generated.ts';
import { readStore } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { account } from './app.ts';
import { Browser } from './browser.ts';
import { api, basicAuth, gitea } from './gitea.ts';
import { type Project, type Stage, startStage } from './stage.ts';
import { Visitor } from './visitor.ts';
import { underWrites, unnoticed } from './writer.ts';

/** The folders of the two compose files, and the names of their stacks. Only the second sets `backup.pause`. */
export type GiteaStack = 'gitea' | 'gitea-postgres';

const keptAttachments = 3;
const assets = `${api}/issues/1/assets`;

/** Starts a server with a backup target. */
export async function startGiteaStage(): Promise<Stage> {
  const stage = await startStage({ ...gitea, update: { service: 'server', image: 'gitea/gitea:1.25.4' } });
  await stage.server.must('mkdir /srv/backups');
  await stage.ctl('backup', 'target', 'add', 'local', '/srv/backups');
  return stage;
}

/** Waits until Gitea lists its attachments, and asserts that it serves each. `flags`: those of curl. */
export async function assertServesAttachments(browser: Browser, ...flags: string[]): Promise<void> {
  const attachments = await waitFor('the attachments of Gitea', () => listAttachments(browser, ...flags));
  assert.notDeepEqual(attachments, []);
  for (const uuid of attachments) assert.equal(await browser.open(`/attachments/${uuid}`, ...flags), 'text');
}

async function listAttachments(browser: Browser, ...flags: string[]): Promise<string[]> {
  const listed = JSON.parse(await browser.open(assets, ...flags)) as { uuid: string }[];
  return listed.map(({ uuid }) => uuid);
}

export class BusyGitea {
  readonly stack: GiteaStack;
  readonly project: Project;
  /** Has all rights in the API. */
  readonly token: string;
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
    const created = await browser.post(
      `/api/v1/users/${account.user}/tokens`,
      { name: 'all', scopes: ['all'] },
      ...basicAuth,
    );
    const app = new BusyGitea(stage, stack, project, (JSON.parse(created) as { sha1: string }).sha1);
    await browser.post(`${api}/issues`, { title: 'uploads' }, ...app.#login);
    return app;
  }

  private constructor(stage: Stage, stack: GiteaStack, project: Project, token: string) {
    this.stack = stack;
    this.project = project;
    this.token = token;
    this.#stage = stage;
    this.#browser = new Browser(project.laptop);
    this.#login = ['--header', `Authorization: token ${token}`];
  }

  /** Uploads and deletes attachments while `work` runs. Returns its result, and the errors of failed requests. */
  underWrites<T>(work: () => Promise<T>): Promise<{ result: T; failures: string[] }> {
    return underWrites(() => this.#write(), work);
  }

  /** Runs `work` under writes and visits, and asserts that no request fails, and that Gitea does not restart. */
  async undisturbed<T>(t: TestContext, work: () => Promise<T>): Promise<T> {
    const runBefore = await this.readRun();
    const visitor = new Visitor(this.project.laptop, { ...gitea, page: [assets] });
    const result = await unnoticed(t, { visitor, write: () => this.#write() }, work);
    assert.equal(await this.readRun(), runBefore);
    return result;
  }

  /** Returns the id of Gitea's container, and when it has started. */
  readRun(): Promise<string> {
    return this.#stage.server.must(
      `docker inspect --format '{{.Id}} {{.State.StartedAt}}' ${containerOf(`${this.stack}-server`)}`,
    );
  }

  /** Runs `backup run` for the stack, and returns its output and its record. */
  async backUp(...flags: string[]): Promise<{ output: string; record: StackBackup }> {
    const output = await this.project.ctl('backup', 'run', this.stack, ...flags);
    const record = (await this.listBackups()).find(({ trigger }) => trigger === 'user');
    return { output, record: record ?? assert.fail('the stack has no backup') };
  }

  /** Returns the records of the stack's backups, the newest first. */
  async listBackups(): Promise<StackBackup[]> {
    const { records } = await readStore(this.#stage.cluster, `backups/stacks/${this.stack}/`);
    const all = [...records.values()].map((text) => JSON.parse(text) as StackBackup);
    return all.sort((a, b) => b.created_at.localeCompare(a.created_at));
  }

  /** Returns the UUIDs of the attachments that Gitea lists now. */
  listAttachments(): Promise<string[]> {
    return listAttachments(this.#browser);
  }

  async #write(): Promise<void> {
    const created = await this.#browser.open(assets, '--form', 'attachment=text;filename=a.txt', ...this.#login);
    this.#attachmentIds.push((JSON.parse(created) as { id: number }).id);
    if (this.#attachmentIds.length > keptAttachments)
      await this.#browser.open(`${assets}/${this.#attachmentIds.shift()}`, '--request', 'DELETE', ...this.#login);
  }
}
